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
}

// Kind implements Command.
func (*DecayUsage) Kind() Kind { return KindDecayUsage }

// apply resets, decays and adds usage, in the same order as Slurm's priority/multifactor.
func (c *DecayUsage) apply(m *Machine) Result {
	count := &m.work.counters
	if c.Reset > count.UsageReset {
		if count.UsageReset != 0 {
			m.resetUsage()
		}
		count.UsageReset = c.Reset
	}
	m.updateUsage(m.work.now)
	return Result{}
}

// updateUsage decays past usage and charges the running jobs up to the given time.
func (m *Machine) updateUsage(to job.Time) {
	count := &m.work.counters
	halfLife := m.work.cluster.Policy.Priority.HalfLife
	batch := &usageBatch{tables: &m.tables, halfLife: halfLife, sums: map[usageKey]*accounting.Usage{}}
	if from := count.UsageAt; from != 0 && to > from {
		batch.decay(accounting.DecayFactor(halfLife, uint64(to.Unix()-from.Unix())))
	}
	for j := range m.work.AllocatedJobs() {
		if j.State.IsActive() && !j.Alloc.AwaitsPower {
			batch.charge(j, j.Alloc, m.chargedUntil(j), j.ConfirmedUntil(to))
		}
	}
	batch.flush()
	count.UsageAt = to
	m.invalidateFairShares()
}
