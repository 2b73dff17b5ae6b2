// Package power powers nodes down and up with the site's programs (Slurm's Power Saving Guide). It
// runs only on the leader.
//
// Each change of a node's power state is committed first, and names the program that has to run. The
// program stays pending until its exit is committed too, so a new leader may run it again, but never
// skips it. Idle times, rates and timeouts are measured from the start of the term at the earliest.
package power

import (
	"context"
	"time"

	"muster/ctld/leader/task"
	"muster/state"
)

// tickInterval is how often the nodes are checked. The nodes of one tick share one run of a program.
const tickInterval = 500 * time.Millisecond

// Runner manages the power states of the nodes during one term of leadership.
type Runner struct {
	Env *task.Env
	// Dir is a private directory for the files that the programs read.
	Dir string
	// Controllers returns the addresses at which cloud nodes join.
	Controllers func() []string
	// NewToken returns a new join token for a node, and the hash of its secret.
	NewToken func() (text string, hash []byte, err error)
	Needed   NeededFunc
}

// Run changes power states and starts the pending programs until ctx is canceled. As in Slurm, programs
// that are still running then are left to finish.
func (r *Runner) Run(ctx context.Context) {
	programs := newLauncher(r)
	planner := NewPlanner(r.Env.Core.Now(), r.Needed)
	r.Env.Every(ctx, tickInterval, func(_, _ *state.Snapshot) {
		// A pending program must have started before the next change replaces it.
		if !programs.startPending(ctx) {
			return
		}
		cmd := planner.Plan(r.Env.Core.Snapshot(), r.Env.Core.Now(), programs.isRunning)
		if cmd != nil && r.Env.Propose(ctx, "power states", cmd) != task.Uncommitted {
			programs.startPending(ctx)
		}
	})
}
