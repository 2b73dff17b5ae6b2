package admit

import (
	"cmp"
	"context"
	"slices"

	"muster/api"
	"muster/job"
	"muster/slurm/opt"
	"muster/slurm/submitfilter"
)

// runSubmitScript passes each component of a checked request to the job submit script, before any default is
// applied, and makes the script's changes to req. It returns what the script grants each component.
func (s *submission) runSubmitScript(ctx context.Context, req *api.SubmitRequest) ([]submitfilter.Grants, error) {
	grants := make([]submitfilter.Grants, len(req.Jobs))
	if s.cluster.JobSubmit.Source == "" {
		return grants, nil
	}
	owner := s.callerAsOwner()
	for i := range req.Jobs {
		component := &submitfilter.Submission{SubmitJob: req.Jobs[i], Script: req.Script, Environment: req.Environment, Offset: job.NoTask, Immediate: req.Immediate}
		if len(req.Jobs) > 1 {
			component.Offset = uint32(i)
		}
		if err := s.checkBeforeScript(&component.SubmitJob); err != nil {
			return nil, err
		}
		verdict, err := s.core.SubmitFilter().Submit(ctx, s.cluster.JobSubmit, s.snap, &owner, component)
		lines, err := submitfilter.Judge(verdict, err, s.cluster.JobSubmit.FailOpen)
		if err != nil {
			return nil, err
		}
		s.messages = append(s.messages, lines...)
		req.Jobs[i] = component.SubmitJob
		grants[i] = component.Grants
		if i == 0 { // as in Slurm, the job runs with those of its first component
			req.Script = component.Script
			req.Environment = component.Environment
		}
	}
	s.now = s.core.Now() // the script may have taken seconds
	if s.r.Method != api.MethodAllocate.Name {
		if err := s.checkScriptAndEnvironment(req); err != nil {
			return nil, err
		}
	}
	return grants, s.checkJobs(req)
}

// checkBeforeScript makes sure that the script sees only values that the caller may set, and that the job would get.
func (s *submission) checkBeforeScript(j *api.SubmitJob) error {
	req := &j.Request
	req.Batch.SubmitHost = cmp.Or(s.r.Caller.Host, req.Batch.SubmitHost)
	if j.HasPriority && !s.callerIsOperator() {
		j.HasPriority = false
		s.messages = append(s.messages, textPriorityIgnored)
	}
	if req.Nice < 0 && !s.callerIsOperator() {
		return api.Reject(api.ErrInvalid, api.CodeNice)
	}
	if err := req.GRES.Validate(); err != nil {
		return api.Reject(api.ErrInvalid, api.CodeGRES).WithCause(err)
	}
	if err := checkRanges(req); err != nil {
		return err
	}
	if err := opt.Reconcile(req); err != nil {
		return api.Reject(api.ErrInvalid, api.CodeGRES).WithCause(err)
	}
	return nil
}

// runSubmitScript passes an update to the job submit script, and returns the assignments to make.
func (u *jobUpdate) runSubmitScript(fields []api.Pair) ([]api.Pair, error) {
	if u.cluster.JobSubmit.Source == "" || u.old.State.HasEnded() {
		return fields, nil
	}
	changed, verdict, err := u.core.SubmitFilter().Modify(u.ctx, u.cluster.JobSubmit, u.snap, u.old, u.r.Caller.UID, fields)
	u.now = u.core.Now()
	u.messages, err = submitfilter.JudgeUpdate(verdict, err, u.cluster.JobSubmit.FailOpen)
	if err != nil || verdict == nil {
		return fields, err
	}
	u.granted = slices.DeleteFunc(slices.Clone(changed), func(p api.Pair) bool {
		return p.Name != "AdminComment" && p.Name != "SiteFactor" || slices.Contains(fields, p)
	})
	return changed, nil
}
