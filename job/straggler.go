package job

import (
	"errors"
	"fmt"
	"slices"
)

// StragglerAction is the response to a node that is persistently slower than the job's other nodes
// (--on-straggler).
type StragglerAction uint8

// Straggler actions. The values are persisted; never reorder them.
const (
	// StragglerDefault is like StragglerReport, but does not give the job a notification socket.
	StragglerDefault StragglerAction = iota
	// StragglerReport names the node in the job's output.
	StragglerReport
	// StragglerIgnore turns the comparison off.
	StragglerIgnore
)

// MinComparedNodes is the smallest number of nodes among which a straggler can be identified.
const MinComparedNodes = 3

// stragglerActionNames maps each action to its value of --on-straggler.
var stragglerActionNames = [...]string{
	StragglerReport: "report",
	StragglerIgnore: "ignore",
}

// String returns the action's value of --on-straggler, or "" for the default or an unknown action.
func (a StragglerAction) String() string {
	if int(a) >= len(stragglerActionNames) {
		return ""
	}
	return stragglerActionNames[a]
}

// ParseStragglerAction returns the action for a value of --on-straggler, and whether there is one.
func ParseStragglerAction(name string) (StragglerAction, bool) {
	i := slices.Index(stragglerActionNames[:], name)
	return StragglerAction(max(i, 0)), i > 0
}

// validateStragglerAction returns an error if --on-straggler contradicts the job's other options.
func (q *Request) validateStragglerAction() error {
	action := q.Recovery.OnStraggler
	isTooSmall := q.Size.MaxNodes != 0 && q.Size.MaxNodes < MinComparedNodes
	switch {
	case action > StragglerIgnore:
		return errors.New("invalid --on-straggler: use report or ignore")
	case action == StragglerReport && isTooSmall:
		return fmt.Errorf("--on-straggler=%s needs at least %d nodes to compare", action, MinComparedNodes)
	}
	return nil
}

// IsWatchedForStragglers reports whether the job's nodes should be compared with each other now.
func (j *Job) IsWatchedForStragglers() bool {
	return j.IsUndisturbed() && j.Request.Recovery.OnStraggler != StragglerIgnore && len(j.Alloc.Workers()) >= MinComparedNodes
}

// IsStraggler reports whether a node has been found to be slow in this allocation and has not caught
// up since.
func (a *Allocation) IsStraggler(id NodeID) bool { return slices.Contains(a.Stragglers, id) }
