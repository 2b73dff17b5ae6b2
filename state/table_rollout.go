package state

import (
	"slices"

	"muster/event"
	"muster/health"
	"muster/job"
)

// Rollout is a rolling update of nodes. The state holds only the latest one. It is immutable once it is stored.
type Rollout struct {
	State         RolloutState `wire:"1,since=2"`
	StartedBy     string       `wire:"2,since=2"`
	Started       job.Time     `wire:"3,since=2"`
	MaxConcurrent uint32       `wire:"4,since=2"`
	// Program is what the leader runs for each node before its reboot, or "". It may take TimeoutSeconds.
	Program        string `wire:"5,since=2"`
	TimeoutSeconds uint32 `wire:"6,since=2"`
	// IsProven is set once a node has been updated since the start or the last failure. Until then, nodes go one by one.
	IsProven bool          `wire:"7,since=2"`
	Nodes    []RolloutNode `wire:"8,since=2"`
}

// RolloutState says whether a rolling update takes further nodes. In every state, the nodes that are past their drain
// go on, because a half-updated node is of no use.
type RolloutState uint8

// States of a rolling update. The values are persisted.
const (
	RolloutRunning   RolloutState = iota + 1 // since version 2
	RolloutPaused                            // since version 2
	RolloutStopped                           // since version 2; by the failure of a node
	RolloutCanceled                          // since version 2
	RolloutCompleted                         // since version 2
)

// String returns the state's name in muster rollout status.
func (s RolloutState) String() string {
	return map[RolloutState]string{
		RolloutRunning: "running", RolloutPaused: "paused", RolloutStopped: "stopped", RolloutCanceled: "canceled", RolloutCompleted: "completed",
	}[s]
}

// RolloutNode is the progress of one node.
type RolloutNode struct {
	Name  string       `wire:"1,since=2"`
	Phase RolloutPhase `wire:"2,since=2"`
	Since job.Time     `wire:"3,since=2"` // start of the phase
	// BootID is the boot that the reboot must end. It is set only in PhaseRebooting.
	BootID string `wire:"4,since=2"`
	// Cause says why the node has failed or was skipped. Detail qualifies it with a program's error, a test's result, a
	// condition or the node's reason.
	Cause  RolloutCause `wire:"5,since=2"`
	Detail string       `wire:"6,since=2"`
}

// RolloutPhase is the position of a node in a rolling update.
type RolloutPhase uint8

// Phases of a node, in their order. The values are persisted.
const (
	PhaseQueued    RolloutPhase = iota + 1 // since version 2
	PhaseDraining                          // since version 2
	PhaseProgram                           // since version 2
	PhaseRebooting                         // since version 2
	PhaseChecking                          // since version 2; it has booted, and must become healthy
	PhaseTesting                           // since version 2
	PhaseUpdated                           // since version 2
	PhaseFailed                            // since version 2
	PhaseSkipped                           // since version 2
)

// String returns the phase's name in muster rollout status.
func (p RolloutPhase) String() string {
	return map[RolloutPhase]string{
		PhaseQueued: "queued", PhaseDraining: "draining", PhaseProgram: "program", PhaseRebooting: "rebooting", PhaseChecking: "checking",
		PhaseTesting: "testing", PhaseUpdated: "updated", PhaseFailed: "failed", PhaseSkipped: "skipped",
	}[p]
}

// IsActive reports whether the rolling update keeps the node out of service and is working on it.
func (n *RolloutNode) IsActive() bool { return n.Phase >= PhaseDraining && n.Phase <= PhaseTesting }

// RolloutCause says why a rolling update cannot begin or finish with a node.
type RolloutCause uint8

// Causes. The values are persisted.
const (
	RolloutNodeRemoved   RolloutCause = iota + 1 // since version 2
	RolloutNodeOff                               // since version 2
	RolloutNodeDisabled                          // since version 2
	RolloutNodeUnhealthy                         // since version 2
	RolloutNodeNotReady                          // since version 2; the only cause that is expected to pass
	RolloutNodeResumed                           // since version 2
	RolloutProgramFailed                         // since version 2
	RolloutCannotReboot                          // since version 2
	RolloutRebootFailed                          // since version 2
	RolloutTestFailed                            // since version 2
)

// String describes the cause. The text is stored in the reason of a node that has failed.
func (c RolloutCause) String() string {
	return map[RolloutCause]string{
		RolloutNodeRemoved:   "removed from the cluster",
		RolloutNodeOff:       "powered down",
		RolloutNodeDisabled:  "out of service",
		RolloutNodeUnhealthy: "unhealthy",
		RolloutNodeNotReady:  "not ready",
		RolloutNodeResumed:   "resumed by hand",
		RolloutProgramFailed: "the program failed",
		RolloutCannotReboot:  "[programs] reboot is not set",
		RolloutRebootFailed:  "not back from its reboot in time",
		RolloutTestFailed:    "a health test failed",
	}[c]
}

// Limit returns how many nodes the rolling update may have out of service now.
func (r *Rollout) Limit() int {
	if !r.IsProven {
		return 1
	}
	return int(r.MaxConcurrent)
}

// Names returns the names of the nodes that match.
func (r *Rollout) Names(match func(*RolloutNode) bool) []string {
	var names []string
	for i := range r.Nodes {
		if match(&r.Nodes[i]) {
			names = append(names, r.Nodes[i].Name)
		}
	}
	return names
}

// HasEnded reports whether the rolling update will never act again. r may be nil.
func (r *Rollout) HasEnded() bool {
	return r == nil || r.State == RolloutCompleted || r.State == RolloutCanceled && r.Names((*RolloutNode).IsActive) == nil
}

// alert returns the alert about the first failure, or nil unless that has stopped the rolling update. r may be nil.
func (r *Rollout) alert() *event.Alert {
	if r == nil || r.State != RolloutStopped {
		return nil
	}
	var first *event.Alert
	for _, n := range r.Nodes {
		if n.Phase == PhaseFailed && (first == nil || n.Since < first.Start) {
			first = &event.Alert{Name: event.AlertRollout, Severity: health.SeverityBroken, Node: n.Name, Start: n.Since}
		}
	}
	return first
}

// clone returns a copy whose nodes may be modified.
func (r *Rollout) clone() *Rollout {
	next := *r
	next.Nodes = slices.Clone(r.Nodes)
	return &next
}

// Rollout returns the latest rolling update, or nil if there has been none.
func (s *Snapshot) Rollout() *Rollout { return s.rollout }

// putRollout replaces the rolling update and updates the state hash.
func (t *tables) putRollout(r *Rollout) {
	if old := t.work.rollout; old != nil {
		t.work.hash.sub(t.hasher.hashRecord(tableRollout, 0, old))
	}
	t.queueRolloutAlert(t.work.rollout.alert(), r.alert())
	t.work.rollout = r
	t.work.hash.add(t.hasher.hashRecord(tableRollout, 0, r))
}
