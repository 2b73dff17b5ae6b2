package format

import (
	"strings"

	"muster/api"
	"muster/api/slurm"
	"muster/api/slurm/env"
	"muster/job"
)

// AppendStep writes one running step as scontrol show step does.
func AppendStep(dst []byte, x *Context, a *AcctRow, oneLine bool) []byte {
	w := newRecord(dst, oneLine)
	s := a.Step
	w.first("StepId", string(a.appendID(nil, false))).and("UserId", decimal(a.Job.Owner.UID)).and("StartTime", moment(x, s.Start, "Unknown")).and("TimeLimit", string(slurm.AppendLimit(nil, stepLimit(s))))
	w.next("State", s.State.String()).and("Partition", a.Job.Partition).and("NodeList", orNull(a.nodes()))
	w.next("Nodes", decimal(a.nodeCount())).and("CPUs", stepCPUs(s)).and("Tasks", decimal(s.Tasks)).and("Name", s.Name).and("Network", null)
	tres := null
	if s.ID < job.InteractiveStep {
		held := a.held()
		tres = string(slurm.AppendTRES(nil, &held, x.Unit))
	}
	w.next("TRES", tres)
	w.next("ResvPorts", orNull(s.Ports.String()))
	w.next("CPUFreqReq", "Default")
	if s.ID < job.InteractiveStep {
		w.and("Dist", StepDist(s))
	}
	w.next("SrunHost:Pid", orNull(s.Host)+":"+decimal(s.PID))
	for _, f := range [][2]string{{"StdIn", a.stdin(true)}, {"StdErr", a.stderr(true)}, {"StdOut", a.stdout(true)}} {
		if f[1] != "" {
			w.next(f[0], f[1])
		}
	}
	return w.end()
}

// stdin, stdout and stderr are the files of a step's tasks, with what is the same for all of them
// filled in if expand is set; "" for those of its srun.
func (a *AcctRow) stdin(expand bool) string  { return StepFile(a.Job, a.Step, a.Step.Stdin, expand) }
func (a *AcctRow) stdout(expand bool) string { return StepFile(a.Job, a.Step, a.Step.Stdout, expand) }
func (a *AcctRow) stderr(expand bool) string { return StepFile(a.Job, a.Step, a.Step.Stderr, expand) }

// StepFile is one of the files of a step, with the patterns of its name filled in if expand is set.
func StepFile(r *api.JobRecord, s *job.Step, pattern string, expand bool) string {
	if !expand || pattern == "" {
		return pattern
	}
	n := names(r)
	n.Step = slurm.StepName(s.ID)
	return env.ExpandPattern(pattern, n)
}

// StepDist is how the tasks of a step are dealt out to its nodes.
func StepDist(s *job.Step) string {
	word, _, _ := strings.Cut(s.Dist, ":")
	word, _, _ = strings.Cut(word, "=")
	switch {
	case word == "" && int(s.Tasks) <= len(s.Nodes): // each has one
		return "Cyclic"
	case word == "":
		return "Block"
	}
	return strings.ToUpper(word[:1]) + word[1:]
}

// stepLimit is how long a step may run by itself.
func stepLimit(s *job.Step) job.Minutes {
	if s.Limit == 0 {
		return job.Unlimited
	}
	return s.Limit
}

// stepCPUs is a step's CPUs; Slurm gives none for the batch script.
func stepCPUs(s *job.Step) string {
	if s.ID >= job.InteractiveStep {
		return "0"
	}
	return decimal(s.CPUs)
}

// StepFields are the fields of squeue --steps.
func StepFields() []Field[AcctRow] {
	text := func(get func(*AcctRow) string) func([]byte, *Context, *AcctRow) []byte {
		return func(dst []byte, _ *Context, a *AcctRow) []byte { return append(dst, get(a)...) }
	}
	return []Field[AcctRow]{
		{Name: "ArrayJobId", Head: "ARRAY_JOB_ID", Text: text(func(a *AcctRow) string {
			if a.Job.Array.JobID == 0 {
				return decimal(a.Job.ID)
			}
			return decimal(a.Job.Array.JobID)
		})},
		{Name: "CPUFreq", Head: "CPU_FREQ", Note: "always n/a: frequencies are left to the node", Text: text(func(*AcctRow) string { return "n/a-n/a:n/a" })},
		{Name: "JobId", Head: "JOBID", Text: text(func(a *AcctRow) string { return decimal(a.Job.ID) })},
		{Name: "Nodes", Letter: 'N', Head: "NODELIST", Over: true, Heavy: true, Text: text((*AcctRow).nodes)},
		{Name: "NumCPUs", Head: "CPUS", Text: text(func(a *AcctRow) string { return decimal(a.Step.CPUs) })},
		{Name: "NumTasks", Letter: 'A', Head: "TASKS", Text: text(func(a *AcctRow) string { return decimal(a.Step.Tasks) })},
		{Name: "Partition", Letter: 'P', Head: "PARTITION", Text: text(func(a *AcctRow) string { return a.Job.Partition })},
		{Name: "ResvPort", Head: "RESERVED_PORTS", Text: text(func(a *AcctRow) string { return orNull(a.Step.Ports.String()) })},
		{Name: "ResvPorts", Head: "RESERVED_PORTS", Hidden: true, Text: text(func(a *AcctRow) string { return orNull(a.Step.Ports.String()) })},
		{Name: "StartTime", Letter: 'S', Head: "START_TIME", Text: func(dst []byte, x *Context, a *AcctRow) []byte {
			return x.Times.Append(dst, a.Step.Start, "N/A")
		}},
		{Name: "StdErr", Head: "STDERR", Text: text(func(a *AcctRow) string { return a.stderr(false) })},
		{Name: "StdIn", Head: "STDIN", Text: text(func(a *AcctRow) string { return a.stdin(false) })},
		{Name: "StdOut", Head: "STDOUT", Text: text(func(a *AcctRow) string { return a.stdout(false) })},
		{Name: "StepId", Letter: 'i', Head: "STEPID", Text: func(dst []byte, _ *Context, a *AcctRow) []byte {
			if a.Job.Het.Leader != 0 { // steps are named by the component's own id
				return append(append(appendUint(dst, a.Job.ID), '.'), slurm.StepName(a.Step.ID)...)
			}
			return a.appendID(dst, false)
		}},
		{Name: "StepName", Letter: 'j', Head: "NAME", Text: text(func(a *AcctRow) string { return a.Step.Name })},
		{Name: "StepState", Head: "STATE", Text: text(func(a *AcctRow) string { return a.Step.State.String() })},
		{Name: "TimeLimit", Letter: 'l', Head: "TIME_LIMIT", Text: func(dst []byte, _ *Context, a *AcctRow) []byte {
			return slurm.AppendShortLimit(dst, stepLimit(a.Step))
		}},
		{Name: "TimeUsed", Letter: 'M', Head: "TIME", Over: true, Text: func(dst []byte, x *Context, a *AcctRow) []byte {
			return slurm.AppendShortSpan(dst, a.elapsed(x.Now))
		}},
		{Name: "tres-per-job", Letter: 'b', Head: "TRES_PER_JOB", Text: text(func(*AcctRow) string { return null })},
		{Name: "tres-per-step", Head: "TRES_PER_STEP", Note: "always (null)", Text: text(func(*AcctRow) string { return null })},
		{Name: "UserId", Letter: 'U', Head: "USER", Text: text(func(a *AcctRow) string { return decimal(a.Job.Owner.UID) })},
		{Name: "UserName", Letter: 'u', Head: "USER", Text: text(func(a *AcctRow) string { return a.Job.Owner.User })},
	}
}
