package jobs

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"muster/api"
	"muster/api/slurm"
	"muster/ctld/service"
	"muster/job"
	"muster/state"
)

// controlJob is scontrol's verbs on jobs: job.control. Each job that is named
// gets its own answer.
func controlJob(ctx context.Context, core service.Core, r *service.Request) error {
	var req api.ControlRequest
	if err := r.Decode(&req); err != nil {
		return err
	}
	if len(req.Jobs) > service.MaxTargets {
		return api.Errorf(api.ErrInvalid, "more than %d jobs are named in one call", service.MaxTargets)
	}
	c := &controller{core: core, r: r, req: &req, find: service.JobFinder{Snapshot: core.Snapshot()}}
	if c.req.Verb == "top" {
		return c.top(ctx)
	}
	var reply api.ChangeReply
	n := 0
	for _, text := range req.Jobs {
		ids, err := c.find.Named(text)
		if err != nil {
			return err
		}
		for _, id := range ids {
			failures, err := c.one(ctx, id, n)
			if err != nil {
				return err
			}
			reply.Failures = append(reply.Failures, failures...)
			n++
		}
	}
	return r.Answer(&reply)
}

// requeueDelay is how long a job that a user requeued waits before it may start
// again, as in Slurm (scontrol(1) requeue): time to look at it, hold or change it.
const requeueDelay = 121 * time.Second

// controller is one call on its way.
type controller struct {
	core service.Core
	r    *service.Request
	req  *api.ControlRequest
	find service.JobFinder
}

// one applies the verb to one name; nil: it was done.
func (c *controller) one(ctx context.Context, text string, n int) ([]api.Failure, error) {
	t, err := c.find.Find(text)
	if result, ok := c.r.Answered(c.core, c.r.Nth(n)); ok {
		return c.answer(&t, &result), nil
	}
	if err != nil || len(t.Records) == 0 {
		why := slurm.TextNoSuchJob
		if c.req.Verb == "suspend" || c.req.Verb == "resume" {
			why = "Unexpected message received" // what Slurm says there
		}
		return []api.Failure{*t.Failure(why)}, nil
	}
	if c.req.Incomplete && !slices.ContainsFunc(t.Records, func(j *job.Job) bool { return j.State.Active() }) {
		return nil, nil // nothing of it runs
	}
	cmd, why := c.command(&t)
	switch {
	case why == slurm.TextDenied && (c.req.Verb == "suspend" || c.req.Verb == "resume"):
		return []api.Failure{{Target: text, Text: why}}, nil
	case why != "" && len(t.Records) > 1 && t.Records[0].Array.JobID != 0:
		return c.byTask(&t), nil
	case why != "" && (c.req.Verb == "requeue" || c.req.Verb == "requeuehold" || c.req.Verb == "suspend" || c.req.Verb == "resume"):
		return []api.Failure{*t.Refusal(why)}, nil
	case why != "":
		return []api.Failure{*t.Failure(why)}, nil
	case cmd == nil:
		return nil, nil // it is so already
	}
	if _, requeued := cmd.(*state.Requeue); requeued {
		if err := c.holdSuspended(ctx, &t); err != nil {
			return nil, err
		}
	}
	e := c.r.SealAsked(c.core, cmd, new(service.Words).Add("scontrol", c.req.Verb).Flag("State=SpecialExit", c.req.Special).Flag("Incomplete", c.req.Incomplete).Add(text).Flag(c.req.Text, c.req.Text != "").String())
	e.Request = c.r.Nth(n)
	result, err := c.r.Propose(ctx, c.core, e)
	if err != nil {
		return nil, err
	}
	return c.answer(&t, &result), nil
}

// answer is what the verb came to. Where it was done for some tasks of an array only Slurm
// answers for all of them, in groups, also for those that were changed.
func (c *controller) answer(t *service.JobTarget, r *state.Result) []api.Failure {
	if f := t.Unchanged(r); f != nil {
		return []api.Failure{*f}
	}
	if len(t.Skipped(r)) == 0 || t.Records[0].Array.JobID == 0 {
		return nil
	}
	return c.byTask(t)
}

// byTask says for each task of an array whether the verb fits it.
func (c *controller) byTask(t *service.JobTarget) []api.Failure {
	var parts []api.Failure
	for _, j := range t.Records {
		one := service.JobTarget{Name: j.Array.JobID.String(), Records: []*job.Job{j}, State: service.TargetOfRecord(j)}
		_, why := c.command(&one)
		parts = append(parts, *one.Failure(cmp.Or(why, "No error")))
	}
	return service.JoinFailures(parts)
}

// command makes the command of the verb, or says why it can't be; nil if there is nothing to do.
func (c *controller) command(t *service.JobTarget) (state.Command, string) {
	root := c.r.Operates(c.find.Snapshot)
	owner := c.r.MayChange(c.find.Snapshot, t.Records)
	switch c.req.Verb {
	case "hold", "uhold", "release":
		if !owner {
			return nil, slurm.TextInvalidUser
		}
		return c.hold(t, root)
	case "requeue", "requeuehold":
		if !owner {
			return nil, slurm.TextDenied
		}
		return c.requeue(t, root)
	case "suspend", "resume":
		if !owner {
			return nil, slurm.TextDenied
		}
		return c.suspend(t)
	case "notify":
		return c.notify(t, owner)
	}
	return nil, "scontrol " + c.req.Verb + " is not known to this controller"
}

// hold is hold, uhold and release. A job that an operator holds is released by
// operators alone, and stays theirs when its user holds it, too.
func (c *controller) hold(t *service.JobTarget, root bool) (state.Command, string) {
	for _, j := range t.Records {
		if c.req.Verb == "release" && j.Held == job.HeldByAdmin && !root {
			return nil, slurm.TextDenied
		}
	}
	if service.AllFinished(t.Records) {
		return nil, slurm.TextEnded
	}
	if c.req.Verb != "release" && !root && slices.ContainsFunc(t.Records, heldByAdmin) {
		t.Records = slices.DeleteFunc(slices.Clone(t.Records), heldByAdmin)
		if len(t.Records) == 0 {
			return nil, ""
		}
		t.State = service.TargetOfRecords(t.Records)
	}
	held := job.HeldByUser
	switch {
	case c.req.Verb == "release":
		held = job.NotHeld
	case c.req.Verb == "hold" && root:
		held = job.HeldByAdmin
	}
	return &state.Update{Target: t.State, Held: &held}, ""
}

func heldByAdmin(j *job.Job) bool { return j.Held == job.HeldByAdmin }

// maxNotice bounds the text of notify, in bytes: it is kept with the job.
const maxNotice = 1024

// notify sends a text to who looks at a running job.
func (c *controller) notify(t *service.JobTarget, owner bool) (state.Command, string) {
	switch {
	case !owner:
		return nil, slurm.TextInvalidUser
	case service.AllFinished(t.Records):
		return nil, slurm.TextFinished
	case !slices.ContainsFunc(t.Records, func(j *job.Job) bool { return j.State.Active() }):
		return nil, slurm.TextDisabled
	case len(c.req.Text) > maxNotice:
		return nil, fmt.Sprintf("the message is longer than %d bytes", maxNotice)
	}
	return &state.Update{Target: t.State, Notice: &c.req.Text}, ""
}

// requeue is requeue and requeuehold.
func (c *controller) requeue(t *service.JobTarget, root bool) (state.Command, string) {
	if j := t.Records[0]; j.Het.Leader != 0 && j.Het.Leader != j.ID {
		return nil, slurm.TextNotHetLeader
	}
	if j := t.Records[0]; len(t.Records) == 1 && j.Request.Cron.Spec != "" && c.req.Verb == "requeue" {
		return c.skipRun(j)
	}
	if !slices.ContainsFunc(t.Records, func(j *job.Job) bool { return !j.Request.Interactive }) {
		return nil, slurm.TextBatchOnly
	}
	waiting, forbidden := 0, 0
	for _, j := range t.Records {
		if j.State == job.Pending {
			waiting++
		}
		if !j.Request.Requeue || j.Request.Interactive {
			forbidden++
		}
	}
	switch {
	case forbidden == len(t.Records):
		return nil, slurm.TextDisabled
	case waiting == len(t.Records):
		return nil, slurm.TextPending
	}
	cmd := &state.Requeue{Targets: []state.Target{t.State}, Special: c.req.Special, Begin: c.core.Now().Add(requeueDelay)}
	if c.req.Verb == "requeuehold" {
		cmd.Hold = job.HeldByUser
		if root {
			cmd.Hold = job.HeldByAdmin
		}
	}
	return cmd, ""
}

// holdSuspended holds those of the jobs that are suspended, before they are requeued: in Slurm a
// suspended job has priority 0, with which it comes back to the queue.
func (c *controller) holdSuspended(ctx context.Context, t *service.JobTarget) error {
	held := job.HeldByAdmin
	for _, j := range t.Records {
		if j.State != job.Suspended || !j.Request.Requeue || j.Held.Is() {
			continue
		}
		cmd := &state.Update{Target: service.TargetOfRecord(j), Held: &held}
		if _, err := c.r.Propose(ctx, c.core, state.NewEnvelope(cmd, c.r.Actor(), state.RequestID{})); err != nil {
			return err
		}
	}
	return nil
}

// skipRun is requeue of a job of a crontab: it leaves out its next run (scrontab(1)).
func (c *controller) skipRun(j *job.Job) (state.Command, string) {
	next, err := service.NextRun(c.find.Snapshot, j.Request.Cron.Spec, max(c.core.Now(), j.Request.Timing.Begin))
	if err != nil {
		return nil, err.Error()
	}
	target := state.Target{Job: j.ID}
	if j.State != job.Pending {
		return &state.Requeue{Targets: []state.Target{target}, Begin: next}, ""
	}
	req := *j.Request
	req.Timing.Begin = next
	return &state.Update{Target: target, Request: &req}, ""
}

// suspend is suspend and resume.
func (c *controller) suspend(t *service.JobTarget) (state.Command, string) {
	resume := c.req.Verb == "resume"
	fits := 0
	for _, j := range t.Records {
		if resume && j.State == job.Suspended || !resume && j.State == job.Running {
			fits++
		}
	}
	if fits == 0 {
		switch {
		case service.AllFinished(t.Records):
			return nil, slurm.TextFinished
		case t.Records[0].State == job.Pending:
			return nil, slurm.TextPending
		case resume:
			return nil, "Job is not suspended"
		}
		// What is suspended already stays so, without an error.
	}
	return &state.Suspend{Targets: []state.Target{t.State}, Resume: resume}, ""
}
