package steps

import (
	"fmt"
	"strconv"
	"strings"

	"muster/api/slurm"
	"muster/api/slurm/env"
	"muster/api/slurm/opt"
	"muster/job"
)

// placementVariables returns the variables that describe how the step's tasks are distributed and
// bound. See OUTPUT ENVIRONMENT VARIABLES in srun(1).
func (c *StepCommand) placementVariables(tasks uint32, nodes int) []string {
	o := c.opts
	var set []string
	given := env.DistributionVars(o.Job.Placement.Dist)
	switch {
	case len(given) > 0:
		set = append(set, given...)
	case c.allocated && (o.SetFrom("nodes") == opt.Unset || o.SetFrom("nodelist") == opt.Unset): // Slurm picks a default only inside an existing job
	case int(tasks) <= nodes: // Slurm's default in this case
		set = append(set, "SLURM_DISTRIBUTION=cyclic")
	default:
		set = append(set, "SLURM_DISTRIBUTION=block")
	}
	if n := o.Job.Size.CPUsPerTask; n > 0 && o.SetFrom("cpus-per-task")|o.SetFrom("tres-per-task") != opt.Unset {
		set = append(set, fmt.Sprintf("SLURM_CPUS_PER_TASK=%d", n))
	}
	if !c.allocated && max(o.SetFrom("cpus-per-task"), o.SetFrom("gpus-per-task"), o.SetFrom("tres-per-task")) == opt.FromCommandLine {
		q := o.Job
		if o.SetFrom("tres-per-task") != opt.FromCommandLine {
			q.GRES.TaskText = "" // inherited from the job
		}
		set = append(set, "SLURM_TRES_PER_TASK="+q.PerTaskText())
	}
	b := o.Step.CPUBind
	if b == nil {
		b = impliedBind(&o.Job)
	}
	if b != nil {
		set = append(set, b.Variables()...)
	}
	if n := o.Job.Size.TasksPerGPU; n > 0 {
		set = append(set, fmt.Sprintf("SLURM_NTASKS_PER_TRES=%d", n))
		if o.Job.GRES.Bind == "" {
			set = append(set, fmt.Sprintf("SLURM_TRES_BIND=gres/gpu:single:%d", n))
		}
	}
	if b := o.Step.MemBind; b != nil {
		set = append(set, b.Variables()...)
	}
	if g := env.FormatGPUs(o.Job.GRES.PerJob); g != "" && o.SetFrom("gpus") == opt.FromCommandLine {
		set = append(set, "SLURM_GPUS="+g)
	}
	for _, s := range o.Job.Options {
		set = append(set, opt.SiteVariable(s.Name)+"="+s.Value)
	}
	if o.Job.OOMKillStep == job.Yes {
		set = append(set, "SLURM_OOM_KILL_STEP=1")
	} else {
		set = append(set, "SLURM_OOM_KILL_STEP=0")
	}
	if o.Step.Label {
		set = append(set, "SLURM_LABELIO=1")
	}
	if o.Step.MPI != "" {
		set = append(set, "SLURM_MPI_TYPE="+o.Step.MPI)
	}
	return append(set, "SRUN_DEBUG="+strconv.Itoa(c.debugLevel()))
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
