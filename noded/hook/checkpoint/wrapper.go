package checkpoint

import (
	"bytes"
	"slices"

	"muster/internal/wire"
	"muster/noded/hook"
	"muster/noded/host/procs"
)

// A shell script that srun runs as a task is held and ended like the batch script; see script.go. Its task then counts as
// successful, as its program was. Otherwise srun would fail, and the batch script would go on as after any failure.

// wrapperHold is the hold of a shell script that srun runs as a task.
type wrapperHold struct {
	Task  uint32     `wire:"1"` // the PID of the task
	Shell uint32     `wire:"2"` // that of the script, which is the task or the child of its supervisor
	Hold  scriptHold `wire:"3"`
}

// holds returns the holds of the batch script and of the wrappers.
func (g *warnings) holds() []*scriptHold {
	all := []*scriptHold{&g.Script}
	for i := range g.Wrappers {
		all = append(all, &g.Wrappers[i].Hold)
	}
	return all
}

func (g *warnings) isHolding() bool { return slices.ContainsFunc(g.holds(), (*scriptHold).isActive) }

func (g *warnings) isHeld(pid int) bool {
	return slices.ContainsFunc(g.holds(), func(h *scriptHold) bool { return h.holds(pid) })
}

func (g *warnings) areHoldsStopped(t processTable) bool {
	return !slices.ContainsFunc(g.holds(), func(h *scriptHold) bool { return !h.isStopped(t) })
}

// wrapperOf returns the shell that a task consists of, or nil. With --wait-for-children, it is the supervisor's child.
func (t processTable) wrapperOf(task int) *procs.Details {
	p := t[uint32(task)]
	if children := t.childrenOf(uint32(task)); p != nil && p.Executable == "muster-shepherd" && len(children) > 0 {
		p = t[children[0]]
	}
	if p == nil || !slices.Contains(shells, p.Executable) {
		return nil
	}
	return p
}

// holdWrappers stops the shells of the tasks that wait for the warned processes.
func (w *warner) holdWrappers(s hook.Status, table processTable, tasks, warned []int) {
	if !w.mayEndScript() || !w.attempt.Launch.EndsWrappers {
		return
	}
	var signals []delivery
	for _, task := range tasks {
		shell := table.wrapperOf(task)
		if shell == nil {
			continue
		}
		at := slices.IndexFunc(w.given.Wrappers, func(h wrapperHold) bool { return h.Task == uint32(task) })
		if at < 0 {
			at = len(w.given.Wrappers)
			w.given.Wrappers = append(w.given.Wrappers, wrapperHold{Task: uint32(task), Shell: uint32(shell.PID)})
		}
		signals = append(signals, w.extendHold(s, &w.given.Wrappers[at].Hold, table, shell.PID, warned)...)
	}
	if len(signals) > 0 {
		w.send(signals)
		w.save()
	}
}

// followWrappers advances the holds of the wrappers.
func (w *warner) followWrappers(s hook.Status, table processTable, succeeded []uint32) {
	before := wire.Encode(nil, &w.given)
	for i := range w.given.Wrappers {
		wrapper := &w.given.Wrappers[i]
		signals, hasEnded := w.advanceHold(s, &wrapper.Hold, table, succeeded)
		if shell := table[wrapper.Shell]; hasEnded && shell != nil {
			w.runner.ExcuseTask(int(wrapper.Task), exitSignal(shell, w.signalNumber()))
		}
		if hasEnded && !w.given.HasEndedWrapper {
			w.given.HasEndedWrapper = true
			w.keepScratch()
			w.runner.Notify("slurmstepd: a program has exited after the checkpoint warning, so its task's script on " + w.provider.Node + " runs no further command\n")
		}
		w.send(signals)
	}
	w.given.Wrappers = slices.DeleteFunc(w.given.Wrappers, func(h wrapperHold) bool { return !h.Hold.isActive() })
	if !bytes.Equal(before, wire.Encode(nil, &w.given)) {
		w.save()
	}
}
