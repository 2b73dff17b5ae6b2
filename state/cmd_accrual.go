package state

import (
	"muster/accounting"
	"muster/job"
)

// StartAccrual lets pending jobs start to accrue age priority after a limit on accruing jobs
// (GrpJobsAccrue in sacctmgr(1)) prevented that when they became eligible. Jobs that are still
// over the limit are skipped.
type StartAccrual struct {
	Jobs []job.ID `wire:"1"`
}

// Kind implements Command.
func (*StartAccrual) Kind() Kind { return KindStartAccrual }

func (c *StartAccrual) apply(m *Machine) Result {
	res := Result{}
	for _, id := range c.Jobs {
		r := m.edit(id)
		if r == nil || !r.AwaitsAccrual(m.work.now) {
			res.Skipped = append(res.Skipped, Skip{Job: id, Code: WrongState, Text: "job is not pending, not eligible, or already accruing age priority"})
			continue
		}
		m.startAccrual(r)
		if r.Times.Accrue == 0 {
			res.Skipped = append(res.Skipped, Skip{Job: id, Code: OverLimit, Text: "limit on jobs accruing age priority reached"})
			continue
		}
		m.put(r)
	}
	return res
}

// startAccrual sets the accrue time of an eligible job: its eligible time if no limit on accruing
// jobs applies, otherwise the current time if the limit allows. A preempted job that still has an
// accrue time keeps it. The caller stores the row.
func (m *Machine) startAccrual(r *jobRow) {
	headroom, limited := m.accrualHeadroom(r)
	switch {
	case r.Times.Accrue != 0:
	case limited:
		r.Times.Accrue = m.work.now
	default:
		r.Times.Accrue = r.Times.Eligible
	}
	r.capAccrual(headroom, limited)
}

// capAccrual lets at most headroom tasks of the row accrue age priority, if limited is set.
func (r *jobRow) capAccrual(headroom uint64, limited bool) {
	r.Array.Accruing = 0
	switch {
	case limited && headroom == 0:
		r.Times.Accrue = 0
	case limited && headroom < uint64(r.countTasks()):
		r.Array.Accruing = uint32(headroom)
	}
}

// accrualHeadroom returns how many more jobs with the association and QOS of r may accrue age
// priority. limited is false if no limit applies.
func (m *Machine) accrualHeadroom(r *jobRow) (headroom uint64, limited bool) {
	if !m.work.EnforcesAccounting() {
		return 0, false
	}
	rules := m.work.Rules()
	if !rules.Limits {
		return 0, false
	}
	req := accounting.LimitRequest{Account: r.Account, User: r.Owner.User, QOS: r.QOS}
	if len(r.Request.Partitions) > 0 {
		req.Partition = r.Request.Partitions[0]
	}
	return rules.AccrueSlots(&m.work, &req)
}

// recheckAccrual reapplies the limits on accruing jobs after the account or QOS of r has changed.
// The stored version of the row is not counted against them.
func (m *Machine) recheckAccrual(r *jobRow) {
	old := m.work.jobs.Get(uint64(r.ID))
	if old == nil || r.Times.Accrue == 0 {
		return
	}
	without := *old
	without.Times.Accrue = 0
	m.updateInUse(old, &without)
	r.capAccrual(m.accrualHeadroom(r))
	m.updateInUse(&without, old)
}
