package attempt

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"muster/api/pb"
	"muster/internal/faults"
	"muster/internal/wire"
	"muster/job"
	"muster/noded/attempt/lifecycle"
	"muster/noded/hook"
	"muster/noded/host/cgroup"
	"muster/noded/shepherd"
)

// endState holds what the cleanup of an attempt needs.
type endState struct {
	needsEpilog atomic.Bool // the prolog has been started or skipped
	isGraceOver atomic.Bool // the cleanup no longer waits for steps
	// epilogEnv has a buffer of one, and receives the environment that the leader sends for the epilog.
	epilogEnv    chan *pb.EpilogEnv
	failure      string    // reason the launch failed
	taskFailedAt time.Time // when a task of a step last failed on this node
	hasLostView  bool      // see handleViewLoss
	abandoned    bool      // the cleanup has panicked
	// isGivenUp is set if the leader no longer knows the attempt. The job's output may then belong to a later one.
	isGivenUp    atomic.Bool
	onFaultAcked func() // runs once the leader has acknowledged a report of a node fault
}

// outcome describes how an attempt ended on this node.
type outcome struct {
	code, signal uint32
	failed       bool // the launch failed
	nodeFault    bool // the node, not the job, is to blame
	rejected     bool // with nodeFault: the node rejected the job before anything ran
	inconclusive bool // the script was not started, and another node may do better
	mayBeTypo    bool // with inconclusive: the failure says nothing about the node
	mayPark      bool // see runner.mayPark
	timedOut     bool // the attempt has reached its time limit
	releaseOnly  bool // no script ran here; report only that the node is released
	detail       string
	drain        string         // if set, the reason to drain the node
	endMS        int64          // end time on the attempt clock; 0 means now
	exit         *shepherd.Exit // of the batch script; nil unless it ran
	failure      []byte         // see pb.Report
	usage        pb.Usage
	steps        pb.Usage // usage of step tasks, which is accounted separately
}

// fail records an error of the script's hooks. It turns a success into exit code 1.
func (o *outcome) fail(err error) {
	o.detail = err.Error()
	if o.code == 0 && o.signal == 0 {
		o.code = 1
	}
}

// rejection returns the outcome of an attempt that the node cannot launch for a reason of its own.
func rejection(cause error) *outcome {
	return &outcome{failed: true, nodeFault: true, rejected: true, detail: cause.Error()}
}

// finish cleans up an attempt and reports its end. A job that leaves no processes behind, the
// usual case, is reported as ended and released in a single report.
func (a *runner) finish(o *outcome) {
	a.enter(lifecycle.Finishing)
	a.conclude(o)
}

// finishHolding finishes an attempt that has no script on this node. That ends the job only if this node
// enforced the time limit.
func (a *runner) finishHolding() {
	a.finish(&outcome{releaseOnly: !a.deadlines.TimedOut, signal: uint32(unix.SIGTERM)})
}

// conclude is the part of finish that needs the outcome. If the attempt has failed, the
// health checks first run again. Their findings then reach the leader
// ahead of the attempt's reports; see handleReportDurable.
func (a *runner) conclude(o *outcome) {
	if o.failed {
		a.end.failure = o.detail
	}
	a.set.Steps.WakeWaiting(a.key) // wake waiting steps so that they fail
	if o.endMS == 0 {
		o.endMS = a.clock.now()
	}
	endedOnItsOwn := a.deadlines.Ending == nil && !o.nodeFault
	failedAt, failed := a.failureTime(o)
	isExamined := a.needsExamination(o)
	if !failed && !isExamined {
		a.tearDown(o, endedOnItsOwn)
		return
	}
	holdsGPUs := a.set.cfg.Devices.HoldsGPUs(a.launch)
	timedOut := a.deadlines.TimedOut
	a.runBackground(func() {
		if failed {
			a.set.cfg.Checks.Recheck(a.set.ctx, failedAt, holdsGPUs)
		}
		if isExamined {
			o.failure = a.examineScript(o.exit, timedOut)
		}
		if a.set.ctx.Err() == nil {
			a.post(func() { a.tearDown(o, endedOnItsOwn) })
		}
	})
}

// recentFailure is how long after the failure of a task the periodic checks may not have found its cause.
const recentFailure = 10 * time.Second

// failureTime returns the local time at which a finishing attempt's program failed, on this node or
// another. failed is false if it succeeded, never ran, or was terminated for another reason.
func (a *runner) failureTime(o *outcome) (at time.Time, failed bool) {
	ending := a.deadlines.Ending
	switch {
	case o.failed || o.nodeFault || o.inconclusive || a.tracker == nil:
		return time.Time{}, false
	case ending != nil && ending.State != uint32(job.Completed):
		age := a.set.cfg.Steps.LeaderNow().Sub(time.UnixMilli(ending.AtMs))
		return time.Now().Add(-age), ending.State == uint32(job.Failed)
	case ending == nil && (o.code != 0 || o.signal != 0):
		return time.Now().Add(a.clock.until(o.endMS)), true
	}
	// A command after srun hides its exit status.
	return a.end.taskFailedAt, time.Since(a.end.taskFailedAt) < recentFailure
}

// tearDown removes the processes and the tracker of a finishing attempt and reports its outcome.
func (a *runner) tearDown(o *outcome, endedOnItsOwn bool) {
	o.mayPark = a.mayPark(o)
	o.timedOut = a.deadlines.TimedOut || a.deadlines.Ending.GetState() == uint32(job.Timeout)
	o.steps.UserUs = a.usage.exitedTasks.UserUs
	o.steps.SystemUs = a.usage.exitedTasks.SystemUs
	r := &pb.Report{AtMs: o.endMS, TimedOut: a.deadlines.TimedOut, DrainReason: o.drain}
	if !o.releaseOnly {
		r.Ended = !o.failed
		r.Failed = o.failed
		r.NodeFault = o.nodeFault
		r.Rejected = o.rejected
		r.Inconclusive = o.inconclusive && !faults.Enabled(faults.SkipReadiness)
		r.ExitCode = o.code
		r.ExitSignal = o.signal
		r.Detail = o.detail
		r.Failure = o.failure
		a.hooks.DescribeEnd(r)
	}
	// The helpers around a script, or a launch that has failed, may still be starting a process.
	isSettled := !a.launch.Batch || o.exit != nil && a.script == nil
	a.runAfterGrace(func() {
		if r.Ended && r.Detail == "" {
			r.Detail = a.set.cfg.Preparer.CollectTestOutput(a.launch)
		}
		if r.Ended && a.launch.Batch && r.ExitCode == 0 && r.ExitSignal == 0 {
			r.MissingResults = a.hooks.MissingOutput()
			a.stageOut.needsAll.Store(r.MissingResults != nil)
		}
		r.StoppedWithResults = r.StoppedWithResults && a.hooks.MissingOutput() == nil
		if a.tracker == nil {
			a.release(o, r)
			return
		}
		used := a.tracker.FinalStats()
		peakKB := a.usage.scriptMemory.ObserveExit(a.tracker.NonStepMemory(), o.usage.MaxRssKb, 1)
		r.Oom = used.OOMKills > 0
		if r.Oom && a.launch.Batch {
			a.awaitOutput(oomMessage(a.key.Job, used.OOMKills))
		}
		var err error
		if group, ok := a.tracker.(*cgroup.Job); ok && isSettled && group.Seal() {
			defer a.removeSealed(group) // the release does not wait for it
		} else {
			err = a.tracker.Remove()
		}
		busy := errors.Is(err, cgroup.ErrBusy)
		if busy {
			running := a.set.Steps.Usage(a.key)
			o.steps.UserUs += running.UserUS
			o.steps.SystemUs += running.SystemUS
		}
		if r.Ended {
			r.Usage = a.batchUsage(o, used)
			r.Usage.MaxRssKb = peakKB
			r.Usage.Gpu = a.encodeScriptGPUUsage()
		}
		switch {
		case !busy:
			a.handleTrackerRemoved(o, r, err)
		case endedOnItsOwn:
			a.postReport(r)
			a.terminateSteps(o)
		default:
			a.postReport(r)
			a.killAndRelease(o)
		}
	})
}

// removeSealed removes the cgroups of an attempt that has been released. It runs on the worker of the cleanup, so
// removals cannot pile up. If it fails, the next start of noded tries again.
func (a *runner) removeSealed(group *cgroup.Job) {
	if err := group.Remove(); err != nil {
		a.set.cfg.Log.Error("failed to remove job cgroup", "job", a.key.Job, "err", err)
	}
}

// oomMessage returns Slurm's out-of-memory message for the output of a batch script.
func oomMessage(id uint32, kills uint64) string {
	events := "events"
	if kills == 1 {
		events = "event"
	}
	return fmt.Sprintf("slurmstepd: error: Detected %d oom_kill %s in StepId=%d.batch. Some of the step tasks have been OOM Killed.\n", kills, events, id)
}

// stepExitTimeout is how long a terminated job waits for its srun processes to report how their
// steps ended.
const stepExitTimeout = time.Second

// srunFlushDelay is how long srun may keep running after the last step on this node is gone. It
// still has to receive the exits from the step's other nodes and print them.
const srunFlushDelay = 100 * time.Millisecond

// runAfterGrace runs f on a worker. If the attempt is being terminated, its steps first get the
// rest of the time until SIGKILL. The processes left by its script live as long as the steps, so
// that srun can relay their last output and report how they ended. After a restart of noded, that
// includes the time that srun needs to reconnect.
func (a *runner) runAfterGrace(f func()) {
	if a.tracker == nil || a.deadlines.Ending == nil {
		a.runWorker(f)
		return
	}
	killMS := a.deadlines.KillMS
	tasks := a.taskPIDs()
	stepDeadline := time.Now().Add(stepExitTimeout)
	hadSteps := false
	var flushDeadline time.Time
	acceptsResume, expectsSrun := a.waitsForSteps(), a.set.Steps.ExpectsSrun(a.key)
	mustWait := func() bool {
		if acceptsResume && expectsSrun() {
			stepDeadline = time.Now().Add(stepExitTimeout)
			hadSteps = true
			return true
		}
		inKillWait := a.clock.now() < killMS
		if !inKillWait && time.Now().After(stepDeadline) {
			return false
		}
		if a.set.Steps.HasSteps(a.key) || inKillWait && a.hasRunningSteps(tasks) {
			hadSteps = true
			return true
		}
		if hadSteps && flushDeadline.IsZero() {
			flushDeadline = time.Now().Add(srunFlushDelay)
		}
		return time.Now().Before(flushDeadline)
	}
	if !mustWait() {
		a.runWorker(f)
		return
	}
	a.afterWaiting(mustWait, func() { a.runWorker(f) })
}

// afterWaiting runs f in the background once mustWait is false. It takes no worker, because that may take all of
// KillWait. If noded stops first, f does not run: the processes keep the rest of their time, and the next noded
// process continues the wait.
func (a *runner) afterWaiting(mustWait func() bool, f func()) {
	a.runBackground(func() {
		for interval := 5 * time.Millisecond; a.set.ctx.Err() == nil; interval = min(2*interval, 100*time.Millisecond) {
			if !mustWait() {
				f()
				return
			}
			time.Sleep(interval)
		}
	})
}

// terminateSteps terminates the steps that are still running after an attempt's script has exited.
// As slurm.conf(5) describes for KillWait, they get SIGCONT and SIGTERM and that much time to
// exit. A background srun of the script, and whatever it writes to, stay alive meanwhile. It runs on a worker.
func (a *runner) terminateSteps(o *outcome) {
	a.set.Steps.Sample(a.key) // last chance: exit records are useless for small tasks
	a.post(func() {
		tasks, expectsSrun := a.taskPIDs(), a.set.Steps.ExpectsSrun(a.key)
		hasSteps := func() bool { return expectsSrun() || a.hasRunningSteps(tasks) }
		if !hasSteps() || a.hooks.IsFenced() {
			a.killAndRelease(o)
			return
		}
		e := &pb.Termination{}
		if o.code != 0 || o.signal != 0 {
			e.State = uint32(job.Failed)
		}
		if a.deadlines.KillMS == 0 { // otherwise a previous noded process has announced it
			a.set.Steps.AnnounceJobEnd(a.key, e)
		}
		a.do(a.deadlines.TerminateSteps(a.facts()))
		killMS := a.deadlines.KillMS
		a.afterWaiting(func() bool { return a.clock.now() < killMS && hasSteps() }, func() { a.killAndRelease(o) })
	})
}

// taskPIDs returns the PIDs of the attempt's running tasks. It runs on the event loop.
func (a *runner) taskPIDs() []int {
	var pids []int
	for _, s := range a.set.Steps.RunningSteps(a.key, nil) {
		pids = append(pids, s.TaskPIDs...)
	}
	return pids
}

// hasRunningSteps reports whether a step of the attempt runs on this node, or a step started from
// this node runs anywhere. tasks is an earlier result of taskPIDs; it covers the tasks of a previous
// noded process, which belong to no step until their srun reconnects.
func (a *runner) hasRunningSteps(tasks []int) bool {
	if a.set.Steps.HasSteps(a.key) {
		return true
	}
	pids, err := a.tracker.PIDs()
	return err == nil && slices.ContainsFunc(pids, func(pid int) bool {
		return slices.Contains(tasks, pid) || a.set.cfg.RunsStep != nil && a.set.cfg.RunsStep(pid)
	})
}

// killAndRelease kills the leftover processes of an attempt whose end has already been reported,
// and releases its resources once all have exited. It waits without a worker, because a process
// that is stuck on a stalled file system cannot be killed.
func (a *runner) killAndRelease(o *outcome) {
	a.end.isGraceOver.Store(true)
	a.runBackground(func() {
		err := a.killLeftovers()
		r := &pb.Report{AtMs: a.clock.now()}
		a.runWorker(func() { a.handleTrackerRemoved(o, r, err) })
	})
}

// killLeftovers kills the processes that a job left behind and removes its tracker. It retries
// indefinitely, because the resources must not go to another job while any process survives.
func (a *runner) killLeftovers() error {
	if pids, err := a.tracker.PIDs(); err == nil && len(pids) > 0 {
		a.set.cfg.Log.Info("killing processes that outlived their job", "job", a.key.Job, "attempt", a.key.Attempt, "count", len(pids))
	}
	a.kills.wholeJob.Store(true)
	for try := 1; ; try++ {
		timeoutCtx, cancel := context.WithTimeout(a.set.ctx, time.Minute)
		err := a.tracker.Kill(timeoutCtx)
		cancel()
		if err == nil {
			if err = a.tracker.Remove(); !errors.Is(err, cgroup.ErrBusy) {
				return err
			}
		}
		if a.set.ctx.Err() != nil {
			return a.set.ctx.Err()
		}
		a.set.cfg.Log.Error("failed to kill job processes; retrying", "job", a.key.Job, "try", try, "err", err)
		select {
		case <-a.set.ctx.Done():
			return a.set.ctx.Err()
		case <-time.After(time.Second):
		}
	}
}

// handleTrackerRemoved releases an attempt that has no processes left. err is the error from
// removing its tracker.
func (a *runner) handleTrackerRemoved(o *outcome, r *pb.Report, err error) {
	if a.set.ctx.Err() != nil {
		return
	}
	if err != nil {
		a.set.cfg.Log.Error("failed to remove job cgroup", "job", a.key.Job, "err", err)
	}
	a.release(o, r)
}

// release completes an attempt that has no processes left. It runs outside the event loop.
func (a *runner) release(o *outcome, r *pb.Report) {
	a.end.isGraceOver.Store(true)
	if o.mayPark {
		a.parkOrRelease(o, r)
	} else {
		a.transferOut(o, r)
	}
}

// reportEndFirst sends r if it has the job's end, and returns the report for the rest of the cleanup.
func (a *runner) reportEndFirst(r *pb.Report) *pb.Report {
	if !r.Ended {
		return r
	}
	rest := &pb.Report{DrainReason: r.DrainReason}
	a.postReport(r)
	return rest
}

// transferOut runs the hooks' output transfers, if any, and then cleans up. The job's end is reported
// before the transfers start.
func (a *runner) transferOut(o *outcome, r *pb.Report) {
	if !a.hooks.OutputPending() {
		a.cleanUp(o, r)
		return
	}
	r = a.reportEndFirst(r)
	a.post(func() {
		a.runStageOut(func(unsaved *pb.UnsavedResults) {
			r.AtMs = a.clock.now()
			r.Unsaved = unsaved
			a.cleanUp(o, r)
		})
	})
}

// cleanUp runs the epilog, tears down the attempt's hooks, and sends its final report. The job's end is
// reported before the epilog starts. It runs outside the event loop.
func (a *runner) cleanUp(o *outcome, r *pb.Report) {
	cfg := &a.set.cfg
	if len(a.hooks.Settings.Programs.Epilog) > 0 && a.end.needsEpilog.Load() {
		var wait time.Duration
		if r.Ended {
			a.postReport(r)
			r = new(pb.Report)
			wait = epilogEnvTimeout
		}
		drain := cfg.Preparer.RunEpilog(a.set.ctx, a.hooks, a.awaitEpilogEnv(wait), o.code, o.signal)
		if a.set.ctx.Err() != nil {
			return
		}
		r.DrainReason = cmp.Or(r.DrainReason, drain)
		r.AtMs = a.clock.now()
	}
	r.Joules = cfg.Meter.Joules() - a.usage.startJoules
	if summary := cfg.Usage.Summary(a.key); summary != nil {
		r.GpuUsage = wire.Encode(nil, summary)
	}
	minProfileTime := job.MinProfileTime
	if o.timedOut { // muster why tells from it whether more time would have helped
		minProfileTime = 0
	}
	if profile := cfg.Usage.Profile(a.key, time.Now(), job.Time(a.clock.now()), minProfileTime); profile != nil {
		r.Profile = wire.Encode(nil, profile)
	}
	if r.Parked {
		a.set.parkHooks(a.hooks)
		a.post(func() { a.park(r) })
		return
	}
	a.set.tearDownHooks(a.hooks)
	if a.hooks.TeardownNotice != "" && a.launch.Batch {
		a.awaitOutput(a.hooks.TeardownNotice)
	}
	a.hooks.DescribeRelease(r)
	r.Released = true
	a.postReport(r)
}

// epilogEnvTimeout is how long a node that has reported the end of a batch script waits for the
// leader to send the epilog's environment. Only the leader knows the exit codes of all steps.
const epilogEnvTimeout = 5 * time.Second

// awaitEpilogEnv returns the environment that the leader has sent for the epilog, or nil if it does not
// arrive within limit.
func (a *runner) awaitEpilogEnv(limit time.Duration) *pb.EpilogEnv {
	if len(a.end.epilogEnv) > 0 {
		return <-a.end.epilogEnv
	}
	select {
	case e := <-a.end.epilogEnv:
		return e
	case <-time.After(limit):
	case <-a.set.ctx.Done():
	}
	return nil
}

// setEpilogEnv stores the environment for the epilog, unless one is stored already.
func (a *runner) setEpilogEnv(e *pb.EpilogEnv) {
	select {
	case a.end.epilogEnv <- e:
	default:
	}
}

// tearDownHooks tears down the hooks of an attempt that has no processes left, and logs any error.
func (s *Set) tearDownHooks(hooks *hook.Attempt) {
	if err := hooks.Teardown(s.ctx); err != nil {
		s.cfg.Log.Error("failed to clean up after job", "job", hooks.Key().Job, "err", err)
	}
}

// parkHooks is like tearDownHooks, but keeps the attempt's data.
func (s *Set) parkHooks(hooks *hook.Attempt) {
	if err := hooks.Park(s.ctx); err != nil {
		s.cfg.Log.Error("failed to clean up after job", "job", hooks.Key().Job, "err", err)
	}
}

// abort ends an attempt as a node fault, typically because its code has panicked. If the panic came from
// the regular cleanup, it only kills the job's processes and releases the attempt.
func (a *runner) abort(cause error) {
	if a.phase == lifecycle.Released || a.end.abandoned {
		return
	}
	a.killScript()
	if a.phase != lifecycle.Finishing {
		a.set.guard(a.key, func() { a.finish(&outcome{nodeFault: true, signal: uint32(unix.SIGKILL), detail: cause.Error()}) })
		return
	}
	a.end.abandoned = true
	a.runBackground(func() {
		r := &pb.Report{NodeFault: true, Released: true, Detail: cause.Error()}
		if a.tracker != nil {
			var err error
			panicked := a.set.cfg.Loop.Guard("job cleanup", func() { err = a.killLeftovers() }, "job", a.key.Job)
			if err = cmp.Or(panicked, err); err != nil {
				r.DrainReason = "failed to kill job " + a.key.String() + ": " + err.Error()
			}
		}
		r.AtMs = a.clock.now()
		if a.set.ctx.Err() == nil {
			a.postReport(r)
		}
	})
}
