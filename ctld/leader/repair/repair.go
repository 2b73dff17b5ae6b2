// Package repair runs the repair ladder on the leader.
//
// The state machine decides which step comes next (see health.Status.PlanRepairs) and stores the
// progress. This package proposes the changes that are due, resets GPUs and runs the site's repair
// program; reboots use the machinery of scontrol reboot. A step counts as running until its result
// is committed, so a new leader may run a step again, but never skips it.
package repair

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"time"

	"muster/ctld/leader/task"
	"muster/ctld/nodes/nodecmd"
	"muster/health"
	"muster/internal/retry"
	"muster/internal/siteprogram"
	"muster/job"
	"muster/partition"
	"muster/state"
)

const (
	tickInterval = 500 * time.Millisecond
	// maxCommands bounds the commands of one tick, so that a fault on thousands of nodes cannot
	// crowd out other work.
	maxCommands = 256
	// retryDelay is the mean delay before a command to a node is retried.
	retryDelay = 500 * time.Millisecond
)

// Runner runs repairs during one term of leadership.
type Runner struct {
	Env   *task.Env
	Nodes nodecmd.Sender
}

// step identifies the execution of a running step.
type step struct {
	node  job.NodeID
	since job.Time // start of the step
	// daemon is the start time of the node daemon that performs a reset. If it restarts, the result
	// is lost and the reset runs again.
	daemon job.Time
}

// Run advances repairs until ctx is canceled. It then kills the running repair programs and waits
// for them to exit.
func (r *Runner) Run(ctx context.Context) {
	workers := task.NewWorkers[step](r.Env, "repair step")
	var watched task.NodeWatchlist
	workers.Every(ctx, tickInterval, func(snap, _ *state.Snapshot) {
		var nodes []job.NodeID
		for _, n := range watched.Select(snap, mayNeedRepair) {
			nodes = append(nodes, n.ID)
		}
		r.Env.Propose(ctx, "repairs", dueCommands(snap, nodes, r.Env.Core.Now())...)
		snap = r.Env.Core.Snapshot()
		due := dueSteps(snap, nodes)
		for s := range workers.Busy() {
			if due[s] == nil {
				workers.Cancel(s)
			}
		}
		for s, n := range due {
			workers.Start(s, func(ctx context.Context) state.Command { return r.runStep(ctx, &snap.Cluster().Health.Repair, n) })
		}
	})
}

func mayNeedRepair(n *partition.Node) bool {
	return n.Health != nil && len(n.Health.Conditions)+len(n.Health.Repairs) > 0
}

// dueCommands returns a command for each of the candidates whose repairs can advance. It lets steps
// start only up to the limit on concurrent repairs. The candidates are all nodes with conditions or repairs.
func dueCommands(snap *state.Snapshot, candidates []job.NodeID, now job.Time) []state.Command {
	slots := int(snap.Cluster().Health.Repair.MaxConcurrent)
	for _, id := range candidates {
		if snap.Node(id).Health.RunningRepair() != nil {
			slots--
		}
	}
	var commands []state.Command
	for _, id := range candidates {
		cmd := &state.AdvanceRepair{Node: id, MayStart: slots > 0}
		plan := snap.PlanRepairs(cmd, now)
		if !plan.Changed {
			continue
		}
		cmd.MayStart = plan.Started != 0
		if cmd.MayStart {
			slots--
		}
		commands = append(commands, cmd)
		if len(commands) == maxCommands {
			break
		}
	}
	return commands
}

// dueSteps returns the running resets and repair programs of the candidates, with their nodes.
func dueSteps(snap *state.Snapshot, candidates []job.NodeID) map[step]*partition.Node {
	steps := map[step]*partition.Node{}
	for _, id := range candidates {
		n := snap.Node(id)
		if n == nil {
			continue
		}
		switch repair := n.Health.RunningRepair(); {
		case repair == nil:
		case repair.Step == health.StepReset:
			steps[step{node: n.ID, since: repair.Since, daemon: n.Started}] = n
		case repair.Step == health.StepProgram:
			steps[step{node: n.ID, since: repair.Since}] = n
		}
	}
	return steps
}

// runStep executes the running step of a node and returns its result.
func (r *Runner) runStep(ctx context.Context, config *health.RepairConfig, n *partition.Node) state.Command {
	repair := n.Health.RunningRepair()
	timeout := time.Duration(config.Timeout) * time.Second
	r.Env.Log.Info("starting repair step", "node", n.Name, "step", repair.Step, "device", repair.Device, "attempt", repair.Attempts)
	err := r.Env.Guard.Run("repair step", func() error {
		if repair.Step == health.StepReset {
			return r.resetGPU(ctx, n.Name, repair, config.ResetServices, timeout)
		}
		return runProgram(ctx, config.Program, n, repair, timeout)
	}, "node", n.Name)
	result := &state.AdvanceRepair{Node: n.ID, Ended: repair.Since}
	if err != nil && ctx.Err() == nil {
		r.Env.Log.Warn("repair step failed", "node", n.Name, "step", repair.Step, "device", repair.Device, "err", err)
		result.Error = err.Error()
	}
	return result
}

// resetGPU asks a node to reset a GPU. It waits for a node that is not connected, as right after a
// failover, until the step's timeout.
func (r *Runner) resetGPU(ctx context.Context, node string, repair *health.Repair, services []string, timeout time.Duration) error {
	deadline := time.Now().Add(timeout - r.Env.Core.Now().Sub(repair.Since))
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	for ctx.Err() == nil {
		failure, err := nodecmd.ResetGPU(repair.Device, services, time.Until(deadline)).Send(ctx, r.Nodes, node)
		switch {
		case err != nil:
			retry.Wait(ctx, retryDelay)
		case failure != "":
			return errors.New(failure)
		default:
			return nil
		}
	}
	return fmt.Errorf("the node reported no result within %s", timeout)
}

// runProgram runs the site's repair program for a node.
func runProgram(ctx context.Context, program string, n *partition.Node, repair *health.Repair, timeout time.Duration) error {
	if program == "" {
		return errors.New("the program is no longer configured")
	}
	var conditions []string
	for i := range n.Health.Conditions {
		if c := &n.Health.Conditions[i]; c.IsRepairDue() {
			f := &c.Finding
			conditions = append(conditions, fmt.Sprintf("%s\t%d\t%s\t%s", f.Check, f.ErrorCode, f.Device, f.Summary))
		}
	}
	return siteprogram.Run(ctx, timeout, []string{program, n.Name}, func(cmd *exec.Cmd) {
		cmd.Dir = "/"
		cmd.Env = []string{
			siteprogram.PathEnv(),
			"SLURM_NODE_NAME=" + n.Name,
			fmt.Sprintf("MUSTER_REPAIR_ATTEMPT=%d", repair.Attempts),
			"MUSTER_CONDITIONS=" + strings.Join(conditions, "\n"),
		}
	})
}
