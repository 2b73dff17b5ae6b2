package state

import (
	"muster/accounting"
	"muster/internal/wire"
	"muster/job"
)

// SetTimeLimits gives waiting jobs that asked for no time limit the one that limits on time allow
// them since accounts, QOS or partitions changed.
type SetTimeLimits struct{ List []NewLimit }

// NewLimit is that of one job; 0: its partition's default.
type NewLimit struct {
	Job   job.ID
	Limit job.Minutes
}

// Kind implements Command.
func (*SetTimeLimits) Kind() Kind { return KindSetTimeLimits }

// Code implements wire.Message.
func (r *SetTimeLimits) Code(c *wire.Coder) { wire.Slice(c, 1, &r.List) }

// Code implements wire.Message.
func (n *NewLimit) Code(c *wire.Coder) {
	wire.Uint(c, 1, &n.Job)
	wire.Uint(c, 2, &n.Limit)
}

// DefaultLimit is the time limit of a job that names none, if limits on time hold for it and
// no partition has a default; else 0.
func (r *Snapshot) DefaultLimit(rules *accounting.Rules, q *job.Request, k accounting.LimitRequest) job.Minutes {
	least := job.Minutes(0)
	longest := job.Unlimited
	for _, k.Partition = range q.Partitions {
		p := r.Partition(k.Partition)
		if p == nil || p.DefaultTime != 0 {
			return 0
		}
		if n := rules.DefaultWall(&k); n != 0 && (least == 0 || n < least) {
			least = n
		}
		if p.MaxTime != 0 {
			longest = min(longest, p.MaxTime)
		}
	}
	return min(least, longest)
}

// Limits lists the waiting jobs whose time limit is another than that of a job like them
// that is submitted now.
func (r *Snapshot) Limits() []NewLimit {
	rules := r.Rules()
	if !rules.Limits {
		return nil
	}
	var out []NewLimit
	for j := range r.Waiting() {
		t := &j.Request.Timing
		if t.Limit != 0 && !t.ByPolicy {
			continue // it named one
		}
		k := accounting.LimitRequest{Account: j.Account, User: j.Owner.User, QOS: j.QOS, Want: accounting.AskedBy(j.Request)}
		if n := r.DefaultLimit(rules, j.Request, k); n != t.Limit {
			out = append(out, NewLimit{Job: j.ID, Limit: n})
		}
	}
	return out
}

func (m *Machine) relimit(c *SetTimeLimits) Result {
	res := Result{}
	for _, n := range c.List {
		r := m.edit(n.Job)
		if r == nil || r.State != job.Pending || r.Request.Timing.Limit != 0 && !r.Request.Timing.ByPolicy {
			res.Skipped = append(res.Skipped, Skip{Job: n.Job, Code: WrongState, Text: "not waiting, or with a limit of its own"})
			continue
		}
		q := *r.Request
		q.Timing.Limit = n.Limit
		q.Timing.ByPolicy = n.Limit != 0
		r.Request = &q
		r.Times.Limit = n.Limit
		m.put(r)
		res.Jobs = append(res.Jobs, n.Job)
	}
	return res
}
