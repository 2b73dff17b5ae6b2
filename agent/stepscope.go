package agent

import (
	"slices"

	"muster/api"
	"muster/internal/english"
	"muster/internal/setof"
)

// stepScope is what a client has asked of a step's nodes. Commands act on events with their user's rights, on a host that
// may be more trusted than the node, so they get only those within the scope. docs/reference/security.md has the rules.
type stepScope struct {
	grant      *api.Grant
	taskOffset uint32
	hasMPI     bool
	wantsUsage bool
	x11Nodes   map[uint32]bool
}

func newStepScope(start *api.StepStart, grant *api.Grant) stepScope {
	return stepScope{
		grant: grant, taskOffset: start.TaskOffset, wantsUsage: start.Stat,
		hasMPI:   start.MPI != "" && !grant.Attach && !grant.Hidden,
		x11Nodes: setof.List(start.X11Nodes[:min(len(start.X11Nodes), len(grant.Nodes))]),
	}
}

// admit returns the part of a node's event that is within the scope, and whether that is all of it. It copies what is
// allowed, so a new field reaches no client until it has a rule here.
func (s *stepScope) admit(node int, e *api.StepEvent) (admitted *api.StepEvent, isWhole bool) {
	admitted = &api.StepEvent{
		Seq: e.Seq, InputConsumed: e.InputConsumed, Widened: e.Widened, Notice: e.Notice,
		Terminating: e.Terminating, Quiet: e.Quiet, Done: e.Done, Lost: e.Lost, Failure: e.Failure,
	}
	isWhole = !e.Reconnected && !e.NodeFailed && !e.Unreachable // only the agent says so
	allow := func(isAllowed bool) bool {
		isWhole = isWhole && isAllowed
		return isAllowed
	}
	if e.Output != nil && allow(s.hasTask(node, e.Output.Task)) {
		admitted.Output = e.Output
	}
	if e.Started != nil && allow(s.hasTask(node, e.Started.Task)) {
		admitted.Started = e.Started
	}
	if e.Exit != nil && allow(s.hasTask(node, e.Exit.Task)) {
		admitted.Exit = e.Exit
	}
	if f := e.Fence; f != nil && allow(s.hasMPI && (f.Client == nil || s.hasTask(node, f.Client.Rank-s.taskOffset))) {
		admitted.Fence = f
	}
	if len(e.X11) > 0 && allow(s.x11Nodes[uint32(node)]) {
		admitted.X11 = e.X11
	}
	if len(e.Usage) > 0 && allow(s.wantsUsage) {
		admitted.Usage = e.Usage
	}
	return admitted, isWhole
}

// hasTask reports whether a node may speak for a task.
func (s *stepScope) hasTask(node int, rank uint32) bool {
	if s.grant.Attach { // such a grant does not know where --distribution=arbitrary has put each task
		return rank < s.grant.Tasks
	}
	return slices.Contains(s.grant.Nodes[node].Tasks, rank)
}

// sanitizeTexts replaces the control characters in the texts that commands print as their own messages.
func sanitizeTexts(e *api.StepEvent) {
	e.Lost = english.PrintableLines(e.Lost)
	e.Notice = english.PrintableLines(e.Notice)
	if e.Exit != nil {
		e.Exit.Failure = english.PrintableLines(e.Exit.Failure)
	}
	if e.Fence != nil {
		e.Fence.Abort = english.PrintableLines(e.Fence.Abort)
	}
}
