package attempt

import (
	"context"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"muster/api/pb"
	"muster/internal/wire"
	"muster/job"
	"muster/noded/attempt/journal"
	"muster/noded/attempt/launch"
	"muster/noded/attempt/lifecycle"
	"muster/noded/hook"
	"muster/noded/host/cgroup"
	"muster/noded/host/procs"
	"muster/noded/steps"
)

// hookRunner implements hook.Runner.
type hookRunner struct{ a *runner }

func (h hookRunner) Status() hook.Status { return h.a.status() }

func (h hookRunner) FreezerFile() (string, bool) {
	if h.a.tracker == nil {
		return "", false
	}
	return h.a.tracker.FreezerFile(), true
}

func (h hookRunner) Processes() ([]int, error) {
	var tracker launch.Tracker
	set := h.a.set
	if !set.cfg.Loop.Call(set.ctx, func() { tracker = h.a.tracker }) {
		return nil, context.Canceled
	}
	if tracker == nil {
		return nil, nil
	}
	return tracker.PIDs()
}

func (h hookRunner) ExternCgroups() ([]string, error) {
	var tracker launch.Tracker
	set := h.a.set
	if !set.cfg.Loop.Call(set.ctx, func() { tracker = h.a.tracker }) || tracker == nil {
		return nil, context.Canceled
	}
	if group, ok := tracker.(*cgroup.Job); ok {
		return group.ExternDirs()
	}
	return nil, nil
}

func (h hookRunner) Signal(r lifecycle.Route, sig unix.Signal) { h.a.signal(r, sig, nil) }

func (h hookRunner) WriteOutput(text string) {
	if h.a.phase == lifecycle.Running {
		h.a.writeOutput(text)
	}
}

func (h hookRunner) EndOverLimit(reason error) {
	a := h.a
	a.set.cfg.Log.Warn("job exceeded a limit", "job", a.key.Job, "attempt", a.key.Attempt, "err", reason)
	if a.phase == lifecycle.Running {
		a.writeOutput(steps.ErrorLine(reason))
	} else {
		a.set.Steps.WriteError(a.key, reason)
	}
	a.report(&pb.Report{AtMs: a.clock.now(), OverLimit: true, Detail: reason.Error()})
	a.terminate(&pb.Termination{State: uint32(job.Failed)})
}

func (h hookRunner) Unfence(wasFrozen bool) {
	if wasFrozen {
		h.a.thawedMS = h.a.clock.now()
	}
	h.a.do(h.a.deadlines.Unfence(h.a.facts(), wasFrozen))
}

func (h hookRunner) Report(r *pb.Report) {
	h.a.report(r)
	h.a.set.cfg.Journal.FlushSoon() // a step may be waiting
}

func (h hookRunner) After(d time.Duration, f func()) *time.Timer { return h.a.after(d, f) }

func (h hookRunner) Go(work func() error, done func(error)) {
	h.a.runBackground(func() {
		err := work()
		h.a.post(func() { done(err) })
	})
}

func (h hookRunner) SaveState(name string, state wire.Message, onSaved func()) {
	others := slices.DeleteFunc(h.a.hookStates, func(s journal.HookState) bool { return s.Name == name })
	h.a.hookStates = append(others, journal.HookState{Name: name, Data: h.a.set.cfg.Records.EncodeHookState(state)})
	h.a.save(onSaved)
}

func (h hookRunner) LoadState(name string, state wire.Message) error {
	i := slices.IndexFunc(h.a.hookStates, func(s journal.HookState) bool { return s.Name == name })
	if i < 0 {
		return nil
	}
	if err := wire.DecodeStrict(h.a.hookStates[i].Data, state); err != nil {
		return fmt.Errorf("decode the saved state of hook %s: %w", name, err)
	}
	return nil
}

func (h hookRunner) InspectProcesses() ([]procs.Details, error) {
	pids, err := h.Processes()
	return slices.DeleteFunc(procs.Inspect(pids), func(p procs.Details) bool { return p.UID != h.a.launch.Uid }), err
}

func (h hookRunner) Roots() (script int, tasks []int) {
	for _, s := range h.a.set.Steps.RunningSteps(h.a.key, nil) {
		if !s.IsSpared {
			tasks = append(tasks, s.TaskPIDs...)
		}
	}
	return h.a.pid, tasks
}

func (h hookRunner) SignalProcesses(pids []int, sig unix.Signal) {
	if slices.ContainsFunc(pids, func(pid int) bool { return pid != h.a.pid }) {
		h.a.set.Steps.NoteSignal(h.a.key, nil, sig)
	}
	h.a.signalPIDs(slices.Clone(pids), sig)
}

func (h hookRunner) ExcuseTask(pid int, sig unix.Signal) { h.a.set.Steps.Excuse(h.a.key, pid, sig) }

func (h hookRunner) Notify(text string) {
	if h.a.phase == lifecycle.Running {
		h.a.writeOutput(text)
	} else {
		h.a.set.Steps.WriteOnce(h.a.key, text)
	}
}
