package state

import (
	"muster/accounting"
	"muster/job"
)

// DecayUsage updates the usage of associations and QOS. It is sent once per priority.calc_period:
// past usage decays, and the usage of running jobs since the previous update is added.
type DecayUsage struct {
	// Reset is the most recent time at which usage was scheduled to be reset
	// (PriorityUsageResetPeriod), computed in the cluster's time zone, or 0 for never. Usage is
	// cleared when Reset is later than in the previous command.
	Reset job.Time `wire:"1"`
	// Calendar is the current month. It is nil before cluster version 2, which counts no spending.
	Calendar *accounting.Calendar `wire:"2,since=2"`
}

// Kind implements Command.
func (*DecayUsage) Kind() Kind { return KindDecayUsage }

// apply resets, decays and adds usage, in the same order as Slurm's priority/multifactor.
func (c *DecayUsage) apply(m *Machine) Result {
	count := &m.work.counters
	if c.Calendar != nil {
		m.turnCalendar(c.Calendar)
	}
	if c.Reset > count.UsageReset {
		if count.UsageReset != 0 {
			m.resetUsage()
		}
		count.UsageReset = c.Reset
	}
	m.updateUsage(m.work.now)
	m.announceBudgets()
	m.dropIdleRemoved()
	return Result{}
}

// updateUsage decays past usage and charges the running jobs up to the given time.
func (m *Machine) updateUsage(to job.Time) {
	count := &m.work.counters
	batch := m.newUsageBatch()
	if from := count.UsageAt; from != 0 && to > from {
		batch.decay(accounting.DecayFactor(batch.halfLife, uint64(to.Unix()-from.Unix())))
	}
	for j := range m.work.AllocatedJobs() {
		if j.State.IsActive() && !j.Alloc.AwaitsPower {
			batch.charge(j, j.Alloc, m.work.chargedUntil(j), j.ConfirmedUntil(to))
		}
	}
	m.flushUsage(batch)
	count.UsageAt = to
	m.invalidateFairShares()
}
