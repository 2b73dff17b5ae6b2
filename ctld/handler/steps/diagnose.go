package steps

import (
	"context"
	"slices"
	"sync"
	"time"

	"muster/api"
	"muster/ctld/flowcontrol"
	"muster/ctld/nodes/nodecmd"
	"muster/ctld/service"
	"muster/health"
	"muster/internal/retry"
	"muster/job"
	"muster/sched"
	"muster/sched/feed"
	"muster/state"
)

// minSilence is how long a node must fail to respond for its silence to explain a failed step. It
// exceeds the time that nodes need to reconnect after a failover.
const minSilence = 2 * time.Second

// nodeCheck is the result of checkNode for one node.
type nodeCheck struct {
	node    job.NodeID
	silence time.Duration
}

// diagnoser allows one diagnosis of a step at a time, because each sends a request to all its nodes.
type diagnoser struct {
	running sync.Map // keys are stepKey values
}

// stepKey identifies a step across attempts.
type stepKey struct {
	job     job.ID
	attempt uint32
	step    job.StepID
}

// diagnoseStep handles step.diagnose. Tasks usually notice a node failure before the controller does,
// so it blocks until each node of the step has either responded to a check or been marked as failed in
// the job.
func (g *diagnoser) diagnoseStep(ctx context.Context, core service.Core, r *service.Request, req *api.DiagnoseStepRequest) (*api.DiagnoseStepReply, error) {
	j := r.VisibleJob(core.Snapshot(), req.Job)
	if j == nil {
		return nil, api.Reject(api.ErrNotFound, api.CodeNoSuchJob)
	}
	if err := r.CheckOwner(j); err != nil {
		return nil, err
	}
	key := stepKey{req.Job, req.Attempt, req.Step}
	if _, isRunning := g.running.LoadOrStore(key, nil); isRunning {
		return nil, api.Errorf(api.ErrUnavailable, "the nodes of step %d.%d are already being checked; try again", req.Job, req.Step)
	}
	defer g.running.Delete(key)
	var checks sync.WaitGroup
	defer checks.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	d := &diagnosis{req: req, silences: map[job.NodeID]time.Duration{}}
	var results chan nodeCheck
	for {
		snap := core.Snapshot()
		found := d.evaluate(snap, core.Now())
		if found.isFinal {
			return &api.DiagnoseStepReply{FailedNodes: found.failed}, nil
		}
		if found.suspect != nil {
			result, err := proposeRecovery(ctx, core, r, found.suspect)
			if err != nil {
				return nil, err
			}
			if found.keepsNode && result.Code == state.OK {
				return &api.DiagnoseStepReply{FailedNodes: []string{snap.Node(found.suspect.Node).Name}}, nil
			}
			// The job has ended or lost the node, unless the command was refused.
			return &api.DiagnoseStepReply{FailedNodes: d.evaluate(core.Snapshot(), core.Now()).failed}, nil
		}
		if results == nil {
			results = make(chan nodeCheck, len(found.unchecked))
			for _, share := range found.unchecked {
				checks.Go(func() {
					if silence, err := checkNode(ctx, core, share.Name, req); err == nil {
						results <- nodeCheck{share.Node, silence}
					}
				})
			}
		}
		resume := flowcontrol.Yield(ctx)
		select {
		case check := <-results:
			d.silences[check.node] = check.silence
		case <-core.Changed(snap):
		case <-ctx.Done():
		}
		resume()
		if ctx.Err() != nil {
			return nil, api.Errorf(api.ErrUnavailable, "checking the nodes of step %d.%d: %v", req.Job, req.Step, ctx.Err())
		}
		for range len(results) {
			check := <-results
			d.silences[check.node] = check.silence
		}
	}
}

// checkRetryDelay is the mean delay before a node is asked again.
const checkRetryDelay = 200 * time.Millisecond

// checkNode blocks until a node has responded and its health findings since the step's failure are
// committed. It returns how long the node was unreachable, or an error if ctx is done first.
func checkNode(ctx context.Context, nodes service.Nodes, node string, req *api.DiagnoseStepRequest) (silence time.Duration, err error) {
	start := time.Now()
	for {
		// The check itself takes time, so a ping measures how long the node was unreachable.
		if _, err := nodecmd.Ping().Exchange(ctx, nodes, node); err == nil {
			silence = time.Since(start)
			age := time.Duration(req.AgeMS)*time.Millisecond + silence
			if _, err := nodecmd.CheckFailure(req.Job, req.Attempt, age).Exchange(ctx, nodes, node); err == nil {
				return silence, nil
			}
		}
		if !retry.Wait(ctx, checkRetryDelay) {
			return 0, ctx.Err()
		}
	}
}

// diagnosis is the progress of one step.diagnose request.
type diagnosis struct {
	req        *api.DiagnoseStepRequest
	silences   map[job.NodeID]time.Duration // of the nodes that have responded
	searchedAt job.Time                     // see canReplace

	lastJob *job.Job // record from which shares was built
	shares  map[job.NodeID]*job.Share
}

// finding is the state of a diagnosis at one snapshot.
type finding struct {
	isFinal   bool
	failed    []string           // with isFinal: the nodes that interrupted the step
	suspect   *state.RecoverStep // a node that explains the failure and still belongs to the job
	keepsNode bool               // the suspect has recovered
	unchecked []*job.Share
}

// evaluate looks for the cause of the failure in a snapshot and in the checks so far.
func (d *diagnosis) evaluate(snap *state.Snapshot, now job.Time) finding {
	j := snap.Job(d.req.Job)
	isRunning := j != nil && j.Attempt.Number == d.req.Attempt && j.State.IsActive() && j.Attempt.Cancel == nil
	if !isRunning || j.Alloc.Recovery.StopsAllNodes() {
		return finding{isFinal: true}
	}
	step := snap.FindStep(j, d.req.Step)
	if step == nil || !step.AutoResume || step.UserCancelled || step.TimedOut {
		return finding{isFinal: true}
	}
	d.indexShares(j)
	var found finding
	var lasting, present, silent, passed []job.NodeID
	for _, id := range step.Nodes {
		share := d.shares[id]
		silence, isChecked := d.silences[id]
		isReplaced := share == nil && j.Alloc.Generation > d.req.Generation
		if isReplaced || share != nil && share.HasFailed() {
			found.failed = append(found.failed, j.Alloc.NodeName(id))
		}
		if share == nil || !share.IsWorking() {
			continue
		}
		switch blame := snap.BlameFor(j, step, share, now); {
		case blame == health.BlameLasting:
			lasting = append(lasting, id)
		case !isChecked:
			found.unchecked = append(found.unchecked, share)
		case blame == health.BlamePresent:
			present = append(present, id)
		case silence >= minSilence:
			silent = append(silent, id)
		case blame == health.BlamePassed:
			passed = append(passed, id)
		}
	}
	suspect := func(id job.NodeID) *state.RecoverStep {
		return &state.RecoverStep{Job: j.ID, Attempt: j.Attempt.Number, Node: id, Started: step.Start, WasSilent: slices.Contains(silent, id)}
	}
	switch recovered := slices.Concat(silent, passed); {
	case len(found.failed) > 0:
		found.isFinal = true
	case len(lasting) > 0:
		found.suspect = suspect(lasting[0])
	case len(found.unchecked) > 0:
	case len(present) > 0:
		// A node that leaves cannot return to the attempt, so the step otherwise waits for the fault to pass or last.
		if d.canReplace(snap, j, present, now) {
			found.suspect = suspect(present[0])
		}
	case len(recovered) > 0:
		found.suspect = suspect(recovered[0])
		found.keepsNode = true
	default:
		found.isFinal = true
	}
	return found
}

// searchInterval is the shortest time between two searches for replacements by one diagnosis.
const searchInterval = 10 * time.Second

// canReplace reports whether the job would survive the loss of some nodes, and get others.
func (d *diagnosis) canReplace(snap *state.Snapshot, j *job.Job, nodes []job.NodeID, now job.Time) bool {
	isVital := func(id job.NodeID) bool { return !snap.SurvivesLossOf(j, j.Alloc.ShareIndex(id)) }
	if now.Sub(d.searchedAt) < searchInterval || slices.ContainsFunc(nodes, isVital) {
		return false
	}
	d.searchedAt = now
	withoutQueue := feed.NewExcluding(func(*job.Job) bool { return true })
	return new(sched.Cache).CanReplace(withoutQueue.Update(snap), j, nodes, now)
}

// indexShares updates d.shares if the job's record has changed.
func (d *diagnosis) indexShares(j *job.Job) {
	if d.lastJob == j {
		return
	}
	d.lastJob = j
	d.shares = make(map[job.NodeID]*job.Share, len(j.Alloc.Nodes))
	for i := range j.Alloc.Nodes {
		d.shares[j.Alloc.Nodes[i].Node] = &j.Alloc.Nodes[i]
	}
}
