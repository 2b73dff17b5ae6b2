package noded

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"muster/api/pb"
	"muster/internal/wire"
	"muster/job"
	"muster/noded/shepherd"
	"muster/noded/steps"
)

// commandFunc executes a command from the leader and fills in the result.
type commandFunc func(*pb.NodeCommandResult) error

// startCommand executes a one-off command from the leader and sends the response. Commands that
// may take long run in the background.
func (n *Node) startCommand(ctx context.Context, cmd *pb.NodeCommand) {
	respond := func(run commandFunc) {
		resp := &pb.NodeCommandResult{Id: cmd.Id}
		if err := n.cfg.Panics.Run("node command", func() error { return run(resp) }); err != nil {
			resp = &pb.NodeCommandResult{Id: cmd.Id, Error: truncateMiddle(err.Error())}
		}
		if cmd.Id != 0 && ctx.Err() == nil {
			n.link.send(&pb.FromNode{CommandResult: resp})
		}
	}
	if run := n.prepareSlowCommand(ctx, cmd); run != nil {
		n.background.Go(func() { respond(run) })
		return
	}
	respond(func(resp *pb.NodeCommandResult) error { return n.runQuickCommand(cmd, resp) })
}

// prepareSlowCommand returns the function that executes cmd outside the event loop, or nil if cmd is not
// such a command.
func (n *Node) prepareSlowCommand(ctx context.Context, cmd *pb.NodeCommand) commandFunc {
	switch c := cmd.Command.(type) {
	case *pb.NodeCommand_HealthCheck:
		return func(*pb.NodeCommandResult) error {
			n.healthCheck.Run(ctx)
			return nil
		}
	case *pb.NodeCommand_Preflight:
		return func(resp *pb.NodeCommandResult) error {
			if err := n.runPreflight(ctx, c.Preflight); err != nil {
				resp.Result = &pb.NodeCommandResult_PreflightFailure{PreflightFailure: truncateMiddle(err.Error())}
			}
			return nil
		}
	case *pb.NodeCommand_FailureCheck:
		a := n.attempts[toKey(c.FailureCheck.Attempt)]
		holdsGPUs := a != nil && n.holdsGPUs(a)
		failedAt := time.Now().Add(-time.Duration(c.FailureCheck.AgeMs) * time.Millisecond)
		return func(*pb.NodeCommandResult) error {
			n.reportFindings(ctx, failedAt, holdsGPUs)
			return nil
		}
	case *pb.NodeCommand_ResetGpu:
		err := n.checkGPUUnused(c.ResetGpu.Device)
		return func(resp *pb.NodeCommandResult) error {
			if err == nil {
				err = n.resetGPU(ctx, c.ResetGpu.Device, time.Duration(c.ResetGpu.TimeoutMs)*time.Millisecond)
			}
			if err != nil {
				resp.Result = &pb.NodeCommandResult_ResetError{ResetError: truncateMiddle(err.Error())}
			}
			return nil
		}
	case *pb.NodeCommand_Cache:
		return func(resp *pb.NodeCommandResult) error {
			resp.Result = &pb.NodeCommandResult_Cache{Cache: wire.Encode(nil, runCacheCommand(ctx, n.cache, n.cfg.Name, c.Cache))}
			return nil
		}
	case *pb.NodeCommand_HostCheck:
		return func(resp *pb.NodeCommandResult) error {
			report, err := n.checkHost(ctx, c.HostCheck)
			resp.Result = &pb.NodeCommandResult_HostReport{HostReport: report}
			return err
		}
	case *pb.NodeCommand_ReadOutput:
		return func(resp *pb.NodeCommandResult) error {
			chunk, err := n.outputs.Read(ctx, c.ReadOutput)
			resp.Result = &pb.NodeCommandResult_Output{Output: chunk}
			return err
		}
	case *pb.NodeCommand_Inspect:
		return n.prepareInspection(ctx, c.Inspect)
	case *pb.NodeCommand_HangReport:
		return n.prepareHangReport(ctx, c.HangReport)
	}
	return nil
}

// runQuickCommand executes a command on the event loop.
func (n *Node) runQuickCommand(cmd *pb.NodeCommand, resp *pb.NodeCommandResult) error {
	switch c := cmd.Command.(type) {
	case *pb.NodeCommand_Ping:
	case *pb.NodeCommand_LogLevel:
		if n.cfg.Level == nil {
			return errors.New("the log level of this daemon cannot be changed")
		}
		if err := n.cfg.Level.UnmarshalText([]byte(c.LogLevel)); err != nil {
			return fmt.Errorf("set log level: %w", err)
		}
	case *pb.NodeCommand_LogJob:
		log := &pb.LogLines{}
		if n.cfg.LogBuffer != nil {
			for _, l := range n.cfg.LogBuffer.Find("job", strconv.FormatUint(uint64(c.LogJob), 10)) {
				log.Lines = append(log.Lines, &pb.LogLine{AtMs: l.At.UnixMilli(), Text: l.Text})
			}
		}
		resp.Result = &pb.NodeCommandResult_Log{Log: log}
	case *pb.NodeCommand_ListGpus:
		resp.Result = &pb.NodeCommandResult_Gpus{Gpus: n.encodeGPUReadings()}
	case *pb.NodeCommand_UsageHistory:
		if history := n.usageHistory(toKey(c.UsageHistory)); history != nil {
			resp.Result = &pb.NodeCommandResult_UsageHistory{UsageHistory: history}
		}
	case *pb.NodeCommand_Progress:
		resp.Result = &pb.NodeCommandResult_Progress{Progress: n.progressStatus(c.Progress)}
	case *pb.NodeCommand_ListSteps:
		resp.Result = &pb.NodeCommandResult_Steps{Steps: &pb.NodeSteps{Steps: n.listSteps()}}
	default:
		return errors.New("this version of noded does not know the command; upgrade the node")
	}
	return nil
}

// listSteps returns the steps running on this node, ordered by job, with each job's batch step
// first.
func (n *Node) listSteps() []*pb.NodeStep {
	var out []*pb.NodeStep
	for _, a := range n.attempts {
		if a.tracker == nil || !a.isActive() {
			continue
		}
		pids, err := a.tracker.PIDs()
		if err != nil {
			n.log.Warn("failed to list job processes", "job", a.key.Job, "err", err)
			continue
		}
		out = append(out, n.groupByStep(a, pids)...)
	}
	slices.SortFunc(out, func(a, b *pb.NodeStep) int {
		if a.Attempt.Job != b.Attempt.Job {
			return int(int64(a.Attempt.Job) - int64(b.Attempt.Job))
		}
		return int(int32(a.Step) - int32(b.Step)) // the batch step's ID is negative as an int32
	})
	return out
}

// groupByStep assigns the processes of an attempt to its steps. Each task is a session leader, so
// a process belongs to the task with its session ID. All other processes are attributed to the
// batch script.
func (n *Node) groupByStep(a *attempt, pids []int) []*pb.NodeStep {
	found := map[job.StepID]*pb.NodeStep{}
	step := func(id job.StepID) *pb.NodeStep {
		if found[id] == nil {
			found[id] = &pb.NodeStep{Attempt: toPBAttempt(a.key), Step: uint32(id), Uid: a.launch.Uid}
		}
		return found[id]
	}
	leaders := map[int]steps.TaskProcess{}
	for _, l := range n.steps.TaskProcesses(a.key) {
		leaders[l.PID] = l
	}
	if a.launch.Batch {
		step(job.BatchStep).Processes = []*pb.Process{{Pid: uint32(a.pid), IsTask: true}}
	}
	for _, l := range leaders {
		s := step(l.Step)
		s.Processes = append(s.Processes, &pb.Process{Pid: uint32(l.PID), IsTask: true, Rank: l.Rank, LocalId: l.Local})
	}
	for _, s := range found {
		slices.SortFunc(s.Processes, func(a, b *pb.Process) int { return int(a.LocalId) - int(b.LocalId) })
	}
	for _, pid := range pids {
		if _, isLeader := leaders[pid]; isLeader || pid == a.pid {
			continue
		}
		sid, err := unix.Getsid(pid)
		if err != nil {
			continue // the process has exited
		}
		id := job.BatchStep
		if l, inTask := leaders[sid]; inTask {
			id = l.Step
		} else if !a.launch.Batch {
			continue // left over from a step
		}
		s := step(id)
		s.Processes = append(s.Processes, &pb.Process{Pid: uint32(pid)})
	}
	out := make([]*pb.NodeStep, 0, len(found))
	for _, s := range found {
		out = append(out, s)
	}
	return out
}

// notify shows a message to the job's user: in the batch script's output or, if there is no
// script, through the srun of a running step.
func (n *Node) notify(m *pb.Notice) {
	a := n.attempts[toKey(m.Attempt)]
	line := "slurmstepd: error: " + m.Text + "\n"
	switch {
	case a == nil:
		return
	case m.Fault != 0 && m.Fault <= a.lastFault:
		return // repeated after a reconnect
	case a.launch.Batch && a.isLaunching():
		a.queuedOutput += line // the output file is not open yet
	case !a.isActive():
		return
	case a.launch.Batch:
		n.shepherd.WriteMessage(&shepherd.Message{Key: a.key, Text: line})
	default:
		n.steps.Notify(a.key, m.Text)
	}
	a.lastFault = max(a.lastFault, m.Fault)
}
