package env

import (
	"slices"
	"strconv"
	"strings"

	"muster/internal/hostlist"
	"muster/job"
	"muster/slurm"
	"muster/slurm/opt"
)

// FilterForStep applies --export to srun's environment and returns the tasks' environment
// (srun(1), --export). Unlike for a new job, the current job's SLURM variables are kept.
func FilterForStep(e slurm.Export, environ []string) []string {
	if e.All && len(e.Named) == 0 {
		return environ
	}
	named := map[string]string{}
	for _, n := range e.Named {
		name, _, _ := strings.Cut(n, "=")
		named[name] = n
	}
	var out []string
	for _, entry := range environ {
		name, _, _ := strings.Cut(entry, "=")
		given, wanted := named[name]
		switch {
		case wanted && strings.Contains(given, "="):
		case wanted, e.All, strings.HasPrefix(name, "SLURM"), name == job.SnapshotVariable:
			out = append(out, entry)
		}
	}
	for _, n := range e.Named {
		if strings.Contains(n, "=") {
			out = append(out, n)
		}
	}
	return out
}

// Merge returns environ with the NAME=value entries in set applied, joined by NUL bytes.
func Merge(environ, set []string) []byte {
	e := newEnviron(environ)
	for _, entry := range set {
		name, value, _ := strings.Cut(entry, "=")
		e.set(name, value)
	}
	return slurm.JoinEnvironment(nil, e.entries...)
}

// ForStep returns the NAME=value entries for the job j that each new step sets again, because
// salloc does not set them or their values can change.
func ForStep(j *Job) []string {
	e := newEnviron(nil)
	e.set("SLURM_JOB_SLUID", j.SLUID)
	e.set("SLURM_JOB_USER", j.User)
	e.setUint("SLURM_JOB_UID", uint64(j.UID))
	e.setUint("SLURM_JOB_GID", uint64(j.GID))
	e.setNonEmpty("SLURM_JOB_GROUP", j.Group)
	e.setNonEmpty("SLURM_CLUSTER_NAME", j.Cluster)
	e.setNonEmpty("SLURM_JOB_PARTITION", j.Partition)
	e.setNonEmpty("SLURM_JOB_ACCOUNT", j.Account)
	e.setNonEmpty("SLURM_JOB_QOS", j.QOS)
	e.setNonEmpty("SLURM_JOB_LICENSES", j.Licenses)
	j.setTimes(e)
	return e.entries
}

// LauncherVars returns the NAME=value entries that make mpirun and mpiexec start their daemons with
// srun --external-launcher. Without it, the ranks would share the CPUs and GPUs of a single task.
// Variables that getenv finds are left to the user, and so is a Hydra that does not use srun.
func LauncherVars(getenv func(string) (string, bool)) []string {
	const option = "--external-launcher"
	var out []string
	setDefault := func(name, value string) {
		if _, given := getenv(name); !given {
			out = append(out, name+"="+value)
		}
	}
	setDefault("OMPI_MCA_plm_slurm_args", option)
	setDefault("PRTE_MCA_plm_slurm_args", option)
	for _, hydra := range []struct{ bootstrap, args string }{
		{"HYDRA_BOOTSTRAP", "HYDRA_LAUNCHER_EXTRA_ARGS"},
		{"I_MPI_HYDRA_BOOTSTRAP", "I_MPI_HYDRA_BOOTSTRAP_EXEC_EXTRA_ARGS"},
	} {
		if method, given := getenv(hydra.bootstrap); !given || method == "slurm" {
			setDefault(hydra.bootstrap, "slurm")
			setDefault(hydra.args, option)
		}
	}
	return out
}

// ForAllocation returns the environment of a command that runs on the host of salloc or srun: base
// plus the job's variables, without the node-specific ones.
func ForAllocation(j *Job, base []string) []string {
	e := j.newEnviron(base)
	if j.Het.Size > 0 {
		j.setHetAllocation(e)
	} else {
		j.setAllocation(e)
	}
	// No process runs in the allocation's container yet, so its steps inherit every option.
	if c := j.Request.Container; c.ForSteps() != nil {
		e.set(slurm.ContainerVariable, opt.EncodeContainer(c))
	}
	return e.entries
}

// setAllocation sets the variables for an allocation that is not heterogeneous.
func (j *Job) setAllocation(e *environ) {
	for _, entry := range ForBatchScript(j, nil) {
		name, value, _ := strings.Cut(entry, "=")
		isDefaultMemory := strings.HasPrefix(name, "SLURM_MEM_PER_") && j.Request.Memory.Per == job.MemoryUnset
		if !isBatchOnly(name) && !isDefaultMemory {
			e.set(name, value)
		}
	}
}

// WithContainer returns a copy of environ for processes that run in c, or on the host if c is nil.
// The variables of any other container are removed.
func WithContainer(environ []string, c *job.Container) []string {
	out := slices.DeleteFunc(slices.Clone(environ), func(entry string) bool {
		name, _, _ := strings.Cut(entry, "=")
		return name == slurm.ContainerVariable || name == "SLURM_CONTAINER"
	})
	switch {
	case c == nil:
		return out
	case c.Bundle != "":
		return append(out, "SLURM_CONTAINER="+c.Bundle)
	}
	return append(out, slurm.ContainerVariable+"="+opt.EncodeContainer(c.ForSteps()))
}

// newEnviron returns base with the job's container and snapshot, in place of those of a job that has submitted it.
func (j *Job) newEnviron(base []string) *environ {
	vars := slices.DeleteFunc(WithContainer(base, j.Request.Container), isSnapshotVariable)
	if s := j.Request.Batch.Snapshot; s != nil {
		vars = append(vars, job.SnapshotVariable+"="+opt.EncodeSnapshot(s))
	}
	return newEnviron(vars)
}

func isSnapshotVariable(entry string) bool { return strings.HasPrefix(entry, job.SnapshotVariable+"=") }

// setHetAllocation sets the variables for a heterogeneous allocation. Nearly all of them are per
// component, so that the first component's values are not mistaken for another's.
func (j *Job) setHetAllocation(e *environ) {
	e.setUint("SLURM_JOB_ID", uint64(j.ID))
	e.setNonEmpty("SLURM_CLUSTER_NAME", j.Cluster)
	e.set("SLURM_SUBMIT_DIR", j.Request.Batch.SubmitDir)
	e.set("SLURM_SUBMIT_HOST", j.Request.Batch.SubmitHost)
	j.setHet(e)
	totalTasks := uint64(0)
	for i := range j.Het.Components {
		c := &j.Het.Components[i]
		tasks := uint64(0)
		names := make([]string, len(c.Nodes))
		for k, n := range c.Nodes {
			names[k] = n.Name
			tasks += uint64(max(1, n.Tasks))
		}
		totalTasks += tasks
		for _, group := range []string{"_HET_GROUP_", "_PACK_GROUP_"} {
			suffix := group + strconv.Itoa(i)
			e.setUint("SLURM_JOBID"+suffix, uint64(c.ID))
			e.setUint("SLURM_NNODES"+suffix, uint64(len(c.Nodes)))
			e.set("SLURM_NODELIST"+suffix, hostlist.Compress(names))
			e.setUint("SLURM_NTASKS"+suffix, tasks)
			e.setUint("SLURM_NPROCS"+suffix, tasks)
		}
		if c.Request != nil {
			for _, entry := range HetComponentVars(i, c.Request, c.Task) {
				name, value, _ := strings.Cut(entry, "=")
				e.set(name, value)
			}
		}
	}
	e.setUint("SLURM_NTASKS", totalTasks)
	e.setUint("SLURM_NPROCS", totalTasks)
}

// isBatchOnly reports whether a variable of batch scripts is missing from salloc's environment.
func isBatchOnly(name string) bool {
	switch name {
	case "SLURM_PROCID", "SLURM_LOCALID", "SLURM_GTIDS", "SLURM_NODEID", "SLURM_STEP_ID", "SLURM_STEPID", "SLURMD_NODENAME",
		"HOSTNAME", "ENVIRONMENT", "SLURM_PRIO_PROCESS", "SLURM_CPUS_ON_NODE", "TMPDIR", "SLURM_TOPOLOGY_ADDR",
		"SLURM_TOPOLOGY_ADDR_PATTERN", "SLURM_OOM_KILL_STEP", "SLURM_GPUS_ON_NODE",
		"SLURM_JOB_EXCLUSIVE", "SLURM_JOB_OVERSUBSCRIBE", "SLURM_JOB_SLUID", "SLURM_JOB_UID", "SLURM_JOB_GID", "SLURM_JOB_USER",
		"SLURM_JOB_LICENSES", "SLURM_JOB_START_TIME", "SLURM_JOB_END_TIME":
		return true
	}
	return false
}
