package attempt

import (
	"golang.org/x/sys/unix"

	"muster/api/pb"
	"muster/noded/hook"
	"muster/noded/shepherd"
)

// Reconcile launches, terminates, suspends and resumes attempts to match the desired state d,
// which the leader computed at the given Raft index.
func (s *Set) Reconcile(d *pb.DesiredState, index uint64) {
	if d.Full {
		s.beginRestore(d.RestoreId)
	}
	for _, want := range d.Attempts {
		s.done.forgetOtherStart(want.Attempt)
	}
	if d.Full {
		s.reportLostEnds(d)
	}
	for _, l := range d.Launch {
		s.guard(hook.KeyOf(l.Attempt), func() { s.start(l, index) })
	}
	if d.Full {
		s.terminateUnlisted(d, index) // after the launches, which may take over their data
	}
	for _, m := range d.Notices { // before terminations, which they may explain
		s.Notify(m)
	}
	for _, want := range d.Attempts {
		if s.clearTheWay(want.Attempt) {
			continue
		}
		if want.Termination != nil && s.find(want.Attempt) == nil && !s.done.has(hook.KeyOf(want.Attempt)) {
			s.reportUnknown(want.Attempt, want.Termination)
			continue
		}
		s.with(want.Attempt, func(a *runner) { a.reconcile(want) })
	}
	for _, p := range s.cfg.Hooks {
		if r, ok := p.(hook.Reconciler); ok {
			r.Reconcile(d)
		}
	}
	if d.Full {
		s.isReconciled = true
		for _, f := range s.onReconciled {
			f()
		}
		s.onReconciled = nil
	}
}

// reconcile applies a desired value. Doing so again has no further effect.
func (a *runner) reconcile(want *pb.DesiredAttempt) {
	if want.EpilogEnv != nil {
		a.setEpilogEnv(want.EpilogEnv)
	}
	if want.Termination != nil {
		a.terminate(want.Termination)
		return
	}
	a.setTimeLimit(want)
	if want.AwaitsInput {
		a.recheckSnapshot()
	} else {
		a.handleAllTransferred()
	}
	switch {
	case want.Suspended:
		a.suspend()
	case want.Resumed:
		a.resume()
	}
}

// start starts the attempt described by l, unless it is already present or ended recently. index is the Raft
// index of the message that carried l.
func (s *Set) start(l *pb.Launch, index uint64) {
	s.done.forgetIfRejoined(l)
	s.done.forgetOtherStart(l.Attempt)
	if s.clearTheWay(l.Attempt) || s.find(l.Attempt) != nil || s.done.has(hook.KeyOf(l.Attempt)) {
		return
	}
	if s.diskFault != nil && l.Batch {
		s.rejectForDisk(l)
		s.done.add(hook.KeyOf(l.Attempt), recentEnd{attempt: l.Attempt, reason: s.diskFault.Error(), joinedIn: l.JoinedIn})
		return
	}
	s.cfg.Preparer.CacheBlobs(l.Script)
	hooks, bindErr := hook.Bind(s.cfg.Hooks, l)
	a := s.newRunner(hooks, index, newClock(s.cfg.Steps.LeaderNow(), l.ClockLagMs))
	s.runners[a.key] = a
	s.noteChange(a)
	s.cfg.Log.Debug("received job launch", "job", a.key.Job, "attempt", a.key.Attempt, "script", l.Batch)
	switch {
	case !s.isForThisBoot(l):
		a.finish(&outcome{failed: true, nodeFault: true, detail: "the launch was meant for a different boot or data directory of this node"})
	case bindErr != nil:
		a.finish(rejection(bindErr))
	default:
		a.prepare()
	}
}

func (s *Set) isForThisBoot(l *pb.Launch) bool {
	return l.BootId == s.cfg.BootID && l.JournalId == s.cfg.Journal.ID
}

// noteChange records that an attempt has been added or removed.
func (s *Set) noteChange(a *runner) {
	s.changed = true
	if a.holdsDevices() {
		s.cfg.Devices.UpdateJobMap()
	}
}

// terminateUnlisted kills the attempts missing from a full desired state, except those launched at
// a later Raft index than d.
func (s *Set) terminateUnlisted(d *pb.DesiredState, index uint64) {
	listed := map[shepherd.Key]bool{}
	for _, l := range d.Launch {
		listed[hook.KeyOf(l.Attempt)] = true
	}
	for _, want := range d.Attempts {
		listed[hook.KeyOf(want.Attempt)] = true
	}
	for k, a := range s.runners {
		if !listed[k] && a.index <= index {
			s.guard(k, a.giveUp)
		}
	}
}

// reportUnknown answers a termination request for an attempt that this node never received: it reports the
// attempt as released and unsuccessful.
func (s *Set) reportUnknown(id *pb.Attempt, e *pb.Termination) {
	a := s.newRunner(&hook.Attempt{Launch: &pb.Launch{Attempt: id}}, 0, 0)
	a.deadlines.Ending = e
	s.runners[a.key] = a
	a.finish(&outcome{signal: uint32(unix.SIGTERM), releaseOnly: e.State == 0, detail: "terminated before it reached this node"})
}

// Notify shows a message to the job's user: in the batch script's output or, if there is no
// script, through the srun of a running step.
func (s *Set) Notify(m *pb.Notice) {
	a := s.find(m.Attempt)
	line := "slurmstepd: error: " + m.Text + "\n"
	if m.Plain {
		line = "slurmstepd: " + m.Text + "\n"
	}
	switch {
	case a == nil:
		return
	case m.Fault != 0 && m.Fault <= a.output.lastFault:
		return // repeated after a reconnect
	case a.launch.Batch && a.phase.IsLaunching():
		a.output.queued += line // the output file is not open yet
	case !a.phase.IsActive():
		return
	case a.launch.Batch:
		a.writeOutput(line)
	default:
		s.Steps.Notify(a.key, m.Text)
	}
	a.output.lastFault = max(a.output.lastFault, m.Fault)
}

// restoreState tracks the node's response to a restore of the cluster from a backup. The restored
// cluster may launch attempts that this node has already run, so the node must first forget them.
type restoreState struct {
	pending uint64 // restore for which attempts are being discarded; 0 if none
	done    uint64 // last restore for which all were discarded
}

// beginRestore kills all attempts after the cluster was restored from a backup. id identifies the
// restore; the call does nothing if id is 0 or the node has already handled that restore.
func (s *Set) beginRestore(id uint64) {
	if id == 0 || id == s.restore.done {
		return
	}
	s.cfg.Log.Warn("the cluster was restored from a backup; killing all jobs", "jobs", len(s.runners))
	s.restore.pending = id
	for k, a := range s.runners {
		s.guard(k, a.kill)
	}
}

// FinishRestore forgets the ended attempts once no attempt or unacknowledged report from before a restore is
// left. It then returns true, and the node must register again with the new RestoreID.
func (s *Set) FinishRestore() bool {
	if s.restore.pending == 0 || len(s.runners) > 0 || len(s.unacked) > 0 {
		return false
	}
	s.done = newRecentAttempts()
	s.restore = restoreState{done: s.restore.pending}
	return true
}

// RestoreID identifies the last restore for which the node has discarded its attempts; 0 if there is none.
func (s *Set) RestoreID() uint64 { return s.restore.done }
