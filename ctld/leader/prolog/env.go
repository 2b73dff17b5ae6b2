package prolog

import (
	"fmt"
	"slices"
	"strings"

	"muster/api"
	"muster/internal/hostlist"
	"muster/internal/siteprogram"
	"muster/job"
	"muster/slurm/env"
	"muster/slurm/format"
	"muster/slurm/opt"
	"muster/state"
)

// maxValueBytes bounds the value of a variable. At 128 KiB execve(2) would fail, so user input
// could drain a node.
const maxValueBytes = 120 << 10

// environment is a list of NAME=value pairs.
type environment []string

// set adds a variable, unless its value is empty or cannot be passed to a program.
func (e *environment) set(name string, value any) {
	text := fmt.Sprint(value)
	if text != "" && !strings.ContainsRune(text, 0) {
		*e = append(*e, name+"="+text[:min(len(text), maxValueBytes)])
	}
}

// NodeEnv returns the variables of Prolog and Epilog that are the same on all nodes of j, which
// must have an allocation. They include the exit codes if the attempt has ended.
func NodeEnv(snap *state.Snapshot, j *job.Job) []string {
	j = j.AsRun()
	e := commonEnv(snap, j)
	e.set("SLURM_UID", j.Owner.UID)
	e.set("SLURM_NODELIST", hostlist.Compress(nodeNames(j)))
	e.set("SLURM_JOB_CORE_SPEC_COUNT", 0)
	e.set("SLURM_JOB_CORE_SPEC_TYPE", "cores")
	tasks := j.Request.Size.Tasks
	if tasks == 0 {
		tasks = uint32(j.Request.Size.TasksPerNode) * uint32(len(j.Alloc.Workers()))
	}
	if tasks != 0 {
		e.set("SLURM_JOB_NTASKS", tasks)
	}
	return e
}

// controllerEnv returns the environment of j's PrologSlurmctld, or of its EpilogSlurmctld if the
// attempt has ended.
func controllerEnv(snap *state.Snapshot, j *job.Job) []string {
	j = j.AsRun()
	e := append(commonEnv(snap, j), siteprogram.PathEnv())
	if j.State.HasEnded() {
		e.set("SLURM_SCRIPT_CONTEXT", "epilog_slurmctld")
	} else {
		e.set("SLURM_SCRIPT_CONTEXT", "prolog_slurmctld")
	}
	e.addIdentity(snap, j)
	return e
}

// MailEnv returns the variables that the mail program shares with PrologSlurmctld and EpilogSlurmctld, for a mail about
// an attempt of j. If j has been requeued since, its nodes, times and exit codes are omitted, because they are another attempt's.
func MailEnv(snap *state.Snapshot, j *job.Job, attempt uint32) []string {
	j = j.AsRun()
	e := requestEnv(snap, j)
	e.addIdentity(snap, j)
	isCurrent := j.Attempt.Number == attempt
	hasRun := isCurrent && j.Alloc != nil && len(j.Alloc.Nodes) > 0
	if hasRun {
		e.addAllocation(j)
	} else {
		e.set("SLURM_JOB_PARTITION", strings.Join(j.Request.Partitions, ","))
	}
	if hasRun || isCurrent && j.State.HasEnded() {
		e.addProgress(j)
	}
	return e
}

// addIdentity adds the variables that only the controller's programs get.
func (e *environment) addIdentity(snap *state.Snapshot, j *job.Job) {
	e.set("SLURM_JOB_NAME", j.Request.Name)
	e.set("SLURM_JOB_GROUP", j.Owner.Group)
	e.set("SLURM_WCKEY", j.Request.WCKey)
	if j.Array.JobID != 0 {
		e.set("SLURM_ARRAY_JOB_ID", j.Array.JobID)
		e.set("SLURM_ARRAY_TASK_ID", j.Array.Task)
	}
	if b := j.Array.Bounds; b != nil {
		e.set("SLURM_ARRAY_TASK_COUNT", b.Count)
		e.set("SLURM_ARRAY_TASK_MIN", b.Min)
		e.set("SLURM_ARRAY_TASK_MAX", b.Max)
		e.set("SLURM_ARRAY_TASK_STEP", b.Step)
	}
	if j.Het.Leader != 0 {
		nodes := hetNodeList(snap, j)
		for _, prefix := range []string{"SLURM_HET_JOB", "SLURM_PACK_JOB"} {
			e.set(prefix+"_OFFSET", j.Het.Offset)
			e.set(prefix+"_NODELIST", nodes)
		}
	}
}

// commonEnv returns the variables that all prologs and epilogs get.
func commonEnv(snap *state.Snapshot, j *job.Job) environment {
	e := requestEnv(snap, j)
	e.addAllocation(j)
	e.addProgress(j)
	return e
}

// requestEnv returns the variables of commonEnv that a job has before it starts.
func requestEnv(snap *state.Snapshot, j *job.Job) environment {
	var e environment
	req := j.Request
	e.set("SLURM_CLUSTER_NAME", snap.Cluster().Name)
	e.set("SLURM_JOB_ID", j.ID)
	e.set("SLURM_JOBID", j.ID)
	e.set("SLURM_JOB_SLUID", string(format.AppendSLUID(nil, j.SLUID)))
	e.set("SLURM_JOB_UID", j.Owner.UID)
	e.set("SLURM_JOB_GID", j.Owner.GID)
	e.set("SLURM_JOB_USER", j.Owner.User)
	e.set("SLURM_JOB_ACCOUNT", j.Account)
	e.set("SLURM_JOB_QOS", j.QOS)
	e.set("SLURM_JOB_COMMENT", req.Comment)
	e.set("SLURM_JOB_EXTRA", req.Extra)
	e.set("SLURM_JOB_CONSTRAINTS", req.Placement.Constraint)
	e.set("SLURM_JOB_LICENSES", req.Licenses)
	e.set("SLURM_JOB_WORK_DIR", req.Batch.WorkDir)
	if !req.Interactive {
		record := &api.JobRecord{Request: req, Array: api.JobArray{JobID: j.Array.JobID}}
		e.set("SLURM_JOB_STDIN", format.StdinPath(record, false))
		e.set("SLURM_JOB_STDOUT", format.StdoutPath(record, false))
		e.set("SLURM_JOB_STDERR", format.StderrPath(record, false))
	}
	if j.Het.Leader != 0 {
		e.set("SLURM_HET_JOB_ID", j.Het.Leader)
		e.set("SLURM_PACK_JOB_ID", j.Het.Leader)
	}
	for _, o := range req.Options {
		e.set(opt.SiteVariable(o.Name), o.Value)
	}
	return e
}

// addAllocation adds the variables that describe j's nodes.
func (e *environment) addAllocation(j *job.Job) {
	var cpus []uint32
	for i := range j.Alloc.Workers() {
		if s := &j.Alloc.Nodes[i]; s.HasRank() {
			cpus = append(cpus, j.Alloc.UsableCPUs(s))
		}
	}
	e.set("SLURM_JOB_PARTITION", j.Alloc.Partition)
	e.set("SLURM_JOB_RESERVATION", j.Alloc.Reservation)
	e.set("SLURM_JOB_NODELIST", hostlist.Compress(nodeNames(j)))
	e.set("MUSTER_SPARE_NODES", hostlist.Compress(j.Alloc.SpareNames()))
	e.set("SLURM_JOB_NUM_NODES", len(cpus))
	e.set("SLURM_JOB_CPUS_PER_NODE", env.CompressCounts(cpus))
	oversubscribe, exclusive := Sharing(j)
	e.set("SLURM_JOB_OVERSUBSCRIBE", oversubscribe)
	e.set("SLURM_JOB_EXCLUSIVE", exclusive)
}

// Sharing returns the values of SLURM_JOB_OVERSUBSCRIBE and SLURM_JOB_EXCLUSIVE for an allocated job.
func Sharing(j *job.Job) (oversubscribe, exclusive string) {
	oversubscribe = format.OverSubscribe(j.Request)
	exclusive = format.Exclusive(j.Request)
	if j.Request.Placement.Sharing == job.ShareDefault { // the partition decides
		switch first := &j.Alloc.Nodes[0]; {
		case first.Shared:
			oversubscribe = "OK"
		case first.WholeNode:
			exclusive = "NODE"
		}
	}
	return oversubscribe, exclusive
}

// addProgress adds j's times, its restart count and, if it has ended, its exit codes.
func (e *environment) addProgress(j *job.Job) {
	restarts := j.Attempt.Number
	if j.IsRequeuing() {
		restarts++
	}
	e.set("SLURM_JOB_RESTART_COUNT", restarts)
	e.set("SLURM_JOB_START_TIME", j.Times.Start.Unix())
	if !j.State.HasEnded() {
		const secondsPerYear = 365 * 24 * 60 * 60 // Slurm's end time of a job without a limit
		end := j.Times.LimitEnd.Unix()
		if j.Times.LimitEnd == 0 {
			end = j.Times.Start.Unix() + secondsPerYear
		}
		e.set("SLURM_JOB_END_TIME", end)
		return
	}
	r := &j.Attempt.Result
	e.set("SLURM_JOB_END_TIME", j.Times.End.Unix())
	e.set("SLURM_JOB_EXIT_CODE", r.ExitCode<<8|uint32(r.Signal))
	e.set("SLURM_JOB_EXIT_CODE2", fmt.Sprintf("%d:%d", r.ExitCode, r.Signal))
	e.set("SLURM_JOB_DERIVED_EC", r.DerivedExitCode<<8|uint32(r.DerivedSignal))
}

// nodeNames returns the names of j's workers, without the nodes released by shrinking.
func nodeNames(j *job.Job) []string {
	var names []string
	for i := range j.Alloc.Workers() {
		if s := &j.Alloc.Nodes[i]; s.HasRank() {
			names = append(names, s.Name)
		}
	}
	return names
}

// hetNodeList returns the nodes of all components if j leads a heterogeneous job, and otherwise "".
func hetNodeList(snap *state.Snapshot, j *job.Job) string {
	var names []string
	for _, id := range j.Het.IDs {
		if component := snap.Job(id); component != nil && component.Alloc != nil {
			names = append(names, nodeNames(component)...)
		}
	}
	hostlist.Sort(names)
	return hostlist.Compress(slices.Compact(names))
}
