package steps

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"muster/api"
	"muster/internal/hostlist"
	"muster/job"
	"muster/slurm"
	"muster/slurm/opt"
)

// label returns the step's ID as messages show it: StepId=JOB.STEP.
func (s *stepRunner) label() string {
	return fmt.Sprintf("StepId=%d.%s", s.grant.Job, slurm.StepName(s.grant.Step))
}

// abort kills all tasks immediately.
func (s *stepRunner) abort() {
	s.reportAbort()
	s.kill(api.EndKilled)
}

// kill sends SIGKILL to all tasks, now and after every reconnection. reason is a value of api.StepInput.EndReason, or 0.
func (s *stepRunner) kill(reason uint8) {
	s.terminating.Store(true)
	s.killed.Store(true)
	s.send(&api.StepInput{Signal: uint8(syscall.SIGKILL), EndReason: reason})
}

// reportAbort prints that the step is being aborted, at most once. An abort of sattach does not affect the step.
func (s *stepRunner) reportAbort() {
	if !s.grant.Attach && !s.abortReported.Swap(true) {
		s.exits.flush(s.cmd.In)
		s.cmd.infof("Job step aborted: Waiting up to %d seconds for job step to finish.", s.abortTimeout()/time.Second)
	}
}

// terminateAfterFailure terminates the remaining tasks after one has failed (-K in srun(1)): with
// SIGTERM, and with SIGKILL after the cluster's KillWait.
func (s *stepRunner) terminateAfterFailure() {
	s.exits.flush(s.cmd.In)
	s.cmd.infof("Terminating %s", s.label())
	s.terminating.Store(true)
	// After an abort the tasks already got SIGTERM, and a second one could interrupt them while
	// they save their work.
	if !s.abortReported.Load() {
		s.send(&api.StepInput{Signal: 15, EndReason: api.EndTaskFailed})
	}
	time.AfterFunc(time.Duration(s.grant.KillWait)*time.Second, func() {
		if s.isActive() {
			s.kill(0)
		}
	})
}

// isActive reports whether any task of the step may still be running.
func (s *stepRunner) isActive() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.exited) < int(s.grant.Tasks) && slices.ContainsFunc(s.resume.nodes, func(n api.NodeResume) bool { return !n.Done })
}

// applyDefaults sets the options that decide when a step is terminated to the cluster's defaults,
// unless they were given.
func (s *stepRunner) applyDefaults() {
	o := s.cmd.opts
	if o.Step.KillOnBadExit == "" && s.grant.KillOnBadExit {
		o.Step.KillOnBadExit = "1"
	}
	if o.SetFrom("wait") == opt.Unset {
		o.Step.Wait = s.grant.WaitTime
	}
	if o.Job.OOMKillStep == job.Default && s.grant.OOMKillStep {
		o.Job.OOMKillStep = job.Yes
	}
}

// ranOutOfMemory reports whether a process of the step was killed for exceeding its memory limit.
func (s *stepRunner) ranOutOfMemory() bool { return s.resume.end.Signal == job.OOMSignal }

// taskExited applies --kill-on-bad-exit, --oom-kill-step and --wait, which act across all
// components.
func (app *application) taskExited(s *stepRunner, x *api.TaskExit) {
	app.mu.Lock()
	defer app.mu.Unlock()
	app.maxStatus = max(app.maxStatus, int(x.Status))
	stepOpts := &s.cmd.opts.Step
	failed := (x.Status != 0 || x.Signal != 0) && !s.hasSavedCheckpoint(x)
	switch {
	case s.start.OOMKillStep && x.Signal == job.OOMSignal:
		app.terminate((*stepRunner).abort)
	case failed && stepOpts.KillOnBadExit != "" && stepOpts.KillOnBadExit != "0":
		app.terminate((*stepRunner).terminateAfterFailure)
	case stepOpts.Wait > 0:
		app.waitTimer.Do(func() {
			time.AfterFunc(time.Duration(stepOpts.Wait)*time.Second, func() {
				app.mu.Lock()
				defer app.mu.Unlock()
				app.terminate((*stepRunner).terminateAfterWait)
			})
		})
	}
	if s.mpiType() != "" {
		app.clients.exit(s.start.TaskOffset+x.Task, failed && stepOpts.KillOnBadExit == "")
		app.terminateIfMPIFailed()
	}
}

// hasSavedCheckpoint reports whether a task has exited with job.ExitSaved after a checkpoint warning.
// Such an exit is not a failure, and the other tasks may still be saving.
func (s *stepRunner) hasSavedCheckpoint(x *api.TaskExit) bool {
	if x.Status != job.ExitSaved {
		return false
	}
	file, _ := s.cmd.In.Getenv(job.CheckpointFileVariable)
	_, err := os.Stat(file)
	return err == nil
}

// terminate calls end for every active step and marks the application as aborted, so that steps
// launched later are aborted too. The caller must hold the lock.
func (app *application) terminate(end func(*stepRunner)) {
	if app.aborted {
		return
	}
	app.aborted = true
	app.terminateChildren()
	for _, s := range app.steps {
		if s.isActive() && !s.terminating.Load() {
			end(s)
		}
	}
}

// jobResult returns the exit code and signal to record for a job that consisted of the
// application. code is srun's exit code, which does not tell all outcomes apart. app may be nil.
func (app *application) jobResult(code int) (exitCode uint32, signal uint8) {
	var steps []*stepRunner
	maxStatus := 0
	if app != nil {
		app.mu.Lock()
		defer app.mu.Unlock()
		steps = app.steps
		maxStatus = app.maxStatus
	}
	switch {
	case slices.ContainsFunc(steps, (*stepRunner).ranOutOfMemory):
		return 0, job.OOMSignal
	case maxStatus == 0 && code != 0 && slices.ContainsFunc(steps, func(s *stepRunner) bool { return s.start.NoKill && len(s.failedNodes) > 0 }):
		return 0, uint8(syscall.SIGKILL) // the lost tasks count as killed
	case code > 128 && code != maxStatus:
		return 0, uint8(code - 128)
	}
	return uint32(code), 0
}

// terminateAfterWait kills the tasks that are still running when the --wait time after the first
// task's exit has passed.
func (s *stepRunner) terminateAfterWait() {
	s.cmd.infof("First task exited %ds ago", s.cmd.opts.Step.Wait)
	s.printTaskStates()
	s.cmd.infof("Terminating %s", s.label())
	s.abort()
}

// printTaskStates prints which tasks are running and which have exited.
func (s *stepRunner) printTaskStates() {
	s.mu.Lock()
	var running, exited []uint32
	for rank := range s.grant.Tasks {
		if s.exited[rank] {
			exited = append(exited, s.start.TaskOffset+rank)
		} else {
			running = append(running, s.start.TaskOffset+rank)
		}
	}
	s.mu.Unlock()
	for _, l := range []struct {
		tasks []uint32
		state string
	}{{running, "running"}, {exited, "exited"}} {
		if len(l.tasks) > 0 {
			s.cmd.infof("%s %s: %s", s.label(), formatTasks(l.tasks), l.state)
		}
	}
}

// formatTasks formats ranks for a message, as in "task 3" or "tasks 0-1,5".
func formatTasks(tasks []uint32) string {
	word := "task "
	if len(tasks) > 1 {
		word = "tasks "
	}
	return word + strings.Trim(formatRanks(tasks), "[]")
}

// formatRanks formats ranks in host list notation, as in "3" or "[0-1,5]".
func formatRanks(tasks []uint32) string {
	names := make([]string, len(tasks))
	for i, t := range slices.Sorted(slices.Values(tasks)) {
		names[i] = strconv.FormatUint(uint64(t), 10)
	}
	return hostlist.Compress(names)
}

// isVerbose reports whether -v was given.
func (s *stepRunner) isVerbose() bool { return s.cmd.opts.Client.Verbose > 0 }

// printLaunch prints which tasks are launched on which nodes, if -v was given.
func (s *stepRunner) printLaunch() {
	if !s.isVerbose() {
		return
	}
	g := s.grant
	names := make([]string, len(g.Nodes))
	cpus := make([]uint32, len(g.Nodes))
	for i, n := range g.Nodes {
		names[i] = n.Name
		cpus[i] = n.CPUs
	}
	s.cmd.infof("jobid %d: nodes(%d):`%s', cpu counts: %s", g.Job, len(g.Nodes), hostlist.Compress(names), formatCPUCounts(cpus))
	bound := "(null type)"
	if b := s.cmd.opts.Step.CPUBind; b != nil && b.Type() != "" {
		bound = strings.TrimSuffix(b.Type(), ":")
	}
	s.cmd.infof("CpuBindType=%s", bound)
	for _, n := range g.Nodes {
		s.cmd.infof("launching %s on host %s, %d tasks: %s", s.label(), n.Name, len(n.Tasks), formatRanks(n.Tasks))
	}
}

// formatCPUCounts run-length encodes CPU counts, as in "4(x1),1(x2)".
func formatCPUCounts(counts []uint32) string {
	var parts []string
	for i := 0; i < len(counts); {
		k := i
		for k < len(counts) && counts[k] == counts[i] {
			k++
		}
		parts = append(parts, fmt.Sprintf("%d(x%d)", counts[i], k-i))
		i = k
	}
	return strings.Join(parts, ",")
}

// taskStarted counts a started task and, with -v, prints a message once all tasks of its node have
// started.
func (s *stepRunner) taskStarted(node uint32) {
	if !s.isVerbose() || int(node) >= len(s.started) {
		return
	}
	s.started[node]++
	if s.started[node] == len(s.grant.Nodes[node].Tasks) {
		s.cmd.infof("Node %s, %d tasks started", s.grant.Nodes[node].Name, s.started[node])
	}
}

// reportFinish prints the pending exit messages, and a final message if SIGTERM or SIGKILL ended
// the step.
func (s *stepRunner) reportFinish() {
	s.exits.flush(s.cmd.In)
	isRecovering := len(s.failedNodes) > 0 && s.grant.OnNodeFail != job.NodeFailDefault
	if (s.exitCode == 128+15 || s.exitCode == 128+9) && !s.abortReported.Load() && !isRecovering {
		s.cmd.infof("Force Terminated %s", s.label())
	}
}
