package noded

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"muster/api/pb"
	"muster/noded/hook"
	"muster/noded/journal"
	"muster/noded/shepherd"
)

// connectShepherd connects to the node's shepherd, starting one if none is running.
func (n *Node) connectShepherd(ctx context.Context) (*shepherd.Welcome, error) {
	c, w, err := shepherd.Connect(n.cfg.DataDir)
	if errors.Is(err, os.ErrNotExist) || errors.Is(err, unix.ECONNREFUSED) {
		if n.shepherd != nil {
			n.handleShepherdDeath(ctx)
		}
		if err := n.startShepherd(); err != nil {
			return nil, err
		}
		c, w, err = shepherd.Connect(n.cfg.DataDir)
	}
	if err != nil {
		return nil, err
	}
	if n.shepherd != nil && w.Instance != n.instance {
		n.handleShepherdDeath(ctx) // launches may have gone to the old one since its death
	}
	n.shepherd = c
	n.instance = w.Instance
	n.lease.renewed = w.LastRenewal
	n.lease.supported = w.SupportsLeases
	n.namespaces.supported.Store(w.SupportsMountNamespaces)
	n.steps.ShepherdConnected(w)
	return w, nil
}

// startShepherd starts a shepherd and writes its process ID to shepherd.pid.
func (n *Node) startShepherd() error {
	log, err := os.OpenFile(filepath.Join(n.cfg.DataDir, "shepherd.log"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return fmt.Errorf("open shepherd log: %w", err)
	}
	defer log.Close()
	host := ""
	if os.Geteuid() == 0 {
		host = n.cfg.HostName
	}
	cmd, err := shepherd.Start(shepherd.StartConfig{Program: n.cfg.Shepherd, DataDir: n.cfg.DataDir, HostName: host, Log: log})
	if err != nil {
		return err
	}
	go cmd.Wait() // reap the shepherd whenever it exits
	pid := strconv.Itoa(cmd.Process.Pid) + "\n"
	if err := os.WriteFile(filepath.Join(n.cfg.DataDir, shepherd.PIDFile), []byte(pid), 0o600); err != nil {
		return fmt.Errorf("write shepherd PID file: %w", err)
	}
	return nil
}

// adopt takes over the jobs of the previous noded process: those that the shepherd is running,
// those that have a launch record but never reached the shepherd, and those whose shepherd has
// died.
func (n *Node) adopt(ctx context.Context, w *shepherd.Welcome) {
	held := map[shepherd.Key]int{}
	for _, r := range w.Running {
		held[r.Key] = r.PID
	}
	known := map[shepherd.Key]bool{}
	for _, r := range n.inherited {
		k := toKey(r.Launch.Attempt)
		known[k] = true
		if r.Launch.BootId != n.bootID || r.Launch.JournalId != n.journal.ID {
			n.removeStaleAttempt(ctx, k, r)
			continue
		}
		if n.done.has(k) {
			n.removeFiles(k, r.Launch.Batch)
			n.shepherd.Ack(k)
			n.shepherd.Release(k)
			continue
		}
		n.adoptAttempt(ctx, r, w, held)
		if a := n.attempts[k]; a != nil {
			if err := n.watchProgress(ctx, a); err != nil {
				n.log.Error("failed to resume hang detection", "job", k.Job, "err", err)
			}
		}
	}
	isStepTask := func(k shepherd.Key) bool { return k.Step > 0 && k.Epilog == 0 && known[k.AttemptKey()] }
	for _, e := range w.Exits {
		switch {
		case isStepTask(e.Key):
			n.steps.Adopt(ctx, e.Key, &shepherd.Event{Exited: &e})
		case !known[e.Key]: // a launch record is removed only after its report is on disk
			n.shepherd.Ack(e.Key)
		}
	}
	for _, f := range w.Failures {
		switch {
		case isStepTask(f.Key):
			n.steps.Adopt(ctx, f.Key, &shepherd.Event{Failed: &f})
		case !known[f.Key]:
			n.shepherd.Ack(f.Key)
		}
	}
	for _, r := range w.Running {
		switch {
		case isStepTask(r.Key):
			n.steps.Adopt(ctx, r.Key, &shepherd.Event{Started: &r})
		case !known[r.Key] && r.Key.Epilog == 0: // an epilog has its own timeout
			n.log.Error("killing job that the shepherd runs without a launch record", "job", r.Key.Job, "attempt", r.Key.Attempt)
			n.shepherd.Signal(&shepherd.Signal{Key: r.Key, Number: uint32(unix.SIGKILL), Group: true})
		}
	}
	n.sweepCgroups()
	n.inherited = nil
}

// sweepCgroups removes the cgroups for which the previous noded process left no launch record.
func (n *Node) sweepCgroups() {
	if n.tree == nil {
		return
	}
	var used []string
	for _, r := range n.inherited {
		used = append(used, r.TrackerID)
	}
	for _, name := range n.tree.Sweep(used) {
		n.log.Error("cgroup contains processes of an unknown job", "group", name)
	}
}

// adoptAttempt takes over one attempt that was launched during the current boot. held maps the
// shepherd's running processes to their PIDs.
func (n *Node) adoptAttempt(ctx context.Context, r journal.Record, w *shepherd.Welcome, held map[shepherd.Key]int) {
	k := toKey(r.Launch.Attempt)
	a := &attempt{key: k, launch: r.Launch, index: r.Index, tracker: n.findTracker(r), startJoules: n.meter.Joules(), epilogEnv: make(chan *pb.EpilogEnv, 1)}
	a.clock = attemptClock(r.ClockOffsetMS)
	var bindErr error
	a.hooks, bindErr = hook.Bind(n.hookProviders, r.Launch)
	a.script = n.restoreScriptState(a)
	a.restoreSignalState(r.Signals)
	a.prologStarted.Store(true)
	if bindErr != nil {
		n.attempts[k] = a
		n.failAfterPanic(ctx, a, bindErr)
		return
	}
	for _, e := range w.Exits {
		if e.Key == k {
			n.attempts[k] = a
			n.handleExit(ctx, e)
			return
		}
	}
	for _, f := range w.Failures {
		if f.Key == k {
			n.attempts[k] = a
			n.handleLaunchFailure(ctx, f)
			return
		}
	}
	pid, isHeld := held[k]
	wasTransferring := a.hooks.InputPending()
	switch {
	case !r.Launch.Batch && !wasTransferring:
		a.state = holding
		n.attempts[k] = a
		n.armTimeLimit(ctx, a, a.launch.EndMs)
	case isHeld:
		n.attempts[k] = a
		a.state = starting
		n.armTimeLimit(ctx, a, a.launch.EndMs)
		if pid != 0 {
			a.suspended = false // or handleStarted would send SIGTSTP again
			n.handleStarted(ctx, shepherd.Process{Key: k, PID: pid})
			a.suspended = r.Signals.Suspended
		}
	case wasTransferring, r.Instance == w.Instance:
		// The shepherd survived but never received the launch, so nothing has run. The leader will
		// send the launch again.
		n.discardTracker(ctx, k, a.tracker) // the script's hooks may have started processes
		n.tearDownHooks(ctx, a.hooks)
		n.removeFiles(k, r.Launch.Batch)
	default:
		n.attempts[k] = a
		n.finishOrphan(ctx, a)
	}
}

// errShepherdDied is the node's problem, and the detail of its jobs' end, after the shepherd has
// died.
var errShepherdDied = errors.New("muster-shepherd died; see shepherd.log in the node's data directory")

// handleShepherdDeath takes the node out of service and ends the attempts that had processes.
func (n *Node) handleShepherdDeath(ctx context.Context) {
	n.recordLaunchFault(errShepherdDied)
	for _, a := range n.attempts {
		switch {
		case a.state == starting || a.state == running:
			n.finishOrphan(ctx, a)
		case a.state == holding && n.steps.HasTasks(a.key):
			n.finishOrphanedSteps(ctx, a)
		}
	}
	n.steps.ShepherdDied(func(k shepherd.Key) bool { return n.attempts[k] == nil || n.attempts[k].onFaultAcked == nil })
}

// finishOrphan finishes an attempt whose shepherd has died, so that its exit status is lost.
func (n *Node) finishOrphan(ctx context.Context, a *attempt) {
	n.log.Error("shepherd died; terminating job", "job", a.key.Job, "attempt", a.key.Attempt)
	n.recordLaunchFault(errShepherdDied)
	n.finish(ctx, a, &outcome{nodeFault: true, signal: uint32(unix.SIGKILL), detail: errShepherdDied.Error()})
}

// faultAckTimeout is how long the tasks of a dead shepherd keep running if the leader does not
// acknowledge the fault.
const faultAckTimeout = 10 * time.Second

// finishOrphanedSteps is like finishOrphan for an attempt whose script or srun runs elsewhere. The
// leader must learn of the fault before srun does, or srun's failure would end the job as FAILED.
func (n *Node) finishOrphanedSteps(ctx context.Context, a *attempt) {
	a.stopTimers()
	a.killDeadline.Store(nil)
	a.state = finishing
	a.onFaultAcked = sync.OnceFunc(func() {
		n.steps.ShepherdDied(func(k shepherd.Key) bool { return k == a.key })
		n.log.Error("shepherd died; terminating job", "job", a.key.Job, "attempt", a.key.Attempt)
		n.finish(ctx, a, &outcome{nodeFault: true, releaseOnly: true})
	})
	a.killTimer = n.afterFunc(ctx, a, faultAckTimeout, a.onFaultAcked)
	n.runBackground(ctx, a, func() {
		n.report(ctx, a, &pb.Report{Attempt: toPBAttempt(a.key), AtMs: a.clock.now(), NodeFault: true, Detail: errShepherdDied.Error()})
	})
}

// removeStaleAttempt cleans up an attempt from an earlier boot. After a real reboot only its files
// remain.
func (n *Node) removeStaleAttempt(ctx context.Context, k shepherd.Key, r journal.Record) {
	n.log.Info("removing job from an earlier boot", "job", k.Job, "attempt", k.Attempt, "boot", r.Launch.BootId)
	n.discardTracker(ctx, k, n.findTracker(r))
	n.shepherd.Ack(k)
	n.shepherd.Release(k)
	n.removeCheckpointFile(r.Launch)
	hooks, err := hook.Bind(n.hookProviders, r.Launch)
	if err != nil {
		n.log.Error("cannot tear down the job's launch hooks", "job", k.Job, "attempt", k.Attempt, "err", err)
	}
	n.runWorker(ctx, func() { // removal may be slow
		n.tearDownHooks(ctx, hooks)
		n.removeFiles(k, r.Launch.Batch)
	})
}

// discardTracker kills the processes of an attempt that is not adopted and removes its tracker, which
// may be nil.
func (n *Node) discardTracker(ctx context.Context, k shepherd.Key, tracker procTracker) {
	if tracker == nil {
		return
	}
	timeoutCtx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	if err := errors.Join(tracker.Kill(timeoutCtx), tracker.Remove()); err != nil {
		n.log.Error("failed to remove the processes of an abandoned launch", "job", k.Job, "err", err)
	}
}

// readShepherdEvents forwards the shepherd's events to the event loop until ctx is canceled. If
// the connection breaks, it reconnects or starts a new shepherd.
func (n *Node) readShepherdEvents(ctx context.Context, c *shepherd.Client) {
	for {
		e, err := c.Next()
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			if err != io.EOF {
				n.log.Error("failed to read shepherd event", "err", err)
			}
			c.Close()
			c = n.reconnectShepherd(ctx)
			if c == nil {
				return
			}
			continue
		}
		n.post(ctx, func() { n.guardAttempt(ctx, e.Key().AttemptKey(), func() { n.handleShepherdEvent(ctx, e) }) })
	}
}

func (n *Node) handleShepherdEvent(ctx context.Context, e *shepherd.Event) {
	switch {
	case n.steps.HandleEvent(ctx, e):
	case e.Started != nil:
		n.handleStarted(ctx, *e.Started)
	case e.Failed != nil:
		n.handleLaunchFailure(ctx, *e.Failed)
	case e.Exited != nil:
		n.handleExit(ctx, *e.Exited)
	case e.Joined != nil:
		if next := n.namespaces.pendingLogins[e.Joined.PID]; next != nil {
			delete(n.namespaces.pendingLogins, e.Joined.PID)
			next(e.Joined)
		}
	case e.LeaseAdded != nil:
		n.confirmLease(ctx, *e.LeaseAdded)
	case e.MessageWritten != nil:
		if a := n.attempts[*e.MessageWritten]; a != nil && a.onMessageWritten != nil {
			a.onMessageWritten()
		}
	}
}

// reconnectShepherd retries connectShepherd with backoff. It returns nil if ctx is canceled.
func (n *Node) reconnectShepherd(ctx context.Context) *shepherd.Client {
	for backoff := 10 * time.Millisecond; ; backoff = min(2*backoff, 2*time.Second) {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(backoff/2 + rand.N(backoff)):
		}
		joined := make(chan *shepherd.Client, 1)
		n.post(ctx, func() {
			var c *shepherd.Client
			defer func() { joined <- c }()
			w, err := n.connectShepherd(ctx)
			if err != nil {
				n.log.Error("failed to reconnect to shepherd", "err", err)
				n.recordLaunchFault(err)
				return
			}
			c = n.shepherd
			n.resyncWithShepherd(ctx, w)
		})
		select {
		case c := <-joined:
			if c != nil {
				return c
			}
		case <-ctx.Done():
			return nil
		}
	}
}

// resyncWithShepherd brings the attempts up to date after a reconnect.
func (n *Node) resyncWithShepherd(ctx context.Context, w *shepherd.Welcome) {
	for _, a := range n.attempts {
		n.openNotifySocket(a)
	}
	for _, r := range w.Running {
		n.handleShepherdEvent(ctx, &shepherd.Event{Started: &r})
	}
	for _, e := range w.Exits {
		n.handleShepherdEvent(ctx, &shepherd.Event{Exited: &e})
	}
	for _, f := range w.Failures {
		n.handleShepherdEvent(ctx, &shepherd.Event{Failed: &f})
	}
}
