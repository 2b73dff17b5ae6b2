package v1

// JobSummary describes a job in a list. The tasks of an array that have not started share one summary.
type JobSummary struct {
	ID               string `json:"id" doc:"The ID for use in paths: 12, 12_3 or 12+1. For the pending tasks of an array, it is the array's ID."`
	JobID            uint32 `json:"job_id" doc:"The number of the job's own record, like SLURM_JOB_ID."`
	PendingTasks     string `json:"pending_tasks,omitempty" doc:"The array indexes that have not started, as squeue prints them: 4-9%2."`
	PendingTaskCount int    `json:"pending_task_count,omitempty"`
	Name             string `json:"name"`
	User             string `json:"user"`
	Account          string `json:"account"`
	Partition        string `json:"partition" doc:"May be a comma-separated list while the job is pending."`
	State            string `json:"state" doc:"As squeue prints it, such as PENDING or NODE_FAIL."`
	Reason           string `json:"reason,omitempty" doc:"Slurm's code for why the job is pending or why it ended, such as Resources."`
	ReasonText       string `json:"reason_text,omitempty" doc:"The reason in plain words."`
	Held             bool   `json:"held"`
	Priority         uint32 `json:"priority"`
	Restarts         uint32 `json:"restarts" doc:"The number of requeues and restarts in place."`

	Nodes     string `json:"nodes,omitempty" doc:"The hostlist of the current or last allocation."`
	NodeCount uint32 `json:"node_count" doc:"Allocated, or requested if the job has not started. The same holds for CPUs, GPUs and memory."`
	CPUs      uint32 `json:"cpus"`
	GPUs      uint64 `json:"gpus"`
	MemoryMB  uint64 `json:"memory_mb"`

	SubmitTime   int64 `json:"submit_time"`
	PlannedStart int64 `json:"planned_start,omitempty" doc:"Set for a pending job that the scheduler has planned."`
	StartTime    int64 `json:"start_time,omitempty"`
	EndTime      int64 `json:"end_time,omitempty" doc:"Set once the job has ended."`
	ElapsedMS    int64 `json:"elapsed_ms" doc:"The run time, without suspensions."`
	TimeLimitMS  int64 `json:"time_limit_ms,omitempty" doc:"Omitted if there is no limit."`

	GPUUtilizationPercent *float64 `json:"gpu_utilization_percent,omitempty" doc:"The mean over the job's GPUs: now if it runs, and over its run time if it has ended. Omitted if it was not measured or is private."`
	ExitCode              *uint32  `json:"exit_code,omitempty" doc:"Set once a job that started has ended."`
	Signal                uint8    `json:"signal,omitempty" doc:"The signal that killed the batch script."`

	CanModify  bool `json:"can_modify" doc:"The caller may cancel, hold, release or requeue the job."`
	CanRequeue bool `json:"can_requeue" doc:"The job is a batch job that allows requeuing, has started, and is still in the controller's memory."`
}
