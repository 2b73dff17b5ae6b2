package admit

import (
	"slices"

	"muster/api"
	"muster/conf/jobsubmit"
	"muster/conf/settings"
	"muster/job"
)

// runSubmitScript runs the job submit script, after the submit rules, and returns the job before
// and after it ran. Both are nil if there is no script, or if it failed and is configured to admit
// jobs on failure.
func (s *submission) runSubmitScript(req *job.Request, account, qos string, update bool) (before, after *jobsubmit.Job, err error) {
	p, scriptErr := s.core.JobSubmitScript()
	if p == nil && scriptErr == nil {
		return nil, nil, nil
	}
	a := s.ruleInput(req, account, qos)
	before = &jobsubmit.Job{
		Account: a.Account, QOS: a.QOS, Partitions: a.Partitions, TimeLimit: int64(a.Limit), Comment: req.Comment, Constraint: req.Placement.Constraint,
		Reservation: req.Reservation, Update: update, User: a.User, UID: s.owner.UID, Groups: a.Groups, Name: req.Name, Nodes: a.Nodes,
		Tasks: req.Size.Tasks, CPUs: uint32(max(1, req.Size.CPUsPerTask)), Memory: req.Memory.MB, Devices: a.Devices, Script: s.script,
		Container: req.Container.Source(),
	}
	modified := *before
	var v jobsubmit.Result
	if scriptErr == nil {
		v, scriptErr = p.Run(&modified)
	}
	switch {
	case v.LacksGroups:
		return nil, nil, s.groupsUnavailable()
	case scriptErr != nil && s.cluster.JobSubmit.FailOpen:
		s.messages = append(s.messages, "warning: the job submit script failed; the job was accepted unchanged")
		return nil, nil, nil
	case scriptErr != nil:
		return nil, nil, &api.Error{Kind: api.ErrDenied, Text: "The job submit script failed", Hint: scriptErr.Error() + "; contact an administrator (submit.program)"}
	}
	s.messages = append(s.messages, v.Notes...)
	if v.Refusal != "" {
		return nil, nil, api.Denied(v.Refusal)
	}
	return before, &modified, nil
}

// applySubmitScript runs the job submit script on a new job and applies its changes to the
// request.
func (s *submission) applySubmitScript(req *job.Request) error {
	before, after, err := s.runSubmitScript(req, req.Account, req.QOS, false)
	if err != nil || after == nil {
		return err
	}
	if after.Account != before.Account {
		req.Account = after.Account
	}
	if after.QOS != before.QOS {
		req.QOS = after.QOS
	}
	if !slices.Equal(before.Partitions, after.Partitions) {
		s.setPartitions(req, after.Partitions)
	}
	copyScriptChanges(req, before, after)
	return nil
}

// applySubmitScript runs the job submit script on an update of a pending job and adds its changes
// to the update.
func (u *jobUpdate) applySubmitScript(account, qos string) error {
	before, after, err := u.runSubmitScript(&u.request, account, qos, true)
	if err != nil || after == nil {
		return err
	}
	u.mergeRuleChanges(&settings.RuleInput{Account: before.Account, QOS: before.QOS, Partitions: before.Partitions},
		&settings.RuleInput{Account: after.Account, QOS: after.QOS, Partitions: after.Partitions})
	if copyScriptChanges(&u.request, before, after) {
		u.changed = true
		u.placementChanged = true
	}
	if after.TimeLimit != before.TimeLimit {
		u.cmd.Limit = &u.request.Timing.Limit // or the limit that the user asked for would win
	}
	return nil
}

// copyScriptChanges copies the time limit, comment, constraint and reservation into the request if
// the script changed them, and reports whether it changed any.
func copyScriptChanges(req *job.Request, before, after *jobsubmit.Job) bool {
	changed := false
	if after.TimeLimit != before.TimeLimit {
		req.Timing.Limit = job.Minutes(after.TimeLimit)
		req.Timing.ByPolicy = false
		changed = true
	}
	for _, f := range []struct {
		to       *string
		was, now string
	}{
		{&req.Comment, before.Comment, after.Comment}, {&req.Placement.Constraint, before.Constraint, after.Constraint},
		{&req.Reservation, before.Reservation, after.Reservation},
	} {
		if f.now != f.was {
			*f.to = f.now
			changed = true
		}
	}
	return changed
}

// scriptHead returns the part of a batch script that the job submit script can see.
func scriptHead(b []byte) string {
	const limit = 64 << 10 // scripts are inspected only near the top
	return string(b[:min(len(b), limit)])
}
