package steps

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"muster/api"
	"muster/cmd/slurm/submit"
	"muster/internal/rlimit"
	"muster/internal/x11"
	"muster/job"
	"muster/job/failure"
	"muster/slurm"
	"muster/slurm/opt"
)

// stepRunner is srun's side of one step: it launches the tasks, relays their input and output and
// collects their exit codes.
type stepRunner struct {
	cmd              *StepCommand
	start            *api.StepStart
	grant            *api.Grant
	taskNodes        map[uint32]uint32 // index into grant.Nodes, by rank
	stream           *api.StepStream
	input            io.Reader // nil if srun forwards no input
	stdout           io.Writer
	stderr           io.Writer
	taskFilter       [2]int64             // task whose stdout and stderr are shown; -1 means all
	labelWidth       int                  // digits of the rank in a --label prefix
	partial          map[streamKey][]byte // incomplete last line of each stream
	received         map[streamKey]uint64 // bytes received on each stream
	exitCode         int                  // highest exit code
	failedNodes      map[uint32]bool      // nodes whose failure has been reported
	detached         bool                 // the parent srun of an asynchronous step has its ID
	numExited        uint32               // number of tasks that have exited
	terminating      atomic.Bool          // the step was told to terminate
	killed           atomic.Bool          // the tasks were sent SIGKILL
	isQuiet          atomic.Bool          // see api.StepEvent.Quiet
	abortReported    atomic.Bool          // the abort message was printed
	abortOnLoss      sync.Once            // or each lost node would cause a message to all
	started          []int                // started tasks per node, counted only with -v
	exited           map[uint32]bool      // tasks that have exited
	exits            exitReporter
	app              *application // the application that the step belongs to
	mayHaveSuccessor bool         // another step may follow in this process
	environ          []string     // srun's environment, with the job's variables
	reportedExits    []string     // exit messages that are not to be repeated
	resume           resumeState
	diagnoser        *diagnoser             // nil unless the step is launched again after a node failure
	nodeExitCodes    []int                  // highest exit code by node
	tunnels          map[uint32]*x11.Tunnel // by index of the nodes that get a display

	wait atomic.Pointer[api.StepWait] // the latest that was reported

	restoreTerminal func() // nil unless srun's terminal is in raw mode

	libraryDir string          // directory of copied libraries on the nodes, or ""
	request    api.StepRequest // zero for the hidden steps of sbcast
	record     *api.JobRecord  // the component's job; set only by createGroupSteps
	layout     *hetLayout      // nil unless the job is heterogeneous

	labeled [2]string           // per-task file patterns that srun writes, because of --label
	files   map[string]*os.File // open files for those patterns, by path

	sendMu   sync.Mutex // serializes sends on stream
	inputBuf inputBuffer
	mu       sync.Mutex // guards exited, and nodes, lostAt and unreachable of resume
}

// streamKey identifies the standard output or standard error of one task.
type streamKey struct {
	task   uint32
	stderr bool
}

// prepare fills in the launch request and opens the tasks' input and output.
func (s *stepRunner) prepare(environ []string) error {
	s.environ = environ
	o := s.cmd.opts
	in := s.cmd.In
	b := &s.cmd.opts.Job.Batch
	s.partial = map[streamKey][]byte{}
	s.received = map[streamKey]uint64{}
	s.resume = resumeState{nodes: make([]api.NodeResume, len(s.grant.Nodes)), unacked: make([]int, len(s.grant.Nodes))}
	s.resume.unreachable = map[uint32]bool{}
	s.resume.succeeded = map[uint32]int{}
	s.taskNodes = make(map[uint32]uint32, s.grant.Tasks)
	for i := range s.grant.Nodes {
		for _, rank := range s.grant.Nodes[i].Tasks {
			s.taskNodes[rank] = uint32(i)
		}
	}
	s.exited = map[uint32]bool{}
	s.failedNodes = map[uint32]bool{}
	s.started = make([]int, len(s.grant.Nodes))
	s.nodeExitCodes = make([]int, len(s.grant.Nodes))
	s.labelWidth = len(strconv.FormatUint(uint64(max(1, s.grant.Tasks, s.start.TotalTasks)-1), 10))
	st := s.start
	files := s.cmd.stepFiles(environ)
	st.Dir = files.Dir
	st.JobName = files.JobName
	st.ArrayJob = files.ArrayJob
	st.ArrayTask = files.ArrayTask
	st.Umask = submit.Umask(in)
	info := &s.grant.JobInfo
	openMode := cmp.Or(b.Append, info.Append)
	st.Append = openMode == job.Yes || s.cmd.restarts.count > 0
	st.SharesOutput = info.Submission != nil && openMode == job.Default && !st.Append
	st.RequiresDir = info.Submission != nil && b.WorkDir != ""
	st.Terminal = o.Step.Terminal && !s.cmd.terminalTaken && checkTerminal(in)
	st.Unbuffered = o.Step.Unbuffered
	st.WaitForChildren = o.Step.WaitChildren
	st.IsSpared = o.Step.IsSpared
	if st.IsSpared && info.Submission == nil {
		return errors.New("--no-checkpoint-signal needs cluster version 2 on the job's nodes; ask an administrator to finish the upgrade")
	}
	st.KillOnBadExit = o.Step.KillOnBadExit != "" && o.Step.KillOnBadExit != "0"
	st.OOMKillStep = o.Job.OOMKillStep == job.Yes
	st.Dist = o.Job.Placement.Dist
	st.TaskProlog = o.Step.TaskProlog
	st.TaskEpilog = o.Step.TaskEpilog
	st.Container = o.Job.Container
	st.MPI = s.mpiType()
	outlivesNodes := o.Job.NoKill && s.grant.OnNodeFail != job.NodeFailRestartStep || s.grant.OnNodeFail == job.NodeFailContinue
	st.NoKill = outlivesNodes && st.MPI == "" // MPI ranks would wait for the lost ones
	st.ShareDevices = opt.AllowsTaskSharing(o.Job.GRES.Flags)
	if b := o.Step.CPUBind; b != nil {
		st.CPUBind = b.String()
	}
	if b := o.Step.MemBind; b != nil {
		st.MemBind = b.String()
	}
	if o.Step.Interactive { // binding and MPI options are meant for the steps that the shell starts
		st.CPUBind = "none"
		st.MemBind = ""
		st.MPI = ""
	}
	s.prepareX11()
	names, err := slurm.PropagatedLimits(o.Client.Propagate)
	if err != nil {
		return err
	}
	if o.Client.Propagate == "" {
		names = slices.DeleteFunc(names, func(name string) bool { return slurm.ExceptsLimit(s.grant.PropagateExcept, name) })
	}
	if st.Limits, err = slurm.ReadLimits(names, rlimit.Soft); err != nil {
		return err
	}
	if st.Env, err = s.environment(environ); err != nil {
		return err
	}
	if err := s.openInput(b.Stdin); err != nil {
		return err
	}
	return s.openOutputs(b.Stdout, b.Stderr)
}

// abortLaunch prints why the step's tasks cannot be launched, and ends the step with that cause for muster why.
func (s *stepRunner) abortLaunch(cause error) {
	s.cmd.In.Errorf("%v", cause)
	first := &job.Failure{
		Task: s.start.TaskOffset, At: job.Time(time.Now().UnixMilli()), ExitCode: 1,
		Finding: job.Finding{Signature: failure.LaunchFailed, Line: "srun: error: " + cause.Error()},
	}
	end := &api.StepEndRequest{Job: s.grant.Job, Attempt: s.grant.Attempt, Step: s.grant.Step, Signal: uint8(syscall.SIGKILL), Failure: first}
	_ = api.MethodStepEnd.Invoke(s.cmd.Client, end, &api.StepEndReply{}) // otherwise the agent ends the step when srun exits
}

// run launches the tasks, relays their input and output until all have exited, and returns the
// exit code.
func (s *stepRunner) run() int {
	in := s.cmd.In
	if s.start.Terminal {
		s.restoreTerminal = s.makeTerminalRaw()
		defer s.restoreTerminal()
		if s.input != nil {
			s.input = interruptReader{s.input, s.isCutOff}
		}
	}
	signals := s.catchUserSignals()
	if err := s.app.launch(s); err != nil {
		signal.Stop(signals)
		in.Errorf("%v", err)
		return 1
	}
	stop := s.watchSignals(signals)
	defer stop()
	defer s.reportFinish()
	s.printLaunch()
	s.startInput()
	defer s.watchWaits()()
	for {
		var e api.StepEvent
		more, err := s.stream.Next(&e)
		if err != nil && s.reconnect(err) {
			continue
		}
		if err != nil {
			in.Errorf("StepId=%d.%d: %v", s.grant.Job, s.grant.Step, err)
			return max(s.exitCode, 1)
		}
		if !more {
			break
		}
		s.handleEvent(&e)
	}
	for k := range s.partial {
		s.flushPartialLine(k)
	}
	if code, ok := s.survivorsExitCode(); ok {
		return code
	}
	unfinished := s.numExited < s.grant.Tasks && s.exitCode == 0
	if unfinished || len(s.failedNodes) > 0 || s.ranOutOfMemory() { // Slurm's srun exits with 1 for these
		return 1
	}
	return s.exitCode
}

// handleEvent processes one event from a node.
func (s *stepRunner) handleEvent(e *api.StepEvent) {
	name := ""
	if int(e.Node) < len(s.grant.Nodes) {
		name = s.grant.Nodes[e.Node].Name
		s.recordEvent(e)
		s.inputBuf.update(e)
		s.handleX11Event(e)
	}
	if s.app != nil && (e.Started != nil || e.Exit != nil || e.Done || e.Lost != "") {
		s.app.nodeLaunched(s.start.NodeOffset + e.Node)
	}
	switch {
	case e.Output != nil:
		s.handleOutput(e.Output)
	case e.Exit != nil:
		s.handleExit(name, e.Node, e.Exit)
	case e.Lost != "":
		if s.grant.Attach {
			s.cmd.In.Errorf("cannot follow the step on %s: %s; if the step still runs, start sattach again", name, e.Lost)
		} else {
			s.cmd.In.Errorf("Node failure on %s: %s", name, e.Lost)
		}
		s.failedNodes[e.Node] = true
		s.diagnoser.recordFailure()
		if !s.start.NoKill {
			s.abortOnLoss.Do(s.abort)
		}
	case e.NodeFailed: // the agent kills the step
		if !s.failedNodes[e.Node] {
			s.cmd.In.Errorf("Node failure on %s", name)
		}
		s.failedNodes[e.Node] = true
		s.diagnoser.recordFailure()
	case e.Started != nil:
		s.taskStarted(e.Node)
	case e.Notice != "" && s.grant.Attach: // about sattach's input; the first stands for all tasks
		s.inputBuf.warning.Do(func() { s.cmd.infof("warning: %s", e.Notice) })
	case e.Notice != "" && e.Seq == 0: // from the agent, about this step
		s.cmd.infof("%s", e.Notice)
	case e.Notice != "":
		if s.cmd.allocated { // otherwise the allocation's owner prints it
			fmt.Fprintf(s.cmd.In.Stderr, "srun: %s\n", e.Notice)
		}
	case e.Fence != nil:
		s.app.handleFence(s.start.NodeOffset+e.Node, e.Fence)
	case e.Terminating && e.Quiet:
		s.diagnoser.cancel()
		s.isQuiet.Store(true)
		s.abortReported.Store(true)
	case e.Terminating:
		s.diagnoser.cancel()
		s.reportAbort()
	case e.Done:
		s.app.nodeDone(s.start.NodeOffset + e.Node)
	case e.Reconnected:
		if e.Node == s.taskNodes[0] {
			s.sendTerminalSize()
		}
		s.app.resendResults(s, e.Node)
		s.sendWait(api.Destination{Node: e.Node})
	}
}

// handleExit records a task's exit and queues a message if it failed or -v was given.
func (s *stepRunner) handleExit(node string, nodeIndex uint32, x *api.TaskExit) {
	s.mu.Lock()
	s.exited[x.Task] = true
	s.resume.end.Add(nodeIndex, x)
	if x.Status == 0 && x.Signal == 0 && int(nodeIndex) < len(s.grant.Nodes) {
		s.resume.succeeded[nodeIndex]++
		if s.resume.succeeded[nodeIndex] == len(s.grant.Nodes[nodeIndex].Tasks) {
			s.resume.end.SucceededOn = append(s.resume.end.SucceededOn, nodeIndex)
		}
	}
	s.mu.Unlock()
	s.numExited++
	line := exitLine{node: node, step: s.label(), tasks: []uint32{x.Task}, status: x.Status<<8 | uint32(x.Signal)}
	code := int(x.Status)
	switch {
	case x.Failure != "":
		s.cmd.In.Errorf("task %d launch failed: %s", x.Task, x.Failure)
	case x.Signal != 0:
		code = 128 + int(x.Signal)
		line.text = slurm.DescribeSignal(x.Signal)
		if x.Signal == job.OOMSignal {
			line.text = "Out Of Memory"
		}
	case code != 0:
		line.text = fmt.Sprintf("Exited with exit code %d", code)
	}
	if !s.grant.Hidden {
		hasSaved := code == job.ExitSaved && s.cmd.In.Env(job.CheckpointFileVariable) != ""
		newFailure := line.text != "" && !s.isQuiet.Load() && !hasSaved && !s.isRepeatedExit(line.text)
		if newFailure || s.isVerbose() && x.Failure == "" {
			s.exits.add(s.cmd.In, line, s.isVerbose())
		}
	}
	s.exitCode = max(s.exitCode, code)
	if int(nodeIndex) < len(s.nodeExitCodes) {
		s.nodeExitCodes[nodeIndex] = max(s.nodeExitCodes[nodeIndex], code)
	}
	s.diagnoser.recordExit(x)
	if s.app != nil {
		s.app.taskExited(s, x)
	}
}

// isRepeatedExit records an exit message and reports whether it is a repeat that
// SLURM_SRUN_REDUCE_TASK_EXIT_MSG suppresses. See srun(1).
func (s *stepRunner) isRepeatedExit(text string) bool {
	if v := s.cmd.In.Env("SLURM_SRUN_REDUCE_TASK_EXIT_MSG"); v == "" || v == "0" {
		return false
	}
	repeated := slices.Contains(s.reportedExits, text)
	if !repeated {
		s.reportedExits = append(s.reportedExits, text)
	}
	return repeated
}
