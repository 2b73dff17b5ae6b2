package checkpoint

import (
	"bytes"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"muster/api/pb"
	"muster/internal/english"
	"muster/internal/wire"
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
	// A shell that has been sent SIGSTOP can still reap a child, and with it the exit status. The signal waits for it to
	// stop, through this many searches at this interval.
	maxStopChecks = 50
	stopInterval  = 20 * time.Millisecond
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
	// HasHeldScript is set once the script has been held for this warning.
	HasHeldScript bool `wire:"6,since=2"`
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
		return s.Until(w.searchedMS) + holdInterval, len(sig.Held) > 0 || w.given.isHolding()
	case w.stopChecks > 0:
		return s.Until(w.searchedMS) + stopInterval, true
	case sig.SinceMS != 0 && w.given.isHolding():
		return s.Until(w.searchedMS) + holdInterval, true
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
	var succeeded []uint32
	for _, hold := range w.given.holds() {
		succeeded = append(succeeded, hold.Programs...)
	}
	w.runner.Go(func() (err error) {
		processes, err = w.runner.InspectProcesses()
		alive := newProcessTable(processes) // a process whose main thread has exited looks like a zombie
		succeeded = slices.DeleteFunc(succeeded, func(pid uint32) bool { return alive[pid] != nil || procs.HasFailed(int(pid)) })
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
			if w.stopChecks > 0 || !w.followScript(s, processes, succeeded) {
				w.sendSignal(s, processes)
			}
		default:
			w.followScript(s, processes, succeeded)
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
	// On a job's only node, an srun without tasks is just starting or ending, and nothing has been warned.
	isWarnedElsewhere := found.isDelegating && mayHaveOtherNodes(w.attempt.Launch)
	if outcome > progress.Outcome || isWarnedElsewhere && !w.given.Script.isActive() && !progress.HasHeldScript {
		table, warned := newProcessTable(processes), found.steps
		for _, p := range targets {
			warned = append(warned, p.PID)
		}
		w.holdScript(s, table, script, warned)
		w.holdWrappers(s, table, tasks, warned)
	}
	if outcome > progress.Outcome && w.stopChecks < maxStopChecks && !w.given.areHoldsStopped(newProcessTable(processes)) {
		w.stopChecks++
		return
	}
	w.stopChecks = 0
	if outcome <= progress.Outcome {
		return
	}
	progress.Outcome = outcome
	progress.IsPending = outcome < job.DeliveryTrapped
	w.runner.Notify(w.describe(s, &found, outcome, targets))
	w.runner.Report(&pb.Report{CheckpointDelivery: uint32(outcome)})
	if len(targets) > 0 {
		w.given.Heard = job.Yes
		w.keepScratch()
		w.signal(s, sig, targets, found.shells)
	}
	w.save()
}

func mayHaveOtherNodes(l *pb.Launch) bool {
	return len(l.Nodes) != 1 || l.NodeList != nil || len(l.GetInfo().GetHet()) > 0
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
		if !w.given.isHeld(p.PID) {
			all = append(all, p.PID)
		}
	}
	progress := &w.given.Signal
	progress.Held = nil // those of an earlier warning are among the targets
	progress.HeldUntilMS = s.NowMS + w.holdTime(s).Milliseconds()
	for _, shell := range shells {
		if len(shell.awaited) == 0 || w.given.isHeld(shell.PID) {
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

// holdScript stops the shells of the batch script that wait for the warned processes, which include sruns.
func (w *warner) holdScript(s hook.Status, table processTable, script int, warned []int) {
	if !w.given.EndsScript {
		return
	}
	if signals := w.extendHold(s, &w.given.Script, table, script, warned); len(signals) > 0 {
		w.given.Signal.HasHeldScript = true
		w.send(signals)
		w.save()
	}
}

// extendHold makes h hold the shells from script down to the warned processes, and returns the signals to send.
func (w *warner) extendHold(s hook.Status, h *scriptHold, table processTable, script int, warned []int) []delivery {
	old := *h
	warned = slices.Clone(warned)
	for _, pid := range old.Programs { // of an earlier warning
		warned = append(warned, int(pid))
	}
	for _, shell := range old.Shells {
		if p := table[shell.PID]; p != nil && p.IsStopped && !shell.IsBusy {
			p.Wait = procs.WaitChild
		}
	}
	hold := newScriptHold(table, script, warned, w.signalNumber())
	if !hold.isActive() {
		return nil
	}
	hold.HasSaved = old.HasSaved
	hold.PatientUntilMS = s.NowMS + w.holdTime(s).Milliseconds()
	old.Shells = slices.DeleteFunc(old.Shells, func(shell scriptShell) bool { return hold.holds(int(shell.PID)) })
	*h = hold
	return slices.Concat(hold.begin(), old.release(table, w.signalNumber()))
}

// advanceHold is scriptHold.advance, for a list of the programs of all holds that have succeeded.
func (w *warner) advanceHold(s hook.Status, h *scriptHold, table processTable, succeeded []uint32) (signals []delivery, endsScript bool) {
	if w.isWithdrawn && !w.given.WillResume { // nothing would resume the job
		return h.release(table, w.signalNumber()), false
	}
	own := slices.DeleteFunc(slices.Clone(succeeded), func(pid uint32) bool { return !slices.Contains(h.Programs, pid) })
	return h.advance(table, own, s.NowMS, w.signalNumber())
}

// followScript advances the holds, and reports whether it has ended the batch script.
func (w *warner) followScript(s hook.Status, processes []procs.Details, succeeded []uint32) bool {
	table, hold := newProcessTable(processes), &w.given.Script
	w.followWrappers(s, table, succeeded)
	if !hold.isActive() {
		return false
	}
	before := wire.Encode(nil, hold)
	signals, hasEnded := w.advanceHold(s, hold, table, succeeded)
	if hasEnded {
		w.given.HasEndedScript = true
		w.given.Signal.IsPending = false
		w.keepScratch()
		text := "slurmstepd: the program has exited after the checkpoint warning, so the script runs its traps and no further command\n"
		if dir := w.attempt.ScratchDir; dir != "" {
			text += "slurmstepd: any files in $MUSTER_SCRATCH stay on their nodes, on " + w.provider.Node + " in " + dir + "\n"
		}
		w.runner.WriteOutput(text)
	}
	w.send(signals)
	if !bytes.Equal(before, wire.Encode(nil, hold)) {
		w.save()
	}
	return hasEnded
}

func (w *warner) signalNumber() unix.Signal {
	return unix.Signal(w.attempt.Launch.CheckpointSignal.Number)
}

func (w *warner) send(signals []delivery) {
	for _, d := range signals {
		w.runner.SignalProcesses([]int{int(d.pid)}, d.sig)
	}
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
