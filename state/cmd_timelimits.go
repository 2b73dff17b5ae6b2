package state

import (
	"muster/accounting"
	"muster/job"
)

// SetTimeLimits updates the time limits of pending jobs that did not request one, after a change
// to accounts, QOS or partitions has changed their default.
type SetTimeLimits struct {
	List []JobTimeLimit `wire:"1"`
}

// JobTimeLimit is the new time limit of a job. A Limit of 0 selects the partition's default.
type JobTimeLimit struct {
	Job   job.ID      `wire:"1"`
	Limit job.Minutes `wire:"2"`
}

// Kind implements Command.
func (*SetTimeLimits) Kind() Kind { return KindSetTimeLimits }

func (c *SetTimeLimits) apply(m *Machine) Result {
	res := Result{}
	for _, n := range c.List {
		r := m.edit(n.Job)
		if r == nil || r.State != job.Pending || hasExplicitLimit(r.Request) {
			res.Skipped = append(res.Skipped, Skip{Job: n.Job, Code: WrongState, Text: "job is not pending or has an explicit time limit"})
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

// DefaultTimeLimit returns the time limit that the accounting rules give a job that requests none.
// It returns 0 if no accounting limit on time applies or one of the job's partitions has a default
// time. k identifies the job's account, user and QOS.
func (s *Snapshot) DefaultTimeLimit(rules *accounting.Rules, q *job.Request, k accounting.LimitRequest) job.Minutes {
	shortest := job.Minutes(0)
	maxTime := job.Unlimited
	for _, k.Partition = range q.Partitions {
		p := s.Partition(k.Partition)
		if p == nil || p.DefaultTime != 0 {
			return 0
		}
		k.Want = accounting.MinRequested(q, p, &s.cluster.Policy)
		if n := rules.DefaultTimeLimit(&k); n != 0 && (shortest == 0 || n < shortest) {
			shortest = n
		}
		if p.MaxTime != 0 {
			maxTime = min(maxTime, p.MaxTime)
		}
	}
	return min(shortest, maxTime)
}

// OutdatedTimeLimits returns new limits for the pending jobs whose default time limit differs from
// the one they would get if submitted now.
func (s *Snapshot) OutdatedTimeLimits() []JobTimeLimit {
	rules := s.Rules()
	if !rules.Limits {
		return nil
	}
	var out []JobTimeLimit
	for j := range s.PendingJobs() {
		t := &j.Request.Timing
		if hasExplicitLimit(j.Request) {
			continue
		}
		k := accounting.LimitRequest{Account: j.Account, User: j.Owner.User, QOS: j.QOS}
		if n := s.DefaultTimeLimit(rules, j.Request, k); n != t.Limit {
			out = append(out, JobTimeLimit{Job: j.ID, Limit: n})
		}
	}
	return out
}

// hasExplicitLimit reports whether the time limit was requested rather than derived from
// accounting limits.
func hasExplicitLimit(q *job.Request) bool { return q.Timing.Limit != 0 && !q.Timing.ByPolicy }
