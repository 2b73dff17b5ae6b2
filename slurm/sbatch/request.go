package sbatch

import (
	"cmp"
	"fmt"
	"slices"

	"muster/api"
	"muster/job"
	"muster/slurm"
	"muster/slurm/env"
	"muster/slurm/opt"
)

// Origin holds the values that a job inherits from its submitter.
type Origin struct {
	DefaultName string // job name if no option sets it
	Dir         string // submit directory, and the default working directory
	Host        string // "" lets the controller record the caller's host
	Umask       uint32
	SubmitLine  string
	Argv        []string // path of the script and its arguments; empty if the script is not a file
	Environ     []string // NAME=value entries from which --export selects
	Getenv      func(name string) (string, bool)
	// SoftLimit returns a resource limit to propagate. If it is nil, no limit is propagated.
	SoftLimit func(number int) (uint64, error)
	// ReadExportFile returns the NUL-separated variables of --export-file.
	ReadExportFile func(name string) ([]byte, error)
}

// NewRequest returns the request that submits script with the options from Sources.Resolve.
func (origin *Origin) NewRequest(script []byte, jobs []*opt.Options) (*api.SubmitRequest, error) {
	vars, userEnv, err := origin.jobEnvironment(jobs)
	if err != nil {
		return nil, err
	}
	r := &api.SubmitRequest{Script: script, Environment: vars, TestOnly: jobs[0].Client.TestOnly}
	for i, o := range jobs {
		o.Job.Batch.GetUserEnv = o.Job.Batch.GetUserEnv || userEnv
		if err := origin.complete(o, i == 0); err != nil {
			return nil, err
		}
		j := api.SubmitJob{Request: o.Job, Array: o.Array, Dependency: o.Dependency, Hold: o.Hold, Requeue: o.RequeueChoice()}
		if o.Priority != nil {
			j.HasPriority = true
			j.Priority = *o.Priority
		}
		r.Jobs = append(r.Jobs, j)
	}
	return r, nil
}

// complete adds the default name, the directories, the umask and the resource limits to the request of
// a component.
func (origin *Origin) complete(o *opt.Options, isLeader bool) error {
	r := &o.Job
	b := &r.Batch
	r.Name = cmp.Or(r.Name, origin.DefaultName)
	b.WorkDir = cmp.Or(b.WorkDir, origin.Dir)
	opt.ResolveStaging(r)
	b.SubmitDir = origin.Dir
	b.SubmitHost = origin.Host
	b.Umask = origin.Umask
	r.SubmitLine = origin.SubmitLine
	if isLeader && len(origin.Argv) > 0 {
		b.Command = origin.Argv[0]
		b.Args = origin.Argv[1:]
	}
	if origin.SoftLimit == nil {
		return nil
	}
	names, err := slurm.PropagatedLimits(o.Client.Propagate)
	if err != nil {
		return err
	}
	b.Rlimits, err = slurm.ReadLimits(names, origin.SoftLimit)
	return err
}

// jobEnvironment returns the job's environment according to --export and --export-file. userEnv
// reports whether the user's login environment must be loaded as well. It sets job.Invocation.Exported.
func (origin *Origin) jobEnvironment(jobs []*opt.Options) (vars []byte, userEnv bool, err error) {
	o := jobs[0]
	export, err := slurm.ParseExport(o.Job.Batch.Export)
	if err != nil {
		return nil, false, err
	}
	var assigned []string // by --export=NAME=value
	if o.SetFrom("export-file") == opt.Unset {
		vars = export.Environment(origin.Environ)
		assigned = export.Assignments()
	} else if vars, err = origin.ReadExportFile(o.Client.ExportFile); err != nil {
		return nil, false, err
	}
	if invocation := o.Job.Invocation; invocation != nil {
		invocation.Exported = uint32(len(slurm.SplitEnvironment(vars)) - len(assigned))
	}
	if o.Dependency != "" {
		vars = slurm.JoinEnvironment(vars, "SLURM_JOB_DEPENDENCY="+o.Dependency)
	}
	vars = slurm.JoinEnvironment(vars, OptionVariables(o, origin.Getenv)...)
	if len(jobs) > 1 {
		vars = appendComponentVariables(vars, jobs)
	}
	return vars, export.UserEnv, nil
}

// OptionVariables returns the job's environment variables that follow from options and cannot be
// derived from the job record.
func OptionVariables(o *opt.Options, getenv func(string) (string, bool)) []string {
	out := slices.Concat(o.ExtraEnv, env.LauncherVars(getenv))
	if o.SetFrom("gpus-per-node") != opt.Unset { // the node cannot distinguish it from --gres
		out = append(out, "SLURM_GPUS_PER_NODE="+env.FormatGPUs(o.Job.GRES.PerNode))
	}
	switch o.Job.OOMKillStep {
	case job.Yes:
		out = append(out, "SLURM_OOM_KILL_STEP=1")
	case job.No:
		out = append(out, "SLURM_OOM_KILL_STEP=0")
	}
	if b := o.Step.MemBind; b != nil {
		out = append(out, b.Variables()...)
	}
	return out
}

// appendComponentVariables appends the variables that describe each component of a heterogeneous
// job.
func appendComponentVariables(vars []byte, jobs []*opt.Options) []byte {
	for i, o := range jobs {
		vars = slurm.JoinEnvironment(vars, env.HetComponentVars(i, &o.Job, o.Job.TaskSize())...)
		if n := o.Job.Size.Tasks; n > 0 && o.SetFrom("ntasks") != opt.Unset {
			for _, name := range []string{"SLURM_NTASKS_HET_GROUP", "SLURM_NPROCS_HET_GROUP", "SLURM_NTASKS_PACK_GROUP", "SLURM_NPROCS_PACK_GROUP"} {
				vars = slurm.JoinEnvironment(vars, fmt.Sprintf("%s_%d=%d", name, i, n))
			}
		}
	}
	return vars
}
