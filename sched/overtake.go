package sched

import (
	"cmp"
	"slices"

	"muster/job"
)

// Promises are made for an order of the queue, and that changes: by fair share and age, scontrol top or
// update. A job that has overtaken one with an earlier promise is planned like one that is new in its place,
// and those behind it make room. Else jobs would start in the order in which they first stood.

// rankIn is what orders a job in a partition, the highest first: the tier, that of its QOS, then its priority there.
func (v *View) rankIn(j *job.Job, part int) uint64 {
	rank := uint64(v.tier(part))<<48 | uint64(v.priorityIn(j, part))
	if !v.qosTiered() {
		return rank
	}
	if own := v.qosOf(j); own != nil {
		for _, q := range v.Registry.QOS { // counted, since their priorities would need too many bits
			if q.Priority < own.Priority {
				rank += 1 << 32
			}
		}
	}
	return rank
}

// standing is a promise with the rank that its job has now.
type standing struct {
	*promised
	rank  uint64
	array bool
}

// markOvertakers marks the promises whose jobs have overtaken.
func (c *cycle) markOvertakers(k *promises, order []entry) {
	if len(k.list) < 2 {
		return
	}
	list, changed, left := k.standings[:0], false, len(k.list)
	for i := 0; i < len(order) && left > 0; i++ {
		w, part := &c.view.Pending[order[i].at], order[i].part()
		p := k.find(order[i].id)
		if p == nil || part < 0 || c.view.Partitions[part].Name != p.Partition {
			continue
		}
		if left -= k.among(w); p.Rank != 0 {
			s := standing{p, c.view.rankIn(w.Job, part), w.Job.IsArrayMeta()}
			list, changed = append(list, s), changed || s.rank != p.Rank
		}
	}
	if k.standings = list; !changed {
		return
	}
	byID := !c.view.balanced()
	for i, a := range list {
		a.overtook = slices.ContainsFunc(list[i+1:], func(b standing) bool { return a.hasOvertaken(b, byID) })
		k.reordered = k.reordered || a.overtook
	}
}

// hasOvertaken tells whether a job has come ahead of one that is promised to start before it, or before its
// further tasks. byID: of equal ranks the lower id goes first.
func (a standing) hasOvertaken(b standing, byID bool) bool {
	if b.Start >= a.Start && !a.array {
		return false
	}
	tie := 0
	if byID {
		tie = cmp.Compare(b.Job, a.Job)
	}
	return cmp.Or(cmp.Compare(a.rank, b.rank), tie) > cmp.Or(cmp.Compare(a.Rank, b.Rank), tie)
}

// unlessOvertaking is the pin of the job that is looked at, or nil if the job gives it up to be planned anew.
// One that has preempted stays with the room that was made for it.
func (c *cycle) unlessOvertaking(j *job.Job, p *pin) *pin {
	if !c.promises.reordered {
		return p
	}
	mine := c.promises.find(j.ID)
	if !mine.overtook || c.keepsItsRoom(&waiter{job: j, pin: p, trial: p.trials[0]}) || c.gainsNothing(j, p) {
		return p
	}
	mine.cause = "it was planned anew, since the order of the queue has changed"
	c.unpin(p)
	c.settle(p)
	return nil
}

// gainsNothing tells whether a plain job could start no sooner without the promises behind it. Planned anew
// it might even start later, since the grid rounds starts up.
func (c *cycle) gainsNothing(j *job.Job, p *pin) bool {
	if j.IsArrayMeta() || len(p.trials) > 1 || len(j.Request.Partitions) > 1 {
		return false
	}
	t := p.trials[0].from
	if t.patient || c.spent() || c.never(t) != nil {
		return false
	}
	if _, now := c.atOnce(t); now {
		return false
	}
	if _, sooner := c.between(t, t.after, p.start); sooner {
		return false
	}
	if t.shortest == 0 {
		return true
	}
	shortened, _ := c.orShortened(t, spot{start: p.start}, true)
	return shortened.start >= p.start
}
