package jobs

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"muster/api"
	"muster/ctld/service"
	"muster/job"
	"muster/slurm"
	"muster/slurm/submitfilter"
	"muster/state"
)

// controlVerbs lists the valid values of api.ControlRequest.Verb.
var controlVerbs = []string{"hold", "uhold", "release", "requeue", "requeuehold", "suspend", "resume", "notify", "top"}

// controlJob handles job.control: scontrol hold, release, requeue, suspend, resume, notify and
// top. Failures are reported per job.
func controlJob(ctx context.Context, core service.Core, r *service.Request, req *api.ControlRequest) (*api.ChangeReply, error) {
	if len(req.Jobs) > service.MaxTargets {
		return nil, api.Errorf(api.ErrInvalid, "a request may name at most %d jobs", service.MaxTargets)
	}
	if !slices.Contains(controlVerbs, req.Verb) {
		return nil, api.Errorf(api.ErrInvalid, "scontrol %.64s is not supported by this controller", req.Verb)
	}
	c := &controlCall{core: core, r: r, req: req, finder: r.NewJobFinder(core.Snapshot())}
	if c.req.Verb == "top" {
		return c.top(ctx)
	}
	var ids []string
	for _, text := range req.Jobs {
		named, err := c.finder.ExpandName(text)
		if err != nil {
			return nil, err
		}
		ids = append(ids, named...)
		if len(ids) > service.MaxTargets {
			return nil, api.Errorf(api.ErrInvalid, "a request may name at most %d jobs", service.MaxTargets)
		}
	}
	failures := make([][]api.Failure, len(ids))
	err := r.InBatches(ctx, core, len(ids), func(b *service.Batch, n int) error { return c.applyTo(ctx, b, ids[n], n, &failures[n]) })
	if err != nil {
		return nil, err
	}
	return &api.ChangeReply{Failures: slices.Concat(failures...), Messages: c.messages}, nil
}

// controlCall holds the state of one job.control request.
type controlCall struct {
	core   service.Core
	r      *service.Request
	req    *api.ControlRequest
	finder service.JobFinder

	messages []string // from the job submit script, for the first job that has any
}

// applyTo applies the verb to text, the nth job ID of the request. failures is complete once b has been committed.
func (c *controlCall) applyTo(ctx context.Context, b *service.Batch, text string, n int, failures *[]api.Failure) error {
	t, err := c.finder.Find(text)
	if errors.Is(err, service.ErrTooMuchWork) {
		return err
	}
	report := func(result *state.Result) { *failures = c.failures(&t, result) }
	if result, ok := c.r.PriorResult(c.core, c.r.CommandID(n)); ok {
		report(&result)
		return nil
	}
	var cmd state.Command
	if cmd, *failures = c.admit(&t); cmd == nil {
		return nil
	}
	if err := c.askSubmitScript(ctx, t.Records[0]); err != nil {
		if e, ok := errors.AsType[*api.Error](err); ok && e.Kind == api.ErrDenied {
			*failures = []api.Failure{*t.Failure(e)}
			return nil
		}
		return err
	}
	if _, requeued := cmd.(*state.Requeue); requeued && c.req.Verb == "requeue" {
		if err := c.holdSuspended(ctx, b, &t); err != nil {
			return err
		}
	}
	commandLine := new(service.CommandLine).Add("scontrol", c.req.Verb).
		Flag("State=SpecialExit", c.req.Special).
		Flag("Incomplete", c.req.Incomplete).
		Add(text).
		Flag(c.req.Text, c.req.Text != "")
	e := c.r.NewAuditedEnvelope(c.core, cmd, commandLine.String())
	e.RequestID = c.r.CommandID(n)
	return b.Add(ctx, &t, e, report)
}

// admit returns the command that applies the verb to t, or the failures to report. Both are nil if there is nothing to do.
func (c *controlCall) admit(t *service.JobTarget) (state.Command, []api.Failure) {
	suspendVerb := c.req.Verb == "suspend" || c.req.Verb == "resume"
	requeueVerb := c.req.Verb == "requeue" || c.req.Verb == "requeuehold"
	if len(t.Records) == 0 {
		reason := refuse(api.CodeNoSuchJob)
		if suspendVerb {
			reason = refuse(api.CodeUnexpectedMessage) // as in Slurm
		}
		return nil, []api.Failure{*t.Failure(reason)}
	}
	if c.req.Incomplete && !keepActive(t) {
		return nil, nil
	}
	cmd, reason := c.buildCommand(t)
	if reason == nil && requeueVerb {
		if partial := checkWholeGroups(t); partial != nil {
			return nil, []api.Failure{*t.Failure(partial)}
		}
	}
	switch {
	case reason == nil:
		return cmd, nil
	case reason.Errno == api.CodeDenied && suspendVerb:
		return nil, []api.Failure{{Target: t.Name, Errno: reason.Errno, Text: reason.Text}}
	case len(t.Records) > 1 && t.Records[0].Array.JobID != 0:
		return nil, c.perTaskResults(t)
	case requeueVerb || suspendVerb:
		return nil, []api.Failure{*t.PendingArrayFailure(reason)}
	}
	return nil, []api.Failure{*t.Failure(reason)}
}

// askSubmitScript lets the job submit script refuse a hold or release, which in Slurm is an update of the priority.
func (c *controlCall) askSubmitScript(ctx context.Context, j *job.Job) error {
	snap := c.core.Snapshot()
	script := snap.Cluster().JobSubmit
	priority, isUpdate := map[string]string{"hold": "0", "uhold": "0", "release": "4294967295"}[c.req.Verb]
	if !isUpdate || script.Source == "" {
		return nil
	}
	_, verdict, err := c.core.SubmitFilter().Modify(ctx, script, snap, j, c.r.Caller.UID, []api.Pair{{Name: "Priority", Value: priority}})
	lines, err := submitfilter.JudgeUpdate(verdict, err, script.FailOpen)
	if verdict != nil && len(verdict.Changes) > 0 {
		lines = append(lines, "warning: a hold or release ignores the changes of the job submit script: "+strings.Join(verdict.Changes, ", "))
	}
	if c.messages == nil {
		c.messages = lines
	}
	return err
}

// keepActive restricts an array to its running and suspended tasks, and reports whether any part of
// t is running or suspended.
func keepActive(t *service.JobTarget) bool {
	active := slices.DeleteFunc(slices.Clone(t.Records), func(j *job.Job) bool { return !j.State.IsActive() })
	if len(active) > 0 && active[0].Array.JobID != 0 {
		t.Records = active
		t.State = service.TargetOfRecords(active)
	}
	return len(active) > 0
}

// failures converts a command's result into the failures to report. If the command applied to only
// some tasks of an array, Slurm reports on all tasks, grouped by outcome, including those that
// succeeded.
func (c *controlCall) failures(t *service.JobTarget, r *state.Result) []api.Failure {
	if f := t.FailureIfUnchanged(r); f != nil {
		return []api.Failure{*f}
	}
	if len(t.Skipped(r)) == 0 || len(t.Records) == 0 || t.Records[0].Array.JobID == 0 {
		return nil
	}
	return c.perTaskResults(t)
}

// perTaskResults reports for each task of an array whether the verb applies to it.
func (c *controlCall) perTaskResults(t *service.JobTarget) []api.Failure {
	var parts []service.PartFailure
	for _, j := range t.Records {
		task := service.JobTarget{Name: j.Array.JobID.String(), Records: []*job.Job{j}, State: service.TargetOfRecord(j)}
		_, reason := c.buildCommand(&task)
		part := task.Failure(cmp.Or(reason, &api.Error{Text: slurm.ErrorText(0)}))
		part.Succeeded = reason == nil
		parts = append(parts, service.PartFailure{Part: &task, Failure: *part})
	}
	return service.JoinFailures(parts)
}

// buildCommand returns the state command for the verb, or the reason for rejecting it. Both are
// nil if there is nothing to do.
func (c *controlCall) buildCommand(t *service.JobTarget) (state.Command, *api.Error) {
	isOperator := c.r.IsOperator(c.finder.Snapshot)
	canModify := c.r.CanModify(c.finder.Snapshot, t.Records)
	switch c.req.Verb {
	case "hold", "uhold", "release":
		if !canModify {
			return nil, refuse(api.CodeInvalidUser)
		}
		return c.hold(t, isOperator)
	case "requeue", "requeuehold":
		if !canModify {
			return nil, refuse(api.CodeDenied)
		}
		return c.requeue(t)
	case "suspend", "resume":
		if !canModify {
			return nil, refuse(api.CodeDenied)
		}
		return c.suspend(t, isOperator)
	}
	return c.notify(t, canModify)
}

// hold builds the command for hold, uhold and release. Only an operator can release an operator's
// hold, and a user's hold does not replace it.
func (c *controlCall) hold(t *service.JobTarget, isOperator bool) (state.Command, *api.Error) {
	for _, j := range t.Records {
		if c.req.Verb == "release" && j.Hold == job.HeldByAdmin && !isOperator {
			return nil, refuse(api.CodeDenied)
		}
	}
	if service.AllFinished(t.Records) {
		return nil, refuse(api.CodeEnded)
	}
	held := job.HeldByUser
	switch {
	case c.req.Verb == "release":
		held = job.NotHeld
	case c.req.Verb == "hold" && isOperator:
		held = job.HeldByAdmin
	}
	return &state.Update{Target: t.State, Hold: &held, ByOperator: isOperator}, nil
}

// maxNotice is the maximum length in bytes of a notify message, which is stored in the job record.
const maxNotice = 1024

// notify builds the command that shows a message to the clients attached to a running job.
func (c *controlCall) notify(t *service.JobTarget, canModify bool) (state.Command, *api.Error) {
	switch {
	case !canModify:
		return nil, refuse(api.CodeInvalidUser)
	case service.AllFinished(t.Records):
		return nil, refuse(api.CodeFinished)
	case !slices.ContainsFunc(t.Records, func(j *job.Job) bool { return j.State.IsActive() }):
		return nil, refuse(api.CodeDisabled)
	case len(c.req.Text) > maxNotice:
		return nil, api.Errorf(api.ErrInvalid, "the message is longer than %d bytes", maxNotice)
	}
	return &state.Update{Target: t.State, Notice: &c.req.Text}, nil
}

// requeue builds the command for requeue and requeuehold.
func (c *controlCall) requeue(t *service.JobTarget) (state.Command, *api.Error) {
	if j := t.Records[0]; j.Het.Leader != 0 && j.Het.Leader != j.ID {
		return nil, refuse(api.CodeNotHetLeader)
	}
	if j := t.Records[0]; len(t.Records) == 1 && j.Request.Cron.Spec != "" && c.req.Verb == "requeue" {
		return c.skipCronRun(j)
	}
	if !slices.ContainsFunc(t.Records, func(j *job.Job) bool { return !j.Request.Interactive }) {
		return nil, refuse(api.CodeBatchOnly)
	}
	pending, forbidden := 0, 0
	for _, j := range t.Records {
		if j.State == job.Pending {
			pending++
		}
		if !j.Request.Requeue || j.Request.Interactive {
			forbidden++
		}
	}
	switch {
	case forbidden == len(t.Records):
		return nil, refuse(api.CodeDisabled)
	case pending == len(t.Records):
		return nil, refuse(api.CodePending)
	}
	if j := t.Records[0]; j.IsTerminal() && hasLostAccount(c.finder.Snapshot, j) {
		return nil, refuse(api.CodeAccount)
	}
	begin := c.core.Snapshot().Cluster().Policy.BeginAfterRequeue(c.core.Now())
	cmd := &state.Requeue{Targets: []state.Target{t.State}, Special: c.req.Special, OnlyActive: c.req.Incomplete, Begin: begin}
	if c.req.Verb == "requeuehold" {
		cmd.Hold = job.HeldByUser // also when an operator asks, as in Slurm
	}
	return cmd, nil
}

// hasLostAccount reports whether the user of a job may no longer use its account, so that another run would be charged to a different one.
func hasLostAccount(snap *state.Snapshot, j *job.Job) bool {
	registry := snap.Registry()
	if j.Account == "" || !snap.Cluster().Policy.EnforceDefined || registry.IsUnchanged() {
		return false
	}
	account, _ := registry.Reassign(j)
	return account != j.Account
}

// checkWholeGroups refuses a requeue that names only some of the tasks of an ended meta record. They
// share one accounting record, and Slurm's answer, to requeue them all, runs tasks that nobody asked for.
func checkWholeGroups(t *service.JobTarget) *api.Error {
	if t.State.Tasks == nil {
		return nil
	}
	for _, j := range t.Records {
		if j.IsArrayMeta() && j.IsTerminal() && j.Array.Pending.Without(t.State.Tasks).Len() > 0 {
			return api.Errorf(api.ErrState, "tasks that ended together before they started can only be requeued together: name all of %d_[%s]",
				j.Array.JobID, slurm.AbbreviateIndices(j.Array.Pending))
		}
	}
	return nil
}

// holdSuspended holds the suspended jobs of t before they are requeued. In Slurm a suspended job
// has priority 0 and so returns to the queue held.
func (c *controlCall) holdSuspended(ctx context.Context, b *service.Batch, t *service.JobTarget) error {
	held := job.HeldByAdmin
	for _, j := range t.Records {
		if j.State != job.Suspended || !j.Request.Requeue || j.Hold.IsHeld() {
			continue
		}
		cmd := &state.Update{Target: service.TargetOfRecord(j), Hold: &held}
		one := &service.JobTarget{Name: t.Name}
		if err := b.Add(ctx, one, state.NewEnvelope(cmd, c.r.Actor(), state.RequestID{}), nil); err != nil {
			return err
		}
	}
	return nil
}

// skipCronRun implements requeue for a cron job, which skips its next run (scrontab(1)).
func (c *controlCall) skipCronRun(j *job.Job) (state.Command, *api.Error) {
	next, err := service.NextCronRun(c.finder.Snapshot, j.Request.Cron.Spec, max(c.core.Now(), j.Begin()))
	if err != nil {
		return nil, api.Errorf(api.ErrInvalid, "%v", err)
	}
	target := state.Target{Job: j.ID}
	if j.State != job.Pending {
		return &state.Requeue{Targets: []state.Target{target}, Begin: next}, nil
	}
	req := *j.Request
	req.Timing.Begin = next
	return &state.Update{Target: target, Request: &req, Revision: new(j.Revision)}, nil
}

// suspend builds the command for suspend and resume.
func (c *controlCall) suspend(t *service.JobTarget, isOperator bool) (state.Command, *api.Error) {
	resume := c.req.Verb == "resume"
	from := job.Running
	if resume {
		from = job.Suspended
	}
	if !slices.ContainsFunc(t.Records, func(j *job.Job) bool { return j.State == from }) {
		switch {
		case service.AllFinished(t.Records):
			return nil, refuse(api.CodeFinished)
		case t.Records[0].State == job.Pending:
			return nil, refuse(api.CodePending)
		case resume:
			return nil, refuse(api.CodeNotSuspended)
		}
		// Suspending a suspended job is not an error.
	}
	return &state.Suspend{Targets: []state.Target{t.State}, Resume: resume, ByUser: !isOperator}, nil
}

// refuse returns the reason why a request does not apply to one job.
func refuse(code api.Code) *api.Error { return api.Reject(api.ErrState, code) }
