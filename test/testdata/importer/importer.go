// Package importer only mentions the types that most packages of the controller use.
package importer

import (
	"muster/sched/view"
	"muster/state"
)

// Mention does nothing.
func Mention(*state.Machine, *state.Snapshot, *view.View) {}
