package command

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"runtime"
	"strconv"
	"syscall"
	"time"

	"muster/api/pb"
	"muster/internal/capture"
	"muster/internal/siteprogram"
	"muster/noded/attempt"
	"muster/noded/attempt/launch"
	"muster/noded/host/cgroup"
	"muster/noded/shepherd"
)

// maxDumpBytes bounds the output of the stack dump program, before equal stacks are merged.
const maxDumpBytes = 1 << 20

// prepareInspection returns a function that collects the inspection of an attempt outside the event
// loop.
func (x *Executor) prepareInspection(ctx context.Context, req *pb.InspectionRequest) commandFunc {
	a, ok := x.Attempts.Find(req.Attempt)
	if !ok || !a.Status.Phase.IsActive() || a.Tracker == nil {
		return failNotRunning
	}
	tracker := a.Tracker
	tasks := map[int]taskID{}
	for _, t := range x.Attempts.Steps.TaskProcesses(a.Key) {
		tasks[t.PID] = taskID{Step: strconv.FormatUint(uint64(t.Step), 10), Rank: t.Rank}
	}
	return func(resp *pb.NodeCommandResult) error {
		pids, err := tracker.PIDs()
		if err != nil {
			return fmt.Errorf("list processes: %w", err)
		}
		list := listProcesses(pids, tasks)
		stacks := newStackSet(x.Node)
		stacks.addProcesses(ctx, list)
		if risk := dumpRisk(req, &a); risk != "" {
			stacks.add(fmt.Sprintf("[%s was not run, because %s]", req.Program, risk), nil)
		} else if req.Program != "" && len(list) > 0 {
			limit := time.Duration(req.TimeoutS)*time.Second + killTimeout
			dump, ok := abandonAfter(ctx, limit, func() stackDump { return x.dumpStacks(ctx, a.Launch, tracker, req, list) })
			if !ok {
				dump.remark = fmt.Sprintf("[%s has timed out and cannot be killed]", req.Program)
			}
			stacks.add(dump.remark, nil)
			stacks.addDump(dump.output, list)
		}
		resp.Result = &pb.NodeCommandResult_Inspection{Inspection: &pb.Inspection{Stacks: stacks.list(), Suspects: suspectProcesses(list)}}
		return nil
	}
}

// dumpMemoryMB is the memory that a stack dump program is expected to need at most.
const dumpMemoryMB = 256

// dumpRisk returns why the stack dump program could harm a job that is not known to be hung, or "".
func dumpRisk(req *pb.InspectionRequest, a *attempt.Info) string {
	if !req.IsHealthy || req.Program == "" {
		return ""
	}
	if a.Status.Deadlines.Suspended || a.Status.Fenced {
		return "the job is suspended"
	}
	resources := a.Launch.GetResources()
	_, sharesLimit := a.Tracker.(*cgroup.Job)
	sharesLimit = sharesLimit && !req.Privileged && resources.GetMemoryMb() > 0 && !resources.GetUnconstrainedMemory()
	if sharesLimit && a.Tracker.Stats().RSSKB>>10+dumpMemoryMB > resources.GetMemoryMb() {
		return fmt.Sprintf("it would count toward the job's memory limit, of which less than %d MiB are left", dumpMemoryMB)
	}
	return ""
}

func failNotRunning(*pb.NodeCommandResult) error {
	return errors.New("the job is not running on this node")
}

// killTimeout is how long a program may take to exit after it has been killed.
const killTimeout = 2 * time.Second

// abandonAfter returns the result of f, or false if f has not returned within limit or ctx is canceled.
// f waits for a process, which cannot be killed while it is stuck on a file server. Such a call must
// delay neither the job's recovery nor the shutdown of noded.
func abandonAfter[T any](ctx context.Context, limit time.Duration, f func() T) (result T, ok bool) {
	done := make(chan T, 1)
	go func() { done <- f() }()
	select {
	case result = <-done:
		return result, true
	case <-time.After(limit):
	case <-ctx.Done():
	}
	return result, false
}

// stackDump is the result of the stack dump program.
type stackDump struct {
	output string
	remark string // why the output is incomplete, or ""
}

// dumpStacks runs the site's stack dump program.
func (x *Executor) dumpStacks(ctx context.Context, l *pb.Launch, tracker launch.Tracker, req *pb.InspectionRequest, list []processState) stackDump {
	args := []string{req.Program}
	for _, process := range list {
		args = append(args, strconv.Itoa(process.PID))
	}
	runtime.LockOSThread() // Pdeathsig fires when the parent thread exits
	defer runtime.UnlockOSThread()
	if !req.Privileged {
		var cgroups []string
		if group, ok := tracker.(*cgroup.Job); ok { // the user can trace the process, so the job's limits must apply
			var err error
			if cgroups, err = group.ExternDirs(); err != nil {
				return stackDump{remark: fmt.Sprintf("[%s was not run: %v]", req.Program, err)}
			}
		}
		args = shepherd.AsUserArgs(x.Shepherd, l.Uid, l.Gid, l.Groups, args, cgroups...)
	}
	output := capture.Head{Max: maxDumpBytes}
	err := siteprogram.Run(ctx, time.Duration(req.TimeoutS)*time.Second, args, func(cmd *exec.Cmd) {
		cmd.Dir = "/"
		cmd.Env = []string{siteprogram.PathEnv(), "SLURMD_NODENAME=" + x.Node, "SLURM_JOB_USER=" + l.User,
			fmt.Sprintf("SLURM_JOB_ID=%d", l.Attempt.Job), fmt.Sprintf("SLURM_JOB_UID=%d", l.Uid)}
		cmd.Stdout = &output
		cmd.SysProcAttr.Pdeathsig = syscall.SIGKILL
	})
	dump := stackDump{output: string(output.Bytes)}
	if output.Truncated {
		dump.remark = fmt.Sprintf("[the output of %s is truncated]\n", req.Program)
	}
	if err != nil {
		x.Log.Warn("stack dump program failed", "job", l.Attempt.Job, "err", err)
		dump.remark += fmt.Sprintf("[%s failed: %v]", req.Program, err)
	}
	return dump
}

// reportWriteTimeout bounds the writing of a hang report.
const reportWriteTimeout = 3 * time.Second

// prepareHangReport returns a function that, outside the event loop, saves a hang report as the job's
// user and refers to it in the job's output.
func (x *Executor) prepareHangReport(ctx context.Context, report *pb.HangReport) commandFunc {
	a, ok := x.Attempts.Find(report.Attempt)
	if !ok || a.Launch.Progress == nil {
		return failNotRunning
	}
	return func(*pb.NodeCommandResult) error {
		l := a.Launch
		path := l.Progress.ReportFile
		err, ok := abandonAfter(ctx, reportWriteTimeout+killTimeout, func() error { return x.writeAsUser(ctx, l, path, report.Text) })
		if !ok {
			err = errors.New("the file system does not respond")
		}
		line := fmt.Sprintf("%s; see %s", report.Summary, path)
		if err != nil {
			line = fmt.Sprintf("%s; failed to save the process states: %v", report.Summary, err)
		}
		// The line precedes the termination that follows the response.
		x.Loop.Call(ctx, func() { x.Attempts.Notify(&pb.Notice{Attempt: l.Attempt, Text: line}) })
		return nil
	}
}

// writeAsUser writes a file with the identity of the user of l.
func (x *Executor) writeAsUser(ctx context.Context, l *pb.Launch, path string, content []byte) error {
	args := shepherd.HelperArgs(x.Shepherd, shepherd.WriteFileCommand, l.Uid, l.Gid, l.Groups)
	return siteprogram.Run(ctx, reportWriteTimeout, args, func(cmd *exec.Cmd) {
		cmd.Dir = "/"
		cmd.Env = []string{}
		cmd.Stdin = bytes.NewReader(append([]byte(path+"\x00"), content...))
	})
}
