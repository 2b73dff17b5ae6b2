// Package command executes the one-off commands that the leader sends to a node.
package command

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"muster/agent/hostcheck"
	"muster/api"
	"muster/api/pb"
	"muster/internal/logbuf"
	"muster/internal/panics"
	"muster/internal/version"
	"muster/internal/wire"
	"muster/job"
	"muster/noded/attempt"
	"muster/noded/data/cache"
	"muster/noded/data/joboutput"
	"muster/noded/health/nodehealth"
	"muster/noded/host/hardware"
	"muster/noded/link"
	"muster/noded/loop"
	"muster/noded/steps"
	"muster/noded/telemetry/jobusage"
)

// preflightLookupWait is shorter than the time that the leader allows for a preflight check.
const preflightLookupWait = 6 * time.Second

// Executor executes commands. Its methods must be called on the event loop.
type Executor struct {
	Node     string // node name
	Shepherd string // path of muster-shepherd, which switches to a job's user
	Loop     *loop.Loop
	Send     func(*pb.FromNode)
	Log      *slog.Logger
	Panics   *panics.Guard

	// The parts of the node that commands act on.
	Attempts  *attempt.Set
	Machine   *hardware.Machine
	Checks    *nodehealth.Checks
	Prober    *nodehealth.Prober
	Usage     *jobusage.Recorder
	Cache     *cache.Manager
	Outputs   *joboutput.Reader
	Progress  func(*pb.ProgressQuery) *pb.ProgressStatus
	Host      hostcheck.Host
	Level     *slog.LevelVar // nil if the level cannot be changed
	LogBuffer *logbuf.Log    // nil if no log is kept

	SinceVouch        func() time.Duration      // see lease.Provider
	Holds             func() *api.HostHeartbeat // nil if the node has no agent
	DiagnoseIsolation func() []api.HostProblem
	DiagnosePorts     func() []api.HostProblem
	// LocateOutput changes the paths of a request that lie in a job's private directories to those on the node.
	LocateOutput func(*pb.OutputRequest)
	// DiagnoseLosses returns what the node has removed for lack of room.
	DiagnoseLosses func(now time.Time) []api.HostProblem
	// DiagnoseName returns the problems with the host's own name.
	DiagnoseName func() []api.HostProblem

	recordingBundle sync.Mutex
	lastRebootMS    int64 // leader time (Unix ms) of the last reboot request acted on
}

// commandFunc executes a command from the leader and fills in the result.
type commandFunc func(*pb.NodeCommandResult) error

// Start executes a one-off command from the leader and sends the response. Commands that
// may take long run in the background.
func (x *Executor) Start(ctx context.Context, cmd *pb.NodeCommand) {
	respond := func(run commandFunc) {
		resp := &pb.NodeCommandResult{Id: cmd.Id}
		if err := x.Panics.Run("node command", func() error { return run(resp) }); err != nil {
			resp = &pb.NodeCommandResult{Id: cmd.Id, Error: link.Truncate(err.Error())}
		}
		if cmd.Id != 0 && ctx.Err() == nil {
			x.Send(&pb.FromNode{CommandResult: resp})
		}
	}
	if run := x.prepareSlowCommand(ctx, cmd); run != nil {
		x.Loop.Go(func() { respond(run) })
		return
	}
	respond(func(resp *pb.NodeCommandResult) error { return x.runQuickCommand(cmd, resp) })
}

// prepareSlowCommand returns the function that executes cmd outside the event loop, or nil if cmd is not
// such a command.
func (x *Executor) prepareSlowCommand(ctx context.Context, cmd *pb.NodeCommand) commandFunc {
	switch c := cmd.Command.(type) {
	case *pb.NodeCommand_HealthCheck:
		return func(*pb.NodeCommandResult) error {
			x.Checks.Program.Run(ctx)
			return nil
		}
	case *pb.NodeCommand_Preflight:
		return func(resp *pb.NodeCommandResult) error {
			_, err := x.Prober.Admit(ctx, c.Preflight, preflightLookupWait)
			if err == nil {
				err = x.Checks.Preflight(ctx, c.Preflight)
			}
			if err != nil {
				resp.Result = &pb.NodeCommandResult_PreflightFailure{PreflightFailure: link.Truncate(err.Error())}
			}
			return nil
		}
	case *pb.NodeCommand_FailureCheck:
		a, ok := x.Attempts.Find(c.FailureCheck.Attempt)
		isForOperator := c.FailureCheck.Attempt == nil
		holdsGPUs := isForOperator || ok && x.Machine.HoldsGPUs(a.Launch)
		failedAt := time.Now().Add(-time.Duration(c.FailureCheck.AgeMs) * time.Millisecond)
		return func(*pb.NodeCommandResult) error {
			x.Checks.Recheck(ctx, failedAt, holdsGPUs)
			if isForOperator {
				x.Checks.Reporter.SkipClearDelays()
			}
			x.Checks.FlushFindings(ctx)
			return nil
		}
	case *pb.NodeCommand_ResetGpu:
		end, err := x.Machine.BeginReset(c.ResetGpu.Device)
		return func(resp *pb.NodeCommandResult) error {
			if err == nil {
				defer end()
				err = x.resetGPU(ctx, c.ResetGpu.Device, c.ResetGpu.Services, time.Duration(c.ResetGpu.TimeoutMs)*time.Millisecond)
			}
			if err != nil {
				resp.Result = &pb.NodeCommandResult_ResetError{ResetError: link.Truncate(err.Error())}
			}
			return nil
		}
	case *pb.NodeCommand_Cache:
		return func(resp *pb.NodeCommandResult) error {
			resp.Result = &pb.NodeCommandResult_Cache{Cache: wire.Encode(nil, runCacheCommand(ctx, x.Cache, x.Node, c.Cache))}
			return nil
		}
	case *pb.NodeCommand_HostCheck:
		pmixIsDefault := x.Attempts.Settings.Programs.MPI == "pmix"
		return func(resp *pb.NodeCommandResult) error {
			report, err := x.checkHost(ctx, c.HostCheck, pmixIsDefault)
			resp.Result = &pb.NodeCommandResult_HostReport{HostReport: report}
			return err
		}
	case *pb.NodeCommand_Bundle:
		return func(resp *pb.NodeCommandResult) error {
			bundle, err := x.recordBundle(ctx)
			resp.Result = &pb.NodeCommandResult_Bundle{Bundle: bundle}
			return err
		}
	case *pb.NodeCommand_ReadOutput:
		return func(resp *pb.NodeCommandResult) error {
			x.LocateOutput(c.ReadOutput)
			chunk, err := x.Outputs.Read(ctx, c.ReadOutput)
			resp.Result = &pb.NodeCommandResult_Output{Output: chunk}
			return err
		}
	case *pb.NodeCommand_Activity:
		return x.prepareActivity(ctx, c.Activity)
	case *pb.NodeCommand_Inspect:
		return x.prepareInspection(ctx, c.Inspect)
	case *pb.NodeCommand_HangReport:
		return x.prepareHangReport(ctx, c.HangReport)
	}
	return nil
}

// runQuickCommand executes a command on the event loop.
func (x *Executor) runQuickCommand(cmd *pb.NodeCommand, resp *pb.NodeCommandResult) error {
	switch c := cmd.Command.(type) {
	case *pb.NodeCommand_Ping:
	case *pb.NodeCommand_LastVouch:
		resp.Result = &pb.NodeCommandResult_SinceVouchMs{SinceVouchMs: x.SinceVouch().Milliseconds()}
	case *pb.NodeCommand_ListHolds:
		if x.Holds == nil {
			return errors.New("this daemon has no agent")
		}
		resp.Result = &pb.NodeCommandResult_Holds{Holds: wire.Encode(nil, x.Holds())}
	case *pb.NodeCommand_LogLevel:
		if x.Level == nil {
			return errors.New("the log level of this daemon cannot be changed")
		}
		if err := x.Level.UnmarshalText([]byte(c.LogLevel)); err != nil {
			return fmt.Errorf("set log level: %w", err)
		}
	case *pb.NodeCommand_LogJob:
		log := &pb.LogLines{}
		if x.LogBuffer != nil {
			for _, l := range x.LogBuffer.Find("job", strconv.FormatUint(uint64(c.LogJob), 10)) {
				log.Lines = append(log.Lines, &pb.LogLine{AtMs: l.At.UnixMilli(), Text: l.Text})
			}
		}
		resp.Result = &pb.NodeCommandResult_Log{Log: log}
	case *pb.NodeCommand_ListGpus:
		readings := &api.GPUReadings{GPUs: x.Usage.Readings(x.Machine.Sampler.Latest(), x.Attempts.JobsWithDevices())}
		resp.Result = &pb.NodeCommandResult_Gpus{Gpus: wire.Encode(nil, readings)}
	case *pb.NodeCommand_UsageHistory:
		a, ok := x.Attempts.Find(c.UsageHistory)
		if !ok {
			break
		}
		if history := x.Usage.History(a.Key, x.Machine.Sampler.Latest(), a.Launch.GetResources().GetDevices(), time.Now()); history != nil {
			resp.Result = &pb.NodeCommandResult_UsageHistory{UsageHistory: history}
		}
	case *pb.NodeCommand_Transfer:
		if a, ok := x.Attempts.Find(c.Transfer); ok {
			if transfer := a.Hooks.Progress(); transfer != nil {
				resp.Result = &pb.NodeCommandResult_Transfer{Transfer: wire.Encode(nil, transfer)}
			}
		}
	case *pb.NodeCommand_Progress:
		resp.Result = &pb.NodeCommandResult_Progress{Progress: x.Progress(c.Progress)}
	case *pb.NodeCommand_ListSteps:
		resp.Result = &pb.NodeCommandResult_Steps{Steps: &pb.NodeSteps{Steps: x.listSteps()}}
	default:
		return errors.New("the command is unknown to Muster " + version.String() + "; upgrade the node")
	}
	return nil
}

// listSteps returns the steps running on this node, ordered by job, with each job's batch step
// first.
func (x *Executor) listSteps() []*pb.NodeStep {
	var out []*pb.NodeStep
	for _, a := range x.Attempts.List() {
		if a.Tracker == nil || !a.Status.Phase.IsActive() {
			continue
		}
		pids, err := a.Tracker.PIDs()
		if err != nil {
			x.Log.Warn("failed to list job processes", "job", a.Key.Job, "err", err)
			continue
		}
		out = append(out, groupByStep(a, x.Attempts.Steps.TaskProcesses(a.Key), pids)...)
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
func groupByStep(a attempt.Info, tasks []steps.TaskProcess, pids []int) []*pb.NodeStep {
	found := map[job.StepID]*pb.NodeStep{}
	step := func(id job.StepID) *pb.NodeStep {
		if found[id] == nil {
			found[id] = &pb.NodeStep{Attempt: a.Launch.Attempt, Step: uint32(id), Uid: a.Launch.Uid}
		}
		return found[id]
	}
	leaders := map[int]steps.TaskProcess{}
	for _, l := range tasks {
		leaders[l.PID] = l
	}
	if a.Launch.Batch {
		step(job.BatchStep).Processes = []*pb.Process{{Pid: uint32(a.PID), IsTask: true}}
	}
	for _, l := range leaders {
		s := step(l.Step)
		s.Processes = append(s.Processes, &pb.Process{Pid: uint32(l.PID), IsTask: true, Rank: l.Rank, LocalId: l.Local})
	}
	for _, s := range found {
		slices.SortFunc(s.Processes, func(a, b *pb.Process) int { return int(a.LocalId) - int(b.LocalId) })
	}
	for _, pid := range pids {
		if _, isLeader := leaders[pid]; isLeader || pid == a.PID {
			continue
		}
		sid, err := unix.Getsid(pid)
		if err != nil {
			continue // the process has exited
		}
		id := job.BatchStep
		if l, inTask := leaders[sid]; inTask {
			id = l.Step
		} else if !a.Launch.Batch {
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

// resetGPU resets a GPU that no job holds. It runs outside the event loop.
func (x *Executor) resetGPU(ctx context.Context, name string, services []string, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	x.Log.Warn("resetting GPU", "gpu", name)
	return x.Machine.Sampler.ResetGPU(ctx, name, services...)
}

// checkHost runs an encoded api.HostCheck for muster doctor, and returns the encoded report. It runs
// outside the event loop.
func (x *Executor) checkHost(ctx context.Context, encoded []byte, pmixIsDefault bool) ([]byte, error) {
	var request api.HostCheck
	if err := wire.Decode(encoded, &request); err != nil {
		return nil, err
	}
	host := x.Host
	host.ForeignGPUs = x.Machine.Sampler.Latest().ForeignGPUs
	report, err := host.Run(ctx, &request)
	if err != nil {
		return nil, err
	}
	report.Problems = append(report.Problems, x.Checks.Containers.Diagnose(ctx)...)
	report.Problems = append(report.Problems, x.DiagnosePorts()...)
	report.Problems = append(report.Problems, x.DiagnoseName()...)
	if err := x.Attempts.Steps.CheckPMIx(ctx, pmixIsDefault); err != nil {
		report.Problems = append(report.Problems, api.HostProblem{
			Check: hostcheck.CheckPrograms, IsError: pmixIsDefault, Text: "srun --mpi=pmix cannot start: " + err.Error(),
			Fix: "Install PMIx 4.1 or later (deb: libpmix2, rpm: pmix). If muster-pmix is missing, build Muster with libpmix-dev.",
		})
	}
	report.Problems = append(report.Problems, x.DiagnoseIsolation()...)
	report.Problems = append(report.Problems, x.DiagnoseLosses(time.Now())...)
	return wire.Encode(nil, report), nil
}
