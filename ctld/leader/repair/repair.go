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
	"log/slog"
	"math/rand/v2"
	"os/exec"
	"strings"
	"sync"
	"time"

	"muster/ctld/nodecmd"
	"muster/health"
	"muster/internal/panics"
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
	// retryDelay is the minimum delay before a command to a node or a commit is retried.
	retryDelay = 500 * time.Millisecond
)

// Core is the part of the controller that a Runner uses.
type Core interface {
	Snapshot() *state.Snapshot
	Now() job.Time // state time
}

// Runner runs repairs during one term of leadership.
type Runner struct {
	Core  Core
	Log   *slog.Logger
	Guard *panics.Guard
	Nodes nodecmd.Sender
	// Propose commits commands and reports whether it succeeded. purpose is used in log messages.
	Propose func(ctx context.Context, purpose string, cmds ...state.Command) bool
}

// task identifies the execution of a running step.
type task struct {
	node  job.NodeID
	since job.Time // start of the step
	// daemon is the start time of the node daemon that performs a reset. If it restarts, the result
	// is lost and the reset becomes a new task.
	daemon job.Time
}

// Run advances repairs until ctx is canceled. It then kills the running repair programs and waits
// for them to exit.
func (r *Runner) Run(ctx context.Context) {
	var workers sync.WaitGroup
	defer workers.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // also after a panic
	tick := time.NewTicker(tickInterval)
	defer tick.Stop()
	started := map[task]context.CancelFunc{}
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		if commands := dueCommands(r.Core.Snapshot(), r.Core.Now()); len(commands) > 0 {
			r.Propose(ctx, "repairs", commands...)
		}
		snap := r.Core.Snapshot()
		due := dueTasks(snap)
		for t, cancelTask := range started {
			if due[t] == nil {
				cancelTask()
				delete(started, t)
			}
		}
		for t, n := range due {
			if started[t] == nil {
				taskCtx, cancelTask := context.WithCancel(ctx)
				started[t] = cancelTask
				workers.Go(func() { r.runTask(taskCtx, &snap.Cluster().Health.Repair, n) })
			}
		}
	}
}

// dueCommands returns a command for each node whose repairs can advance. It lets steps start only
// up to the limit on concurrent repairs.
func dueCommands(snap *state.Snapshot, now job.Time) []state.Command {
	if snap.Cluster() == nil {
		return nil
	}
	slots := int(snap.Cluster().Health.Repair.MaxConcurrent)
	var candidates []job.NodeID
	for n := range snap.Nodes() {
		if n.Health == nil {
			continue
		}
		candidates = append(candidates, n.ID)
		if n.Health.RunningRepair() != nil {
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

// dueTasks returns the running resets and repair programs, with their nodes.
func dueTasks(snap *state.Snapshot) map[task]*partition.Node {
	tasks := map[task]*partition.Node{}
	for n := range snap.Nodes() {
		switch repair := n.Health.RunningRepair(); {
		case repair == nil:
		case repair.Step == health.StepReset:
			tasks[task{node: n.ID, since: repair.Since, daemon: n.Started}] = n
		case repair.Step == health.StepProgram:
			tasks[task{node: n.ID, since: repair.Since}] = n
		}
	}
	return tasks
}

// runTask executes the running step of a node and commits its result, unless ctx is canceled first.
func (r *Runner) runTask(ctx context.Context, config *health.RepairConfig, n *partition.Node) {
	repair := n.Health.RunningRepair()
	timeout := time.Duration(config.Timeout) * time.Second
	r.Log.Info("starting repair step", "node", n.Name, "step", repair.Step, "device", repair.Device, "attempt", repair.Attempts)
	err := r.Guard.Run("repair step", func() error {
		if repair.Step == health.StepReset {
			return r.resetGPU(ctx, n.Name, repair, timeout)
		}
		return runProgram(ctx, config.Program, n, repair, timeout)
	}, "node", n.Name)
	result := &state.AdvanceRepair{Node: n.ID, Ended: repair.Since}
	if err != nil && ctx.Err() == nil {
		r.Log.Warn("repair step failed", "node", n.Name, "step", repair.Step, "device", repair.Device, "err", err)
		result.Error = err.Error()
	}
	for ctx.Err() == nil && !r.Propose(ctx, "repair result", result) {
		pause(ctx)
	}
}

// resetGPU asks a node to reset a GPU. It waits for a node that is not connected, as right after a
// failover, until the step's timeout.
func (r *Runner) resetGPU(ctx context.Context, node string, repair *health.Repair, timeout time.Duration) error {
	deadline := time.Now().Add(timeout - r.Core.Now().Sub(repair.Since))
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	for ctx.Err() == nil {
		failure, err := nodecmd.ResetGPU(repair.Device, time.Until(deadline)).Send(ctx, r.Nodes, node)
		switch {
		case err != nil:
			pause(ctx)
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
		if c := &n.Health.Conditions[i]; c.NeedsRepair() && c.Blocks() {
			f := &c.Finding
			conditions = append(conditions, fmt.Sprintf("%s\t%d\t%s\t%s", f.Check, f.ErrorCode, f.Device, f.Summary))
		}
	}
	return siteprogram.Run(ctx, timeout, []string{program, n.Name}, func(cmd *exec.Cmd) {
		cmd.Dir = "/"
		cmd.Env = []string{
			siteprogram.CommandPathEnv(),
			"SLURM_NODE_NAME=" + n.Name,
			fmt.Sprintf("MUSTER_REPAIR_ATTEMPT=%d", repair.Attempts),
			"MUSTER_CONDITIONS=" + strings.Join(conditions, "\n"),
		}
	}, nil)
}

// pause waits for a jittered retryDelay, or until ctx is canceled.
func pause(ctx context.Context) {
	select {
	case <-ctx.Done():
	case <-time.After(retryDelay + rand.N(retryDelay)):
	}
}
