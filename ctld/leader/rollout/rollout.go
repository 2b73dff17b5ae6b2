// Package rollout carries out the rolling update of nodes on the leader.
//
// The state machine decides what comes next (see state.Snapshot.PlanRollout) and stores the progress. This package
// proposes the changes that are due, and runs the site's program. Drain warnings, reboots and health tests are left to
// the tasks that perform them for every other cause. The program counts as running until its result is committed, so a
// new leader may run it again, but never skips it.
package rollout

import (
	"context"
	"os/exec"
	"strings"
	"time"

	"muster/ctld/leader/task"
	"muster/internal/siteprogram"
	"muster/job"
	"muster/state"
)

const tickInterval = 500 * time.Millisecond

// Runner advances the rolling update during one term of leadership.
type Runner struct {
	Env *task.Env
}

// run identifies one run of the program.
type run struct {
	node  string
	since job.Time // start of the node's phase
}

// Run advances the rolling update until ctx is canceled. It then kills the running programs and waits for them to exit.
func (r *Runner) Run(ctx context.Context) { r.runWith(ctx, runProgram) }

// runWith is like Run with a stand-in for the program, because a process cannot run in virtual time.
func (r *Runner) runWith(ctx context.Context, program func(context.Context, *state.Rollout, string) error) {
	workers := task.NewWorkers[run](r.Env, "program of a rolling update")
	workers.Every(ctx, tickInterval, func(snap, previous *state.Snapshot) {
		if previous != nil {
			r.logProgress(previous.Rollout(), snap.Rollout())
		}
		if cmd := new(state.AdvanceRollout); snap.PlanRollout(cmd, r.Env.Core.Now()) != nil {
			r.Env.Propose(ctx, "rolling update", cmd)
		}
		rollout := r.Env.Core.Snapshot().Rollout()
		due := dueRuns(rollout)
		for key := range workers.Busy() {
			if !due[key] {
				workers.Cancel(key)
			}
		}
		for key := range due {
			workers.Start(key, func(ctx context.Context) state.Command {
				result := &state.AdvanceRollout{Node: key.node, Since: key.since}
				if err := program(ctx, rollout, key.node); err != nil {
					result.Error = strings.ToValidUTF8(err.Error(), "?")
				}
				return result
			})
		}
	})
}

// dueRuns returns the runs of the program that have no result yet. rollout may be nil.
func dueRuns(rollout *state.Rollout) map[run]bool {
	if rollout.HasEnded() {
		return nil
	}
	due := map[run]bool{}
	for _, n := range rollout.Nodes {
		if n.Phase == state.PhaseProgram {
			due[run{n.Name, n.Since}] = true
		}
	}
	return due
}

// logProgress logs the nodes whose phase has changed. The state forgets them when the next rolling update starts.
func (r *Runner) logProgress(old, current *state.Rollout) {
	if old == nil || old == current || old.Started != current.Started || len(old.Nodes) != len(current.Nodes) {
		return
	}
	for i, n := range current.Nodes {
		switch n.Phase {
		case old.Nodes[i].Phase:
		case state.PhaseFailed:
			r.Env.Log.Warn("rolling update failed", "node", n.Name, "cause", n.Cause.String(), "detail", n.Detail)
		default:
			r.Env.Log.Info("rolling update advanced", "node", n.Name, "phase", n.Phase.String())
		}
	}
}

// runProgram runs the site's program for a node. Like the repair program, it runs as the controller's user and inherits
// nothing from the administrator who named it.
func runProgram(ctx context.Context, rollout *state.Rollout, node string) error {
	timeout := time.Duration(rollout.TimeoutSeconds) * time.Second
	return siteprogram.Run(ctx, timeout, []string{rollout.Program, node}, func(cmd *exec.Cmd) {
		cmd.Dir = "/"
		cmd.Env = []string{siteprogram.PathEnv(), "SLURM_NODE_NAME=" + node}
	})
}
