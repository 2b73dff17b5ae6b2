package steps

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"muster/internal/hostlist"
	"muster/job"
	"muster/slurm"
	"muster/slurm/env"
	"muster/slurm/format"
	"muster/slurm/opt"
)

// environment returns the environment common to all tasks: srun's own, filtered by --export, plus
// the step's variables. See OUTPUT ENVIRONMENT VARIABLES in srun(1). A variable that the step does
// not set keeps the job's value.
func (s *stepRunner) environment(environ []string) ([]byte, error) {
	c := s.cmd
	export, err := slurm.ParseExport(c.opts.Job.Batch.Export)
	if err != nil {
		return nil, err
	}
	own := slices.Concat(environ, env.LauncherVars(c.In.Getenv), []string{"SRUN_DEBUG=" + strconv.Itoa(c.debugLevel())})
	vars := env.WithContainer(env.FilterForStep(export, own), c.opts.Job.Container)
	if c.opts.Step.Interactive {
		return s.interactiveEnvironment(append(vars, s.jobVariables()...)), nil
	}
	set := slices.Concat(s.jobVariables(), s.layoutVariables(environ), s.distributionVariables(environ),
		s.countVariables(), c.gresVariables(), c.optionVariables())
	set = append(set, fmt.Sprintf("SLURM_UMASK=%04o", s.start.Umask), "SLURM_STEP_LAUNCHER_PORT=0", "SLURM_SRUN_COMM_PORT=0")
	switch {
	case c.opts.SetFrom("job-name") == opt.FromCommandLine:
		set = append(set, "SLURM_JOB_NAME="+c.opts.Job.Name)
	case len(c.args) > 0 && getenv(environ, "SLURM_JOB_NAME") == "": // srun was started outside the job, with --jobid
		set = append(set, "SLURM_JOB_NAME="+filepath.Base(c.args[0]))
	}
	if ports := s.grant.Ports; ports.Count > 0 {
		set = append(set, "SLURM_STEP_RESV_PORTS="+ports.String())
	}
	if s.libraryDir != "" {
		path := s.libraryDir
		if old := getenv(vars, "LD_LIBRARY_PATH"); old != "" {
			path += ":" + old
		}
		set = append(set, "LD_LIBRARY_PATH="+path)
	}
	if c.opts.Job.Container != nil && s.mpiType() == "pmix" {
		set = append(set, containerPMIxVariables(vars)...)
	}
	if s.request.NoGRES { // hide the batch script's GRES variables from the step
		vars = slices.DeleteFunc(vars, func(entry string) bool {
			name, _, _ := strings.Cut(entry, "=")
			return env.IsVisibleDevicesVar(name)
		})
	}
	return env.Merge(vars, set), nil
}

// containerPMIxVariables returns the settings, unless vars has them, with which the PMIx server accepts
// the library in a container. That library may have another version, whose shared memory format
// differs, and its user may appear as root. The step's secret still authenticates the tasks.
func containerPMIxVariables(vars []string) []string {
	return []string{
		"PMIX_MCA_gds=" + cmp.Or(getenv(vars, "PMIX_MCA_gds"), "hash"),
		"PMIX_MCA_psec=" + cmp.Or(getenv(vars, "PMIX_MCA_psec"), "none"),
	}
}

// jobVariables returns the variables that describe the job as it was when the step was created.
func (s *stepRunner) jobVariables() []string {
	j := &s.grant.JobInfo
	return env.ForStep(&env.Job{
		SLUID: string(format.AppendSLUID(nil, j.SLUID)), Cluster: s.grant.Cluster, UID: s.grant.UID, GID: j.GID, User: j.User, Group: j.Group,
		Partition: j.Partition, Account: j.Account, QOS: j.QOS, Licenses: j.Licenses, Start: j.Start, End: j.End,
	})
}

// layoutVariables returns the variables that identify the step and describe its nodes and tasks.
func (s *stepRunner) layoutVariables(environ []string) []string {
	g := s.grant
	nodes := make([]string, len(g.Nodes))
	tasks := make([]uint32, len(g.Nodes))
	for i, n := range g.Nodes {
		nodes[i] = n.Name
		tasks[i] = uint32(len(n.Tasks))
	}
	if s.layout != nil {
		nodes = s.layout.nodes
		tasks = s.layout.tasks
	}
	id := strconv.FormatUint(uint64(cmp.Or(s.start.Leader, g.Job)), 10)
	step := strconv.FormatUint(uint64(g.Step), 10)
	count := strconv.FormatUint(uint64(max(g.Tasks, s.start.TotalTasks)), 10)
	list := hostlist.Compress(nodes)
	perNode := env.CompressCounts(tasks)
	numNodes := strconv.Itoa(len(nodes))
	set := []string{
		"SLURM_JOB_ID=" + id, "SLURM_JOBID=" + id, "SLURM_STEP_ID=" + step, "SLURM_STEPID=" + step,
		"SLURM_STEP_NUM_TASKS=" + count, "SLURM_STEP_NUM_NODES=" + numNodes,
		"SLURM_STEP_NODELIST=" + list, "SLURM_STEP_TASKS_PER_NODE=" + perNode,
	}
	if !s.cmd.opts.Step.PreserveEnv {
		set = append(set, "SLURM_NTASKS="+count, "SLURM_NPROCS="+count, "SLURM_NNODES="+numNodes, "SLURM_TASKS_PER_NODE="+perNode)
	}
	jobNodes := cmp.Or(getenv(environ, "SLURM_JOB_NODELIST"), list)
	if s.layout != nil {
		jobNodes = list
		set = append(set, "SLURM_JOB_NUM_NODES="+numNodes)
	}
	if s.layout != nil && s.record.Het.Leader != 0 {
		set = append(set, "SLURM_JOB_CPUS_PER_NODE="+env.CompressCounts(s.layout.cpus))
	}
	return append(set, "SLURM_JOB_NODELIST="+jobNodes, "SLURM_NODELIST="+jobNodes)
}

// distributionVariables returns the variables for the step's --distribution. Without a method,
// Slurm reports its default only if the step's memory is not 0, which for a job that srun creates
// means that memory was requested.
func (s *stepRunner) distributionVariables(environ []string) []string {
	dist := s.cmd.opts.Job.Placement.Dist
	hasMethod := dist != "" && dist != "pack" && dist != "nopack"
	m := s.cmd.opts.Job.Memory
	hasMemory := m.MB > 0 || m.Per != job.MemoryPerNode && m.Per != job.MemoryPerCPU
	if s.cmd.allocated {
		hasMemory = getenv(environ, "SLURM_MEM_PER_NODE")+getenv(environ, "SLURM_MEM_PER_CPU") != ""
	}
	if hasMethod || !hasMemory {
		return env.DistributionVars(dist)
	}
	method := "block"
	if max(s.grant.Tasks, s.start.TotalTasks) <= max(uint32(len(s.grant.Nodes)), s.start.TotalNodes) && (!s.request.FillCPUs || s.request.OwnJob) {
		method = "cyclic"
	}
	return env.DistributionVars(strings.TrimSuffix(method+","+dist, ","))
}

// countVariables returns the variables that echo the step's options with a count.
func (s *stepRunner) countVariables() []string {
	o := s.cmd.opts
	size := o.Job.Size
	if !s.cmd.hasCPUsPerTask() {
		size.CPUsPerTask = 0
	}
	if o.Step.PreserveEnv {
		size.ThreadsPerCore = 0
	}
	var set []string
	for _, v := range []struct {
		name  string
		value uint16
	}{
		{"SLURM_CPUS_PER_TASK", size.CPUsPerTask}, {"SLURM_CPUS_PER_GPU", o.Job.GRES.CPUsPerGPU},
		{"SLURM_NTASKS_PER_NODE", uint16(s.request.TasksPerNode)}, {"SLURM_NTASKS_PER_SOCKET", size.TasksPerSocket},
		{"SLURM_NTASKS_PER_CORE", size.TasksPerCore}, {"SLURM_NTASKS_PER_TRES", size.TasksPerGPU},
		{"SLURM_THREADS_PER_CORE", size.ThreadsPerCore},
	} {
		if v.value > 0 {
			set = append(set, fmt.Sprintf("%s=%d", v.name, v.value))
		}
	}
	return set
}

// gresVariables returns the variables that echo the step's GPU and per-task options.
func (c *StepCommand) gresVariables() []string {
	if c.opts.Step.ExternalLauncher {
		return nil
	}
	o := c.opts
	g := o.Job.GRES
	var set []string
	for _, v := range []struct{ option, name, value string }{
		{"gpus", "SLURM_GPUS", env.FormatGPUs(g.PerJob)},
		{"gpus-per-node", "SLURM_GPUS_PER_NODE", env.FormatGPUs(g.PerNode)},
		{"gpus-per-socket", "SLURM_GPUS_PER_SOCKET", env.FormatGPUs(g.PerSocket)},
	} {
		if !c.allocated && o.SetFrom(v.option) == opt.FromCommandLine {
			set = append(set, v.name+"="+cmp.Or(v.value, "0"))
		}
	}
	if m := o.Job.Memory; m.Per == job.MemoryPerGPU {
		set = append(set, fmt.Sprintf("SLURM_MEM_PER_GPU=%d", m.MB))
	}
	if text := c.perTaskText(); text != "" && !c.allocated {
		set = append(set, "SLURM_TRES_PER_TASK="+text)
	}
	if n := o.Job.Size.TasksPerGPU; n > 0 && g.Bind == "" {
		g.Bind = fmt.Sprintf("single:%d", n)
	}
	if text := g.BindText(); text != "" {
		set = append(set, "SLURM_TRES_BIND="+text)
	}
	return set
}

// perTaskText returns the step's per-task resources in the syntax of --tres-per-task. As in Slurm,
// --gpus-per-task is listed before the CPUs that the step inherits from its job.
func (c *StepCommand) perTaskText() string {
	o := c.opts
	q := job.Request{GRES: job.GRESRequest{PerTask: o.Job.GRES.PerTask}}
	if c.hasCPUsPerTask() {
		q.Size.CPUsPerTask = o.Job.Size.CPUsPerTask
	}
	text := o.Job.GRES.TaskText
	cpusLast := strings.Contains(text, "cpu") && !strings.Contains(text, ",gres/")
	switch {
	case o.SetFrom("tres-per-task") != opt.FromEnvironment:
		q.GRES.TaskText = text
	case cpusLast && q.Size.CPUsPerTask > 0:
		q.GRES.TaskText = fmt.Sprintf("cpu=%d", q.Size.CPUsPerTask)
	}
	return q.PerTaskText()
}

// optionVariables returns the variables that echo the step's remaining options.
func (c *StepCommand) optionVariables() []string {
	o := c.opts
	set := slices.DeleteFunc(slices.Clone(o.ExtraEnv), func(entry string) bool {
		return strings.HasPrefix(entry, "SLURM_PROFILE=") // only sbatch and salloc set it
	})
	if b := cmp.Or(o.Step.CPUBind, impliedBind(&o.Job)); b != nil {
		set = append(set, b.Variables()...)
	}
	if b := o.Step.MemBind; b != nil {
		set = append(set, b.Variables()...)
	}
	for _, s := range o.Job.Options {
		set = append(set, opt.SiteVariable(s.Name)+"="+s.Value)
	}
	if freq := getenv(o.ExtraEnv, "SLURM_GPU_FREQ"); freq != "" {
		set = append(set, "SLURMD_TRES_FREQ=gpu:"+freq)
	}
	if o.Dependency != "" {
		set = append(set, "SLURM_JOB_DEPENDENCY="+o.Dependency)
	}
	if o.Job.Size.Overcommit {
		set = append(set, "SLURM_OVERCOMMIT=1")
	}
	if o.Job.OOMKillStep == job.Yes {
		set = append(set, "SLURM_OOM_KILL_STEP=1")
	} else {
		set = append(set, "SLURM_OOM_KILL_STEP=0")
	}
	if o.Step.Label {
		set = append(set, "SLURM_LABELIO=1")
	}
	if o.Step.MPI != "" && o.Step.MPI != "none" {
		set = append(set, "SLURM_MPI_TYPE="+o.Step.MPI)
	}
	return set
}

// impliedBind returns the CPU binding implied by the options for task and thread counts (see
// --cpu-bind in srun(1)), or nil. It only feeds the environment variables; the nodes apply the
// binding themselves.
func impliedBind(q *job.Request) *slurm.CPUBind {
	s := &q.Size
	switch {
	case s.TasksPerCore == 1, strings.Contains(q.Placement.Hint, "_bound"):
		return &slurm.CPUBind{Kind: "cores"}
	case s.TasksPerCore > 1, s.ThreadsPerCore > 0, q.Placement.Hint != "":
		return &slurm.CPUBind{Kind: "threads"}
	case s.TasksPerSocket > 0:
		return &slurm.CPUBind{Kind: "sockets"}
	}
	return nil
}

// getenv returns the last value of name in environ, or "".
func getenv(environ []string, name string) string {
	value := ""
	for _, entry := range environ {
		if rest, ok := strings.CutPrefix(entry, name+"="); ok {
			value = rest
		}
	}
	return value
}

// debugLevel returns the value of SRUN_DEBUG. The default, 3, shows errors and informational
// messages.
func (c *StepCommand) debugLevel() int {
	if c.opts.Client.Quiet {
		return 2
	}
	return 3 + c.opts.Client.Verbose
}
