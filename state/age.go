package state

import (
	"muster/accounting"
	"muster/internal/wire"
	"muster/job"
)

// Age lets waiting jobs gather age priority for which there was no room when they became
// eligible (sacctmgr(1), GrpJobsAccrue). Those for which there still is none are skipped.
type Age struct{ Jobs []job.ID }

// Kind implements Command.
func (*Age) Kind() Kind { return KindAge }

// Code implements wire.Message.
func (a *Age) Code(c *wire.Coder) { wire.Ints(c, 1, &a.Jobs) }

func (m *Machine) ageJobs(c *Age) Result {
	res := Result{}
	for _, id := range c.Jobs {
		r := m.edit(id)
		if r == nil || !r.WaitsForAge(m.work.now) {
			res.Skipped = append(res.Skipped, Skip{Job: id, Code: WrongState, Text: "not waiting, not eligible, or gathering age already"})
			continue
		}
		m.age(r)
		if r.Times.Accrue == 0 {
			res.Skipped = append(res.Skipped, Skip{Job: id, Code: OverLimit, Text: "as many jobs gather age as may"})
			continue
		}
		m.put(r)
	}
	return res
}

// age says since when an eligible job gathers age: since it is eligible, if no limit holds
// for it, else from now on, if there is room. It does not put the row.
func (m *Machine) age(r *jobRow) {
	room, limited := m.roomToAge(r)
	r.Times.Accrue = r.Times.Eligible
	if limited {
		r.Times.Accrue = m.work.now
	}
	r.fitAge(room, limited)
}

// fitAge lets no more tasks gather age than there is room for.
func (r *jobRow) fitAge(room uint64, limited bool) {
	r.Array.Aging = 0
	switch {
	case limited && room == 0:
		r.Times.Accrue = 0
	case limited && room < uint64(r.countTasks()):
		r.Array.Aging = uint32(room)
	}
}

// roomToAge is how many more jobs like this one may gather age.
func (m *Machine) roomToAge(r *jobRow) (room uint64, limited bool) {
	if !m.work.Enforces() {
		return 0, false
	}
	rules := m.work.Rules()
	if !rules.Limits {
		return 0, false
	}
	k := accounting.LimitRequest{Account: r.Account, User: r.Owner.User, QOS: r.QOS}
	if len(r.Request.Partitions) > 0 {
		k.Partition = r.Request.Partitions[0]
	}
	return rules.Accrues(&m.work, &k)
}

// ageElsewhere judges anew whether a row may gather age that now has another account or
// QOS than the one in the table, which does not count.
func (m *Machine) ageElsewhere(r *jobRow) {
	old := m.work.jobs.Get(uint64(r.ID))
	if old == nil || r.Times.Accrue == 0 {
		return
	}
	without := *old
	without.Times.Accrue = 0
	m.recountHeld(old, &without)
	r.fitAge(m.roomToAge(r))
	m.recountHeld(&without, old)
}

// accruing is how many jobs that gather age a waiting row stands for.
func accruing(r *jobRow) uint64 {
	switch {
	case r.Times.Accrue == 0:
		return 0
	case r.Array.Aging > 0:
		return uint64(min(r.Array.Aging, max(1, r.tasks)))
	}
	return uint64(max(1, r.tasks))
}

// divideAge divides the tasks of an array that gather age between n that are split off and
// those left: the first to go are those that had it.
func divideAge(part, left *jobRow, n uint32) {
	all := left.Array.Aging
	if all == 0 {
		return
	}
	part.Array.Aging, left.Array.Aging = 0, all-min(all, n)
	if all < n {
		part.Array.Aging = all
	}
	if left.Array.Aging == 0 {
		left.Times.Accrue = 0
	}
}
