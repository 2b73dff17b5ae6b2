package steps

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"muster/api"
	"muster/cmd/slurm/cli"
	"muster/cmd/slurm/submit"
	"muster/internal/hostlist"
	"muster/job"
	"muster/slurm"
	"muster/slurm/env"
	"muster/slurm/opt"
	"muster/slurm/sbatch"
)

// Srun implements srun(1), which runs tasks as a job step. Outside a job it first obtains an
// allocation.
func Srun(in *cli.Invocation) int {
	c, code := newStepCommand(in, opt.Srun)
	if c == nil {
		return code
	}
	if c.opts.Step.MPI == "list" {
		fmt.Fprint(in.Stdout, mpiTypes())
		return 0
	}
	if text := bindHelp(&c.opts.Step); text != "" {
		fmt.Fprint(in.Stdout, text)
		return 1 // as in Slurm
	}
	if c.opts.Client.TestOnly && c.opts.Step.JobID != "" {
		return c.testPendingJob()
	}
	if slices.ContainsFunc(c.components(), func(c *StepCommand) bool { return len(c.args) == 0 }) {
		return fatalf(in, "No command given to execute.")
	}
	if _, test := in.Getenv("SLURM_TEST_EXEC"); test && !c.opts.Step.MultiProg {
		if _, err := exec.LookPath(c.args[0]); err != nil {
			in.Errorf("%v", err)
			return in.ErrorExitCode()
		}
	}
	if err := c.loadMultiProg(); err != nil {
		in.Errorf("%v", err)
		return 1
	}
	id, err := c.currentJob()
	if err != nil {
		return fatalf(in, "%v", err)
	}
	if id == 0 && c.opts.SetFrom("relative") != opt.Unset {
		return fatalf(in, "--relative option invalid for job allocation request")
	}
	if mode, has := c.opts.Client.Snapshot, in.Env(job.SnapshotVariable) != ""; id != 0 && mode != opt.SnapshotDefault && mode.IsOn() != has {
		return fatalf(in, "a step runs the code of its job; give --snapshot or --no-snapshot when you submit the job")
	}
	if c.opts.Step.Async && !c.isAsyncChild() {
		return c.runAsync(id)
	}
	_, inHetJob := in.Getenv("SLURM_HET_SIZE")
	choseComponent := c.opts.Step.HetGroup != "" || c.opts.Step.JobID != "" || len(c.others) > 0
	if inHetJob && id != 0 && !choseComponent {
		// The environment of salloc has only per-component variables; default to the first component.
		if in.Env("SLURM_JOB_NODELIST") == "" {
			c.opts.Step.HetGroup = "0"
		}
	}
	if !slices.ContainsFunc(c.components(), func(c *StepCommand) bool { return !c.opts.Step.IsSpared }) {
		signal.Ignore(syscall.Signal(job.SignalOfSparedStep))
	}
	several := len(c.others) > 0 || c.opts.Step.HetGroup != ""
	switch {
	case id == 0 && c.opts.Step.HetGroup != "":
		in.Errorf("--het-group expected to be used within an HetJob allocation")
		return in.ErrorExitCode()
	case several && slices.ContainsFunc(c.components(), func(c *StepCommand) bool { return c.opts.Step.AutoResume == job.Yes }):
		in.Errorf("a step with several components, or in a heterogeneous job, cannot be restarted: remove --auto-resume and --on-node-fail")
		return in.ErrorExitCode()
	case id == 0:
		return c.allocateAndRun()
	case several:
		return c.runHetGroups(id, in.Environ)
	}
	environ, err := c.jobEnvironment(id)
	if err != nil {
		return fatalf(in, "%v", err)
	}
	return c.runStep(id, environ)
}

// baseEnvironment returns the environment from which that of the tasks is made. It is srun's own, unless muster ssh has
// passed another.
func (c *StepCommand) baseEnvironment() ([]string, error) {
	if c.In.Env(api.TaskEnvironmentVariable) == "" {
		return c.In.Environ, nil
	}
	f := os.NewFile(3, "the tasks' environment")
	defer f.Close()
	data, err := io.ReadAll(f)
	return slurm.SplitEnvironment(env.Merge(nil, slurm.SplitEnvironment(data))), err
}

// jobEnvironment returns baseEnvironment, extended by the job's variables if srun was started
// outside the job.
func (c *StepCommand) jobEnvironment(id job.ID) ([]string, error) {
	environ, err := c.baseEnvironment()
	if err != nil {
		return nil, err
	}
	if getenv(environ, "SLURM_JOB_NODELIST") != "" || c.connect() != nil {
		return environ, nil
	}
	r, err := c.lookupJob(api.JobRef{ID: id}, api.JobShaped)
	if err != nil || r.Shape == nil {
		return environ, nil // the step request will fail and report the reason
	}
	r.Name = "" // tasks see the step's name, as in Slurm
	environ, err = (&Allocation{ID: id, Record: r}).Environment(environ)
	// As in Slurm, set only the variables of the array as a whole; the job ID identifies the task.
	if b := r.Array.Bounds; b != nil {
		environ = append(environ, fmt.Sprintf("SLURM_ARRAY_TASK_COUNT=%d", b.Count), fmt.Sprintf("SLURM_ARRAY_TASK_MIN=%d", b.Min),
			fmt.Sprintf("SLURM_ARRAY_TASK_MAX=%d", b.Max), fmt.Sprintf("SLURM_ARRAY_TASK_STEP=%d", b.Step))
	}
	return environ, err
}

// StepCommand is one run of srun or salloc, or one heterogeneous job component of it.
type StepCommand struct {
	In        *cli.Invocation
	opts      *opt.Options
	args      []string // the program and its arguments
	Client    *api.Client
	others    []*StepCommand // the components after this one
	stepID    job.StepID     // step ID shared with the other components, if hasStepID
	hasStepID bool
	messages  []string // controller messages about the allocation
	// allocated is set if this command requested the allocation that the step runs in.
	allocated bool
	// submitted identifies that allocation.
	submitted api.JobIdentity
	// declinedGRES is set if that allocation was requested with --gres=none or the like.
	declinedGRES bool
	app          *application // nil until a step exists
	restarts     restartState

	isSpawned      bool     // args come from a node; see spawnRequest
	terminalTaken  bool     // an earlier component has srun's terminal (--pty)
	multiProgLines []string // lines of the --multi-prog file
}

// newStepCommand parses and validates the command line. If it returns nil, the command must exit
// with the returned code.
func newStepCommand(in *cli.Invocation, p opt.Program) (*StepCommand, int) {
	s := &submit.Submission{In: in}
	c, err := parseStepCommand(in, p)
	if err != nil {
		return nil, reportOptionError(s, err, c != nil && c.opts.Client.TestOnly)
	}
	switch clientOpts := &c.opts.Client; {
	case clientOpts.Help:
		if p == opt.Salloc {
			return nil, cli.PrintJobHelp(in, p, "[OPTIONS...] [command [args...]]",
				"Obtain a job allocation, run a command (by default a shell) and release the allocation when it exits.")
		}
		return nil, cli.PrintJobHelp(in, p, "[OPTIONS...] executable [args...]",
			"Run parallel tasks as a step of the current job, or in a new allocation.")
	case clientOpts.Usage:
		operands := "executable [args...]"
		if p == opt.Salloc {
			operands = "[command [args...]]"
		}
		cli.PrintUsage(in, operands, cli.JobFlags(p))
		return nil, 0
	case clientOpts.Version:
		return nil, cli.PrintVersion(in)
	}
	c.opts.ReachesSteps = p == opt.Salloc && !c.opts.Step.NoShell
	for _, component := range c.components() {
		if err := component.opts.Finish(); err != nil {
			return nil, reportOptionError(s, err, c.opts.Client.TestOnly)
		}
		s.Warnings = append(s.Warnings, component.opts.Warnings...)
	}
	if c.isAsyncChild() {
		s.Warnings = nil // the parent srun has already printed them
	}
	s.FlushWarnings(c.opts.Client.Quiet && p != opt.Srun) // srun prints warnings even with --quiet
	if err := c.checkDisplay(); err != nil {
		in.Errorf("%v", err)
		return nil, 255 // as in Slurm
	}
	return c, 0
}

// currentJob returns the job given with --jobid or in the environment, or 0 if there is none.
func (c *StepCommand) currentJob() (job.ID, error) {
	text := c.opts.Step.JobID
	if text == "" {
		text = jobIDFromEnv(c.In)
	}
	if text == "" {
		return 0, nil
	}
	refs, err := slurm.ParseJobRefs(text)
	if err != nil || len(refs) != 1 {
		return 0, fmt.Errorf("Bad job/step specified: %s: JobID can not be zero", text)
	}
	ref := refs[0]
	if !ref.HasTask && !ref.HasHet && ref.SLUID == 0 {
		return ref.ID, nil
	}
	if err := c.connect(); err != nil {
		return 0, err
	}
	r, err := c.lookupJob(ref, 0)
	if err != nil {
		return 0, fmt.Errorf("Unable to confirm allocation for job %s: %w", text, err)
	}
	return r.ID, nil
}

// reportOptionError prints an option error and returns the exit code. With --test-only, a
// rejection that Slurm's controller would make is printed as "allocation failure", even though it
// was detected locally.
func reportOptionError(s *submit.Submission, err error, testOnly bool) int {
	var option *opt.Error
	errors.As(err, &option)
	switch {
	case !testOnly || option == nil || option.TestOnlyReason == "":
		return s.Fail(err)
	case option.Details != "":
		s.Fail(err)
	}
	fmt.Fprintf(s.In.Stderr, "allocation failure: %s\n", option.TestOnlyReason)
	return option.Code
}

// jobIDFromEnv returns the job ID in the environment, or "".
func jobIDFromEnv(in *cli.Invocation) string {
	if id := in.Env("SLURM_JOB_ID"); id != "" {
		return id
	}
	return in.Env("SLURM_JOBID")
}

// connect connects to the agent, unless c is already connected, for calls about an existing job. They outlast any outage.
func (c *StepCommand) connect() error {
	if err := c.connectToSubmit(); err != nil {
		return err
	}
	c.Client.KeepWaiting()
	return nil
}

// connectToSubmit is like connect, but calls keep their usual timeouts.
func (c *StepCommand) connectToSubmit() error {
	if c.Client != nil {
		return nil
	}
	client, err := c.newClient()
	if err != nil {
		return fmt.Errorf("Unable to contact slurm controller (connect failure): %w", err)
	}
	c.Client = client
	return nil
}

// newClient opens another connection to the agent, which follows the command's allocation if it has one.
func (c *StepCommand) newClient() (*api.Client, error) {
	client, err := c.In.Connect()
	if err != nil {
		return nil, err
	}
	client.Follow(c.submitted)
	return client, nil
}

// stepRequest builds the request for a step in job id from the options.
func (c *StepCommand) stepRequest(id job.ID) *api.StepRequest {
	q := &c.opts.Job
	stepOpts := &c.opts.Step
	// On exclusively allocated nodes, a step with a given task count takes only the CPUs for those
	// tasks.
	exclusive := c.opts.SetFrom("exclusive") == opt.FromCommandLine && q.Placement.Sharing != job.ShareDefault && !stepOpts.ShareNodes
	counted := c.opts.HasTaskCount || q.Size.TasksPerNode > 0 || c.opts.SetFrom("cpus-per-task") != opt.Unset
	exactByExclusive := exclusive && (!c.allocated || counted)
	r := &api.StepRequest{
		Job: id, Name: q.Name, MinNodes: q.Size.MinNodes, MaxNodes: q.Size.MaxNodes,
		CPUsPerTask: uint32(q.Size.CPUsPerTask), TasksPerNode: uint32(q.Size.TasksPerNode), Nodes: q.Placement.Nodes,
		Exclude: q.Placement.Exclude, Relative: stepOpts.Relative, Memory: q.Memory, GRES: q.GRES, Dist: q.Placement.Dist,
		Exact:   stepOpts.Exact || exactByExclusive,
		Overlap: stepOpts.Overlap, Overcommit: q.Size.Overcommit, Immediate: stepOpts.Immediate >= 0,
		Step: c.stepID, HasStepID: c.hasStepID, PID: uint32(os.Getpid()), Ports: stepOpts.Ports,
		CommandLine: submit.SubmitLine(c.In.Name, c.In.Args),
		Stdin:       q.Batch.Stdin, Stdout: q.Batch.Stdout, Stderr: q.Batch.Stderr,
	}
	if stepOpts.Async && r.Stdout == "" {
		r.Stdout = asyncOutput
	}
	r.Container = q.Container.Source()
	r.Interactive = stepOpts.Interactive
	// pyxis' tests start concurrent steps this way. A step that counts its GRES still gets its own.
	r.Overlap = r.Overlap || !c.allocated && c.opts.SetFrom("oversubscribe") == opt.FromCommandLine && !r.GRES.HasCounts()
	r.AutoResume = stepOpts.AutoResume
	r.TasksFromEnv = c.opts.SetFrom("ntasks") == opt.FromEnvironment
	if host, err := os.Hostname(); err == nil {
		r.Host, _, _ = strings.Cut(host, ".")
	}
	if !c.allocated && c.opts.SetFrom("time") != opt.Unset {
		r.Limit = q.Timing.Limit
	}
	r.OwnJob = c.allocated
	task := q.TaskSize()
	r.ThreadsPerCore, r.TasksPerCore = task.ThreadsPerCore, task.TasksPerCore
	r.GRES.TaskText = c.perTaskText()
	if n := q.Size.TasksPerGPU; n > 0 && r.GRES.Bind == "" {
		r.GRES.Bind = "single:" + strconv.Itoa(int(n)) // see --ntasks-per-gpu in srun(1)
	}
	if c.opts.HasTaskCount {
		r.Tasks = q.Size.Tasks
	}
	// If only the CPUs per task are given, run as many tasks as fit.
	onlyCPUsPerTask := !c.opts.HasTaskCount && c.opts.SetFrom("cpus-per-task") != opt.Unset
	r.FillCPUs = onlyCPUsPerTask && !stepOpts.ExternalLauncher
	r.GPUsFromEnv = c.opts.SetFrom("gpus") == opt.FromEnvironment
	r.NoGRES = c.declinedGRES || !c.allocated && c.requestsNoGRES()
	if !c.allocated {
		r.Constraint = q.Placement.Constraint
	}
	if !c.allocated && !r.NoGRES {
		r.TasksPerGPU = q.Size.TasksPerGPU
	}
	if r.Name == "" || c.opts.SetFrom("job-name") != opt.FromCommandLine {
		r.Name = filepath.Base(c.args[0])
	}
	c.reconcileTasksPerNode(r)
	if c.opts.SetFrom("ntasks-per-node") == opt.FromEnvironment && r.MinNodes > 0 && r.Tasks > r.TasksPerNode*r.MinNodes {
		r.TasksPerNode = 0 // inherited from the job; the explicit task count wins
	}
	// A CPU count implies --exact (srun(1)), also if it is inherited from the job.
	hasCPUCount := c.hasCPUsPerTask() && !r.Overcommit || r.GRES.CPUsPerGPU > 0 && !r.NoGRES
	r.Exact = r.Exact || hasCPUCount
	if stepOpts.ExternalLauncher { // an external launcher manages resources itself
		r.CPUsPerTask = 0
		r.TasksPerNode = 0
		r.TasksPerGPU = 0
		r.Memory = job.Memory{}
		r.GRES = job.GRESRequest{}
		r.AllGRES = true
		r.Exact = false
	}
	return r
}

// hasCPUsPerTask reports whether the step has a number of CPUs per task, from an option or from its
// job.
func (c *StepCommand) hasCPUsPerTask() bool {
	if c.allocated { // clearJobOptions has set a default
		return c.opts.SetFrom("cpus-per-task") != opt.Unset || c.opts.Job.Size.CPUsPerTask > 1
	}
	return c.opts.Job.Size.CPUsPerTask > 0
}

// requestsNoGRES reports whether the command line asks for a step without GRES, as with
// --gres=none or --gpus=0.
func (c *StepCommand) requestsNoGRES() bool {
	if c.opts.SetFrom("gres") == opt.FromCommandLine && c.opts.Job.GRES.NodeText == "" && len(c.opts.Job.GRES.PerNode) == 0 {
		return true // overrides the job's GPUs in the environment
	}
	// A count of 0 cancels only its own option. Any other count still applies.
	return c.opts.HasZeroGRES && !c.opts.Job.GRES.HasCounts()
}

// reconcileTasksPerNode resolves conflicts between --ntasks-per-node and the task count. Together
// with a node count it replaces a task count inherited from the job; otherwise it is dropped, with
// a warning, if the tasks would not fit.
func (c *StepCommand) reconcileTasksPerNode(r *api.StepRequest) {
	if r.TasksPerNode == 0 {
		return
	}
	if c.opts.SetFrom("ntasks") == opt.FromEnvironment && c.opts.SetFrom("nodes") != opt.FromEnvironment {
		r.Tasks = 0
		return
	}
	if r.MaxNodes > 0 && r.Tasks > r.MaxNodes*r.TasksPerNode {
		fmt.Fprintf(c.In.Stderr, "srun: warning: can't honor --ntasks-per-node set to %d which doesn't match the requested tasks %d with the maximum number of requested nodes %d. Ignoring --ntasks-per-node.\n",
			r.TasksPerNode, r.Tasks, r.MaxNodes)
		r.TasksPerNode = 0
	}
}

// allocateAndRun obtains an allocation, runs the step in it and releases it.
func (c *StepCommand) allocateAndRun() int {
	if c.opts.Client.TestOnly {
		return c.runTestOnly()
	}
	a, code := c.allocate()
	if a == nil {
		return code
	}
	for i, component := range c.components() {
		component.followAllocation(a.Components[i])
	}
	// The tasks' environment shows the values derived from these options instead.
	a.Record.Request.Placement.Hint = ""
	a.Record.Request.Size.TasksPerGPU = 0
	env, err := a.Environment(c.In.Environ)
	if err != nil {
		return fatalf(c.In, "%v", err)
	}
	env = append(env, sbatch.OptionVariables(c.opts, c.In.Getenv)...)
	env = slices.DeleteFunc(env, func(entry string) bool {
		name, _, _ := strings.Cut(entry, "=")
		isCount := name == "SLURM_NNODES" || name == "SLURM_NTASKS" || name == "SLURM_NPROCS"
		_, inherited := c.In.Getenv(name)
		return (isCount && c.opts.Step.PreserveEnv || name == "SLURM_PROFILE") && !inherited
	})
	holder := c.Client // the allocation lasts as long as this connection
	defer holder.Close()
	stopHolding := holder.KeepHolding()
	c.Client = nil
	c.allocated = true
	for _, component := range c.components() {
		component.clearJobOptions()
	}
	if len(c.others) > 0 {
		code = c.runHetGroups(a.ID, env)
	} else {
		code = c.runStep(a.ID, env)
	}
	stopHolding()
	request := api.CompleteRequest{Job: a.ID}
	request.ExitCode, request.Signal = c.app.jobResult(code)
	if c.app != nil && c.app.isInterrupted.Load() { // the agent takes over if the controllers do not answer
		holder.SetTimeout(asideTimeout)
	}
	var done api.ChangeReply
	if err := api.MethodComplete.Invoke(holder, &request, &done); err != nil && !isAlreadyEnded(err) {
		c.In.Errorf("Unable to end job %d: %v", a.ID, err)
	}
	return code
}

// followAllocation gives the step's tasks what the job has for each, which a job submit script or a limit
// may have changed. As in Slurm, the number of tasks stays the user's.
func (c *StepCommand) followAllocation(r *api.JobRecord) {
	q := &c.opts.Job
	granted := r.Request.WithCPUsOf(&r.Shape.Task)
	if q.Size.CPUsPerTask > 0 && q.Size.CPUsPerTask != granted.Size.CPUsPerTask {
		q.Size.CPUsPerTask = granted.Size.CPUsPerTask
		q.GRES.TaskText = granted.GRES.TaskText
	}
	q.GRES.PerTask = granted.GRES.PerTask
}

// clearJobOptions removes from the step's options those that only shaped the allocation.
func (c *StepCommand) clearJobOptions() {
	q := &c.opts.Job
	c.declinedGRES = c.requestsNoGRES() && !q.GRES.HasCounts()
	q.Memory = job.Memory{}
	q.GRES = job.GRESRequest{PerTask: q.GRES.PerTask, Bind: q.GRES.Bind, Flags: q.GRES.Flags}
	q.Placement.Exclude = nil
	if q.Placement.Dist != "arbitrary" { // with arbitrary, the node list places each task
		q.Placement.Nodes = nil
	}
	q.Size.MaxNodes = 0
	q.Size.MinNodes = 0
	if q.Size.CPUsPerTask == 0 {
		q.Size.CPUsPerTask = 1
	}
}

// isAlreadyEnded reports whether err means that the allocation had already ended.
func isAlreadyEnded(err error) bool {
	var e *api.Error
	return errors.As(err, &e) && (e.Kind == api.ErrState || e.Kind == api.ErrNotFound)
}

// runStep creates a step, runs its tasks and returns their highest exit code. With auto-resume, it
// repeats that after each node failure.
func (c *StepCommand) runStep(id job.ID, environ []string) int {
	if !c.checkNodeCount(environ) {
		return c.In.ErrorExitCode()
	}
	for {
		s := c.createStep(id, environ)
		if s == nil {
			return 1
		}
		code := c.launchStep(s, environ)
		if !s.shouldRestart(code) {
			return code
		}
	}
}

// launchStep runs the tasks of a new step and returns their highest exit code.
func (c *StepCommand) launchStep(s *stepRunner, environ []string) int {
	defer func() { c.Client.Close() }()
	c.app = newApplication(s)
	environ = s.refreshEnvironment(environ)
	s.equipReplacements()
	var err error
	if c.opts.Step.Bcast {
		err = s.broadcastProgram()
	}
	if err == nil && c.isAsyncChild() {
		if c.restarts.count == 0 {
			err = s.detach(s.grant)
		}
		environ = slices.DeleteFunc(slices.Clone(environ), func(entry string) bool { // the tasks may run srun themselves
			return strings.HasPrefix(entry, asyncVariable+"=")
		})
	}
	if err == nil {
		err = s.prepare(environ)
	}
	if err != nil {
		s.abortLaunch(err)
		return 1
	}
	if s.grant.OnNodeFail == job.NodeFailRestartStep {
		defer s.enableRestart()()
	}
	return s.app.finalExitCode(s.runWithHooks(environ, s.run))
}

// checkNodeCount reports whether the current allocation has enough nodes for the step, not
// counting excluded ones, and prints an error if not. A node count inherited from the environment
// is checked only if nodes are excluded.
func (c *StepCommand) checkNodeCount(environ []string) bool {
	allocated, err := strconv.Atoi(getenv(environ, "SLURM_JOB_NUM_NODES"))
	if err != nil || c.opts.Step.JobID != "" {
		return true
	}
	excluded := 0
	if list, err := hostlist.Expand(getenv(environ, "SLURM_JOB_NODELIST")); err == nil {
		for _, name := range list {
			if slices.Contains(c.opts.Job.Placement.Exclude, name) {
				excluded++
			}
		}
	}
	minNodes := int(c.opts.Job.Size.MinNodes)
	if first := int(c.opts.Step.Relative); first >= 0 && len(c.opts.Job.Placement.Nodes)+len(c.opts.Job.Placement.Exclude) > 0 {
		c.In.Errorf("-r,--relative not allowed with -w,--nodelist or -x,--exclude.")
		return false
	} else if first > 0 && c.opts.SetFrom("nodes") == opt.FromCommandLine && first+minNodes > allocated {
		c.In.Errorf("--relative and --nodes option incompatible with count of allocated nodes (%d+%d>%d)", first, minNodes, allocated)
		return false
	}
	if excluded == allocated {
		c.In.Errorf("Hostlist is empty!  Can't run job.")
		return false
	}
	if minNodes <= allocated-excluded || excluded == 0 && c.opts.SetFrom("nodes") != opt.FromCommandLine {
		return true
	}
	c.In.Errorf("Only allocated %d nodes asked for %d", allocated-excluded, minNodes)
	if excluded > 0 {
		c.In.Errorf("Are required nodes explicitly excluded?")
	}
	return false
}

// fatalf prints a "fatal:" message in Slurm's style and returns exit code 1.
func fatalf(in *cli.Invocation, format string, args ...any) int {
	fmt.Fprintf(in.Stderr, in.Name+": fatal: "+format+"\n", args...)
	return 1
}
