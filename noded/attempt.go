package noded

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"muster/api/pb"
	"muster/job"
	"muster/noded/shepherd"
	"muster/noded/steps"
)

// phase is how far an attempt is.
type phase uint8

const (
	preparing phase = iota // files and control groups are being made
	starting               // the shepherd has it
	running
	finishing // the script has ended; what it left is being removed
	holding   // another node runs the script: nothing runs here yet
	staging   // the data that it is to find is being copied, here or on another node
)

// attempt is one attempt of a job on this node. The loop owns it.
type attempt struct {
	key      shepherd.Key
	launch   *pb.Launch
	index    uint64 // of the message that asked for it
	termSaid bool   // its output says that a user sent its script SIGTERM
	joules   uint64 // on the node's meter when it came, or when this daemon found it
	state    phase
	box      box
	pid      int
	cancel   context.CancelFunc // of the preparation
	// begun: the prolog has been started, or there was none; so the epilog must run
	begun atomic.Bool
	// instance of the shepherd that it is meant for
	instance string

	failure   string     // why it could not be launched
	ending    *pb.Ending // somebody wants its end
	timedOut  bool       // its end is that of its time limit
	reported  bool       // its last report was put into the journal
	suspended bool
	resume    bool         // somebody resumed it while its lease was over
	early     []*pb.Signal // came before it was known to run
	usage     pb.Usage     // highest samples, steps included
	script    job.Usage    // highest samples of what the script has in memory
	stepsUsed pb.Usage     // by tasks of steps that have ended here

	// epilog is the site's program for the end of each task, where this one has a
	// script: it runs after it. nil: none
	epilog     *shepherd.Spec
	epilogRuns bool

	staged *ready // its data is here
	called bool   // and on all its other nodes

	// graceEnds is when SIGKILL follows the SIGTERM that it got; nil: it got none. It is read beside the loop.
	graceEnds atomic.Pointer[time.Time]

	next   func()      // goes on with the end when the line is in the output
	count  countdown   // to the time limit
	limit  *time.Timer // at the time limit
	before *time.Timer // --signal
	kill   *time.Timer // end of KillWait
}

func (a *attempt) stopTimers() {
	for _, t := range []*time.Timer{a.limit, a.before, a.kill} {
		if t != nil {
			t.Stop()
		}
	}
}

// after runs f in the loop in a while, if the attempt is still there.
func (n *Node) after(ctx context.Context, a *attempt, d time.Duration, f func()) *time.Timer {
	return time.AfterFunc(d, func() {
		n.do(ctx, func() {
			if n.attempts[a.key] == a {
				f()
			}
		})
	})
}

// warnIn is the time until --signal is sent to a job that has left. A script whose
// limit is not longer than what it asks for has a moment to set its trap.
func warnIn(left, before time.Duration) time.Duration {
	return max(left-before, min(5*time.Second, left/2))
}

// armLimit sets the timers of the time limit.
func (n *Node) armLimit(ctx context.Context, a *attempt, endMS int64) {
	a.launch.EndMs = endMS
	left := a.count.set(endMS, n.leaderNow(), time.Now())
	for _, t := range []*time.Timer{a.limit, a.before} {
		if t != nil {
			t.Stop()
		}
	}
	if endMS == 0 || a.state == preparing || a.state == staging || a.state == finishing || a.ending != nil {
		return
	}
	if a.leads() {
		a.limit = n.after(ctx, a, left, func() {
			a.timedOut = true
			n.tell(ctx, a, &pb.Report{Attempt: attemptOf(a.key), AtMs: n.leaderNow().UnixMilli(), TimedOut: true})
			n.end(ctx, a, &pb.Ending{Attempt: attemptOf(a.key), Why: "TIMEOUT"})
		})
	}
	s := a.launch.Signal
	if s.GetNumber() == 0 {
		return
	}
	a.before = n.after(ctx, a, warnIn(left, time.Duration(s.BeforeS)*time.Second), func() {
		switch {
		case !s.Shell:
			n.steps.Signal(a.key, s.Number, nil)
		case a.launch.Batch:
			n.client.Signal(&shepherd.Signal{Key: a.key, Number: s.Number})
		}
	})
}

// end begins the end of an attempt: the line in its output, SIGCONT and SIGTERM
// to all its processes, SIGKILL after KillWait.
func (n *Node) end(ctx context.Context, a *attempt, e *pb.Ending) {
	if a.inGrace() && e.GraceS == 0 && !e.Now {
		n.endInGrace(ctx, a, e)
		return
	}
	if a.ending != nil && !(e.Now && !a.ending.Now) {
		return
	}
	first := a.ending == nil
	a.ending = e
	switch a.state {
	case preparing:
		a.cancel()
		return
	case staging:
		a.cancel()
		if a.staged != nil { // nobody else would notice
			n.staged(ctx, a, a.staged, nil)
		}
		return
	case finishing:
		return // it ends anyway
	case starting:
		// running takes it up, unless its files hang.
		wait := n.goes.killWait
		if e.Now {
			wait = 0
		}
		a.kill = n.after(ctx, a, wait, func() { n.callOff(a) })
		return
	case holding:
		n.endHolding(ctx, a, first)
		return
	}
	if a.limit != nil {
		a.limit.Stop()
	}
	n.log.Info("job is ended", "job", a.key.Job, "attempt", a.key.Attempt, "why", e.Why, "now", e.Now)
	if !first {
		n.strike(ctx, a)
		return
	}
	// The line comes before the signal, unless the output file hangs.
	late := n.after(ctx, a, noteTime, func() { n.strike(ctx, a) })
	a.next = func() {
		late.Stop()
		n.strike(ctx, a)
	}
	n.steps.SayEnding(a.key, e)
	n.client.Note(&shepherd.Note{Key: a.key, Text: steps.EndLine(a.launch, fmt.Sprintf("JOB %d", a.key.Job), n.cfg.Name, e, n.leaderNow())})
}

// endInGrace takes in that a job has ended before its grace time is over. If it did so by itself, its tasks
// keep that time. If somebody has ended it, they get a new notice and KillWait at most.
func (n *Node) endInGrace(ctx context.Context, a *attempt, e *pb.Ending) {
	cancelled := e.Why != a.ending.Why
	a.ending = e
	if cancelled && a.graceLeft() > n.goes.killWait {
		if a.state == finishing {
			a.graceEnds.Store(new(time.Now().Add(n.goes.killWait))) // afterGrace waits for it
			return
		}
		n.killAfterNotice(ctx, a)
	}
	n.finishIfIdle(ctx, a)
}

// killAfterNotice gives the processes of an attempt notice, and kills them when their time to go is over.
func (n *Node) killAfterNotice(ctx context.Context, a *attempt) {
	if a.kill != nil {
		a.kill.Stop()
	}
	n.giveNotice(a)
	a.graceEnds.Store(new(time.Now().Add(n.patience(a.ending))))
	a.kill = n.after(ctx, a, n.patience(a.ending), func() {
		if a.state == holding {
			n.finish(ctx, a, a.held())
		} else {
			n.killAll(ctx, a)
		}
	})
}

// graceLeft is the time until SIGKILL follows the notice; not above 0 if there was none.
func (a *attempt) graceLeft() time.Duration {
	if end := a.graceEnds.Load(); end != nil {
		return time.Until(*end)
	}
	return 0
}

// endHolding begins the end of an attempt of which only steps run here.
func (n *Node) endHolding(ctx context.Context, a *attempt, first bool) {
	if a.ending.Now || !n.steps.HasTasks(a.key) && !a.inGrace() || n.standsStill(a) {
		n.finish(ctx, a, a.held())
		return
	}
	if !first {
		return
	}
	n.steps.SayEnding(a.key, a.ending)
	n.thaw(a)
	n.killAfterNotice(ctx, a)
}

// leads tells whether this node is the one that ends the attempt at its limit:
// that of the script, or without one the first.
func (a *attempt) leads() bool { return a.launch.Batch || a.launch.NodeIndex == 0 }

// held is how an attempt without a script ended here. That of the leading node
// is the end of the job, if its time was over.
func (a *attempt) held() *outcome {
	return &outcome{quiet: !a.timedOut, signal: uint32(unix.SIGTERM)}
}

// callOff ends an attempt that does not come to run.
func (n *Node) callOff(a *attempt) {
	if a.state == starting {
		n.client.Signal(&shepherd.Signal{Key: a.key, Number: uint32(unix.SIGKILL)})
	}
}

// noteTime is how long a line for the job's output may take.
const noteTime = time.Second

// strike sends the signals that end an attempt.
func (n *Node) strike(ctx context.Context, a *attempt) {
	a.next = nil
	if a.state != running {
		return
	}
	if a.ending.Now || n.standsStill(a) {
		a.suspended = false
		n.killAll(ctx, a) // also what is frozen: it runs no further
		return
	}
	n.thaw(a)
	if a.kill == nil {
		n.killAfterNotice(ctx, a)
	}
}

// standsStill tells whether the processes of an attempt that is ended take no signal but
// SIGKILL: as in Slurm, a suspended one is killed at once, unless it is given time to go.
func (n *Node) standsStill(a *attempt) bool {
	return n.frozen(a) || a.suspended && a.ending.GraceS == 0
}

// thaw lets an attempt that is suspended take the signals that end it.
func (n *Node) thaw(a *attempt) {
	if a.suspended {
		a.suspended = false
		a.box.Freeze(false)
	}
}

// patience is the time between SIGTERM and SIGKILL.
func (n *Node) patience(e *pb.Ending) time.Duration {
	if e.GraceS > 0 {
		return time.Duration(e.GraceS) * time.Second
	}
	return n.goes.killWait
}

// killAll kills every process of the attempt; its exit record follows.
func (n *Node) killAll(ctx context.Context, a *attempt) {
	if a.state != running {
		return
	}
	n.work(ctx, func() {
		limited, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		if err := a.box.Kill(limited); err != nil && ctx.Err() == nil {
			n.log.Error("job can't be killed", "job", a.key.Job, "err", err)
		}
	})
}

// inGrace tells whether the attempt was preempted and its job still runs (job.Job.InGrace).
func (a *attempt) inGrace() bool { return a.ending != nil && a.ending.GraceS > 0 && !a.ending.Now }

// finishIfIdle finishes an attempt without a script that is to end, if no task runs or may still come.
func (n *Node) finishIfIdle(ctx context.Context, a *attempt) {
	if a.state == holding && a.ending != nil && !a.inGrace() && !n.steps.HasTasks(a.key) {
		n.finish(ctx, a, a.held())
	}
}

// giveNotice sends SIGCONT and SIGTERM to the processes of an attempt that is to end. In a grace time
// its sruns get no SIGTERM: they would leave after KillWait, and their tasks would not have all of it.
func (n *Node) giveNotice(a *attempt) {
	n.signalAll(a, unix.SIGCONT)
	if a.inGrace() {
		n.signalAllBut(a, unix.SIGTERM, n.cfg.RunsStep)
	} else {
		n.signalAll(a, unix.SIGTERM)
	}
}

// signalAll sends a signal to every process of the attempt.
func (n *Node) signalAll(a *attempt, sig unix.Signal) { n.signalAllBut(a, sig, nil) }

// signalAllBut is signalAll without the processes that are spared; nil spares none.
func (n *Node) signalAllBut(a *attempt, sig unix.Signal, spared func(pid int) bool) {
	pids, err := a.box.PIDs()
	if err != nil {
		n.log.Error("signal not sent", "job", a.key.Job, "signal", int(sig), "err", err)
		return
	}
	for _, pid := range pids {
		if spared != nil && spared(pid) {
			continue
		}
		if err := unix.Kill(pid, sig); err != nil && err != unix.ESRCH {
			n.log.Error("signal not sent", "job", a.key.Job, "pid", pid, "signal", int(sig), "err", err)
		}
	}
}

// maxEarly bounds the signals that wait for a job to run.
const maxEarly = 64

// signal carries out a user's signal and answers it. One that comes while the job
// is being started is sent when it runs.
func (n *Node) signal(s *pb.Signal) *pb.SignalDone {
	done := &pb.SignalDone{Id: s.Id}
	a := n.attempts[keyOf(s.Attempt)]
	switch {
	case a == nil || a.state == finishing:
		done.Error = fmt.Sprintf("job %d has ended", s.GetAttempt().GetJob())
	case s.Number == 0 || s.Number > 64:
		done.Error = fmt.Sprintf("there is no signal %d", s.Number)
	case s.Number == uint32(unix.SIGCONT) && n.frozen(a):
		done.Error = fmt.Sprintf("job %d is frozen until a leader answers its node; try again", a.key.Job)
	case a.state == running || a.state == holding:
		n.sendSignal(a, s)
	case len(a.early) == maxEarly:
		done.Error = fmt.Sprintf("job %d has not started yet and %d signals wait for it; try again when it runs", a.key.Job, maxEarly)
	default:
		a.early = append(a.early, s)
	}
	return done
}

// sayTerminated writes into the output of what a user sends SIGTERM to that it got it, as Slurm
// does, once for each.
func (n *Node) sayTerminated(a *attempt, s *pb.Signal) {
	script := s.BatchOnly || s.Full || s.HasStep && s.Step == uint32(job.BatchStep)
	if script && a.launch.Batch && a.state == running && !a.termSaid {
		a.termSaid = true
		n.client.Note(&shepherd.Note{Key: a.key, Text: steps.CancelledLine(a.launch, fmt.Sprintf("JOB %d ON %s", a.key.Job, n.cfg.Name), steps.ByTerm, n.leaderNow())})
	}
	if s.BatchOnly || script && s.HasStep {
		return
	}
	if s.HasStep {
		n.steps.SayTerminated(a.key, &s.Step)
	} else {
		n.steps.SayTerminated(a.key, nil)
	}
}

// sendSignal sends a signal to the part of a job that it is for.
func (n *Node) sendSignal(a *attempt, s *pb.Signal) {
	if s.Number == uint32(unix.SIGTERM) {
		n.sayTerminated(a, s)
	}
	switch {
	case s.HasStep && s.Step == uint32(job.BatchStep), s.BatchOnly:
		if a.launch.Batch {
			n.client.Signal(&shepherd.Signal{Key: a.key, Number: s.Number})
		}
	case s.HasStep:
		if s.Late {
			n.steps.SayStepEnding(a.key, s.Step, steps.ByLimit)
		} else if s.Number == uint32(unix.SIGKILL) { // scancel of a step
			n.steps.SayStepEnding(a.key, s.Step, steps.ByKill)
		}
		n.steps.Signal(a.key, s.Number, &s.Step)
	case s.Full:
		n.signalAll(a, unix.Signal(s.Number))
	default:
		n.steps.Signal(a.key, s.Number, nil)
	}
}

// suspend stops all processes of an attempt, or lets them go on. One that has not
// begun, as far as is known here, is stopped when it has.
func (n *Node) suspend(a *attempt, on bool) {
	if a.state == preparing || a.state == staging || a.state == starting {
		a.suspended = on
		return
	}
	if on {
		a.resume = false
	}
	// A daemon that was started anew does not know who stands still, so nobody is passed over
	// who is to go on.
	if a.suspended && on || a.state != running && a.state != holding || a.box == nil || a.ending != nil {
		return
	}
	if !on && n.frozen(a) {
		a.resume = true // a leader has yet to answer
		return
	}
	if err := a.box.Freeze(on); err != nil {
		n.log.Error("job not suspended or resumed", "job", a.key.Job, "suspend", on, "err", err)
		return
	}
	a.suspended = on
}
