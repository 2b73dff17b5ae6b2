package state

import (
	"fmt"
	"slices"

	"muster/internal/hostlist"
	"muster/job"
	"muster/partition"
)

// ChangeRollout starts, pauses, resumes or cancels the rolling update. It changes no node; AdvanceRollout does that.
type ChangeRollout struct {
	Action RolloutAction `wire:"1,since=2"`
	// The other fields are for StartRollout; see Rollout.
	Names          []string `wire:"2,since=2"`
	MaxConcurrent  uint32   `wire:"3,since=2"`
	Program        string   `wire:"4,since=2"`
	TimeoutSeconds uint32   `wire:"5,since=2"`
}

// RolloutAction is what an administrator does with a rolling update.
type RolloutAction uint8

// Actions of ChangeRollout. The values are persisted.
const (
	StartRollout  RolloutAction = iota + 1 // since version 2
	PauseRollout                           // since version 2
	ResumeRollout                          // since version 2
	CancelRollout                          // since version 2
)

// Kind implements Command.
func (*ChangeRollout) Kind() Kind { return KindChangeRollout }

func (c *ChangeRollout) apply(m *Machine) Result {
	if c.Action == StartRollout {
		return c.start(m)
	}
	old := m.work.rollout
	if old.HasEnded() || old.State == RolloutCanceled {
		return Result{Code: WrongState, Text: "no rolling update is running, paused or stopped; begin one with muster rollout start"}
	}
	r := old.clone()
	switch {
	case c.Action == CancelRollout:
		r.State = RolloutCanceled
	case c.Action == PauseRollout && r.State == RolloutRunning:
		r.State = RolloutPaused
	case c.Action == ResumeRollout && r.State != RolloutRunning:
		r.State = RolloutRunning
		// A node that has failed is still drained, so it is tried again only if an administrator resumes it too.
		for i, n := range r.Nodes {
			if n.Phase == PhaseFailed {
				r.Nodes[i] = RolloutNode{Name: n.Name, Phase: PhaseQueued, Since: m.work.now}
			}
		}
	default:
		return Result{Code: WrongState, Text: fmt.Sprintf("the rolling update is already %s; see muster rollout status", r.State)}
	}
	m.putRollout(r)
	return Result{}
}

func (c *ChangeRollout) start(m *Machine) Result {
	switch old := m.work.rollout; {
	case len(c.Names) == 0 || c.MaxConcurrent == 0:
		return Result{Code: Invalid, Text: "a rolling update needs at least one node, and a --max-concurrent of at least 1"}
	case old.HasEnded():
	case old.State == RolloutCanceled:
		active := hostlist.Compress(old.Names((*RolloutNode).IsActive))
		return Result{Code: Exists, Text: "the canceled rolling update is still finishing " + active + "; wait for that, or drain those nodes with scontrol"}
	case old.State != RolloutRunning:
		return Result{Code: Exists, Text: fmt.Sprintf("another rolling update is %s; see muster rollout status, and then go on with muster rollout resume, or end it with muster rollout cancel", old.State)}
	default:
		return Result{Code: Exists, Text: fmt.Sprintf("another rolling update is %s; let it complete, or end it with muster rollout cancel", old.State)}
	}
	r := &Rollout{
		State: RolloutRunning, StartedBy: m.actor.User, Started: m.work.now,
		MaxConcurrent: c.MaxConcurrent, Program: c.Program, TimeoutSeconds: c.TimeoutSeconds,
	}
	names := slices.Clone(c.Names)
	hostlist.Sort(names)
	for _, name := range slices.Compact(names) {
		if m.work.NodeByName(name) == nil {
			return Result{Code: NoSuchNode, Text: fmt.Sprintf("node %s is not known", name)}
		}
		r.Nodes = append(r.Nodes, RolloutNode{Name: name, Phase: PhaseQueued, Since: m.work.now})
	}
	m.putRollout(r)
	return Result{}
}

// AdvanceRollout moves the nodes of the rolling update to their next phase, as far as the current state allows.
type AdvanceRollout struct {
	// Node, if not empty, is a node for which the program has ended. Since is the start of that phase, and Error is why
	// the program failed, if it did.
	Node  string   `wire:"1,since=2"`
	Since job.Time `wire:"2,since=2"`
	Error string   `wire:"3,since=2"`
}

// Kind implements Command.
func (*AdvanceRollout) Kind() Kind { return KindAdvanceRollout }

func (c *AdvanceRollout) apply(m *Machine) Result {
	old, next := m.work.rollout, m.work.PlanRollout(c, m.work.now)
	if next == nil {
		return Result{Code: Stale, Text: "the rolling update cannot advance"}
	}
	m.putRollout(next)
	for i := range next.Nodes {
		entry := &next.Nodes[i]
		if n := m.work.NodeByName(entry.Name); n != nil && entry.Phase != old.Nodes[i].Phase {
			m.enterRolloutPhase(*n, entry)
		}
	}
	return Result{}
}

// enterRolloutPhase does to a node what the phase that it has just reached calls for.
func (m *Machine) enterRolloutPhase(n partition.Node, entry *RolloutNode) {
	switch entry.Phase {
	case PhaseDraining, PhaseChecking:
		n.DrainForRollout(m.work.now)
		m.putNode(n)
	case PhaseRebooting:
		m.issueReboot(n)
	case PhaseTesting:
		n.AdmitRolloutTests()
		e := m.editHealth(&n)
		e.requireTests()
		e.commit()
	case PhaseFailed:
		why := entry.Cause.String()
		if entry.Detail != "" && entry.Cause != RolloutProgramFailed { // every user can read a reason, but not the program's output
			why += ": " + entry.Detail
		}
		n.FailRollout(why, m.work.now)
		m.putNode(n)
	case PhaseQueued, PhaseUpdated, PhaseSkipped:
		if n.IsDrainedForRollout() {
			n.EndRolloutDrain(m.work.now)
			m.putNode(n)
		}
	}
}
