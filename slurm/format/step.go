package format

import (
	"path"
	"slices"
	"strings"

	"muster/api"
	"muster/job"
	"muster/slurm"
	"muster/slurm/env"
	"muster/slurm/opt"
)

// CurrentSteps returns the steps that scontrol show step lists. As in Slurm, one that waits has all nodes of its job, a CPU
// for each task, and neither a number nor a name.
func CurrentSteps(r *api.JobRecord) []job.Step {
	steps := slices.DeleteFunc(slices.Clone(Steps(r)), func(s job.Step) bool { return s.End != 0 })
	if len(r.WaitingSteps) == 0 || r.Alloc == nil {
		return steps
	}
	var nodes []job.NodeID
	for i := range r.Alloc.Nodes {
		nodes = append(nodes, r.Alloc.Nodes[i].Node)
	}
	for _, w := range r.WaitingSteps {
		steps = append(steps, job.Step{ID: job.UnnumberedStep, State: job.Pending, Nodes: nodes, Tasks: w.Tasks, CPUs: w.Tasks, Host: w.Host, PID: w.PID})
	}
	return steps
}

// AppendStep appends one of the CurrentSteps in the format of scontrol show step.
func AppendStep(dst []byte, x *Context, a *AcctRow, oneLine bool) []byte {
	w := newRecordWriter(dst, oneLine)
	s := a.Step
	w.pair("StepId", string(a.appendID(nil, false))).add("UserId", decimal(a.Job.Owner.UID)).
		add("StartTime", formatTime(x, s.Start, "Unknown")).add("TimeLimit", string(slurm.AppendLimit(nil, StepLimit(s))))
	w.newLine("State", s.State.String()).add("Partition", a.Job.Partition).add("NodeList", orNull(a.nodes()))
	w.newLine("Nodes", decimal(a.nodeCount())).add("CPUs", stepCPUs(s)).add("Tasks", decimal(s.Tasks)).add("Name", orNull(s.Name)).add("Network", null)
	tres := null
	if s.ID < job.InteractiveStep {
		allocated := a.allocated()
		tres = string(slurm.AppendSortedTRES(nil, &allocated, x.Unit))
	}
	w.newLine("TRES", tres)
	w.newLine("ResvPorts", orNull(s.Ports.String()))
	w.newLine("CPUFreqReq", "Default")
	if s.ID < job.InteractiveStep || s.ID == job.UnnumberedStep {
		w.add("Dist", StepLayout(s))
	}
	w.newLine("SrunHost:Pid", orNull(s.Host)+":"+decimal(s.PID))
	t := s.RequestedTRES()
	for _, f := range [][2]string{
		{"CpusPerTres", t.CPUsPerTRES}, {"MemPerTres", t.MemoryPerTRES}, {"TresBind", t.Bind}, {"TresPerStep", t.PerStep},
		{"TresPerNode", t.PerNode}, {"TresPerSocket", t.PerSocket}, {"TresPerTask", t.PerTask},
	} {
		if f[1] != "" {
			w.newLine(f[0], f[1])
		}
	}
	writeContainer(w, a.Container())
	for _, f := range [][2]string{{"StdIn", a.stdin(true)}, {"StdErr", a.stderr(true)}, {"StdOut", a.stdout(true)}} {
		if f[1] != "" {
			w.newLine(f[0], f[1])
		}
	}
	return w.end()
}

// stdin, stdout and stderr return the I/O files of a step's tasks, or "" for streams connected to
// srun. If expand is set, patterns are expanded.
func (a *AcctRow) stdin(expand bool) string  { return StepFile(a.Job, a.Step, a.Step.Stdin, expand) }
func (a *AcctRow) stdout(expand bool) string { return StepFile(a.Job, a.Step, a.Step.Stdout, expand) }
func (a *AcctRow) stderr(expand bool) string { return StepFile(a.Job, a.Step, a.Step.Stderr, expand) }

// StepFile returns a step's file name pattern with its directory, expanded if expand is set.
func StepFile(r *api.JobRecord, s *job.Step, pattern string, expand bool) string {
	switch {
	case !opt.IsFilePattern(pattern), !expand && path.IsAbs(pattern):
		return pattern
	case !expand:
		return path.Join(s.Files.Dir, pattern)
	}
	n := PatternValues(r)
	n.Step = slurm.StepName(s.ID)
	return env.ExpandStepPath(pattern, s.Files, *n)
}

// StepDist returns the name of the distribution of a step's tasks over its nodes.
func StepDist(s *job.Step) string {
	word, _, _ := strings.Cut(s.Dist, ":")
	word, _, _ = strings.Cut(word, "=")
	switch {
	case word == "" && int(s.Tasks) <= len(s.Nodes): // at most one task per node
		return "Cyclic"
	case word == "":
		return "Block"
	}
	return strings.ToUpper(word[:1]) + word[1:]
}

// StepLayout is like StepDist, but returns "Unknown" for the batch, extern and interactive steps.
func StepLayout(s *job.Step) string {
	if s.ID >= job.InteractiveStep {
		return "Unknown"
	}
	return StepDist(s)
}

// StepLimit returns a step's own time limit, or job.Unlimited if it has none.
func StepLimit(s *job.Step) job.Minutes {
	if s.Limit == 0 {
		return job.Unlimited
	}
	return s.Limit
}

// stepCPUs formats a step's CPU count. Slurm shows 0 for the batch step and other special steps.
func stepCPUs(s *job.Step) string {
	if s.ID >= job.InteractiveStep && s.ID != job.UnnumberedStep {
		return "0"
	}
	return decimal(s.CPUs)
}

// StepFields returns the output fields of squeue --steps.
func StepFields() []Field[AcctRow] {
	text := func(get func(*AcctRow) string) func([]byte, *Context, *AcctRow) []byte {
		return func(dst []byte, _ *Context, a *AcctRow) []byte { return append(dst, get(a)...) }
	}
	return []Field[AcctRow]{
		{Name: "ArrayJobId", Header: "ARRAY_JOB_ID", Text: text(func(a *AcctRow) string {
			if a.Job.Array.JobID == 0 {
				return decimal(a.Job.ID)
			}
			return decimal(a.Job.Array.JobID)
		})},
		{Name: "Container", Header: "CONTAINER", Text: text(func(a *AcctRow) string { return orNull(a.Container()) })},
		{Name: "CPUFreq", Header: "CPU_FREQ", Note: "always n/a: Muster does not change CPU frequencies", Text: text(func(*AcctRow) string { return "n/a-n/a:n/a" })},
		{Name: "JobId", Header: "JOBID", Text: text(func(a *AcctRow) string { return decimal(a.Job.ID) })},
		{Name: "Nodes", Letter: 'N', Header: "NODELIST", Overflow: true, HeaderOverflow: true, Text: text((*AcctRow).nodes)},
		{Name: "NumCPUs", Header: "CPUS", Text: text(func(a *AcctRow) string { return decimal(a.Step.CPUs) })},
		{Name: "NumTasks", Letter: 'A', Header: "TASKS", Text: text(func(a *AcctRow) string { return decimal(a.Step.Tasks) })},
		{Name: "Partition", Letter: 'P', Header: "PARTITION", Text: text(func(a *AcctRow) string { return a.Job.Partition })},
		{Name: "ResvPort", Header: "RESERVED_PORTS", Text: text(func(a *AcctRow) string { return orNull(a.Step.Ports.String()) })},
		{Name: "ResvPorts", Header: "RESERVED_PORTS", Hidden: true, Text: text(func(a *AcctRow) string { return orNull(a.Step.Ports.String()) })},
		{Name: "StartTime", Letter: 'S', Header: "START_TIME", Text: func(dst []byte, x *Context, a *AcctRow) []byte {
			return x.Times.Append(dst, a.Step.Start, "N/A")
		}},
		{Name: "StdErr", Header: "STDERR", Text: text(func(a *AcctRow) string { return a.stderr(false) })},
		{Name: "StdIn", Header: "STDIN", Text: text(func(a *AcctRow) string { return a.stdin(false) })},
		{Name: "StdOut", Header: "STDOUT", Text: text(func(a *AcctRow) string { return a.stdout(false) })},
		{Name: "StepId", Letter: 'i', Header: "STEPID", Text: func(dst []byte, _ *Context, a *AcctRow) []byte {
			if a.Job.Het.Leader != 0 { // steps use the component's own job ID
				return append(append(appendUint(dst, a.Job.ID), '.'), slurm.StepName(a.Step.ID)...)
			}
			return a.appendID(dst, false)
		}},
		{Name: "StepName", Letter: 'j', Header: "NAME", Text: text(func(a *AcctRow) string { return a.Step.Name })},
		{Name: "StepState", Header: "STATE", Text: text(func(a *AcctRow) string { return a.Step.State.String() })},
		{Name: "TimeLimit", Letter: 'l', Header: "TIME_LIMIT", Text: func(dst []byte, _ *Context, a *AcctRow) []byte {
			return slurm.AppendShortLimit(dst, StepLimit(a.Step))
		}},
		{Name: "TimeUsed", Letter: 'M', Header: "TIME", Overflow: true, Text: func(dst []byte, x *Context, a *AcctRow) []byte {
			return slurm.AppendShortDuration(dst, a.elapsed(x.Now))
		}},
		{Name: "tres-per-job", Letter: 'b', Header: "TRES_PER_JOB", Text: text(func(*AcctRow) string { return null })},
		{Name: "tres-per-step", Header: "TRES_PER_STEP", Text: text(func(a *AcctRow) string { return orNull(a.Step.RequestedTRES().PerStep) })},
		{Name: "UserId", Letter: 'U', Header: "USER", Text: text(func(a *AcctRow) string { return decimal(a.Job.Owner.UID) })},
		{Name: "UserName", Letter: 'u', Header: "USER", Text: text(func(a *AcctRow) string { return a.Job.Owner.User })},
	}
}
