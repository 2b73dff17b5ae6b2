package noded

import (
	"context"
	"errors"
	"strings"
	"time"

	"muster/api/pb"
	"muster/internal/faults"
	"muster/noded/cgroup"
	"muster/noded/hook"
	"muster/noded/procs"
	"muster/noded/shepherd"
)

// outcome describes how an attempt ended on this node.
type outcome struct {
	code, signal    uint32
	failed          bool // the launch failed
	nodeFault       bool // the node, not the job, is to blame
	preflightFailed bool // with nodeFault: the node rejected the job before anything ran
	releaseOnly     bool // no script ran here; report only that the node is released
	detail          string
	drain           string // if set, the reason to drain the node
	endMS           int64  // end time on the attempt clock; 0 means now
	usage           pb.Usage
	steps           pb.Usage // usage of step tasks, which is accounted separately
}

// fail records an error of the script's hooks. It turns a success into exit code 1.
func (o *outcome) fail(err error) {
	o.detail = err.Error()
	if o.code == 0 && o.signal == 0 {
		o.code = 1
	}
}

// handleExit processes the shepherd's report that a batch script has exited.
func (n *Node) handleExit(ctx context.Context, e shepherd.Exit) {
	a := n.attempts[e.Key]
	if a == nil {
		if n.done.has(e.Key) {
			n.shepherd.Ack(e.Key)
		}
		return
	}
	if a.state == finishing {
		return
	}
	n.handleScriptEnd(ctx, a, &outcome{code: e.Status, signal: e.Signal, endMS: a.clock.at(e.EndMS),
		usage: pb.Usage{UserUs: e.UserUS, SystemUs: e.SystemUS, MaxRssKb: e.MaxRSSKB, ReadKb: e.ReadKB, WrittenKb: e.WrittenKB}})
}

// finish cleans up an attempt and reports its end. A job that leaves no processes behind, the
// usual case, is reported as ended and released in a single report.
func (n *Node) finish(ctx context.Context, a *attempt, o *outcome) {
	a.stopTimers()
	if a.state == holding {
		a.killDeadline.Store(nil) // only processes left by a script are waited for
	}
	a.state = finishing
	if o.failed {
		a.failure = o.detail
	}
	n.steps.WakeWaiting(a.key) // wake waiting steps so that they fail
	if o.endMS == 0 {
		o.endMS = a.clock.now()
	}
	endedOnItsOwn := a.ending == nil && !o.nodeFault
	n.runAfterGPUCheck(ctx, a, o, func() { n.tearDown(ctx, a, o, endedOnItsOwn) })
}

// tearDown removes the processes and the tracker of a finishing attempt and reports its outcome. It
// runs on the event loop.
func (n *Node) tearDown(ctx context.Context, a *attempt, o *outcome, endedOnItsOwn bool) {
	o.steps.UserUs = a.stepUsage.UserUs
	o.steps.SystemUs = a.stepUsage.SystemUs
	warnedOfTimeLimit := a.checkpoint.saved.WarnedOfLimit
	n.runAfterGrace(ctx, a, func() {
		r := &pb.Report{Attempt: toPBAttempt(a.key), AtMs: o.endMS, TimedOut: a.timedOut}
		if !o.releaseOnly {
			r.Ended = !o.failed
			r.Failed = o.failed
			r.NodeFault = o.nodeFault
			r.PreflightFailed = o.preflightFailed
			r.ExitCode = o.code
			r.ExitSignal = o.signal
			r.Detail = o.detail
			r.WarnedOfTimeLimit = warnedOfTimeLimit
		}
		if r.Ended && r.Detail == "" {
			r.Detail = n.collectTestOutput(a)
		}
		r.DrainReason = o.drain
		if a.tracker == nil {
			n.release(ctx, a, o, r)
			return
		}
		used := a.tracker.FinalStats()
		r.Oom = used.OOMKills > 0
		if r.Oom && a.launch.Batch {
			n.writeOOMMessage(ctx, a, used.OOMKills)
		}
		err := a.tracker.Remove()
		busy := errors.Is(err, cgroup.ErrBusy)
		if busy {
			running := n.steps.Usage(a.key)
			o.steps.UserUs += running.UserUS
			o.steps.SystemUs += running.SystemUS
		}
		if r.Ended {
			r.Usage = batchUsage(a, o, used)
			r.Usage.Gpu = n.encodeScriptGPUUsage(a)
		}
		switch {
		case !busy:
			n.handleTrackerRemoved(ctx, a, o, r, err)
		case endedOnItsOwn:
			n.report(ctx, a, r)
			n.terminateSteps(ctx, a, o, func() { n.killAndRelease(ctx, a, o) })
		default:
			n.report(ctx, a, r)
			n.killAndRelease(ctx, a, o)
		}
	})
}

// killAndRelease kills the leftover processes of an attempt whose end has already been reported,
// and releases its resources once all have exited. It waits without a worker, because a process
// that is stuck on a stalled file system cannot be killed.
func (n *Node) killAndRelease(ctx context.Context, a *attempt, o *outcome) {
	n.runBackground(ctx, a, func() {
		err := n.killLeftovers(ctx, a)
		r := &pb.Report{Attempt: toPBAttempt(a.key), AtMs: a.clock.now()}
		n.runWorkerFor(ctx, a, func() { n.handleTrackerRemoved(ctx, a, o, r, err) })
	})
}

// handleTrackerRemoved releases an attempt that has no processes left. err is the error from
// removing its tracker.
func (n *Node) handleTrackerRemoved(ctx context.Context, a *attempt, o *outcome, r *pb.Report, err error) {
	if ctx.Err() != nil {
		return
	}
	if err != nil {
		n.log.Error("failed to remove job cgroup", "job", a.key.Job, "err", err)
	}
	n.release(ctx, a, o, r)
}

// stepExitTimeout is how long a terminated job waits for its srun processes to report how their
// steps ended.
const stepExitTimeout = time.Second

// srunFlushDelay is how long srun may keep running after the last step on this node is gone. It
// still has to receive the exits from the step's other nodes and print them.
const srunFlushDelay = 100 * time.Millisecond

// runAfterGrace runs f on a worker. If the attempt is being terminated, its steps first get the
// rest of the time until SIGKILL. The processes left by its script live as long as the steps, so
// that srun can relay their last output and report how they ended.
func (n *Node) runAfterGrace(ctx context.Context, a *attempt, f func()) {
	if a.tracker == nil || a.ending == nil {
		n.runWorkerFor(ctx, a, f)
		return
	}
	tasks := n.taskPIDs(a)
	stepDeadline := time.Now().Add(stepExitTimeout)
	hadSteps := false
	var flushDeadline time.Time
	mustWait := func() bool {
		inKillWait := a.timeUntilKill() > 0
		if !inKillWait && time.Now().After(stepDeadline) {
			return false
		}
		if n.steps.HasSteps(a.key) || inKillWait && n.hasRunningSteps(a, tasks) {
			hadSteps = true
			return true
		}
		if hadSteps && flushDeadline.IsZero() {
			flushDeadline = time.Now().Add(srunFlushDelay)
		}
		return time.Now().Before(flushDeadline)
	}
	if !mustWait() {
		n.runWorkerFor(ctx, a, f)
		return
	}
	n.runBackground(ctx, a, func() { // not on a worker: this may take all of KillWait
		for backoff := 5 * time.Millisecond; ctx.Err() == nil && mustWait(); backoff = min(2*backoff, 100*time.Millisecond) {
			time.Sleep(backoff)
		}
		n.runWorkerFor(ctx, a, f)
	})
}

// killLeftovers kills the processes that a job left behind and removes its tracker. It retries
// indefinitely, because the resources must not go to another job while any process survives.
func (n *Node) killLeftovers(ctx context.Context, a *attempt) error {
	if pids, err := a.tracker.PIDs(); err == nil && len(pids) > 0 {
		n.log.Info("killing processes that outlived their job", "job", a.key.Job, "attempt", a.key.Attempt, "count", len(pids))
	}
	a.kills.wholeJob.Store(true)
	for try := 1; ; try++ {
		timeoutCtx, cancel := context.WithTimeout(ctx, time.Minute)
		err := a.tracker.Kill(timeoutCtx)
		cancel()
		if err == nil {
			if err = a.tracker.Remove(); !errors.Is(err, cgroup.ErrBusy) {
				return err
			}
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		n.log.Error("failed to kill job processes; retrying", "job", a.key.Job, "try", try, "err", err)
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(time.Second):
		}
	}
}

// batchUsage returns an attempt's resource usage excluding its steps. It combines the tracker's
// counters with the exit record, which covers only processes that were waited for.
func batchUsage(a *attempt, o *outcome, used cgroup.Stats) *pb.Usage {
	u := &pb.Usage{
		UserUs:    o.usage.UserUs,
		SystemUs:  o.usage.SystemUs,
		MaxRssKb:  max(o.usage.MaxRssKb, a.scriptPeak.MaxRSSKB),
		MaxVmKb:   a.scriptPeak.MaxVMKB,
		MaxPages:  a.scriptPeak.MaxPages,
		ReadKb:    o.usage.ReadKb,
		WrittenKb: o.usage.WrittenKb,
	}
	if _, includesSteps := a.tracker.(*procs.Tracker); includesSteps {
		used.UserUS -= min(used.UserUS, o.steps.UserUs)
		used.SystemUS -= min(used.SystemUS, o.steps.SystemUs)
	}
	u.UserUs = max(u.UserUs, used.UserUS)
	u.SystemUs = max(u.SystemUs, used.SystemUS)
	return u
}

// release runs the hooks' output transfers, if any, and then cleans up. The job's end is reported
// before the transfers start.
func (n *Node) release(ctx context.Context, a *attempt, o *outcome, r *pb.Report) {
	if !a.hooks.OutputPending() {
		n.cleanUp(ctx, a, o, r)
		return
	}
	if r.Ended {
		n.report(ctx, a, r)
		r = &pb.Report{Attempt: toPBAttempt(a.key), DrainReason: r.DrainReason}
	}
	n.runBackground(ctx, a, func() { // not on a worker: this may take hours
		a.hooks.TransferOut(ctx)
		if ctx.Err() == nil {
			r.AtMs = a.clock.now()
			n.cleanUp(ctx, a, o, r)
		}
	})
}

// cleanUp runs the epilog, tears down the attempt's hooks, and sends its
// final report. The job's end is reported before the epilog starts.
func (n *Node) cleanUp(ctx context.Context, a *attempt, o *outcome, r *pb.Report) {
	if len(a.hooks.Settings.Programs.Epilog) > 0 && a.prologStarted.Load() {
		if r.Ended {
			n.report(ctx, a, r)
			r = &pb.Report{Attempt: toPBAttempt(a.key)}
			a.awaitEpilogEnv(ctx)
		}
		if drain := n.runEpilog(ctx, a, o); drain != "" && r.DrainReason == "" {
			r.DrainReason = drain
		}
		if ctx.Err() != nil {
			return
		}
		r.AtMs = a.clock.now()
	}
	n.tearDownHooks(ctx, a.hooks)
	n.removeCheckpointFile(a.launch)
	r.Released = true
	r.Joules = n.meter.Joules() - a.startJoules
	r.GpuUsage = n.encodeGPUSummary(a)
	n.report(ctx, a, r)
}

// tearDownHooks tears down the hooks of an attempt that has no processes left, and logs any error.
func (p *preparer) tearDownHooks(ctx context.Context, hooks *hook.Attempt) {
	if err := hooks.Teardown(ctx); err != nil {
		p.log.Error("failed to clean up after job", "job", hooks.Key().Job, "err", err)
	}
}

// maxReportText bounds each text field of a report, in bytes. Users can influence these texts, and
// controllers close a node's stream on an oversized report.
const maxReportText = 1 << 10

// truncateMiddle shortens text to maxReportText by cutting its middle, since the start says what
// failed and the end says why.
func truncateMiddle(text string) string {
	const gap = " ... "
	if half := (maxReportText - len(gap)) / 2; len(text) > maxReportText {
		text = text[:half] + gap + text[len(text)-half:]
	}
	return strings.ToValidUTF8(text, "?")
}

// report writes r to the journal and sends it to the leader once it is on disk. The attempt's
// files are removed only after its final report is durable.
func (n *Node) report(ctx context.Context, a *attempt, r *pb.Report) {
	r.Detail = truncateMiddle(r.Detail)
	r.DrainReason = truncateMiddle(r.DrainReason)
	n.log.Debug("reporting job", "job", a.key.Job, "attempt", a.key.Attempt, "ended", r.Ended, "code", r.ExitCode, "signal", r.ExitSignal,
		"failed", r.Failed, "released", r.Released, "detail", r.Detail)
	n.post(ctx, func() { n.queueReport(ctx, a, r) })
}

// queueReport is the part of report that runs on the event loop. The loop calls it directly where
// it may report on many attempts at once, which would fill its own queue.
func (n *Node) queueReport(ctx context.Context, a *attempt, r *pb.Report) {
	n.journal.AssignNumber(r)
	n.journal.Put(r, func() {
		if r.Released && a.launch.Batch {
			n.removeJobDir(a.key)
		}
		if r.Released && a.launch.NodeList != nil {
			n.removeNodeList(a.key)
		}
		if r.Released {
			n.removeRecord(a.key)
		}
		n.post(ctx, func() { n.handleReportDurable(ctx, a, r) })
	})
	a.reported = r.Released
	if n.allReported() {
		n.journal.FlushSoon()
	}
}

// allReported reports whether every attempt has queued its final report, so that the node is
// otherwise idle.
func (n *Node) allReported() bool {
	for _, a := range n.attempts {
		if !a.reported {
			return false
		}
	}
	return true
}

// handleJournalError keeps new jobs off the node while the journal cannot be written. A non-nil
// err sets the node's problem and nil clears it. It may be called repeatedly.
func (n *Node) handleJournalError(ctx context.Context, err error) {
	n.post(ctx, func() {
		switch {
		case err == nil && n.setProblem("journal", ""):
			n.log.Info("journal is writable again; accepting jobs")
		case err != nil && n.setProblem("journal", "cannot write job reports to the journal: "+err.Error()):
			n.log.Error("failed to write journal; not accepting jobs (is the disk full?)", "err", err)
		}
	})
}

// handleReportDurable sends a report that has reached the disk, and forgets the attempt if the
// report was its last.
func (n *Node) handleReportDurable(ctx context.Context, a *attempt, r *pb.Report) {
	if faults.Enabled(faults.DropReport) && r.Number%10 == 0 {
		n.journal.Delete(r.Number) // injected fault: the report is lost
	} else {
		n.reports[r.Number] = r
		if unsent := n.reporter.TakeUnsent(); unsent != nil { // it may explain why the job ended
			n.sendHealth(unsent)
		}
		n.link.send(&pb.FromNode{Report: r})
	}
	if !r.Released {
		return
	}
	if a.launch.Batch {
		n.shepherd.Ack(a.key)
	}
	if a.hasLease() || a.hasMountNamespace() || a.launch.Progress != nil {
		n.shepherd.Release(a.key)
	}
	if a.progress != nil {
		a.progress.Close()
	}
	n.steps.Forget(a.key)
	n.usage.Forget(a.key)
	n.attemptsChanged = true
	delete(n.attempts, a.key)
	if a.holdsDevices() {
		n.updateJobMap()
	}
	if faults.Enabled(faults.StartTwice) && a.launch.Batch {
		n.startAttempt(ctx, a.launch, a.index) // injected fault: relaunch before it is marked done
	}
	n.done.add(a.key, a.failure)
}

// handleReportAck drops a report that the leader has acknowledged.
func (n *Node) handleReportAck(number uint64) {
	r := n.reports[number]
	if r == nil {
		return
	}
	delete(n.reports, number)
	n.journal.Delete(number)
	if a := n.attempts[toKey(r.Attempt)]; a != nil && r.NodeFault && a.onFaultAcked != nil {
		a.onFaultAcked()
	}
}
