package noded

import (
	"context"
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

// startCommand executes a one-off command from the leader and sends the response. Commands that
// may take long run in the background.
func (n *Node) startCommand(ctx context.Context, cmd *pb.NodeCommand) {
	inBackground := func(run func(*pb.NodeCommandResult)) {
		n.background.Go(func() {
			resp := &pb.NodeCommandResult{Id: cmd.Id}
			if err := n.guard("node command", func() { run(resp) }); err != nil {
				resp.Error = err.Error()
			}
			if cmd.Id != 0 && ctx.Err() == nil {
				n.link.send(&pb.FromNode{CommandResult: resp})
			}
		})
	}
	switch {
	case cmd.HealthCheck:
		inBackground(func(*pb.NodeCommandResult) { n.healthCheck.Run(ctx) })
	case cmd.Preflight != nil:
		inBackground(func(resp *pb.NodeCommandResult) {
			if err := n.runPreflight(ctx, cmd.Preflight); err != nil {
				resp.PreflightFailure = truncateMiddle(err.Error())
			}
		})
	case cmd.FailureCheck != nil:
		a := n.attempts[toKey(cmd.FailureCheck.Attempt)]
		holdsGPUs := a != nil && n.holdsGPUs(a)
		failedAt := time.Now().Add(-time.Duration(cmd.FailureCheck.AgeMs) * time.Millisecond)
		inBackground(func(*pb.NodeCommandResult) { n.reportFindings(ctx, failedAt, holdsGPUs) })
	case cmd.ResetGpu != "":
		err := n.checkGPUUnused(cmd.ResetGpu)
		inBackground(func(resp *pb.NodeCommandResult) {
			if err == nil {
				err = n.resetGPU(ctx, cmd.ResetGpu, time.Duration(cmd.ResetTimeoutMs)*time.Millisecond)
			}
			if err != nil {
				resp.ResetError = truncateMiddle(err.Error())
			}
		})
	case cmd.Cache != nil:
		inBackground(func(resp *pb.NodeCommandResult) {
			resp.Cache = wire.Encode(nil, runCacheCommand(ctx, n.cache, n.cfg.Name, cmd.Cache))
		})
	case cmd.HostCheck != nil:
		inBackground(func(resp *pb.NodeCommandResult) {
			var err error
			resp.HostReport, err = n.checkHost(ctx, cmd.HostCheck.Request)
			if err != nil {
				resp.Error = truncateMiddle(err.Error())
			}
		})
	case cmd.ReadOutput != nil:
		inBackground(func(resp *pb.NodeCommandResult) {
			var err error
			resp.Output, err = n.outputs.Read(ctx, cmd.ReadOutput)
			if err != nil {
				resp.Error = truncateMiddle(err.Error())
			}
		})
	case cmd.Inspect != nil:
		inBackground(n.prepareInspection(ctx, cmd.Inspect))
	case cmd.HangReport != nil:
		inBackground(n.prepareHangReport(ctx, cmd.HangReport))
	default:
		n.link.send(&pb.FromNode{CommandResult: n.handleCommand(cmd)})
	}
}

// handleCommand executes a one-off command from the leader and returns the response.
func (n *Node) handleCommand(cmd *pb.NodeCommand) *pb.NodeCommandResult {
	resp := &pb.NodeCommandResult{Id: cmd.Id}
	if cmd.LogLevel != "" {
		if n.cfg.Level == nil {
			resp.Error = "the log level of this daemon cannot be changed"
		} else if err := n.cfg.Level.UnmarshalText([]byte(cmd.LogLevel)); err != nil {
			resp.Error = fmt.Sprintf("set log level: %v", err)
		}
	}
	if cmd.LogJob != 0 && n.cfg.LogBuffer != nil {
		for _, l := range n.cfg.LogBuffer.Find("job", strconv.FormatUint(uint64(cmd.LogJob), 10)) {
			resp.Lines = append(resp.Lines, &pb.LogLine{AtMs: l.At.UnixMilli(), Text: l.Text})
		}
	}
	if cmd.ListGpus {
		resp.Gpus = n.encodeGPUReadings()
	}
	if cmd.UsageHistory != nil {
		resp.UsageHistory = n.usageHistory(toKey(cmd.UsageHistory))
	}
	if cmd.Progress != nil {
		resp.Progress = n.progressStatus(cmd.Progress)
	}
	if cmd.ListSteps {
		resp.Steps = n.listSteps()
	}
	return resp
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
