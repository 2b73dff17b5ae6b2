package jobs

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"muster/api"
	"muster/api/slurm"
	"muster/ctld/service"
	"muster/job"
	"muster/state"
)

// cancel ends or signals jobs: job.cancel.
func cancel(ctx context.Context, core service.Core, r *service.Request) error {
	var req api.CancelRequest
	if err := r.Decode(&req); err != nil {
		return err
	}
	if len(req.Jobs) > service.MaxTargets {
		return api.Errorf(api.ErrInvalid, "more than %d jobs are named in one call: use selectors such as --user or --name", service.MaxTargets)
	}
	c := &canceller{core: core, r: r, req: &req, snap: core.Snapshot()}
	if err := c.choose(); err != nil {
		return err
	}
	if !req.List && len(c.doomed) > 0 {
		var err error
		if req.Signal == 0 && !req.Batch && !req.Full {
			err = c.end(ctx)
		} else {
			err = c.signal(ctx)
		}
		if err != nil {
			return err
		}
	}
	return r.Answer(&c.reply)
}

// canceller is one call on its way.
type canceller struct {
	core   service.Core
	r      *service.Request
	req    *api.CancelRequest
	snap   *state.Snapshot
	doomed []doomed
	reply  api.CancelReply
}

// doomed is one job that is to be ended or signalled; at is its line in the reply.
type doomed struct {
	target service.JobTarget
	step   *job.StepID
	at     int
}

// started tells whether one of the jobs has processes.
func (d doomed) started() bool {
	return slices.ContainsFunc(d.target.Records, func(j *job.Job) bool { return j.State.Active() })
}

// choose finds the jobs that are meant. Those that may not be touched get their
// refusal at once.
func (c *canceller) choose() error {
	if len(c.req.Jobs) == 0 {
		for j := range c.snap.Jobs() {
			if !j.State.Ended() && c.matches(j) {
				c.add(service.JobTarget{Name: service.JobDisplayID(j), Records: []*job.Job{j}, State: service.TargetOfRecord(j)}, nil)
			}
		}
		return nil
	}
	f := &service.JobFinder{Snapshot: c.snap}
	for _, text := range c.req.Jobs {
		t, err := f.Find(text)
		if err != nil {
			return api.Invalid(err.Error())
		}
		n, _ := slurm.ParseJobName(text) // read by find already
		if c.selective() {
			for _, j := range t.Records {
				if c.matches(j) {
					c.add(service.JobTarget{Name: service.JobDisplayID(j), Records: []*job.Job{j}, State: service.TargetOfTasks(j, n.Tasks)}, nil)
				}
			}
			continue
		}
		var step *job.StepID
		if n.HasStep {
			step = &n.Step
		}
		c.add(t, step)
	}
	return nil
}

// selective tells whether the request narrows the jobs that it names.
func (c *canceller) selective() bool {
	q := c.req
	return len(q.Users)+len(q.Names)+len(q.Partitions)+len(q.Accounts)+len(q.QOS)+len(q.Reservations)+len(q.WCKeys)+len(q.Nodes)+len(q.States) > 0
}

// matches tells whether a job passes all selectors.
func (c *canceller) matches(j *job.Job) bool {
	q := c.req
	in := func(list []string, value string) bool { return len(list) == 0 || slices.Contains(list, value) }
	switch {
	case len(q.States) > 0 && !slices.Contains(q.States, j.State),
		len(q.Users) > 0 && !slices.Contains(q.Users, j.Owner.User) && !slices.Contains(q.Users, strconv.FormatUint(uint64(j.Owner.UID), 10)),
		!in(q.Names, j.Request.Name), !in(q.Accounts, j.Account), !in(q.QOS, j.QOS), !in(q.WCKeys, j.Request.WCKey),
		!in(q.Reservations, j.Request.Reservation):
		return false
	case len(q.Partitions) > 0 && !slices.ContainsFunc(partitionsOf(j), func(p string) bool { return slices.Contains(q.Partitions, p) }):
		return false
	}
	return len(q.Nodes) == 0 || j.Alloc != nil && j.State.Active() &&
		slices.ContainsFunc(j.Alloc.Nodes, func(n job.Share) bool { return slices.Contains(q.Nodes, n.Name) })
}

// partitionsOf lists the partition of a started job, those asked for of others.
func partitionsOf(j *job.Job) []string {
	if j.Alloc != nil {
		return []string{j.Alloc.Partition}
	}
	return j.Request.Partitions
}

// add notes one job, with its refusal if it may not be touched.
func (c *canceller) add(t service.JobTarget, step *job.StepID) {
	if t.Component && len(t.Records) == 1 && t.Records[0].Het.Offset == 0 && t.Records[0].State == job.Pending {
		t.Records, t.State = service.ResolveWholeJob(c.snap, t.Records[0].ID) // the first component stands for a job that waits
		t.Component = false
	}
	line := api.CancelResult{Job: t.Name, Known: len(t.Records) > 0, Step: step != nil}
	if len(t.Records) > 0 {
		line.Name = t.Records[0].Request.Name
		line.Partition = first(partitionsOf(t.Records[0]))
	}
	switch {
	case t.Component && len(t.Records) == 0 && c.noParts(&t):
		line.Failure = slurm.TextNotHet
	case len(t.Records) > 0 && service.AllFinished(t.Records) && c.req.Signal != 0 && c.req.Signal != 9:
		line.Failure = slurm.TextNoSuchJob // of those that a signal could reach
	case len(t.Records) == 0, service.AllFinished(t.Records):
		line.Finished = true // scancel is silent about jobs that have ended or are not there
	case !c.mayTouch(t.Records):
		line.Failure = slurm.TextDenied
	case t.Component && c.req.Signal == 0 && t.Records[0].State == job.Pending:
		line.Failure = slurm.TextWholeHet // components wait together or not at all
	case c.req.Signal == 0 && !c.req.Cron && slices.ContainsFunc(t.Records, func(j *job.Job) bool { return j.Request.Cron.Spec != "" }):
		line.Failure = slurm.TextCronCancel
	default:
		c.doomed = append(c.doomed, doomed{t, step, len(c.reply.Jobs)})
	}
	c.reply.Jobs = append(c.reply.Jobs, line)
}

// noParts tells of a job without components that its first one is named.
func (c *canceller) noParts(t *service.JobTarget) bool {
	j := c.snap.Job(t.State.Job)
	return j != nil && j.Het.Leader == 0 && strings.HasSuffix(t.Name, "+0")
}

func first(list []string) string {
	if len(list) == 0 {
		return ""
	}
	return list[0]
}

// mayTouch tells whether the caller is root or owns all the records.
func (c *canceller) mayTouch(records []*job.Job) bool {
	return c.r.MayChange(c.snap, records)
}

// end cancels all jobs that were chosen in one command.
func (c *canceller) end(ctx context.Context) error {
	cmd := &state.End{To: job.Cancelled, EvenInGrace: true}
	if slices.ContainsFunc(c.doomed, func(d doomed) bool { return d.step != nil && *d.step != job.BatchStep }) {
		if err := c.noteSignal(ctx, 9); err != nil {
			return err
		}
	}
	for _, d := range c.doomed {
		if d.step != nil && *d.step != job.BatchStep {
			c.endStep(ctx, d)
			continue
		}
		cmd.Targets = append(cmd.Targets, d.target.State)
	}
	if len(cmd.Targets) == 0 {
		return nil
	}
	result, err := c.r.Propose(ctx, c.core, c.r.SealAsked(c.core, cmd, askedCancel(c.req)))
	if err != nil {
		return err
	}
	if result.Code != state.OK && len(c.doomed) > 1 {
		return service.ResultError(result)
	}
	c.skipped(result)
	return nil
}

// endStep kills the tasks of one step; its srun then reports its end.
func (c *canceller) endStep(ctx context.Context, d doomed) {
	const sigkill = 9
	line := &c.reply.Jobs[d.at]
	for _, j := range d.target.Records {
		if j.State == job.Pending {
			continue // it has no steps yet: there is nothing to end, and Slurm says nothing
		}
		running := slices.ContainsFunc(j.Steps, func(s job.Step) bool { return s.ID == *d.step && s.Active() })
		if !j.State.Active() || !running {
			line.Failure = slurm.TextFinished
			continue
		}
		who := state.NewEnvelope(&state.StepCancel{Job: j.ID, Attempt: j.Attempt, Step: *d.step}, c.r.Actor(), state.RequestID{})
		if _, err := c.r.Propose(ctx, c.core, who); err != nil { // sacct says by whom
			line.Failure = err.Error()
			continue
		}
		if err := c.core.Signal(ctx, service.Signal{Job: j.ID, Number: sigkill, Step: d.step}); err != nil {
			line.Failure = err.Error()
		}
	}
}

// skipped writes what the state refused into the reply.
func (c *canceller) skipped(result state.Result) {
	if result.Code != state.OK {
		result.Skipped = append(result.Skipped, state.Skip{Job: c.doomed[0].target.State.Job, Code: result.Code, Text: result.Text})
	}
	for _, s := range result.Skipped {
		for _, d := range c.doomed {
			if d.target.State.Job != s.Job {
				continue
			}
			if s.Code == state.AlreadyDone || s.Code == state.NoSuchJob {
				c.reply.Jobs[d.at].Finished = true
			} else {
				c.reply.Jobs[d.at].Failure = service.ResultText(s.Code, s.Text)
			}
		}
	}
}

// signal sends a signal to the running ones of the jobs that were chosen.
// SIGKILL to a whole job ends it, waiting or running, also with --full, as in Slurm, and
// with --batch where no script runs yet.
func (c *canceller) signal(ctx context.Context) error {
	const sigkill = 9
	number := c.req.Signal
	if number == 0 {
		number = sigkill
	}
	if number == sigkill && (!c.req.Batch || c.req.Full || !slices.ContainsFunc(c.doomed, doomed.started)) {
		return c.end(ctx)
	}
	const highest = 64 // that the nodes' system has
	if number > highest {
		return nil // nobody gets it, and Slurm says nothing
	}
	if err := c.noteSignal(ctx, number); err != nil {
		return err
	}
	for _, d := range c.doomed {
		for _, j := range d.target.Records {
			if !j.State.Active() {
				if !j.State.Ended() && !c.req.Batch {
					c.reply.Jobs[d.at].Failure = slurm.TextNoSuchJob // of those that a signal could reach
				}
				continue
			}
			if j.State == job.Suspended {
				c.reply.Jobs[d.at].Failure = slurm.TextTransition // it stands still: nothing of it could take the signal
				continue
			}
			err := c.core.Signal(ctx, service.Signal{Job: j.ID, Number: number, Batch: c.req.Batch, Full: c.req.Full, Step: d.step})
			if err == nil && d.step == nil {
				err = c.stopped(ctx, j, number)
			}
			if err != nil {
				c.reply.Jobs[d.at].Failure = err.Error()
			}
		}
	}
	return nil
}

// stopped notes that a job stands still by a signal, or goes on.
func (c *canceller) stopped(ctx context.Context, j *job.Job, number uint8) error {
	cmd := &state.Update{Target: service.TargetOfRecord(j)}
	switch {
	case number == uint8(syscall.SIGSTOP):
		cmd.Stopped = job.Yes
	case number == uint8(syscall.SIGCONT) && j.Flags&job.Stopped != 0:
		cmd.Stopped = job.No
	default:
		return nil
	}
	_, err := c.r.Propose(ctx, c.core, state.NewEnvelope(cmd, c.r.Actor(), state.RequestID{}))
	return err
}
