package checkpoint

import (
	"fmt"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"muster/api/pb"
	"muster/internal/english"
	"muster/job"
	"muster/noded/attempt/lifecycle"
	"muster/noded/hook"
	"muster/noded/host/procs"
	"muster/slurm"
)

const (
	// While no process has a handler, the node looks again after a tenth of the time since the warning, within these bounds.
	minSearchInterval = time.Second
	maxSearchInterval = 30 * time.Second
	// holdInterval is how often the node checks whether a held shell can continue.
	holdInterval = 200 * time.Millisecond
	// maxNamed bounds the recipients that the output names.
	maxNamed = 4
)

// signaling is the progress of the latest warning's signal.
type signaling struct {
	IsPending bool  `wire:"1"` // no process with a handler has been found yet
	SinceMS   int64 `wire:"2"` // the first search, on the attempt clock; 0 before it
	// Outcome is what the user and the leader have been told.
	Outcome     job.Delivery `wire:"3"`
	Held        []heldShell  `wire:"4"`
	HeldUntilMS int64        `wire:"5"`
}

// heldShell is a shell that is stopped while the programs below it save, and gets the signal afterwards. Its trap would
// otherwise signal them again, or end the script and so kill them.
type heldShell struct {
	PID     uint32   `wire:"1"`
	Awaited []uint32 `wire:"2"`
}

// untilSearch returns the time until the attempt's processes should be examined, or false if there is no need. An attempt
// that has only just started gets time to install its handlers.
func (w *warner) untilSearch(s hook.Status) (time.Duration, bool) {
	switch sig := &w.given.Signal; {
	case !sig.IsPending:
		return s.Until(w.searchedMS) + holdInterval, len(sig.Held) > 0
	case sig.SinceMS != 0:
		waited := time.Duration(w.searchedMS-sig.SinceMS) * time.Millisecond
		return s.Until(w.searchedMS) + min(max((waited/10).Round(time.Second), minSearchInterval), maxSearchInterval), true
	}
	delay := lifecycle.HandlerSetupTime - s.Age
	if w.given.DeadlineMS != 0 { // leave at least half of the attempt's life for saving
		delay = min(delay, (s.Until(w.given.DeadlineMS)-s.Age)/2)
	}
	return delay, true
}

// search examines the attempt's processes in the background, and then signals them.
func (w *warner) search() {
	w.isSearching = true
	var processes []procs.Details
	w.runner.Go(func() (err error) {
		processes, err = w.runner.InspectProcesses()
		return err
	}, func(err error) {
		s := w.runner.Status()
		w.isSearching = false
		w.searchedMS = s.NowMS
		switch {
		case err != nil:
			w.provider.Log.Error("failed to find the recipients of a checkpoint signal", "job", w.attempt.Launch.Attempt.Job, "err", err)
			w.schedule(minSearchInterval)
			return
		case !isRunning(s) || isFrozen(s):
		case w.given.Signal.IsPending:
			w.sendSignal(s, processes)
		default:
			w.releaseShells(s, processes)
		}
		w.schedule(0)
	})
}

// sendSignal sends the pending signal to the processes that should get it, if there are any yet.
func (w *warner) sendSignal(s hook.Status, processes []procs.Details) {
	option := w.attempt.Launch.CheckpointSignal
	sig := unix.Signal(option.Number)
	script, tasks := w.runner.Roots()
	found := findBatchShell(processes, script, sig)
	if !option.Shell {
		found = findRecipients(processes, script, tasks, sig)
	}
	progress := &w.given.Signal
	if progress.SinceMS == 0 {
		progress.SinceMS = s.NowMS
	}
	outcome, targets := found.choose()
	if script == 0 && len(tasks) == 0 {
		outcome = job.DeliveryNone
	}
	if outcome <= progress.Outcome {
		return
	}
	progress.Outcome = outcome
	progress.IsPending = outcome < job.DeliveryTrapped
	w.runner.Notify(w.describe(s, &found, outcome, targets))
	w.runner.Report(&pb.Report{CheckpointDelivery: uint32(outcome)})
	if len(targets) > 0 {
		w.given.Heard = job.Yes
		w.signal(s, sig, targets, found.shells)
	}
	w.save()
}

// choose returns the processes to signal, and what that amounts to.
func (r *recipients) choose() (job.Delivery, []procs.Details) {
	targets := slices.Clone(r.programs)
	for _, shell := range r.shells {
		targets = append(targets, shell.Details)
	}
	switch {
	case len(r.programs) > 0:
		return job.DeliveryHandled, targets
	case len(r.shells) > 0:
		return job.DeliveryTrapped, targets
	case r.isDelegating:
		return job.DeliveryNone, nil
	case len(r.guesses) > 0:
		return job.DeliveryGuessed, r.guesses
	}
	return job.DeliveryUnhandled, nil
}

// holdTime returns how long a shell may be held. A program that saves and goes on must leave the trap some time too.
func (w *warner) holdTime(s hook.Status) time.Duration {
	timeToSave := time.Duration(w.attempt.Launch.CheckpointSignal.BeforeS) * time.Second
	if w.given.DeadlineMS != 0 {
		timeToSave = s.Until(w.given.DeadlineMS)
	}
	return (timeToSave * 2 / 3).Truncate(time.Second)
}

// signal sends sig to the targets, and holds those of the shells that have processes to await.
func (w *warner) signal(s hook.Status, sig unix.Signal, targets []procs.Details, shells []trappingShell) {
	var all, held []int
	for _, p := range targets {
		all = append(all, p.PID)
	}
	progress := &w.given.Signal
	progress.Held = nil // those of an earlier warning are among the targets
	progress.HeldUntilMS = s.NowMS + w.holdTime(s).Milliseconds()
	for _, shell := range shells {
		if len(shell.awaited) == 0 {
			continue
		}
		h := heldShell{PID: uint32(shell.PID)}
		for _, pid := range shell.awaited {
			h.Awaited = append(h.Awaited, uint32(pid))
		}
		progress.Held = append(progress.Held, h)
		held = append(held, shell.PID)
	}
	w.runner.SignalProcesses(all, unix.SIGCONT)
	w.runner.SignalProcesses(held, unix.SIGSTOP)
	w.runner.SignalProcesses(slices.DeleteFunc(all, func(pid int) bool { return slices.Contains(held, pid) }), sig)
}

// releaseShells gives the signal to the held shells whose programs have exited. All get it once the time is up, or a
// process is stuck on a pipe, which a shell may be reading.
func (w *warner) releaseShells(s hook.Status, processes []procs.Details) {
	progress := &w.given.Signal
	mustEnd := s.NowMS >= progress.HeldUntilMS
	alive := make(map[uint32]*procs.Details, len(processes))
	for i, p := range processes {
		alive[uint32(p.PID)] = &processes[i]
		mustEnd = mustEnd || p.Wait == procs.WaitReader
	}
	var kept []heldShell
	var released, resumed []int
	for _, h := range progress.Held {
		switch shell := alive[h.PID]; {
		case shell == nil:
		case mustEnd || !slices.ContainsFunc(h.Awaited, func(pid uint32) bool { return alive[pid] != nil }):
			released = append(released, shell.PID)
		case !shell.IsStopped: // the job has been suspended and resumed
			resumed = append(resumed, shell.PID)
			fallthrough
		default:
			kept = append(kept, h)
		}
	}
	w.runner.SignalProcesses(resumed, unix.SIGSTOP)
	w.runner.SignalProcesses(released, unix.Signal(w.attempt.Launch.CheckpointSignal.Number))
	w.runner.SignalProcesses(released, unix.SIGCONT)
	if len(kept) != len(progress.Held) {
		progress.Held = kept
		w.save()
	}
}

// describe returns the lines that tell the user where the signal has gone.
func (w *warner) describe(s hook.Status, found *recipients, outcome job.Delivery, targets []procs.Details) string {
	option := w.attempt.Launch.CheckpointSignal
	signal := "SIG" + slurm.SignalName(uint8(option.Number))
	line := func(format string, args ...any) string { return "slurmstepd: " + fmt.Sprintf(format, args...) + "\n" }
	if outcome == job.DeliveryUnhandled && option.Shell {
		return line("warning: the batch script has no trap for %s, so the job has not been told to save. Add one, or remove B: from --checkpoint-signal.", signal)
	}
	var text string
	if outcome <= job.DeliveryGuessed {
		text = line("warning: no process on %s has a handler for %s, so the job has not been told to save. %s", w.provider.Node, signal, job.UnhandledRemedy)
		if found.exitTraps > 0 {
			text += line("a shell's EXIT trap hides its other traps. To signal the batch script regardless, put B: before the signal.")
		}
		if found.hasNodeJS && unix.Signal(option.Number) == unix.SIGUSR1 {
			text += line("Node.js never gets SIGUSR1, which opens its debugger port. Use USR2 for a program in Node.js.")
		}
	}
	if len(targets) > 0 {
		text += line("sent %s to %s on %s", signal, nameProcesses(targets), w.provider.Node)
	}
	if slices.ContainsFunc(found.shells, func(shell trappingShell) bool { return len(shell.awaited) > 0 }) {
		text += line("a shell's trap runs once its program has exited, or after %s", w.holdTime(s))
	}
	switch {
	case outcome == job.DeliveryGuessed:
		text += line("that is a guess, because a Go program does not show which signals it handles")
	case outcome == job.DeliveryTrapped && !found.isDelegating:
		text += line("no program below has a handler, and a shell runs its trap only between commands or in wait")
	case outcome == job.DeliveryHandled && found.hasCommands:
		text += line(`if the program stops early, any later commands of the script run on unfinished work. To skip them: [ ! -e "$%s" ] || exit %d`,
			job.CheckpointFileVariable, job.ExitSaved)
	}
	return text
}

func nameProcesses(processes []procs.Details) string {
	var names []string
	for _, p := range processes[:min(len(processes), maxNamed)] {
		names = append(names, fmt.Sprintf("%s (PID %d)", english.Printable(p.Name), p.PID))
	}
	if more := len(processes) - maxNamed; more > 0 {
		names = append(names, fmt.Sprintf("%d more", more))
	}
	return english.List(names)
}
