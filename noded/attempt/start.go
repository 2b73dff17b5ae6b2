package attempt

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"muster/api/pb"
	"muster/internal/nss"
	"muster/noded/attempt/journal"
	"muster/noded/attempt/launch"
	"muster/noded/attempt/lifecycle"
	"muster/noded/health/nodehealth"
	"muster/noded/hook"
	"muster/noded/host/procs"
	"muster/noded/shepherd"
)

// startState holds what an attempt needs until it is active.
type startState struct {
	cancel context.CancelFunc // cancels the preparation, the input transfers or the login shell
	// claimed is set by the worker that prepares the attempt, or by a termination that comes first.
	claimed        atomic.Bool
	transferred    *launch.Prepared // set once the input has arrived on this node
	allTransferred bool             // the input has arrived on all of the job's nodes
	hasRechecked   bool             // see recheckSnapshot
	signals        []*pb.Signal     // received before the job was running
	// hasChosenDir is set if the working directory may exist nowhere; see job.Batch.HasProvenDir.
	hasChosenDir bool
}

// prepare attaches the hooks of a new attempt, and looks up its owner in the background.
func (a *runner) prepare() {
	if err := a.hooks.Attach(hookRunner{a}); err != nil {
		a.failLaunch(&outcome{failed: true, detail: err.Error()}, err)
		return
	}
	ctx, cancel := context.WithCancel(a.set.ctx)
	a.start.cancel = cancel
	a.runBackground(func() { // not on a worker: the name service may be slow
		account, err := a.set.cfg.Prober.Admit(ctx, a.launch, nss.LongWait)
		if ctx.Err() != nil {
			return // cancelLaunch has finished the attempt, or the daemon stops
		}
		a.post(func() {
			switch {
			case a.phase != lifecycle.Preparing:
			case err != nil:
				cancel()
				a.set.cfg.Log.Warn("rejecting job", "job", a.key.Job, "attempt", a.key.Attempt, "err", err)
				a.handlePrepared(nil, err)
			default:
				a.assumeIdentity(&account)
				a.createResources(ctx, cancel)
			}
		})
	})
}

// assumeIdentity gives the attempt the current groups of its owner.
func (a *runner) assumeIdentity(account *nss.Account) {
	l := a.launch
	l.Groups = slices.Concat(account.GIDs, a.set.cfg.Preparer.TestGroups(l))
	if gid := account.PrimaryGroup(l.Gid); gid != l.Gid {
		if l.Batch {
			a.output.queued += fmt.Sprintf("slurmstepd: warning: user %s is not a member of group %s: running with group %d instead\n", l.User, l.Group, gid)
		}
		l.Gid = gid
		l.Group = strconv.FormatUint(uint64(gid), 10)
	}
}

// createResources has a worker run the preflight check and the prolog, and create the attempt's resources.
func (a *runner) createResources(ctx context.Context, cancel context.CancelFunc) {
	cfg := &a.set.cfg
	record := journal.Record{Instance: cfg.Shepherd.Instance(), Index: a.index, ClockOffsetMS: int64(a.clock)}
	cfg.Loop.RunWorker(ctx, func() {
		defer cancel() // the daemon's context would keep this one, and with it the attempt
		if a.start.claimed.Swap(true) {
			return // terminated while waiting for a worker
		}
		a.set.guard(a.key, func() {
			var p *launch.Prepared
			err := cfg.Checks.Preflight(ctx, a.launch)
			if err == nil {
				a.end.needsEpilog.Store(true)
				err = cfg.Preparer.RunProlog(a.set.ctx, a.hooks)
			}
			if err == nil {
				p, err = cfg.Preparer.Prepare(ctx, a.hooks, record, a.saved.Load)
			}
			a.post(func() { a.handlePrepared(p, err) })
		})
	})
}

// cancelLaunch ends the preparation or the input transfers of an attempt that is being terminated.
func (a *runner) cancelLaunch() {
	if a.phase == lifecycle.Preparing && a.deadlines.Ending.GetSnapshotLoss() != "" {
		return // endUnlaunched needs the script's output
	}
	a.start.cancel()
	switch { // no goroutine would see the cancellation
	case a.phase == lifecycle.Preparing && !a.start.claimed.Swap(true):
		a.handlePrepared(nil, context.Canceled)
	case a.phase.IsWaiting() && a.start.transferred != nil:
		a.handleTransferred(a.start.transferred, nil)
	}
}

// endUnlaunched ends an attempt that was terminated before it was launched. p is nil unless it was prepared.
func (a *runner) endUnlaunched(p *launch.Prepared) {
	if loss := a.deadlines.Ending.SnapshotLoss; loss != "" && p != nil && p.Spec != nil {
		a.launchLossMessage(p.Spec, loss)
		return
	}
	a.finish(&outcome{signal: uint32(unix.SIGTERM), releaseOnly: !a.launch.Batch})
}

// handlePrepared continues an attempt after preparation: it finishes it on failure, and otherwise
// transfers its input or launches it.
func (a *runner) handlePrepared(p *launch.Prepared, err error) {
	if a.phase != lifecycle.Preparing {
		return
	}
	if p != nil {
		a.tracker = p.Tracker
	}
	var prologErr launch.PrologError
	var nodeErr *hook.NodeError
	var rejected nodehealth.Rejection
	switch {
	case errors.As(err, &rejected):
		a.finish(rejection(err))
	case errors.As(err, &prologErr) && a.deadlines.Ending == nil:
		a.failLaunch(&outcome{failed: true, signal: uint32(unix.SIGTERM), detail: err.Error(), drain: prologErr.DrainReason()}, err)
	case errors.As(err, &prologErr):
		a.finish(&outcome{releaseOnly: !a.launch.Batch, signal: uint32(unix.SIGTERM), detail: err.Error(), drain: prologErr.DrainReason()})
	case a.deadlines.Ending != nil:
		a.endUnlaunched(p)
	case errors.As(err, &nodeErr):
		a.failLaunch(&outcome{failed: true, nodeFault: true, rejected: true, detail: err.Error(), drain: nodeErr.Error()}, err)
	case err != nil:
		a.failLaunch(&outcome{failed: true, inconclusive: a.launch.Batch, detail: err.Error()}, err)
	case a.hooks.InputPending():
		a.transferIn(p, lifecycle.Transferring)
	case a.launch.GetSnapshot().GetCheck():
		a.transferIn(p, lifecycle.Checking)
	default:
		a.launchPrepared(p)
	}
}

// transferIn checks the snapshot and runs the hooks' input transfers in the background. It does not use a worker, because they
// may take hours.
func (a *runner) transferIn(p *launch.Prepared, phase lifecycle.Phase) {
	a.enter(phase)
	ctx, cancel := context.WithCancel(a.set.ctx)
	a.start.cancel = cancel
	a.runBackground(func() {
		defer cancel()
		if err := a.checkSnapshot(ctx); err != nil {
			a.post(func() { a.handleTransferred(p, err) })
			return
		}
		logged, err := a.hooks.TransferIn(ctx)
		if p.Spec != nil && (!p.Spec.Append || p.Spec.SharesOutput != nil && !p.Spec.SharesOutput.IsRestart) { // opening the output empties it
			p.Spec.Banner = logged
		}
		if err == nil {
			a.post(a.reportStaged)
		}
		a.post(func() { a.handleTransferred(p, err) })
	})
}

// reportStaged tells the leader that the job need not wait for this node any longer.
func (a *runner) reportStaged() {
	a.report(&pb.Report{Staged: true, AtMs: a.clock.now()})
	a.set.cfg.Journal.FlushSoon()
}

// handleTransferred continues an attempt after its input transfers have completed or failed.
func (a *runner) handleTransferred(p *launch.Prepared, err error) {
	switch {
	case !a.phase.IsWaiting():
	case a.deadlines.Ending != nil:
		a.endUnlaunched(p)
	case err != nil:
		a.set.cfg.Log.Error("failed to transfer job input", "job", a.key.Job, "err", err)
		a.finish(&outcome{failed: true, detail: err.Error()})
	default:
		a.start.transferred = p
		if a.start.allTransferred {
			a.handleAllTransferred()
		}
	}
}

// handleAllTransferred starts an attempt whose input has arrived on all of its nodes.
func (a *runner) handleAllTransferred() {
	a.start.allTransferred = true
	p := a.start.transferred
	if !a.phase.IsWaiting() || p == nil {
		return // not transferred locally yet, or already running
	}
	a.start.transferred = nil
	a.launchPrepared(p)
}

// launchPrepared sends a fully prepared attempt to the shepherd or, if it has no script here,
// opens it for steps.
func (a *runner) launchPrepared(p *launch.Prepared) {
	a.hooks.MarkStarted()
	a.data.hasStarted = true
	if p.Spec != nil {
		a.start.hasChosenDir = !p.Request.Batch.HasProvenDir()
		a.enter(lifecycle.Starting)
		a.launchScript(p)
		a.hooks.Observe(hook.Launched)
		return
	}
	a.activeSince = time.Now()
	a.enter(lifecycle.Holding)
	a.do(a.deadlines.SuspendStarted(a.facts(), a.catchesSIGTSTP))
	a.hooks.Observe(hook.Launched)
	a.announceStart()
}

// announceStart tells the hooks and the waiting steps that the attempt is active.
func (a *runner) announceStart() {
	a.hooks.Observe(hook.Started)
	a.releasePredecessors()
	a.set.cfg.Prober.NoteLaunch(a.launch, nil)
	a.set.Steps.WakeWaiting(a.key)
}

// handleStarted processes the shepherd's report that the batch script has started.
func (a *runner) handleStarted(pid int) {
	if a.phase != lifecycle.Starting || pid == 0 {
		return
	}
	isTerminated := a.deadlines.Ending != nil
	a.enterRunning(pid)
	if isTerminated {
		return
	}
	for _, s := range a.start.signals {
		a.sendSignal(s)
	}
	a.start.signals = nil
	a.do(a.deadlines.SuspendStarted(a.facts(), a.catchesSIGTSTP))
	a.announceStart()
}

// enterRunning records that the batch script runs as the given process.
func (a *runner) enterRunning(pid int) {
	a.pid = pid
	a.activeSince = time.Now()
	a.set.cfg.Log.Debug("job started", "job", a.key.Job, "attempt", a.key.Attempt, "pid", pid)
	if tracker, ok := a.tracker.(*procs.Tracker); ok {
		tracker.SetLeader(pid)
	}
	if a.tracker == nil { // its cgroups are gone, so it must have ended
		a.set.cfg.Log.Error("running job has no cgroup", "job", a.key.Job)
		a.tracker = a.set.cfg.Preparer.ScanningTracker(a.key)
	}
	if a.output.queued != "" {
		a.writeOutput(a.output.queued)
		a.output.queued = ""
	}
	a.enter(lifecycle.Running)
}

// outputFailureSignal is the signal number that Slurm shows for a job whose output file could not
// be opened (ExitCode 0:53).
const outputFailureSignal = 53

// handleLaunchFailure finishes an attempt that the shepherd could not start.
func (a *runner) handleLaunchFailure(f *shepherd.Failure) {
	if a.phase.HasEnded() {
		return
	}
	o := &outcome{detail: f.Text}
	switch f.Fault {
	case shepherd.FaultOutput:
		o.signal = outputFailureSignal
		o.inconclusive = f.Errno != 0
		o.mayBeTypo = f.Errno == uint32(unix.ENOENT) && a.start.hasChosenDir
		if a.launch.Submission != nil {
			o.detail += " (on node " + a.set.cfg.Node + ")"
		}
	case shepherd.FaultExec:
		o.code = f.Errno
	case shepherd.FaultAborted:
		o.signal = uint32(unix.SIGKILL)
		a.finish(o)
		return
	default:
		o.failed = true
		o.inconclusive = true
	}
	a.failLaunch(o, nil)
}

// errLaunchFailed stands in for the cause in the node's reason, which all users can read.
var errLaunchFailed = errors.New("see the log of noded")

// failLaunch finishes an attempt that could not be launched, once a probe has shown whether the
// node is at fault. cause is the error from preparing the attempt, if any.
func (a *runner) failLaunch(o *outcome, cause error) {
	a.enter(lifecycle.Finishing)
	a.end.failure = o.detail
	cfg := &a.set.cfg
	a.runBackground(func() {
		fault := cfg.Prober.Diagnose(a.set.ctx, a.launch, cause)
		if a.set.ctx.Err() != nil {
			return
		}
		a.post(func() {
			cfg.Log.Warn("failed to launch job", "job", a.key.Job, "attempt", a.key.Attempt, "node_fault", fault != nil || o.nodeFault, "err", o.detail)
			switch {
			case fault != nil: // without o.drain, because the node returns by itself
				o = rejection(fmt.Errorf("%s (%w)", o.detail, fault))
			case o.inconclusive && !o.mayBeTypo:
				cfg.Prober.NoteLaunch(a.launch, errLaunchFailed)
			}
			a.conclude(o)
		})
	})
}
