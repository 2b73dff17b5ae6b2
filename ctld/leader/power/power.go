// Package power powers nodes down and up with the site's programs (Slurm's Power Saving Guide). It
// runs only on the leader.
//
// Each change of a node's power state is committed first, and names the program that has to run. The
// program stays pending until its exit is committed too, so a new leader may run it again, but never
// skips it. Idle times, rates and timeouts are measured from the start of the term at the earliest.
package power

import (
	"context"
	"log/slog"
	"time"

	"muster/internal/panics"
	"muster/job"
	"muster/state"
)

// tickInterval is how often the nodes are checked. The nodes of one tick share one run of a program.
const tickInterval = 500 * time.Millisecond

// Core is the part of the controller that a Runner uses.
type Core interface {
	Snapshot() *state.Snapshot
	Now() job.Time // state time
}

// Runner manages the power states of the nodes during one term of leadership.
type Runner struct {
	Core  Core
	Log   *slog.Logger
	Guard *panics.Guard
	// Dir is a private directory for the files that the programs read.
	Dir string
	// Controllers returns the addresses at which cloud nodes join.
	Controllers func() []string
	// NewToken returns a new join token for a node, and the hash of its secret.
	NewToken func() (text string, hash []byte, err error)
	Needed   NeededFunc
	// Propose commits commands and reports whether it succeeded. purpose is used in log messages.
	Propose func(ctx context.Context, purpose string, cmds ...state.Command) bool
}

// Run changes power states and starts the pending programs until ctx is canceled. As in Slurm, programs
// that are still running then are left to finish.
func (r *Runner) Run(ctx context.Context) {
	tick := time.NewTicker(tickInterval)
	defer tick.Stop()
	programs := newLauncher(r)
	planner := NewPlanner(r.Core.Now(), r.Needed)
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		// A pending program must have started before the next change replaces it.
		if !programs.startPending(ctx) {
			continue
		}
		cmd := planner.Plan(r.Core.Snapshot(), r.Core.Now(), programs.isRunning)
		if cmd != nil && r.Propose(ctx, "power states", cmd) {
			programs.startPending(ctx)
		}
	}
}
