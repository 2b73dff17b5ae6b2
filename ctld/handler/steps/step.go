package steps

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"

	"muster/api"
	"muster/ctld/read/readmodel"
	"muster/ctld/service"
	"muster/internal/bitset"
	"muster/internal/wire"
	"muster/job"
	"muster/partition/placement"
	"muster/slurm/opt"
	"muster/state"
)

// createStep handles step.create. It allocates part of a running job's resources to a step,
// waiting for other steps to release them if necessary.
func createStep(ctx context.Context, core service.Core, r *service.Request, req *api.StepRequest) (*api.StepReply, error) {
	if req.HasStepID && req.Step == job.InteractiveStep {
		req.Interactive = true // no other layout may have this ID
	}
	if err := validateRequest(req); err != nil {
		return nil, err
	}
	if err := checkTexts(req); err != nil {
		return nil, err
	}
	if result, ok := r.PriorResult(core, r.CommandID(0)); ok {
		return resendGrant(core, r, req, result)
	}
	if req.Attach {
		return attach(core, r, req.Job, req.Step)
	}
	if req.AutoResume == job.Yes {
		if err := enableAutoResume(ctx, core, r, req.Job); err != nil {
			return nil, err
		}
	}
	key := queueKey(req)
	wait := &stepWait{core: core, r: r, req: req, since: core.Now()}
	defer wait.end(ctx)
	for {
		snap := core.Snapshot()
		j, err := lookupJob(snap, r, req.Job)
		if err != nil {
			return nil, err
		}
		dropNonConsumable(j, &req.GRES)
		if req.Dequeue && !isPending(j, req.Step) { // it was canceled
			return nil, api.Reject(api.ErrState, api.CodeFinished)
		}
		var layout *stepLayout
		busy := earlierInQueue(j, req, key)
		if len(req.Previous) > 0 && j.IsRecovering() {
			busy = "the job is recovering from a node failure"
		}
		if busy == "" {
			layout, busy, err = layoutStep(snap, j, adaptToRecoveries(j.Alloc, req))
		}
		if j.IsBooting() {
			busy = "the job's nodes are booting, or its PrologSlurmctld is running"
		} else if j.State == job.Suspended && !req.Hidden {
			busy = "the job is suspended; resume it with scontrol resume"
		}
		switch {
		case err != nil:
			return nil, err
		case busy == "" && req.Hidden:
			return sendGrant(core, r, snap, j, layout, job.StepID(1<<31|rand.Uint32N(1<<30)))
		case busy == "":
			result, err := proposeStep(ctx, core, r, j, layout)
			switch {
			case err != nil:
				return nil, err
			case result.Duplicate:
				return resendGrant(core, r, req, result)
			case result.Code == state.OK:
				return sendGrant(core, r, snap, j, layout, result.Step)
			case result.Code != state.StepMustWait:
				return nil, service.ResultError(result)
			}
		case req.Queue:
			return queueStep(ctx, core, r, j, req, key)
		case req.Immediate:
			return nil, api.Reject(api.ErrState, api.CodeNodesBusy).WithHint(busy)
		}
		if err := wait.await(ctx, snap, j, layout); err != nil {
			return nil, api.Errorf(api.ErrUnavailable, "waiting for resources of job %d: %v", req.Job, err)
		}
	}
}

// lookupJob returns the job with the given ID if it is running and belongs to the caller.
func lookupJob(snap *state.Snapshot, r *service.Request, id job.ID) (*job.Job, error) {
	j := r.VisibleJob(snap, id)
	if j == nil {
		return nil, api.Reject(api.ErrNotFound, api.CodeNoSuchJob)
	}
	return j, cmp.Or(r.CheckOwner(j), checkRunning(j), r.CheckMayRunIn(snap, j))
}

func checkRunning(j *job.Job) error {
	switch {
	case j.State == job.Pending:
		return api.Reject(api.ErrState, api.CodePending)
	case !j.State.IsActive() || j.Attempt.Cancel != nil && !j.InGraceTime():
		return api.Reject(api.ErrState, api.CodeFinished)
	}
	return nil
}

// proposeStep proposes the new step. The result is StepMustWait if another step took the resources
// first.
func proposeStep(ctx context.Context, core service.Core, r *service.Request, j *job.Job, l *stepLayout) (state.Result, error) {
	cmd := &state.StepCreate{Job: j.ID, Attempt: j.Attempt.Number, Step: l.toStep(), KeepID: l.req.HasStepID, EvenInGrace: true, Dequeue: l.req.Dequeue}
	cmd.Step.ID = l.req.Step
	cmd.Step.Holder = r.Caller.Boot()
	cmd.Step.TRES = l.describeTRES(j)
	cmd.Step.AutoResume = stepAction(j, l.req) == job.NodeFailRestartStep
	cmd.Step.IsRestart = len(l.req.Previous) > 0
	cmd.Step.Interrupted = l.req.Interrupted
	if err := core.Snapshot().CheckStepSize(j, &cmd.Step); err != nil {
		return state.Result{}, api.Invalid(err.Error())
	}
	e := r.NewEnvelope(core, cmd)
	e.FirstSent = 0 // the request may have waited for resources for days, and its srun launches only one step
	return r.Propose(ctx, core, e)
}

// sendGrant replies with a signed grant that authorizes the step on its nodes.
func sendGrant(core service.Core, r *service.Request, snap *state.Snapshot, j *job.Job, l *stepLayout, id job.StepID) (*api.StepReply, error) {
	g := &api.Grant{Cluster: snap.Cluster().Name, Job: j.ID, Attempt: j.Attempt.Number, Step: id, UID: j.Owner.UID,
		Expires: core.Now().Add(api.GrantLifetime), KillWait: snap.Cluster().Timers.KillWait, Hidden: l.req.Hidden, Attach: l.req.Attach, GPUBind: l.req.GRES.Bind}
	g.History = snap.History()
	g.Task = l.task
	if origin := r.Caller.Origin; len(origin) == 1 { // only a host; tokens get no grants
		g.Holder = origin[0]
	}
	if programs := snap.Cluster().Programs; !g.Hidden && !g.Attach {
		g.Prolog = programs.SrunProlog
		g.Epilog = programs.SrunEpilog
		g.MPI = programs.MPI
		policy := &snap.Cluster().Policy
		g.KillOnBadExit = policy.Tasks.KillOnBadExit
		g.OOMKillStep = policy.KillsStepOnOOM(j.Request)
		g.WaitTime = snap.Cluster().Timers.WaitTime
		g.JobInfo = api.GrantJob{SLUID: j.SLUID, GID: j.Owner.GID, User: j.Owner.User, Group: j.Owner.Group, Partition: j.Alloc.Partition,
			Account: j.Account, QOS: j.QOS, Licenses: j.Request.Licenses, Start: j.Times.Start, End: j.Times.LimitEnd}
		if l.version(snap) >= 2 { // an older node refuses a grant with these fields
			g.ReportsEarlyExit = true
			g.PropagateExcept = policy.Tasks.PropagateExcept
			g.JobInfo.Submission = j.Submission()
			g.JobInfo.Append = policy.OpenMode.Append()
		}
		g.JobInfo.Generation = j.Alloc.Generation
		g.JobInfo.NodeVariables = nodeVariables(j.Alloc)
		g.OnNodeFail = stepAction(j, l.req)
		if g.OnNodeFail == job.NodeFailContinue {
			g.KillOnBadExit = false // the loss of a node's tasks must not terminate the remaining tasks
		}
	}
	if l.req.Ports != 0 {
		g.Ports = stepPorts(core.Snapshot().Job(j.ID), id)
	}
	for i := range l.nodes {
		n := &l.nodes[i]
		addresses := service.NodeAddresses(snap.Node(n.share.Node))
		if len(addresses) == 0 {
			return nil, api.Errorf(api.ErrUnavailable, "node %s has not registered an address for launching steps", n.share.Name)
		}
		out := api.GrantNode{Name: n.share.Name, Address: addresses[len(addresses)-1], Preferred: addresses[:len(addresses)-1],
			CPUs: n.part.CPUs, MemoryMB: n.part.MemoryMB,
			Devices: placement.WithShardedGPUs(snap.Node(n.share.Node), l.usableGRES(j, n)), PerTask: l.perTaskGRES(), Tasks: n.ranks, Cores: n.part.Cores}
		out.X11 = !g.Hidden && !g.Attach && j.Request.X11.Selects(n.index, len(j.Alloc.Workers()))
		g.Tasks += uint32(len(n.ranks))
		g.Nodes = append(g.Nodes, out)
	}
	describeMissingData(g, j, l, r.Caller.Host)
	reply := &api.StepReply{Grant: wire.EncodeInstruction(nil, g)}
	var err error
	if reply.Signature, reply.Certificate, err = core.Sign(reply.Grant); err != nil {
		return nil, api.Errorf(api.ErrInternal, "sign the grant for step %d.%d: %v", j.ID, id, err)
	}
	return reply, nil
}

// attach replies with a grant to read the output of a running step and write to its input. It names no file or
// program, so root may have it too.
func attach(core service.Core, r *service.Request, jobID job.ID, id job.StepID) (*api.StepReply, error) {
	snap := core.Snapshot()
	j := r.VisibleJob(snap, jobID)
	switch {
	case j == nil:
		return nil, api.Reject(api.ErrNotFound, api.CodeNoSuchJob)
	case r.AccessTo(snap, j.Owner.UID, j.Owner.User) < service.EnvironmentAccess:
		return nil, api.Reject(api.ErrDenied, api.CodeDenied)
	}
	if err := cmp.Or(checkRunning(j), r.CheckMayRunIn(snap, j)); err != nil {
		return nil, err
	}
	if at := j.Alloc.ShareIndex(j.Alloc.BatchNode); id == job.BatchStep && at >= 0 {
		script := stepNode{share: &j.Alloc.Nodes[at], ranks: []uint32{0}}
		return sendGrant(core, r, snap, j, &stepLayout{req: &api.StepRequest{Attach: true}, nodes: []stepNode{script}}, id)
	}
	at := slices.IndexFunc(j.Attempt.Steps, func(s job.Step) bool { return s.ID == id && s.IsActive() })
	if at < 0 {
		return nil, api.Reject(api.ErrNotFound, api.CodeFinished)
	}
	return sendGrant(core, r, snap, j, layoutOfStep(j, &j.Attempt.Steps[at], &api.StepRequest{Attach: true, Dist: j.Attempt.Steps[at].Dist}), id)
}

// layoutOfStep reconstructs the layout of an existing step.
func layoutOfStep(j *job.Job, s *job.Step, req *api.StepRequest) *stepLayout {
	l := &stepLayout{req: req, task: taskSize(j, req)}
	var tasks []uint32
	for i, n := range s.Nodes {
		if at := j.Alloc.ShareIndex(n); at >= 0 {
			l.nodes = append(l.nodes, stepNode{share: &j.Alloc.Nodes[at], index: at, part: s.Parts[i]})
			tasks = append(tasks, s.Parts[i].Tasks)
		}
	}
	l.assignRanks(tasks)
	return l
}

// resendGrant replies to a retry with the stored result of its first try. The nodes and resources
// come from the step's record. req supplies only the rank order and GPU binding, which the record
// lacks; a successful result proves that req equals the request that was validated.
func resendGrant(core service.Core, r *service.Request, req *api.StepRequest, result state.Result) (*api.StepReply, error) {
	if err := service.ResultError(result); err != nil {
		return nil, err
	}
	id := result.Step
	snap := core.Snapshot()
	j, err := lookupJob(snap, r, req.Job)
	if err != nil {
		return nil, err
	}
	if isPending(j, id) {
		return sendGrant(core, r, snap, j, &stepLayout{req: req}, id)
	}
	step := j.FindStep(id)
	if step == nil {
		return nil, api.Reject(api.ErrNotFound, api.CodeFinished)
	}
	return sendGrant(core, r, snap, j, layoutOfStep(j, step, req), id)
}

// endStep handles step.end, which records a step's exit status and usage.
func endStep(ctx context.Context, core service.Core, r *service.Request, req *api.StepEndRequest) (*api.StepEndReply, error) {
	snap := core.Snapshot()
	j := r.VisibleJob(snap, req.Job)
	if j == nil {
		return &api.StepEndReply{}, nil // purged; the job's end already closed the step
	}
	if err := r.CheckOwner(j); err != nil {
		return nil, err
	}
	cmd := &state.StepEnd{Job: req.Job, Attempt: req.Attempt, Step: req.Step, ExitCode: req.ExitCode, Signal: req.Signal,
		Usage: req.Usage, At: core.Now(), FirstSent: r.FirstSent(core), Ranges: usageRanges(j, req), SucceededOn: succeededOn(j, req),
		Failure: readmodel.CheckedFailure(snap, req.Failure), EarlyExit: req.EarlyExit}
	if _, err := r.Propose(ctx, core, r.NewIdempotentEnvelope(cmd)); err != nil {
		return nil, err
	}
	return &api.StepEndReply{FailedNodes: snap.FailedStepNodes(j, req.Attempt, req.Step)}, nil
}

// succeededOn returns those of the indexes that srun reported which the step has, or nil if there are none.
func succeededOn(j *job.Job, req *api.StepEndRequest) *bitset.Set {
	step := j.FindStep(req.Step)
	if step == nil || len(req.SucceededOn) == 0 {
		return nil
	}
	set := &bitset.Set{}
	for _, i := range req.SucceededOn {
		if int(i) < len(step.Nodes) {
			set.Add(int(i))
		}
	}
	return set
}

// usageRanges returns the per-task usage ranges that srun reported, if they are plausible for the
// step. It returns nil for a single task, whose totals say everything.
func usageRanges(j *job.Job, req *api.StepEndRequest) []job.UsageRange {
	at := j.StepIndex(req.Step)
	if at < 0 || j.Attempt.Steps[at].Tasks < 2 || !j.Attempt.Steps[at].AcceptsRanges(req.Ranges) {
		return nil
	}
	return req.Ranges
}

// taskNodes returns the index of each task's node, by rank.
func (l *stepLayout) taskNodes() []uint32 {
	var nodes []uint32
	for i := range l.nodes {
		for _, rank := range l.nodes[i].ranks {
			for len(nodes) <= int(rank) {
				nodes = append(nodes, 0)
			}
			nodes[rank] = uint32(i)
		}
	}
	return nodes
}

// toStep converts the layout into a step record.
func (l *stepLayout) toStep() job.Step {
	s := job.Step{Name: l.req.Name, Overlap: l.req.Overlap, Limit: l.req.Limit, Host: l.req.Host, PID: l.req.PID, Ports: l.ports,
		CommandLine: shortenCommandLine(l.req.CommandLine), Stdin: l.req.Stdin, Stdout: l.req.Stdout, Stderr: l.req.Stderr,
		Files: l.req.Files, Container: l.req.Container}
	if l.stride() > 0 {
		s.Dist = l.req.Dist
	}
	if len(l.nodes) > 1 && (opt.UsesPatternLetter(s.Stdout, "t") || opt.UsesPatternLetter(s.Stderr, "t")) {
		s.TaskNodes = l.taskNodes()
	}
	for i := range l.nodes {
		n := &l.nodes[i]
		part := n.part
		part.Tasks = uint32(len(n.ranks))
		s.Nodes = append(s.Nodes, n.share.Node)
		s.Parts = append(s.Parts, part)
		s.Tasks += part.Tasks
		s.CPUs += part.CPUs
		s.MemoryMB += part.MemoryMB
		for _, d := range part.GRES {
			at := slices.IndexFunc(s.GRES, func(x job.GRESShare) bool { return x.Name == d.Name && x.Type == d.Type })
			if at < 0 {
				at = len(s.GRES)
				s.GRES = append(s.GRES, job.GRESShare{Name: d.Name, Type: d.Type})
			}
			s.GRES[at].Count += d.Count
		}
	}
	return s
}

// tooLargeError returns Slurm's error for a step that does not fit in the job's allocation, with a
// formatted hint.
func tooLargeError(format string, args ...any) error {
	return api.Reject(api.ErrInvalid, api.CodeTooManyCPUs).WithHint(fmt.Sprintf(format, args...))
}
