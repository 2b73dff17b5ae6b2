package jobs

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"

	"muster/api"
	"muster/ctld/service"
	"muster/internal/setof"
	"muster/internal/taskset"
	"muster/job"
	"muster/slurm"
	"muster/state"
)

// sigkill is the number of SIGKILL.
const sigkill = 9

// cancel handles job.cancel, which terminates or signals jobs.
func cancel(ctx context.Context, core service.Core, r *service.Request, req *api.CancelRequest) (*api.CancelReply, error) {
	if len(req.Jobs) > service.MaxTargets {
		return nil, api.Errorf(api.ErrInvalid, "a request may name at most %d jobs; use a filter such as --user or --name", service.MaxTargets)
	}
	c := &canceller{core: core, r: r, req: req, snap: core.Snapshot(), filter: newCancelFilter(req)}
	if err := c.selectTargets(); err != nil {
		return nil, err
	}
	if !req.List && len(c.targets) > 0 {
		var err error
		if req.Signal == 0 && !req.Batch && !req.Full {
			err = c.terminate(ctx)
		} else {
			err = c.signal(ctx)
		}
		if err != nil {
			return nil, err
		}
	}
	return &c.reply, nil
}

// canceller holds the state of one job.cancel request.
type canceller struct {
	core    service.Core
	r       *service.Request
	req     *api.CancelRequest
	snap    *state.Snapshot
	filter  *cancelFilter
	targets []cancelTarget
	outbox  signalOutbox
	reply   api.CancelReply
}

// cancelTarget is a job or step to terminate or signal.
type cancelTarget struct {
	target service.JobTarget
	step   *job.StepID
	index  int // index of its result in the reply
}

// isStep reports whether the target is a step that can end without its job.
func (target cancelTarget) isStep() bool { return target.step != nil && *target.step != job.BatchStep }

// isRunning reports whether any of the target's records is active and so has processes.
func (target cancelTarget) isRunning() bool {
	return slices.ContainsFunc(target.target.Records, func(j *job.Job) bool { return j.State.IsActive() })
}

// selectTargets resolves the job IDs and filters of the request. Jobs that cannot be canceled get
// their failure in the reply immediately.
func (c *canceller) selectTargets() error {
	f := c.r.NewJobFinder(c.snap)
	if len(c.req.Jobs) == 0 {
		sparesPending := len(c.req.Nodes) > 0 || len(c.req.States) > 0 && !c.filter.states[job.Pending]
		scope := state.JobScope{Users: c.req.Users, Names: c.req.Names, NotPending: sparesPending}
		for j := range f.Visibility.Candidates(c.snap, scope) {
			j = j.AsPending()
			if !j.HasOutcome() && f.Visibility.CanSeeJob(j) && c.filter.matches(j) {
				c.add(service.JobTarget{Name: service.JobDisplayID(j), Records: []*job.Job{j}, State: service.TargetOfRecord(j)}, nil)
			}
		}
		return nil
	}
	for _, text := range c.req.Jobs {
		t, err := f.Find(text)
		if errors.Is(err, service.ErrTooMuchWork) {
			return err
		}
		if err != nil {
			return api.Invalid(err.Error())
		}
		n, _ := slurm.ParseJobSpec(text) // Find has already validated it
		if c.hasFilters() {
			for _, j := range t.Records {
				if c.filter.matches(j) {
					c.add(service.JobTarget{Name: service.JobDisplayID(j), Records: []*job.Job{j}, State: service.TargetOfTasks(j, n.Tasks)}, nil)
				}
			}
			if len(c.reply.Jobs) > service.MaxTargets+c.snap.JobCount() {
				return api.Errorf(api.ErrInvalid, "a request may select jobs repeatedly at most %d times; name each job once", service.MaxTargets)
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

// hasFilters reports whether the request has any filter, such as --user or --state.
func (c *canceller) hasFilters() bool {
	req := c.req
	filters := len(req.Users) + len(req.Names) + len(req.Partitions) + len(req.Accounts) + len(req.QOS) +
		len(req.Reservations) + len(req.WCKeys) + len(req.Nodes) + len(req.States)
	return filters > 0
}

// cancelFilter holds the filters of a request as sets, so that the cost of matching a job does not
// depend on their length. An empty set matches every job.
type cancelFilter struct {
	states                                                               map[job.State]bool
	users, names, accounts, qos, wckeys, reservations, partitions, nodes map[string]bool
}

func newCancelFilter(req *api.CancelRequest) *cancelFilter {
	return &cancelFilter{
		states: setof.List(req.States), users: setof.List(req.Users), names: setof.List(req.Names),
		accounts: setof.List(req.Accounts), qos: setof.List(req.QOS), wckeys: setof.List(req.WCKeys),
		reservations: setof.List(req.Reservations), partitions: setof.List(req.Partitions), nodes: setof.List(req.Nodes),
	}
}

// matches reports whether a job passes all filters.
func (f *cancelFilter) matches(j *job.Job) bool {
	in := func(set map[string]bool, value string) bool { return len(set) == 0 || set[value] }
	switch {
	case len(f.states) > 0 && !f.states[j.State],
		!in(f.users, j.Owner.User) && !in(f.users, strconv.FormatUint(uint64(j.Owner.UID), 10)),
		!in(f.names, j.Request.Name), !in(f.accounts, j.Account), !in(f.qos, j.QOS), !in(f.wckeys, j.Request.WCKey),
		!in(f.reservations, j.Request.Reservation):
		return false
	case len(f.partitions) > 0 && !slices.ContainsFunc(j.Partitions(), func(p string) bool { return f.partitions[p] }):
		return false
	case len(f.nodes) == 0:
		return true
	}
	return j.Alloc != nil && !j.HasOutcome() && slices.ContainsFunc(j.Alloc.Nodes, func(n job.Share) bool { return f.nodes[n.Name] })
}

// add appends a result for t to the reply and selects t unless it has finished or must be
// rejected.
func (c *canceller) add(t service.JobTarget, step *job.StepID) {
	isLeader := t.Component && len(t.Records) == 1 && t.Records[0].Het.Offset == 0
	if isLeader && t.Records[0].State == job.Pending {
		// The first component stands for the whole of a pending heterogeneous job.
		t.Records, t.State = service.ResolveWholeJob(c.snap, t.Records[0].ID)
		t.Component = false
	}
	result := api.CancelResult{Job: t.Name, Known: len(t.Records) > 0, Step: step != nil}
	if len(t.Records) > 0 && c.req.List { // only the prompts of scancel --interactive show them
		result.Name = t.Records[0].Request.Name
		result.Partition = first(t.Records[0].Partitions())
	}
	signalOnly := c.req.Signal != 0 && c.req.Signal != sigkill
	switch {
	case t.Component && len(t.Records) == 0 && c.isNotHetJob(&t):
		result.Fail(refuse(api.CodeNotHet))
	case len(t.Records) > 0 && service.AllFinished(t.Records) && signalOnly:
		result.Fail(refuse(api.CodeNoSuchJob)) // no job that a signal could reach
	case len(t.Records) == 0, service.AllFinished(t.Records):
		result.Finished = true // scancel is silent about finished and unknown jobs
	case !c.r.CanModify(c.snap, t.Records):
		result.Fail(refuse(api.CodeDenied))
	case t.Component && c.req.Signal == 0 && t.Records[0].State == job.Pending:
		result.Fail(refuse(api.CodeWholeHet)) // pending components can only be canceled together
	case c.req.Signal == 0 && !c.req.Cron && slices.ContainsFunc(t.Records, func(j *job.Job) bool { return j.Request.Cron.Spec != "" }):
		result.Fail(refuse(api.CodeCronCancel))
	default:
		c.targets = append(c.targets, cancelTarget{t, step, len(c.reply.Jobs)})
	}
	c.reply.Jobs = append(c.reply.Jobs, result)
}

// isNotHetJob reports whether t has the form JOB+0 although JOB is not a heterogeneous job.
func (c *canceller) isNotHetJob(t *service.JobTarget) bool {
	j := c.r.VisibleJob(c.snap, t.State.Job)
	return j != nil && j.Het.Leader == 0 && strings.HasSuffix(t.Name, "+0")
}

func first(list []string) string {
	if len(list) == 0 {
		return ""
	}
	return list[0]
}

// terminate cancels the selected jobs. Selected steps are killed individually.
func (c *canceller) terminate(ctx context.Context) error {
	var targets []state.Target
	if slices.ContainsFunc(c.targets, cancelTarget.isStep) {
		if err := c.auditSignal(ctx, sigkill); err != nil {
			return err
		}
		if err := c.killSteps(ctx); err != nil {
			return err
		}
	}
	for _, target := range c.targets {
		if !target.isStep() {
			targets = append(targets, target.target.State)
		}
	}
	c.sendSignals(ctx)
	batches := batchTargets(mergeTargets(targets))
	var skipped []state.Skip
	for _, batch := range batches {
		cmd := &state.Terminate{Targets: batch, FinalState: job.Cancelled, EvenInGrace: true}
		e := c.r.NewAuditedEnvelope(c.core, cmd, describeCancel(c.req))
		if len(batches) > 1 { // a retry selects only the jobs that are left, so its batches differ
			e.RequestID = c.r.DerivedID(e.Body)
		}
		result, err := c.r.Propose(ctx, c.core, e)
		if err != nil {
			return err
		}
		if result.Code != state.OK && len(result.Skipped) == 0 {
			return service.ResultError(result)
		}
		skipped = append(skipped, result.Skipped...)
	}
	c.reportSkipped(skipped)
	return nil
}

// maxSeparateTargets is how many parts of one array a request can cancel separately, each with an
// accounting record of its own. More are merged into one.
const maxSeparateTargets = 64

// mergeTargets replaces the targets of each array that is named more than maxSeparateTargets times
// with their union.
func mergeTargets(targets []state.Target) []state.Target {
	parts := map[job.ID][]*taskset.Set{}
	for _, t := range targets {
		parts[t.Job] = append(parts[t.Job], t.Tasks)
	}
	var out []state.Target
	for _, t := range targets {
		sets, ok := parts[t.Job]
		if !ok {
			continue // already merged
		}
		if len(sets) > maxSeparateTargets {
			t.Tasks = nil
			if !slices.Contains(sets, nil) {
				t.Tasks = taskset.Union(sets...)
			}
			delete(parts, t.Job)
		}
		out = append(out, t)
	}
	return out
}

// maxBatchBytes is the size of the task sets at which a command is full.
const maxBatchBytes = 1 << 20

// batchTargets divides targets into the lists for separate commands.
func batchTargets(targets []state.Target) [][]state.Target {
	var batches [][]state.Target
	start, size := 0, 0
	for i, t := range targets {
		size += t.Tasks.Bytes()
		if i+1 == len(targets) || i+1-start == service.MaxTargets || size >= maxBatchBytes {
			batches = append(batches, targets[start:i+1])
			start, size = i+1, 0
		}
	}
	return batches
}

// reportSkipped adds the jobs that the state machine skipped to the reply.
func (c *canceller) reportSkipped(skipped []state.Skip) {
	finished := map[job.ID]bool{}
	failures := map[job.ID]error{}
	for _, s := range skipped {
		if s.Code == state.AlreadyDone || s.Code == state.NoSuchJob {
			finished[s.Job] = true
			continue
		}
		id := s.Job
		if j := c.snap.Job(id); j != nil && s.Code == state.TooLarge {
			id = j.Array.JobID // any of the array's meta records may have hit the limit
		}
		failures[id] = service.Rejection(s.Code, s.Text)
	}
	for _, target := range c.targets {
		result := &c.reply.Jobs[target.index]
		result.Finished = finished[target.target.State.Job]
		if err := failures[target.target.State.Job]; err != nil {
			result.Fail(err)
		}
	}
}
