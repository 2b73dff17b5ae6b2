package admit

import (
	"slices"

	"muster/api"
	"muster/conf/jobsubmit"
	"muster/job"
	"muster/partition"
)

// judge has the site's program look at a request, after the rules. It returns the job as
// the program left it beside what it was given; nil if there is no program.
func (s *submission) judge(q *job.Request, account, qos string, update bool) (before, after *jobsubmit.Job, err error) {
	p, failed := s.core.Judge()
	if p == nil && failed == nil {
		return nil, nil, nil
	}
	a := s.asked(q, account, qos)
	before = &jobsubmit.Job{
		Account: a.Account, QOS: a.QOS, Partitions: a.Partitions, TimeLimit: int64(a.Limit), Comment: q.Comment, Constraint: q.Place.Constraint,
		Reservation: q.Reservation, Update: update, User: a.User, UID: s.owner.UID, Groups: a.Groups, Name: q.Name, Nodes: a.Nodes,
		Tasks: q.Size.Tasks, CPUs: uint32(max(1, q.Size.CPUsPerTask)), Memory: q.Memory.MB, Devices: a.Devices, Script: s.script,
	}
	now := *before
	var v jobsubmit.Verdict
	if failed == nil {
		v, failed = p.Run(&now)
	}
	switch {
	case failed != nil && s.cluster.JobSubmit.Admit:
		s.notes = append(s.notes, "warning: the site's program for submits failed; the job is taken as it is")
		return nil, nil, nil
	case failed != nil:
		return nil, nil, &api.Error{Kind: api.ErrDenied, Text: "The site's program for submits failed", Hint: failed.Error() + "; tell an administrator (submit.program)"}
	}
	s.notes = append(s.notes, v.Notes...)
	if v.Refusal != "" {
		return nil, nil, api.Denied(v.Refusal)
	}
	return before, &now, nil
}

// applyProgram changes a request that is submitted as the site's program says.
func (s *submission) applyProgram(q *job.Request) error {
	before, after, err := s.judge(q, q.Account, q.QOS, false)
	if err != nil || after == nil {
		return err
	}
	if after.Account != before.Account {
		q.Account = after.Account
	}
	if after.QOS != before.QOS {
		q.QOS = after.QOS
	}
	if !slices.Equal(before.Partitions, after.Partitions) {
		s.setPartitions(q, after.Partitions)
	}
	takeOver(q, before, after)
	return nil
}

// applyProgram is the same for a change of a waiting job.
func (u *jobUpdate) applyProgram(account, qos string) error {
	before, after, err := u.judge(&u.request, account, qos, true)
	if err != nil || after == nil {
		return err
	}
	u.take(&partition.Asked{Account: before.Account, QOS: before.QOS, Partitions: before.Partitions},
		&partition.Asked{Account: after.Account, QOS: after.QOS, Partitions: after.Partitions})
	if takeOver(&u.request, before, after) {
		u.changed = true
		u.placing = true
	}
	return nil
}

// takeOver puts the other fields that a program may set into a request, and tells
// whether one of them is another.
func takeOver(q *job.Request, before, after *jobsubmit.Job) bool {
	changed := false
	if after.TimeLimit != before.TimeLimit {
		q.Timing.Limit = job.Minutes(after.TimeLimit)
		changed = true
	}
	for _, f := range []struct {
		to       *string
		was, now string
	}{
		{&q.Comment, before.Comment, after.Comment}, {&q.Place.Constraint, before.Constraint, after.Constraint},
		{&q.Reservation, before.Reservation, after.Reservation},
	} {
		if f.now != f.was {
			*f.to, changed = f.now, true
		}
	}
	return changed
}

// scriptText is a script as the program sees it.
func scriptText(b []byte) string {
	const most = 64 << 10 // what it looks for stands at the head
	return string(b[:min(len(b), most)])
}
