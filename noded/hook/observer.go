package hook

import (
	"errors"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"muster/api/pb"
	"muster/internal/wire"
	"muster/noded/attempt/lifecycle"
	"muster/noded/host/procs"
	"muster/noded/shepherd"
)

// Observer is implemented by an attempt's Hook that acts while the attempt runs. Its methods, and those
// of the other interfaces in this file, run on the event loop.
type Observer interface {
	// Attach connects the hook to a new or adopted attempt. An error fails the launch; after a restart
	// it is only logged. Either way, the hook receives the events that follow.
	Attach(r Runner) error
	// Observe handles an event.
	Observe(e Event)
}

// Event is something that has happened to an attempt.
type Event uint8

// The events.
const (
	Launched            Event = iota // its script is on its way to the shepherd, or it has none and accepts steps
	Started                          // it has become active
	LimitSet                         // its time limit or grace time has begun to apply, or may have changed
	ShepherdReconnected              // noded has a new connection to the shepherd
	Removed                          // its final report is durable; no event follows
)

// Fence is implemented by an Observer that can have the shepherd freeze the attempt. noded sends a fenced
// attempt no signal that would thaw it, and kills it without delay when it is terminated.
type Fence interface {
	// IsFenced reports whether the attempt is frozen or about to be.
	IsFenced() bool
}

// PreemptionWarner is implemented by an Observer that announces a grace time, in place of SIGTERM.
type PreemptionWarner interface {
	// WarnOfPreemption is called once, when the grace time of a request begins.
	WarnOfPreemption(*pb.Termination)
}

// Reporter is implemented by an Observer that adds to the report of the attempt's end.
type Reporter interface {
	DescribeEnd(r *pb.Report)
}

// Reconciler is implemented by a Provider whose hooks take instructions from the leader.
type Reconciler interface {
	// Reconcile applies the feature's part of d, after the launches, terminations and time limits.
	Reconcile(d *pb.DesiredState)
}

// Status is the state of an attempt at one moment.
type Status struct {
	lifecycle.Facts
	Deadlines lifecycle.Deadlines
	Adopted   bool // a previous noded process launched it
}

// Runner is the running attempt as its hooks see it. Its methods must be called on the event loop, where
// the functions passed to them also run. A panic in those ends the attempt.
type Runner interface {
	Status() Status
	// FreezerFile returns the control file that freezes the attempt, or false if its cgroup is gone.
	FreezerFile() (path string, ok bool)
	// Processes lists the attempt's processes on this node. Unlike the other methods, it must be called outside the event loop.
	Processes() ([]int, error)
	// ExternCgroups returns the cgroups, if any, that put a helper under the attempt's limits. It is called like Processes.
	ExternCgroups() ([]string, error)
	// Signal sends sig to the recipients of a route.
	Signal(r lifecycle.Route, sig unix.Signal)
	// InspectProcesses describes those of Processes that belong to the job's user. It is called like Processes.
	InspectProcesses() ([]procs.Details, error)
	// Roots returns the PIDs of the batch script, or 0 if it is not running here, and of the tasks, except for
	// those of steps with --no-checkpoint-signal.
	Roots() (script int, tasks []int)
	// SignalProcesses sends sig to processes that InspectProcesses has just returned.
	SignalProcesses(pids []int, sig unix.Signal)
	// ExcuseTask makes the task with that PID count as successful if it dies of sig.
	ExcuseTask(pid int, sig unix.Signal)
	// Notify is like WriteOutput on the batch host. Elsewhere it writes to a step that has its first task here.
	Notify(text string)
	// WriteOutput appends text to the standard error of the batch script, if that is running here.
	WriteOutput(text string)
	// EndOverLimit terminates the job as FAILED for exceeding a limit, and tells its user the reason.
	EndOverLimit(reason error)
	// Unfence carries out what was deferred while the attempt was fenced. wasFrozen means that it has lost time, for which
	// the leader is about to postpone its time limit.
	Unfence(wasFrozen bool)
	// Report sends a report about the attempt to the leader, through the journal.
	Report(r *pb.Report)
	// After calls f after d, unless the attempt has been removed by then.
	After(d time.Duration, f func()) *time.Timer
	// Go calls work outside the event loop, and then done with its result.
	Go(work func() error, done func(error))
	// SaveState stores state in the launch record, in the background, under a name that is unique to the
	// hook. onSaved, if not nil, is called if that succeeds; a failure is logged.
	SaveState(name string, state wire.Message, onSaved func())
	// LoadState decodes the state that was saved under name. If there is none, state stays unchanged.
	LoadState(name string, state wire.Message) error
}

// Table holds the attached hooks of a Provider, so that it can pass messages to them.
type Table[H any] map[shepherd.Key]H

// Add adds the hook of an attempt, which must delete it when the attempt is removed.
func (t *Table[H]) Add(a *Attempt, h H) {
	if *t == nil {
		*t = Table[H]{}
	}
	(*t)[a.Key()] = h
}

// Attach attaches all Observers, and returns their errors.
func (a *Attempt) Attach(r Runner) error {
	var errs []error
	for _, h := range a.hooks {
		if o, ok := h.(Observer); ok {
			a.attached = append(a.attached, o)
			errs = append(errs, o.Attach(r))
		}
	}
	return errors.Join(errs...)
}

// Observe passes an event to the attached hooks.
func (a *Attempt) Observe(e Event) {
	for _, o := range a.attached {
		o.Observe(e)
	}
}

// IsFenced reports whether any hook fences the attempt.
func (a *Attempt) IsFenced() bool {
	return slices.ContainsFunc(a.attached, func(o Observer) bool {
		f, ok := o.(Fence)
		return ok && f.IsFenced()
	})
}

// WarnsOfPreemption reports whether any hook announces a grace time.
func (a *Attempt) WarnsOfPreemption() bool {
	return len(implementing[PreemptionWarner](a.attached)) > 0
}

// WarnOfPreemption has the hooks announce a grace time.
func (a *Attempt) WarnOfPreemption(request *pb.Termination) {
	for _, w := range implementing[PreemptionWarner](a.attached) {
		w.WarnOfPreemption(request)
	}
}

// DescribeEnd lets the hooks add to the report of the attempt's end.
func (a *Attempt) DescribeEnd(r *pb.Report) {
	for _, reporter := range implementing[Reporter](a.attached) {
		reporter.DescribeEnd(r)
	}
}
