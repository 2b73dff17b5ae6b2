package state

import (
	"slices"

	"muster/job"
)

// Reprioritize stores recomputed priorities of pending jobs, and of jobs that are about to be pending
// again.
type Reprioritize struct {
	List []JobPriority `wire:"1"`
}

// JobPriority is the new priority of a pending job.
type JobPriority struct {
	Job      job.ID   `wire:"1"`
	Priority uint32   `wire:"2"`
	Offsets  []uint32 `wire:"5"` // see job.Job.PriorityOffsets
	// SetNice also sets the job's nice value to Nice, so that the change survives the next
	// priority calculation.
	SetNice bool  `wire:"3"`
	Nice    int32 `wire:"4"`
}

// Kind implements Command.
func (*Reprioritize) Kind() Kind { return KindReprioritize }

func (c *Reprioritize) apply(m *Machine) Result {
	res := Result{}
	for at := m.resumeAt(len(c.List)); int(at.item) < len(c.List); at.item++ {
		if m.mustPause() {
			return m.pause(res, at)
		}
		m.charge(lookupWork)
		p := c.List[at.item]
		r := m.work.jobs.Get(uint64(p.Job))
		isAdjustable := r != nil && (r.State == job.Pending || r.IsRequeuing() || r.WasPreempted() && r.InGraceTime()) && !r.Hold.IsHeld() && !r.FixedPriority
		if !isAdjustable || p.Priority == 0 {
			res.Skipped = append(res.Skipped, Skip{Job: p.Job, Code: WrongState, Text: "the job is not pending, is held, or has a fixed priority"})
			continue
		}
		renice := p.SetNice && p.Nice != r.Request.Nice
		unchanged := r.Priority == p.Priority && slices.Equal(r.PriorityOffsets, p.Offsets)
		if renice || !unchanged {
			m.audit.capture(&r.Job)
			e := m.edit(p.Job)
			if renice {
				e.saveEndedAttempt()
				req := *e.Request
				req.Nice = p.Nice
				e.Request = &req
				res.Jobs = append(res.Jobs, p.Job)
			}
			e.Priority = p.Priority
			e.PriorityOffsets = p.Offsets
			m.put(e)
		}
	}
	return res
}
