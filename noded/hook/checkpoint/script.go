package checkpoint

import (
	"maps"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"muster/job"
	"muster/noded/host/procs"
)

// A program that saves on the warning usually exits with 0, and its script would go on to the next stage with unfinished
// work. So the shells above a warned program are stopped until it exits, which also leaves its exit status to be read.
// If that is 0, they are made to exit.
const (
	sigExit         unix.Signal = job.SignalExit
	sigTrapThenExit unix.Signal = job.SignalTrapThenExit
)

// scriptHold is the part of a batch script that waits for warned programs.
type scriptHold struct {
	Shells []scriptShell `wire:"1"`
	// Programs lists their children that are or contain a warned program, and have not exited.
	Programs []uint32 `wire:"2"`
	HasSaved bool     `wire:"3"` // one has exited with 0
	// PatientUntilMS is when the traps stop waiting for the programs. A program may have saved and gone on, so a shell
	// is afterwards stopped only while it has nothing to do.
	PatientUntilMS int64 `wire:"4"`
}

// scriptShell is the batch script, or a shell between it and a warned program.
type scriptShell struct {
	PID      uint32   `wire:"1"`
	Children []uint32 `wire:"2"` // when it was stopped
	IsBusy   bool     `wire:"3"` // it was not waiting for them, and may have been reading their output
	OwesTrap bool     `wire:"4"` // it has a trap for the checkpoint signal, which it has not got yet
}

// processTable holds the living processes of an attempt by their PIDs.
type processTable map[uint32]*procs.Details

func newProcessTable(processes []procs.Details) processTable {
	t := make(processTable, len(processes))
	for i := range processes {
		t[uint32(processes[i].PID)] = &processes[i]
	}
	return t
}

func (t processTable) childrenOf(pid uint32) (children []uint32) {
	for child, p := range t {
		if uint32(p.Parent) == pid {
			children = append(children, child)
		}
	}
	slices.Sort(children)
	return children
}

// lineage returns the processes from the script down to pid, or nil if pid does not descend from the script.
func (t processTable) lineage(script, pid int) (line []*procs.Details) {
	for p := t[uint32(pid)]; p != nil && len(line) < len(t); p = t[uint32(p.Parent)] {
		line = append(line, p)
		if p.PID == script {
			slices.Reverse(line)
			return line
		}
	}
	return nil
}

func isWaiting(p *procs.Details) bool {
	return p.Wait == procs.WaitChild || p.Wait == procs.WaitHandler
}

func isPython(p *procs.Details) bool { return strings.HasPrefix(p.Executable, "python") }

// runsCommands reports whether a process only runs one command after another, so that it is harmless to stop it.
func (t processTable) runsCommands(p *procs.Details, sig unix.Signal) bool {
	if !isPython(p) || roleOf(p, sig) != roleNone || slices.Contains(bystanders, p.Name) {
		return slices.Contains(shells, p.Executable) || p.Executable == "make"
	}
	// One that reads the output of its command does not show what it waits for. With further threads or children, it may be a
	// launcher that the program needs in order to save.
	children := t.childrenOf(uint32(p.PID))
	return p.Wait == procs.WaitChild || p.IsSingleThreaded && len(children) == 1 && !t[children[0]].IsFork
}

// newScriptHold returns the hold for the warned processes. It has no shells if none of them is a command of the script.
func newScriptHold(t processTable, script int, warned []int, sig unix.Signal) (h scriptHold) {
	above, below := map[uint32]bool{}, map[uint32]bool{}
	for _, pid := range warned {
		line := t.lineage(script, pid)
		for i, p := range line {
			if i == len(line)-1 || !t.runsCommands(p, sig) {
				below[uint32(p.PID)] = true
				break
			}
			above[uint32(p.PID)] = true
		}
	}
	for _, pid := range slices.Sorted(maps.Keys(above)) {
		delete(below, pid)
		h.Shells = append(h.Shells, scriptShell{PID: pid, Children: t.childrenOf(pid), IsBusy: !isWaiting(t[pid]), OwesTrap: roleOf(t[pid], sig) == roleTrap})
	}
	if len(h.Shells) > 0 {
		h.Programs = slices.Sorted(maps.Keys(below))
	}
	return h
}

func (h *scriptHold) isActive() bool { return len(h.Shells) > 0 }

func (h *scriptHold) holds(pid int) bool {
	return slices.ContainsFunc(h.Shells, func(s scriptShell) bool { return s.PID == uint32(pid) })
}

func (h *scriptHold) isStopped(t processTable) bool {
	return !slices.ContainsFunc(h.Shells, func(s scriptShell) bool { return t[s.PID] != nil && !t[s.PID].IsStopped })
}

// delivery is a signal for a process.
type delivery struct {
	pid uint32
	sig unix.Signal
}

// begin returns the signals that start the hold.
func (h *scriptHold) begin() (signals []delivery) {
	for _, shell := range h.Shells {
		signals = append(signals, delivery{shell.PID, unix.SIGSTOP})
	}
	return signals
}

// release ends the hold, and returns the signals that let the script go on.
func (h *scriptHold) release(t processTable, sig unix.Signal) (signals []delivery) {
	for _, shell := range h.Shells {
		if t[shell.PID] == nil {
			continue
		}
		if shell.OwesTrap {
			signals = append(signals, delivery{shell.PID, sig})
		}
		signals = append(signals, delivery{shell.PID, unix.SIGCONT})
	}
	*h = scriptHold{}
	return signals
}

// advance follows the processes, and returns the signals to send. succeeded lists those of h.Programs that have exited
// and are not known to have failed.
func (h *scriptHold) advance(t processTable, succeeded []uint32, nowMS int64, sig unix.Signal) (signals []delivery, endsScript bool) {
	isGone := func(pid uint32) bool { return t[pid] == nil }
	h.HasSaved = h.HasSaved || len(succeeded) > 0
	h.Programs = slices.DeleteFunc(h.Programs, isGone)
	h.Shells = slices.DeleteFunc(h.Shells, func(s scriptShell) bool { return isGone(s.PID) })
	isPatient := nowMS < h.PatientUntilMS
	switch {
	case h.HasSaved && h.isActive() && (len(h.Programs) == 0 || !isPatient):
		for _, shell := range h.Shells {
			signals = append(signals, delivery{shell.PID, exitSignal(t[shell.PID], sig)})
		}
		for _, shell := range h.Shells {
			signals = append(signals, delivery{shell.PID, unix.SIGCONT})
		}
		*h = scriptHold{}
		return signals, true
	case len(h.Programs) == 0:
		return h.release(t, sig), false
	}
	hasFullPipe := slices.ContainsFunc(slices.Collect(maps.Values(t)), func(p *procs.Details) bool { return p.Wait == procs.WaitReader })
	for i := range h.Shells {
		shell := &h.Shells[i]
		switch p := t[shell.PID]; {
		case !p.IsStopped && isWaiting(p): // also after the job has been suspended and resumed
			shell.Children, shell.IsBusy = t.childrenOf(shell.PID), false
			signals = append(signals, delivery{shell.PID, unix.SIGSTOP})
		case !isPatient && shell.OwesTrap:
			shell.OwesTrap = false
			signals = append(signals, delivery{shell.PID, sig}, delivery{shell.PID, unix.SIGCONT})
		case p.IsStopped && (shell.IsBusy && (hasFullPipe || !isPatient) || !isPatient && slices.ContainsFunc(shell.Children, isGone)):
			signals = append(signals, delivery{shell.PID, unix.SIGCONT})
		}
	}
	return signals, false
}

// exitSignal returns the signal that makes a stopped shell exit, after as many of its traps as possible.
func exitSignal(p *procs.Details, sig unix.Signal) unix.Signal {
	role := roleOf(p, sig)
	hasExitTraps := p.Caught.Has(sigExit) && p.Caught.Has(sigTrapThenExit)
	switch {
	case isPython(p) && p.Caught.Has(unix.SIGINT): // its finally clauses and exit handlers run; os.system ignores the signal
		return unix.SIGINT
	case hasExitTraps && role == roleTrap:
		return sigTrapThenExit
	case hasExitTraps:
		return sigExit
	case role == roleTrap: // a fatal signal would cut the trap short, so that has to exit
		return sig
	case role == roleExitTrap || !(p.Caught | p.Ignored).Has(unix.SIGPIPE): // the one signal that its parent does not report
		return unix.SIGPIPE
	}
	return unix.SIGKILL
}
