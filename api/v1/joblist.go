package v1

// JobSummary describes a job in a list. The tasks of an array that have not started share one summary, and in
// the result of a JobSearch all of its tasks do.
type JobSummary struct {
	ID               string `json:"id" doc:"The ID for use in paths: 12, 12_3 or 12+1. For a whole array or its pending tasks, it is the array's ID."`
	JobID            uint32 `json:"job_id" doc:"The number of the job's own record, like SLURM_JOB_ID. Events and incidents have the same."`
	ArrayJobID       uint32 `json:"array_job_id,omitempty" doc:"Set for a single task of an array."`
	HetJobID         uint32 `json:"het_job_id,omitempty" doc:"Set for a component of a heterogeneous job: the ID that its submission returned."`
	PendingTasks     string `json:"pending_tasks,omitempty" doc:"The array indexes that have not started, as squeue prints them: 4-9%2."`
	PendingTaskCount int    `json:"pending_task_count,omitempty"`
	Name             string `json:"name"`
	User             string `json:"user"`
	Account          string `json:"account"`
	Partition        string `json:"partition" doc:"May be a comma-separated list while the job is pending."`
	State            string `json:"state" doc:"As squeue prints it, such as PENDING or NODE_FAIL."`
	Reason           string `json:"reason,omitempty" doc:"Slurm's code for why the job is pending or why it ended, such as Resources."`
	ReasonText       string `json:"reason_text,omitempty" doc:"The reason in plain words or, for a job that has ended, the title of its explanation."`
	Cause            string `json:"cause,omitempty" doc:"For a job that has ended, the cause in its explanation."`
	Finished         bool   `json:"finished" doc:"The job has ended, its nodes have cleaned up, and it will not be requeued. That holds for all tasks of an array, and all components of a heterogeneous job."`
	Held             bool   `json:"held"`
	Priority         uint32 `json:"priority"`
	Restarts         uint32 `json:"restarts" doc:"The number of requeues and restarts in place."`

	Nodes     string `json:"nodes,omitempty" doc:"The hostlist of the current or last allocation."`
	NodeCount uint32 `json:"node_count" doc:"Of the nodes in the hostlist, or requested if the job has not started. The same holds for CPUs, GPUs and memory."`
	CPUs      uint32 `json:"cpus"`
	GPUs      uint64 `json:"gpus"`
	Memory    Bytes  `json:"memory_bytes"`

	SubmitTime       Time    `json:"submit_time"`
	PlannedStartTime Time    `json:"planned_start_time,omitzero" doc:"Set for a pending job that the scheduler has planned."`
	StartTime        Time    `json:"start_time,omitzero"`
	EndTime          Time    `json:"end_time,omitzero" doc:"Set once the job has ended."`
	Elapsed          Seconds `json:"elapsed_seconds" doc:"The run time, without suspensions."`
	TimeLimit        Seconds `json:"time_limit_seconds,omitempty" doc:"Omitted if there is no limit."`

	GPUUtilizationPercent *float64 `json:"gpu_utilization_percent,omitempty" doc:"The mean over the job's GPUs: now if it runs, and over its run time if it has ended. Omitted if it was not measured or is private."`
	IdleGPUs              uint32   `json:"idle_gpus,omitempty" doc:"The GPUs that a running job, or the tasks of an array, have not used for a minute, as in muster top. Omitted if there are none or that is private."`
	IdleTime              Seconds  `json:"idle_seconds,omitempty" doc:"Each of idle_gpus has been unused for at least this long."`
	ExitCode              *uint32  `json:"exit_code,omitempty" doc:"Set once a job that started has ended. As in sacct, it may be 0 for a job that was killed, so judge success by state."`
	Signal                uint8    `json:"signal,omitempty" doc:"The signal that killed the batch script."`

	Tasks *JobStateCounts `json:"tasks,omitempty" doc:"Set if the summary stands for an array in a list of jobs. It counts the searched tasks that match all filters except state. The other fields describe one of the matching tasks: a running, pending, failed, canceled or completed one, in that order."`
	Rerun *LatestRerun    `json:"rerun,omitempty" doc:"Set in a list of jobs if the job, or a task of the array, did not succeed, and the searched part of the history has a later rerun."`

	CanModify  bool `json:"can_modify" doc:"The caller may cancel, hold, release or requeue the job."`
	CanRequeue bool `json:"can_requeue" doc:"The job is a batch job that allows requeuing, has started, and is still in the controller's memory."`
}

// LatestRerun is the latest job that muster rerun has submitted in the place of another.
type LatestRerun struct {
	JobID uint32         `json:"job_id"`
	Tasks JobStateCounts `json:"tasks" doc:"A job that is not an array counts as one task."`
}

// JobSearch selects a page of jobs. A job must match every filter that is set. A long history is searched in windows,
// newest first, and Sort applies within each window.
type JobSearch struct {
	Text      string `json:"q" query:"q" maxLength:"256" doc:"A job ID (12, 12_3, 12+1), or a part of the job's name or user in any case."`
	State     string `json:"state" query:"state" enum:"running,pending,finished,completed,failed,cancelled" doc:"A group of states. running includes suspended jobs. failed is any end other than completed and cancelled. finished is any end."`
	Mine      bool   `json:"mine" query:"mine" doc:"Only the caller's jobs."`
	User      string `json:"user" query:"user"`
	Account   string `json:"account" query:"account" doc:"Includes its sub-accounts."`
	Partition string `json:"partition" query:"partition"`
	Node      string `json:"node" query:"node" doc:"Only jobs that run or ran on this node."`
	Array     uint32 `json:"array" query:"array" doc:"List the tasks of the array with this ID."`
	Reason    string `json:"reason" query:"reason" doc:"Only jobs that are pending for this reason, such as Resources."`
	Idle      bool   `json:"idle" query:"idle" doc:"Only jobs with idle GPUs."`
	Since     Time   `json:"since,omitzero" query:"since" doc:"Omit jobs that ended before this time."`
	Until     Time   `json:"until,omitzero" query:"until" doc:"Only jobs that ended before this time."`
	Sort      string `json:"sort" query:"sort" enum:"id,-id,name,-name,user,-user,priority,-priority,submit,-submit,start,-start,end,-end,elapsed,-elapsed,idle,-idle" doc:"A minus sign means descending. The default is -id. In another order, a job that changes between two pages may be skipped or repeated."`
	Limit     int    `json:"limit" query:"limit" minimum:"1" maximum:"500" default:"50"`
	Cursor    string `json:"cursor" query:"cursor" doc:"The next_cursor of the previous page. The other parameters must be unchanged."`
}

// JobStateCounts counts jobs by the state groups of JobSearch.
type JobStateCounts struct {
	Running   int `json:"running"`
	Pending   int `json:"pending"`
	Completed int `json:"completed"`
	Failed    int `json:"failed"`
	Cancelled int `json:"cancelled"`
}
