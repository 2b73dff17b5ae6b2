// Package steps runs programs on the nodes of a job, with all their input and output: srun,
// salloc, sattach and sbcast.
package steps

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"muster/api"
	"muster/api/slurm"
	"muster/api/slurm/opt"
	"muster/cmd/slurm/cli"
	"muster/cmd/slurm/submit"
	"muster/internal/hostlist"
	"muster/internal/wire"
	"muster/job"
)

// Srun runs tasks in an allocation, which it asks for if it is in none: srun(1).
func Srun(in *cli.Invocation) int {
	c, code := newStepCommand(in, opt.Srun)
	if c == nil {
		return code
	}
	if c.o.Step.MPI == "list" {
		fmt.Fprint(in.Stdout, mpiTypes())
		return 0
	}
	if text := bindHelp(&c.o.Step); text != "" {
		fmt.Fprint(in.Stdout, text)
		return 1 // as Slurm
	}
	if c.o.Client.TestOnly && c.o.Step.JobID != "" {
		return c.testJob()
	}
	if len(c.args) == 0 {
		return fatal(in, "No command given to execute.")
	}
	if _, test := in.Getenv("SLURM_TEST_EXEC"); test && !c.o.Step.MultiProg {
		if _, err := exec.LookPath(c.args[0]); err != nil {
			in.Errorf("%v", err)
			return in.Failure()
		}
	}
	if err := c.readPrograms(); err != nil {
		in.Errorf("%v", err)
		return 1
	}
	id, err := c.currentJob()
	if err != nil {
		return fatal(in, "%v", err)
	}
	if id == 0 && c.o.WasSet("relative") != opt.Unset {
		return fatal(in, "--relative option invalid for job allocation request")
	}
	if c.o.Step.Async && !c.isAsync() {
		return c.runAsync(id)
	}
	if _, het := in.Getenv("SLURM_HET_SIZE"); het && id != 0 && c.o.Step.HetGroup == "" && c.o.Step.JobID == "" &&
		len(c.more) == 0 && in.Env("SLURM_JOB_NODELIST") == "" {
		c.o.Step.HetGroup = "0" // salloc's surroundings tell of each component by itself
	}
	several := len(c.more) > 0 || c.o.Step.HetGroup != ""
	switch {
	case id == 0 && c.o.Step.HetGroup != "":
		in.Errorf("--het-group expected to be used within an HetJob allocation")
		return in.Failure()
	case id == 0:
		return c.allocateAndRun()
	case several:
		return c.runGroups(id, in.Environ)
	}
	return c.runStep(id, c.surroundings(id))
}

// surroundings is the environment with the variables of the job, which are not there if
// srun was called from outside of it.
func (c *StepCommand) surroundings(id job.ID) []string {
	environ := c.In.Environ
	if variable(environ, "SLURM_JOB_NODELIST") != "" || c.connect() != nil {
		return environ
	}
	r, err := c.lookUp(id)
	if err != nil {
		return environ // the step will be refused, with the reason
	}
	r.Name = "" // tasks see that of the step, as in Slurm
	environ = (&Allocation{ID: id, Record: r}).Environment(environ)
	if b := r.Array.Bounds; b != nil { // what an array has as a whole, as in Slurm; the job's id tells which task it is
		environ = append(environ, fmt.Sprintf("SLURM_ARRAY_TASK_COUNT=%d", b.Count), fmt.Sprintf("SLURM_ARRAY_TASK_MIN=%d", b.Min),
			fmt.Sprintf("SLURM_ARRAY_TASK_MAX=%d", b.Max), fmt.Sprintf("SLURM_ARRAY_TASK_STEP=%d", b.Step))
	}
	return environ
}

// StepCommand is one call of srun or salloc.
type StepCommand struct {
	In       *cli.Invocation
	o        *opt.Options
	args     []string // the program and its arguments
	Client   *api.Client
	more     []*StepCommand // components after this one
	number   job.StepID     // of the step, with numbered: that of its other components
	numbered bool
	told     []string // notes of the controller about the allocation
	// allocated: the job that the step runs in was asked for by this command.
	allocated bool
	launched  *program // nil until there is a step

	terminalTaken bool     // --pty has given srun's terminal to an earlier component
	programLines  []string // of the file of --multi-prog
}

// newStepCommand reads the command line; nil with an exit code if there is
// nothing more to do.
func newStepCommand(in *cli.Invocation, p opt.Program) (*StepCommand, int) {
	s := &submit.Submission{In: in}
	c, err := readComponents(in, p)
	if err != nil {
		return nil, failTest(s, err, c != nil && c.o.Client.TestOnly)
	}
	switch act := &c.o.Client; {
	case act.Help:
		return nil, cli.PrintOptions(in, p)
	case act.Usage:
		cli.PrintUsage(in, "[command [args...]]", cli.JobFlags(p))
		return nil, 0
	case act.Version:
		return nil, cli.PrintVersion(in)
	}
	for _, one := range c.components() {
		if err := one.o.Finish(); err != nil {
			return nil, failTest(s, err, c.o.Client.TestOnly)
		}
		s.Warnings = append(s.Warnings, one.o.Warnings...)
	}
	if c.isAsync() {
		s.Warnings = nil // the srun that began this one has said them
	}
	s.Warn(c.o.Client.Quiet && p != opt.Srun) // srun says them with --quiet, too
	return c, 0
}

// currentJob is the allocation that srun is in, or is told to use; 0 if none.
func (c *StepCommand) currentJob() (job.ID, error) {
	text := c.o.Step.JobID
	if text == "" {
		text = jobOfEnvironment(c.In)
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
	r, err := c.find(ref)
	if err != nil {
		return 0, fmt.Errorf("Unable to confirm allocation for job %s: %w", text, err)
	}
	return r.ID, nil
}

// failTest is fail for a command that may only have tested whether a job would be
// taken: there the cluster's reasons have a line of another form, also those that
// are known without asking it.
func failTest(s *submit.Submission, err error, testOnly bool) int {
	var option *opt.OptionError
	errors.As(err, &option)
	switch {
	case !testOnly || option == nil || option.Refused == "":
		return s.Fail(err)
	case option.Explain != "":
		s.Fail(err)
	}
	fmt.Fprintf(s.In.Stderr, "allocation failure: %s\n", option.Refused)
	return option.Code
}

// jobOfEnvironment is the allocation that the environment names; "" if none.
func jobOfEnvironment(in *cli.Invocation) string {
	if id := in.Env("SLURM_JOB_ID"); id != "" {
		return id
	}
	return in.Env("SLURM_JOBID")
}

// connect connects to the agent, once.
func (c *StepCommand) connect() error {
	if c.Client != nil {
		return nil
	}
	client, err := c.In.Connect()
	if err != nil {
		return fmt.Errorf("Unable to contact slurm controller (connect failure): %w", err)
	}
	c.Client = client
	return nil
}

// stepRequest is what the options ask of a step.
func (c *StepCommand) stepRequest(id job.ID) *api.StepRequest {
	q := &c.o.Job
	run := &c.o.Step
	// Of nodes that srun has alone, a step of a given number of tasks takes only the CPUs for these.
	exclusive := c.o.WasSet("exclusive") == opt.FromCommandLine && q.Place.Sharing != job.ShareDefault && !run.ShareNodes
	counted := c.o.TaskCount || q.Size.TasksPerNode > 0 || c.o.WasSet("cpus-per-task") != opt.Unset
	r := &api.StepRequest{
		Job: id, Name: q.Name, MinNodes: q.Size.MinNodes, MaxNodes: q.Size.MaxNodes,
		CPUsPerTask: uint32(q.Size.CPUsPerTask), TasksPerNode: uint32(q.Size.TasksPerNode), Nodes: q.Place.Nodes,
		Exclude: q.Place.Exclude, Relative: run.Relative, Memory: q.Memory, Gres: q.Gres, Dist: q.Place.Dist,
		Exact:   run.Exact || exclusive && (!c.allocated || counted),
		Overlap: run.Overlap, Overcommit: q.Size.Overcommit, Immediate: run.Immediate >= 0,
		Step: c.number, Numbered: c.numbered, PID: uint32(os.Getpid()), Ports: run.Ports,
		Line:  submit.SubmitLine(c.In.Name, c.In.Args),
		Stdin: c.shownFile(q.Batch.Stdin), Stdout: c.shownFile(q.Batch.Stdout), Stderr: c.shownFile(q.Batch.Stderr),
	}
	if host, err := os.Hostname(); err == nil {
		r.Host, _, _ = strings.Cut(host, ".")
	}
	if !c.allocated && c.o.WasSet("time") != opt.Unset {
		r.Limit = q.Timing.Limit
	}
	if run.Launcher { // what it is to use is its own affair
		r.CPUsPerTask = 0
		r.TasksPerNode = 0
		r.Memory = job.Memory{}
		r.Gres = job.GresRequest{}
		r.Exact = false
	}
	if c.o.WasSet("cpus-per-gpu") == opt.FromEnvironment && !r.Exact {
		r.Gres.CPUsPerGPU = 0 // like the job's --cpus-per-task, it does not imply --exact
	}
	if n := q.Size.TasksPerGPU; n > 0 && r.Gres.Bind == "" {
		r.Gres.Bind = "single:" + strconv.Itoa(int(n)) // srun(1), --ntasks-per-gpu
	}
	if c.o.TaskCount {
		r.Tasks = q.Size.Tasks
	}
	// A job that only says how many CPUs a task needs has as many tasks as fit.
	r.Fill = !c.o.TaskCount && (!c.allocated || exclusive) && !run.Launcher && c.o.WasSet("cpus-per-task") != opt.Unset
	r.GPUsOfJob = c.o.WasSet("gpus") == opt.FromEnvironment
	r.NoDevices = !c.allocated && c.noDevices()
	if !c.allocated {
		r.Constraint = q.Place.Constraint
		if c.o.WasSet("ntasks-per-gpu") == opt.FromCommandLine {
			r.TasksPerGPU = q.Size.TasksPerGPU
		}
	}
	if r.Name == "" || c.o.WasSet("job-name") != opt.FromCommandLine {
		r.Name = filepath.Base(c.args[0])
	}
	c.fitTasksPerNode(r)
	if c.o.WasSet("ntasks-per-node") == opt.FromEnvironment && r.MinNodes > 0 && r.Tasks > r.TasksPerNode*r.MinNodes {
		r.TasksPerNode = 0 // of the job; the count given here wins
	}
	if c.o.WasSet("cpus-per-task") == opt.FromCommandLine && c.o.WasSet("exact") == opt.Unset {
		r.Exact = true // srun(1): -c implies --exact
	}
	return r
}

// shownFile is the pattern of a file of the tasks, as the record of the step has it: with its
// directory, unless it is a word such as none or the number of a task.
func (c *StepCommand) shownFile(pattern string) string {
	_, task := opt.TaskNumber(pattern)
	if meansAll(pattern) || task || pattern == "none" || filepath.IsAbs(pattern) {
		return pattern
	}
	return filepath.Join(cmp.Or(c.o.Job.Batch.WorkDir, c.In.Dir), pattern)
}

// noDevices tells whether an option says that a step is to have none: --gres=none, --gpus=0.
func (c *StepCommand) noDevices() bool {
	if c.o.WasSet("gres") == opt.FromCommandLine && c.o.Job.Gres.NodeText == "" {
		return true // whatever the environment says of the job's GPUs
	}
	for _, name := range []string{"gres", "gpus", "gpus-per-node"} {
		if c.o.WasSet(name) == opt.FromCommandLine {
			wanted := uint64(0)
			for _, item := range slices.Concat(c.o.Job.Gres.PerNode, c.o.Job.Gres.PerJob) {
				wanted += item.Count
			}
			return wanted == 0
		}
	}
	return false
}

// fitTasksPerNode settles what --ntasks-per-node means beside the number of tasks that
// the job has: with a number of nodes it gives another one, else it gives way.
func (c *StepCommand) fitTasksPerNode(r *api.StepRequest) {
	if r.TasksPerNode == 0 {
		return
	}
	if c.o.WasSet("ntasks") == opt.FromEnvironment && c.o.WasSet("nodes") != opt.FromEnvironment {
		r.Tasks = 0
		return
	}
	if r.MaxNodes > 0 && r.Tasks > r.MaxNodes*r.TasksPerNode {
		fmt.Fprintf(c.In.Stderr, "srun: warning: can't honor --ntasks-per-node set to %d which doesn't match the requested tasks %d with the maximum number of requested nodes %d. Ignoring --ntasks-per-node.\n",
			r.TasksPerNode, r.Tasks, r.MaxNodes)
		r.TasksPerNode = 0
	}
}

// allocateAndRun gets an allocation, runs the step in it and gives it back.
func (c *StepCommand) allocateAndRun() int {
	if c.o.Client.TestOnly {
		return c.test()
	}
	a, code := c.allocate()
	if a == nil {
		return code
	}
	// the tasks are told what these came to
	a.Record.Request.Place.Hint = ""
	a.Record.Request.Size.TasksPerGPU = 0
	env := append(a.Environment(c.In.Environ), submit.ToldByOptions(c.o)...)
	holder := c.Client // the allocation lasts as long as this connection
	defer holder.Close()
	c.Client = nil
	c.allocated = true
	for _, one := range c.components() {
		one.leaveToJob()
	}
	if len(c.more) > 0 {
		code = c.runGroups(a.ID, env)
	} else {
		code = c.runStep(a.ID, env)
	}
	reply := api.CompleteRequest{Job: a.ID, ExitCode: uint32(code)}
	if code > 128 && !c.launched.exitedWith(code) {
		reply.ExitCode = 0
		reply.Signal = uint8(code - 128)
	}
	var done api.ChangeReply
	if _, err := holder.Ask(api.MethodComplete, &reply, &done); err != nil && !alreadyEnded(err) {
		c.In.Errorf("Unable to end job %d: %v", a.ID, err)
	}
	return code
}

// leaveToJob takes away from a step's options what the allocation was made by.
func (c *StepCommand) leaveToJob() {
	q := &c.o.Job
	q.Memory = job.Memory{}
	q.Gres = job.GresRequest{PerTask: q.Gres.PerTask, Bind: q.Gres.Bind, Flags: q.Gres.Flags}
	q.Place.Exclude = nil
	if q.Place.Dist != "arbitrary" { // there the list says where each task goes
		q.Place.Nodes = nil
	}
	q.Size.MaxNodes = 0
	q.Size.MinNodes = 0
	if q.Size.CPUsPerTask == 0 {
		q.Size.CPUsPerTask = 1
	}
}

// alreadyEnded tells whether an allocation was not ended because it was over.
func alreadyEnded(err error) bool {
	var e *api.Error
	return errors.As(err, &e) && (e.Kind == api.ErrState || e.Kind == api.ErrNotFound)
}

// runStep creates a step and runs its tasks; the exit code is the highest of
// theirs.
func (c *StepCommand) runStep(id job.ID, environ []string) int {
	if !c.fitsNodes(environ) {
		return c.In.Failure()
	}
	s := c.beginStep(id)
	if s == nil {
		return 1
	}
	defer c.Client.Close()
	c.launched = newProgram(s)
	var err error
	if c.o.Step.Bcast {
		err = s.broadcast()
	}
	if err == nil && c.isAsync() {
		err = s.detach()
		environ = slices.DeleteFunc(slices.Clone(environ), func(entry string) bool { // the tasks may call srun
			return strings.HasPrefix(entry, asyncVariable+"=")
		})
	}
	if err == nil {
		err = s.prepare(environ)
	}
	if err != nil {
		c.In.Errorf("%v", err)
		return 1
	}
	return s.program.outcome(s.runAround(environ, s.run))
}

// fitsNodes tells whether the allocation that srun is in has as many nodes as are asked for, without
// those that are excluded. The number is also that of the allocation, in its environment.
func (c *StepCommand) fitsNodes(environ []string) bool {
	has, err := strconv.Atoi(variable(environ, "SLURM_JOB_NUM_NODES"))
	if err != nil || c.o.Step.JobID != "" {
		return true
	}
	out := 0
	if list, err := hostlist.Expand(variable(environ, "SLURM_JOB_NODELIST")); err == nil {
		for _, name := range list {
			if slices.Contains(c.o.Job.Place.Exclude, name) {
				out++
			}
		}
	}
	least := int(c.o.Job.Size.MinNodes)
	if first := int(c.o.Step.Relative); first >= 0 && len(c.o.Job.Place.Nodes)+len(c.o.Job.Place.Exclude) > 0 {
		c.In.Errorf("-r,--relative not allowed with -w,--nodelist or -x,--exclude.")
		return false
	} else if first > 0 && c.o.WasSet("nodes") == opt.FromCommandLine && first+least > has {
		c.In.Errorf("--relative and --nodes option incompatible with count of allocated nodes (%d+%d>%d)", first, least, has)
		return false
	}
	if out == has {
		c.In.Errorf("Hostlist is empty!  Can't run job.")
		return false
	}
	if least <= has-out || out == 0 && c.o.WasSet("nodes") != opt.FromCommandLine {
		return true
	}
	c.In.Errorf("Only allocated %d nodes asked for %d", has-out, least)
	if out > 0 {
		c.In.Errorf("Are required nodes explicitly excluded?")
	}
	return false
}

// beginStep gets a step from the controllers; nil if there is none. It belongs to
// the connection, which the caller closes.
func (c *StepCommand) beginStep(id job.ID) *stepIO {
	if err := c.connect(); err != nil {
		c.In.Errorf("%v", err)
		return nil
	}
	s := &stepIO{c: c, start: &api.StepStart{}, grant: &api.Grant{}}
	if err := s.begin(id); err != nil {
		c.stepRefused(id, err)
		c.Client.Close()
		return nil
	}
	return s
}

// begin asks for the step.
func (s *stepIO) begin(id job.ID) error {
	request := s.c.stepRequest(id)
	s.noDevices = request.NoDevices
	if err := s.programs(request.Tasks); err != nil {
		return badPrograms{err}
	}
	if err := s.ask(request); err != nil {
		return err
	}
	if err := wire.Decode(s.start.Grant, s.grant); err != nil {
		return fmt.Errorf("grant of the step: %w", err)
	}
	if request.Ports != 0 && s.grant.Ports.Count == 0 {
		return errors.New("no ports were reserved; try again when all controllers are of a version that knows --resv-ports")
	}
	if s.c.o.Step.MultiProg && s.grant.Tasks != request.Tasks { // the layout has settled their number
		if err := s.programs(s.grant.Tasks); err != nil {
			return badPrograms{err}
		}
	}
	return nil
}

// patience is how long srun waits for room in its job before it says so (Slurm 26.05: the
// controller's time limit, and some seconds).
const patience = 2 * time.Minute

// ask gets the step. Where it has to wait long for others of the job, srun says so.
func (s *stepIO) ask(request *api.StepRequest) error {
	patient := !request.Immediate || s.c.o.Step.Immediate > 1
	request.Immediate = true
	_, err := s.c.Client.Ask(api.MethodStep, request, &s.start.StepReply)
	var busy *api.Error
	if !patient || !errors.As(err, &busy) || busy.Kind != api.ErrState || busy.Text != slurm.TextNodesBusy {
		return err
	}
	if !s.c.o.Client.Quiet {
		defer time.AfterFunc(patience, func() {
			s.say("Job %d step creation temporarily disabled, retrying (%s)", request.Job, busy.Text)
			if busy.Hint != "" {
				s.say("%s", busy.Hint)
			}
		}).Stop()
	}
	request.Immediate = false
	if err := s.awaitStep(request, busy); err != nil {
		return err
	}
	var g api.Grant
	if wire.Decode(s.start.Grant, &g) == nil && !s.c.o.Client.Quiet {
		s.say("Step created for StepId=%d.%d", g.Job, g.Step)
	}
	return nil
}

// awaitStep waits for the step's resources; it returns busy when the time of --immediate is over.
func (s *stepIO) awaitStep(request *api.StepRequest, busy error) error {
	var limit <-chan time.Time
	if seconds := s.c.o.Step.Immediate; seconds > 0 {
		limit = time.After(time.Duration(seconds) * time.Second)
	}
	done := make(chan error, 1)
	client := s.c.Client
	go func() {
		_, err := client.Ask(api.MethodStep, request, &s.start.StepReply)
		done <- err
	}()
	select {
	case err := <-done:
		return err
	case <-limit:
		s.c.Client = api.New(client.Socket()) // the call keeps its connection until srun exits
		return busy
	}
}

// stepRefused prints why there is no step.
func (c *StepCommand) stepRefused(id job.ID, err error) int {
	var programs badPrograms
	if errors.As(err, &programs) {
		c.In.Errorf("%v", err)
		return 1
	}
	var e *api.Error
	if !errors.As(err, &e) {
		c.In.Errorf("Unable to create step for job %d: %v", id, err)
		return 1
	}
	if e.Kind == api.ErrNotFound || e.Text == slurm.TextFinished || e.Text == slurm.TextPending {
		if e.Text == slurm.TextFinished {
			c.In.Errorf("Slurm job %d has expired", id)
		} else {
			c.In.Errorf("Unable to confirm allocation for job %d: %s", id, e.Text)
		}
		fmt.Fprintf(c.In.Stderr, "%s: Check SLURM_JOB_ID environment variable. Expired or invalid job %d\n", c.In.Name, id)
		return 1
	}
	c.In.Errorf("Unable to create step for job %d: %s", id, e.Text)
	if e.Hint != "" {
		fmt.Fprintf(c.In.Stderr, "%s: %s\n", c.In.Name, e.Hint)
	}
	return 1
}

// fatal prints an error that ends the command, and is its exit code.
func fatal(in *cli.Invocation, format string, args ...any) int {
	fmt.Fprintf(in.Stderr, in.Name+": fatal: "+format+"\n", args...)
	return 1
}
