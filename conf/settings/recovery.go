package settings

import "muster/job"

// Recovery holds the cluster's defaults for jobs that recover in place ([recovery] in cluster.toml).
type Recovery struct {
	SpareWait        uint32 `wire:"1" toml:"recovery.spare_wait" type:"seconds" default:"1m" doc:"How long a job keeps its healthy nodes while no node can replace a failed one. It then shrinks if its node range allows that, or is requeued at the head of the queue. sbatch --spare-wait overrides it."`
	MaxRestarts      uint32 `wire:"2" toml:"recovery.max_restarts" type:"count" default:"20" doc:"How many times a job restarts after its own crashes, hangs and time limits, and how many times in a row after faults. sbatch --max-restarts overrides it."`
	MaxRestartsLimit uint32 `wire:"4" toml:"recovery.max_restarts_limit" type:"count" default:"200" doc:"Highest --max-restarts that a job may request, unless max_restarts is higher. It bounds how many nodes a job that causes faults can get as replacements, and how many times a job can resume after its time limit."`
	MaxBackoff       uint32 `wire:"3" toml:"recovery.max_backoff" type:"seconds" default:"1m" doc:"Longest delay before a restart. A job that has run for ten minutes since its last recovery restarts at once. Otherwise the delay starts at 1s and doubles each time."`

	StackDumpProgram    string `wire:"15" toml:"recovery.stack_dump_program" type:"path" doc:"Program that prints the stacks of a hung job (sbatch --hang-timeout). It runs once on each node of the job, with the IDs of the job's processes as arguments. Its output is added to the job's hang report. It is killed after 30s."`
	StackDumpPrivileged bool   `wire:"17" toml:"recovery.stack_dump_privileged" default:"false" doc:"Run stack_dump_program as noded's user instead of the job's, for example because kernel.yama.ptrace_scope is not 0."`

	StragglerWindow  uint32 `wire:"23" toml:"recovery.straggler_window" type:"seconds" default:"1m" doc:"Time over which the GPU clocks and step times of a job's nodes are averaged before they are compared. A straggler is slow in three windows in a row. 0 disables straggler detection."`
	StragglerPercent uint32 `wire:"25" toml:"recovery.straggler_percent" default:"15" min:"1" doc:"Percentage by which a node must be slower than the median of the job's nodes to count as slow in a window."`

	ResumeAfterTimeLimit bool `wire:"27" toml:"recovery.resume_after_time_limit" default:"true" doc:"Requeue a job with --checkpoint-signal that has saved a checkpoint at its time limit. If false, the job is still warned, and ends as TIMEOUT."`
}

// SpareWaitFor returns the number of seconds that a job with request q waits for a replacement node.
func (r *Recovery) SpareWaitFor(q *job.Request) uint32 {
	if q.Recovery.SpareWait != nil {
		return *q.Recovery.SpareWait
	}
	return r.SpareWait
}

// MaxRestartsFor returns how often a job with request q may recover.
func (r *Recovery) MaxRestartsFor(q *job.Request) uint32 {
	if q.Recovery.MaxRestarts != nil {
		return *q.Recovery.MaxRestarts
	}
	return r.MaxRestarts
}
