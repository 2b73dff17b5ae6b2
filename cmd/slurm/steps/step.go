package steps

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"muster/api"
	"muster/api/slurm"
	"muster/api/slurm/env"
	"muster/api/slurm/opt"
	"muster/cmd/slurm/cli"
	"muster/cmd/slurm/submit"
	"muster/internal/hostlist"
	"muster/job"
)

// stepRunner is srun's side of one step: it launches the tasks, relays their input and output and
// collects their exit codes.
type stepIO struct {
	c         *StepCommand
	start     *api.StepStart
	grant     *api.Grant
	stream    *api.StepStream
	input     io.Reader // nil if srun forwards no input
	out       io.Writer
	err       io.Writer
	only      [2]int64           // task whose stdout and stderr are shown; -1 means all
	width     int                // digits of the rank in a --label prefix
	parts     map[partKey][]byte // incomplete last line of each stream
	had       map[partKey]uint64 // bytes received on each stream
	code      int                // highest exit code
	ended     uint32             // number of tasks that have exited
	ending    atomic.Bool        // the step was told to terminate
	abortSaid atomic.Bool        // the abort message was printed
	running   []int              // started tasks per node, counted only with -v
	over      map[uint32]bool    // tasks that have exited
	exits     exitLines
	program   *program // the application that the step belongs to
	first     bool     // another step may follow in this process
	environ   []string // srun's environment, with the job's variables
	said      []string // exit messages that are not to be repeated
	back      resumption

	libraries string         // directory of copied libraries on the nodes, or ""
	noDevices bool           // the step uses none of the job's GRES
	record    *api.JobRecord // the component's job; set only by createGroupSteps
	spread    *spread        // nil unless the job is heterogeneous

	labelled [2]string           // per-task file patterns that srun writes, because of --label
	files    map[string]*os.File // open files for those patterns, by path

	sending sync.Mutex // serializes sends on stream
	input0  sentInput
	window  chan struct{} // signals input progress to forwardInput
	mu      sync.Mutex    // guards resume.nodes, resume.widened and exited
}

// streamKey identifies the standard output or standard error of one task.
type partKey struct {
	task  uint32
	error bool
}

// prepare fills in the launch request and opens the tasks' input and output.
func (s *stepIO) prepare(environ []string) error {
	s.start.Known, environ = known(environ)
	s.environ = environ
	o := s.c.o
	in := s.c.In
	b := &s.c.o.Job.Batch
	s.parts = map[partKey][]byte{}
	s.had = map[partKey]uint64{}
	s.window = make(chan struct{}, 1)
	s.back = resumption{nodes: make([]api.NodeResume, len(s.grant.Nodes)), unconfirmed: make([]int, len(s.grant.Nodes))}
	s.back.widened = make([]bool, len(s.grant.Nodes))
	s.over = map[uint32]bool{}
	s.running = make([]int, len(s.grant.Nodes))
	s.width = len(strconv.FormatUint(uint64(max(1, s.grant.Tasks, s.start.All)-1), 10))
	st := s.start
	st.Dir = in.Dir
	if b.WorkDir != "" {
		st.Dir = b.WorkDir
	}
	st.Umask = submit.Umask(in)
	st.Append = b.Append == job.Yes
	st.JobName = variable(environ, "SLURM_JOB_NAME")
	st.Terminal = o.Step.Terminal && !s.c.terminalTaken && ownTerminal(in)
	st.Unbuffered = o.Step.Unbuffered
	st.WaitForChildren = o.Step.WaitChildren
	st.KillOnBadExit = o.Step.KillOnBad != "" && o.Step.KillOnBad != "0"
	st.Dist = o.Job.Place.Dist
	st.CPUsPerTask = uint32(o.Job.Size.CPUsPerTask)
	st.TaskProlog = o.Step.TaskProlog
	st.TaskEpilog = o.Step.TaskEpilog
	st.MPI = s.mpi()
	st.Width = o.Step.TreeWidth
	st.OneThread = o.Job.Size.ThreadsPerCore == 1 && o.WasSet("threads-per-core")|o.WasSet("hint") == opt.FromCommandLine
	st.ShareDevices = opt.SharesDevices(o.Job.Gres.Flags)
	if b := o.Step.CPUBind; b != nil {
		st.CPUBind = b.String()
	}
	if b := o.Step.MemBind; b != nil {
		st.MemBind = b.String()
	}
	if id, err := strconv.ParseUint(in.Env("SLURM_ARRAY_JOB_ID"), 10, 32); err == nil {
		task, _ := strconv.ParseUint(in.Env("SLURM_ARRAY_TASK_ID"), 10, 32)
		st.ArrayJob = job.ID(id)
		st.ArrayTask = uint32(task)
	}
	names, err := slurm.PropagatedLimits(o.Client.Propagate)
	if err != nil {
		return err
	}
	if st.Limits, err = slurm.ReadLimits(names, submit.SoftLimit); err != nil {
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

// environment returns the environment common to all tasks: srun's own, filtered by --export, plus
// the step's variables.
func (s *stepIO) environment(environ []string) ([]byte, error) {
	export, err := slurm.ParseExport(s.c.o.Job.Batch.Export)
	if err != nil {
		return nil, err
	}
	vars := env.StepExport(export, environ)
	g := s.grant
	nodes := make([]string, len(g.Nodes))
	tasks := make([]uint32, len(g.Nodes))
	for i, n := range g.Nodes {
		nodes[i] = n.Name
		tasks[i] = uint32(len(n.Tasks))
	}
	if s.spread != nil {
		nodes = s.spread.nodes
		tasks = s.spread.tasks
	}
	jobID := g.Job
	if s.start.Leader != 0 {
		jobID = s.start.Leader
	}
	id := strconv.FormatUint(uint64(jobID), 10)
	step := strconv.FormatUint(uint64(g.Step), 10)
	count := strconv.FormatUint(uint64(max(g.Tasks, s.start.All)), 10)
	list := hostlist.Compress(nodes)
	perNode := env.CompressCounts(tasks)
	number := strconv.Itoa(len(nodes))
	set := []string{
		"SLURM_JOB_ID=" + id, "SLURM_JOBID=" + id, "SLURM_STEP_ID=" + step, "SLURM_STEPID=" + step,
		"SLURM_NTASKS=" + count, "SLURM_NPROCS=" + count, "SLURM_STEP_NUM_TASKS=" + count, "SLURM_STEP_NUM_NODES=" + number,
		"SLURM_STEP_NODELIST=" + list, "SLURM_STEP_TASKS_PER_NODE=" + perNode, "SLURM_NNODES=" + number,
		"SLURM_NODELIST=" + list, "SLURM_TASKS_PER_NODE=" + perNode,
		fmt.Sprintf("SLURM_UMASK=%04o", s.start.Umask), "SLURM_SUBMIT_DIR=" + s.c.In.Dir,
		"SLURM_STEP_LAUNCHER_PORT=0", "SLURM_SRUN_COMM_PORT=0",
	}
	if host, err := os.Hostname(); err == nil {
		set = append(set, "SLURM_SUBMIT_HOST="+host)
	}
	switch {
	case s.c.o.WasSet("job-name") == opt.FromCommandLine:
		set = append(set, "SLURM_JOB_NAME="+s.c.o.Job.Name)
	case len(s.c.args) > 0 && variable(environ, "SLURM_JOB_NAME") == "": // srun was started outside the job, with --jobid
		set = append(set, "SLURM_JOB_NAME="+filepath.Base(s.c.args[0]))
	}
	if s.spread != nil {
		set = append(set, "SLURM_JOB_NODELIST="+list, "SLURM_JOB_NUM_NODES="+number, "SLURM_JOB_CPUS_PER_NODE="+env.CompressCounts(s.spread.cpus))
	}
	set = append(set, s.c.placement(max(g.Tasks, s.start.All), len(nodes))...)
	if s.c.o.Step.KeepCounts {
		for _, name := range []string{"SLURM_NNODES", "SLURM_JOB_NUM_NODES", "SLURM_NTASKS", "SLURM_NPROCS"} {
			if v := s.c.In.Env(name); v != "" {
				set = append(set, name+"="+v)
			}
		}
	}
	if g.Ports.Count > 0 {
		set = append(set, "SLURM_STEP_RESV_PORTS="+g.Ports.String())
	}
	if s.libraries != "" {
		path := s.libraries
		if had := variable(vars, "LD_LIBRARY_PATH"); had != "" {
			path += ":" + had
		}
		set = append(set, "LD_LIBRARY_PATH="+path)
	}
	if s.noDevices { // hide the batch script's GRES variables from the step
		vars = slices.DeleteFunc(slices.Clone(vars), func(entry string) bool {
			name, _, _ := strings.Cut(entry, "=")
			return env.NamesDevices(name)
		})
	}
	return env.SetEnvironment(vars, set), nil
}

// run launches the tasks, relays their input and output until all have exited, and returns the
// exit code.
func (s *stepIO) run() int {
	in := s.c.In
	if s.start.Terminal {
		restore := s.rawTerminal()
		defer restore()
	}
	var err error
	if s.stream, err = s.c.Client.Run(s.start); err != nil {
		in.Errorf("%v", err)
		return 1
	}
	s.program.join(s)
	stop := s.watchSignals()
	defer stop()
	defer s.finish()
	s.sayLaunch()
	if s.start.Stdin == "" {
		go s.feed()
	}
	for {
		var e api.StepEvent
		more, err := s.stream.Next(&e)
		if err != nil && s.comeBack(err) {
			continue
		}
		if err != nil {
			in.Errorf("StepId=%d.%d: %v", s.grant.Job, s.grant.Step, err)
			return max(s.code, 1)
		}
		if !more {
			break
		}
		s.event(&e)
	}
	for k := range s.parts {
		s.flush(k)
	}
	if s.ended < s.grant.Tasks && s.code == 0 {
		return 1
	}
	return s.code
}

// handleEvent processes one event from a node.
func (s *stepIO) event(e *api.StepEvent) {
	name := ""
	if int(e.Node) < len(s.grant.Nodes) {
		name = s.grant.Nodes[e.Node].Name
		s.received(e)
	}
	switch {
	case e.Output != nil:
		s.write(e.Output)
	case e.Exit != nil:
		s.exit(name, e.Node, e.Exit)
	case e.Lost != "":
		s.c.In.Errorf("Node failure on %s: %s", name, e.Lost)
		s.code = max(s.code, 1)
		s.wakeFeed()
		if !s.c.o.Job.NoKill || s.start.MPI != "" {
			s.abort()
		}
	case e.Started != nil:
		s.startedOn(e.Node)
	case e.Notice != "":
		if s.c.allocated { // otherwise the allocation's owner prints it
			fmt.Fprintf(&cli.Visible{To: s.c.In.Stderr}, "srun: %s\n", e.Notice)
		}
	case e.Meeting != nil:
		s.program.meet(s.start.NodesBefore+e.Node, e.Meeting)
	case e.Ending:
		s.aborted()
	case e.Done:
		s.program.left(s.start.NodesBefore + e.Node)
		s.wakeFeed()
	case e.Taken > 0, e.Widened:
		s.wakeFeed()
	case e.Again:
		s.sendAgain()
		s.program.repeat(s)
	}
}

// handleExit records a task's exit and queues a message if it failed or -v was given.
func (s *stepIO) exit(node string, number uint32, x *api.TaskExit) {
	s.mu.Lock()
	s.over[x.Task] = true
	s.back.end.Add(number, x)
	s.mu.Unlock()
	s.ended++
	line := exitLine{node: node, step: s.id(), tasks: []uint32{x.Task}, status: x.Status<<8 | uint32(x.Signal)}
	code := int(x.Status)
	switch {
	case x.Failure != "":
		s.c.In.Errorf("task %d launch failed: %s", x.Task, x.Failure)
	case x.Signal != 0:
		code = 128 + int(x.Signal)
		line.text = signalText(x.Signal)
	case code != 0:
		line.text = fmt.Sprintf("Exited with exit code %d", code)
	}
	if !s.grant.Hidden {
		newFailure := line.text != "" && !s.repeats(line.text)
		if newFailure || s.verbose() && x.Failure == "" {
			s.exits.add(s.c.In, line, s.verbose())
		}
	}
	s.code = max(s.code, code)
	if s.program != nil {
		s.program.taskExited(s, x)
	}
}

// isRepeatedExit records an exit message and reports whether it is a repeat that
// SLURM_SRUN_REDUCE_TASK_EXIT_MSG suppresses. See srun(1).
func (s *stepIO) repeats(text string) bool {
	if v := s.c.In.Env("SLURM_SRUN_REDUCE_TASK_EXIT_MSG"); v == "" || v == "0" {
		return false
	}
	again := slices.Contains(s.said, text)
	if !again {
		s.said = append(s.said, text)
	}
	return again
}
