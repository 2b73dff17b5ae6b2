package env

import (
	"strconv"
	"strings"

	"muster/api/slurm"
	"muster/internal/hostlist"
	"muster/job"
)

// StepExport narrows the environment of srun for its tasks (srun(1), --export).
// The variables of the job, in contrast to those of a new job, stay.
func StepExport(e slurm.Export, environ []string) []string {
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
		case wanted, e.All, strings.HasPrefix(name, "SLURM"):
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

// SetEnvironment sets variables in an environment and joins it with NULs.
func SetEnvironment(environ, set []string) []byte {
	e := newEnviron(environ)
	for _, entry := range set {
		name, value, _ := strings.Cut(entry, "=")
		e.set(name, value)
	}
	return slurm.JoinEnvironment(nil, e.entries...)
}

// AllocationEnv is the environment of what runs beside an allocation, on the
// host of salloc or srun: the job's variables without those of a node.
func AllocationEnv(j *BatchJob, base []string) []string {
	e := newEnviron(base)
	if j.Het.Size > 0 {
		j.hetAllocation(e)
		return e.entries
	}
	for _, entry := range BatchEnv(j, nil) {
		name, value, _ := strings.Cut(entry, "=")
		if !ofNode(name) && (name != "SLURM_MEM_PER_CPU" || j.Request.Memory.Per == job.MemoryPerCPU) {
			e.set(name, value)
		}
	}
	return e.entries
}

// hetAllocation: of a heterogeneous job nearly all is said by component, so that nothing of the first is taken
// for that of another.
func (j *BatchJob) hetAllocation(e *environ) {
	e.number("SLURM_JOB_ID", uint64(j.ID))
	e.some("SLURM_CLUSTER_NAME", j.Cluster)
	e.set("SLURM_SUBMIT_DIR", j.Request.Batch.SubmitDir)
	e.set("SLURM_SUBMIT_HOST", j.Request.Batch.SubmitHost)
	j.het(e)
	all := uint64(0)
	for i := range j.Het.Components {
		c := &j.Het.Components[i]
		tasks := uint64(0)
		names := make([]string, len(c.Nodes))
		for k, n := range c.Nodes {
			names[k] = n.Name
			tasks += uint64(max(1, n.Tasks))
		}
		all += tasks
		for _, group := range []string{"_HET_GROUP_", "_PACK_GROUP_"} {
			suffix := group + strconv.Itoa(i)
			e.number("SLURM_JOBID"+suffix, uint64(c.ID))
			e.number("SLURM_NNODES"+suffix, uint64(len(c.Nodes)))
			e.set("SLURM_NODELIST"+suffix, hostlist.Compress(names))
			e.number("SLURM_NTASKS"+suffix, tasks)
			e.number("SLURM_NPROCS"+suffix, tasks)
		}
		if c.Request != nil {
			for _, entry := range ComponentRequest(i, c.Request) {
				name, value, _ := strings.Cut(entry, "=")
				e.set(name, value)
			}
		}
	}
	e.number("SLURM_NTASKS", all)
	e.number("SLURM_NPROCS", all)
}

// ofNode tells whether a variable of a batch script describes its node or itself.
func ofNode(name string) bool {
	switch name {
	case "SLURM_PROCID", "SLURM_LOCALID", "SLURM_GTIDS", "SLURM_NODEID", "SLURM_STEP_ID", "SLURM_STEPID", "SLURMD_NODENAME",
		"HOSTNAME", "ENVIRONMENT", "SLURM_PRIO_PROCESS", "SLURM_CPUS_ON_NODE", "TMPDIR", "SLURM_TOPOLOGY_ADDR",
		"SLURM_TOPOLOGY_ADDR_PATTERN", "SLURM_OOM_KILL_STEP", "SLURM_GPUS_ON_NODE",
		"SLURM_JOB_EXCLUSIVE", "SLURM_JOB_OVERSUBSCRIBE": // these two only scripts are told
		return true
	}
	return false
}
