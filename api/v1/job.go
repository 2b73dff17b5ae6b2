package v1

import "muster/api"

// JobPageQuery names a live or finished job.
type JobPageQuery struct {
	ID string `json:"id" path:"id" maxLength:"64" doc:"A job or a whole array (12), an array task (12_3) or a component (12+1)."`
}

// JobWhyQuery selects the job to explain.
type JobWhyQuery struct {
	JobPageQuery
	Zone string `json:"zone,omitempty" query:"zone" maxLength:"64" doc:"IANA time zone of the times in the sentences. The default is the cluster's."`
}

// JobPage describes a job or a whole array.
type JobPage struct {
	Now     int64      `json:"now"`
	Summary JobSummary `json:"summary" doc:"For a whole array, it describes the pending tasks, or else a running task, or else the last task."`
	Request JobDetails `json:"request"`
	ArrayID string     `json:"array_id,omitempty" doc:"Set for an array task."`
	Array   *JobArray  `json:"array,omitempty" doc:"Set for a whole array, which has no attempts, timeline, steps or incidents."`

	Components []JobSummary    `json:"components" doc:"All components of a heterogeneous job."`
	Attempts   []JobAttempt    `json:"attempts" doc:"The last 50, oldest first."`
	Timeline   []JobMilestone  `json:"timeline" doc:"Oldest first, for the listed attempts and incidents."`
	Incidents  []JobIncident   `json:"incidents" doc:"The last 50, oldest first."`
	Steps      []JobStepDetail `json:"steps" doc:"The last 100 steps of the latest attempt."`
	StepCount  int             `json:"step_count"`
	Recovering bool            `json:"recovering" doc:"The job keeps its allocation while it recovers from a failure."`

	Endpoint *api.JobEndpoint `json:"endpoint,omitempty" doc:"Set for a replica of a service and a job with --expose."`

	Standing      *JobStanding `json:"standing,omitempty" doc:"Set for a running job that counts against guarantees."`
	StandingNotes []string     `json:"standing_notes,omitempty" doc:"The standing in the words of muster why."`

	CanReadOutput bool `json:"can_read_output" doc:"The caller owns the job or is an operator. The file's permissions still apply."`
	CanReadScript bool `json:"can_read_script" doc:"The job is a batch job, and the caller owns it or is an operator."`
}

// JobDetails holds the options of a job that its JobSummary lacks.
type JobDetails struct {
	Command     string `json:"command,omitempty" doc:"The path of the batch script."`
	WorkDir     string `json:"work_dir"`
	Stdout      string `json:"stdout,omitempty" doc:"Omitted for a job without a batch script."`
	Stderr      string `json:"stderr,omitempty" doc:"Omitted if errors go to stdout."`
	QOS         string `json:"qos,omitempty"`
	GRES        string `json:"gres,omitempty" example:"gpu:h100:16" doc:"The requested total."`
	Constraint  string `json:"constraint,omitempty"`
	Dependency  string `json:"dependency,omitempty" doc:"The dependencies that are not fulfilled."`
	Reservation string `json:"reservation,omitempty"`
	Licenses    string `json:"licenses,omitempty"`
	Comment     string `json:"comment,omitempty"`
	Image       string `json:"image,omitempty" doc:"The container image."`
	OnNodeFail  string `json:"on_node_fail,omitempty"`

	Elastic          string `json:"elastic,omitempty" doc:"The range of nodes within which the job shrinks and grows, such as 2-8."`
	RestartOnFailure bool   `json:"restart_on_failure,omitempty" doc:"The script runs again if it fails on healthy nodes."`

	Options map[string]string `json:"options,omitempty" doc:"Those of Muster's own options that the job has, such as hang_timeout, in the syntax of sbatch. An option without an argument is true."`
}

// JobArray describes the tasks of an array.
type JobArray struct {
	States   []JobArrayState   `json:"states"`
	Tasks    []JobSummary      `json:"tasks" doc:"At most 50: failed tasks, then running, pending and other tasks."`
	Failures []JobArrayFailure `json:"failures" doc:"The failed tasks by cause, the largest group first. Canceled tasks have not failed."`
}

// JobArrayFailure is a group of array tasks that failed for the same cause.
type JobArrayFailure struct {
	Cause     string                `json:"cause"`
	Title     string                `json:"title" doc:"The cause in plain words."`
	Count     int                   `json:"count"`
	Indexes   string                `json:"indexes" doc:"As in sbatch --array."`
	Example   string                `json:"example" doc:"The ID of the task with the lowest index."`
	Nodes     []JobArrayNodeFailure `json:"nodes" doc:"The 10 nodes with the most of these failures."`
	MoreNodes int                   `json:"more_nodes"`
}

// JobArrayNodeFailure is the part of a JobArrayFailure that happened on one node.
type JobArrayNodeFailure struct {
	Node    string `json:"node" doc:"The node that failed, or else the task's first node."`
	Count   int    `json:"count"`
	Indexes string `json:"indexes" doc:"As in sbatch --array."`
}

// JobArrayState is the number of an array's tasks in one state.
type JobArrayState struct {
	State string `json:"state"`
	Count int    `json:"count"`
}

// JobAttempt is one stay of a job in the queue, and the run that followed.
type JobAttempt struct {
	Number     uint32 `json:"number" doc:"Starts at 1."`
	State      string `json:"state"`
	QueuedTime int64  `json:"queued_time"`
	StartTime  int64  `json:"start_time,omitempty"`
	EndTime    int64  `json:"end_time,omitempty"`
	LimitTime  int64  `json:"limit_time,omitempty" doc:"When a running attempt reaches its time limit."`
	Nodes      string `json:"nodes,omitempty"`
}

// JobMilestone is a past or expected event in the life of a job.
type JobMilestone struct {
	Time     int64  `json:"time"`
	Kind     string `json:"kind" enum:"submitted,eligible,planned,postponed,started,suspended,preempted,interrupted,recovered,resized,requeued,time_limit,completed,cancelled,failed"`
	Title    string `json:"title"`
	Detail   string `json:"detail,omitempty"`
	Incident string `json:"incident,omitempty" doc:"The ID of the incident that the event belongs to."`
}

// JobIncident refers to an interruption of a job.
type JobIncident struct {
	ID      string `json:"id"`
	Time    int64  `json:"time"`
	Cause   string `json:"cause" example:"health_check"`
	Node    string `json:"node,omitempty"`
	Outcome string `json:"outcome" example:"restarted_job"`
	LostMS  int64  `json:"lost_ms" doc:"The time from the fault until the job resumed, or until now."`
}

// JobStepDetail describes a step.
type JobStepDetail struct {
	ID        string `json:"id" example:"0"`
	Name      string `json:"name"`
	State     string `json:"state"`
	NodeCount int    `json:"node_count"`
	Tasks     uint32 `json:"tasks"`
	StartTime int64  `json:"start_time,omitempty"`
	EndTime   int64  `json:"end_time,omitempty"`
	ExitCode  uint32 `json:"exit_code"`
	Signal    uint8  `json:"signal,omitempty"`
	Image     string `json:"image,omitempty"`
}

// JobWhy explains a job in any state, like muster why.
type JobWhy struct {
	Job          string           `json:"job" doc:"As squeue prints it."`
	State        string           `json:"state"`
	Cause        string           `json:"cause" example:"cuda_out_of_memory" doc:"A stable identifier. It is unknown for a failure that Muster cannot explain."`
	Title        string           `json:"title" doc:"The cause in a few words."`
	Sentence     string           `json:"sentence" doc:"The cause in one sentence."`
	Likely       bool             `json:"likely" doc:"The evidence suggests the cause without proving it."`
	Evidence     []string         `json:"evidence"`
	NextSteps    []string         `json:"next_steps"`
	FirstFailure *JobFirstFailure `json:"first_failure,omitempty"`
	Output       []string         `json:"output,omitempty" doc:"The relevant lines of the failed process's output, without control characters. Only for the job's owner and root."`

	Time         int64              `json:"time" doc:"When the explanation was requested. The analysis may be up to a minute older."`
	Partial      bool               `json:"partial,omitempty" doc:"The analysis has not finished; ask again. The reasons and the start come from the last plan. jobs_ahead, never, shortness, likely_wait, claim, blockers, victims and suggestions are not known, and cause may become more specific."`
	Pending      bool               `json:"pending"`
	Reasons      []JobWhyReason     `json:"reasons" doc:"The decisive reason comes first."`
	JobsAhead    uint32             `json:"jobs_ahead"`
	Shortness    uint32             `json:"shortness,omitempty" doc:"Priority points for a short time limit and for waiting, in the balanced order."`
	MaxShortness uint32             `json:"max_shortness,omitempty" doc:"The weight of shortness. Until a job has that many points, shorter jobs may overtake it."`
	Tentative    bool               `json:"tentative,omitempty" doc:"The job is beyond the reservation depth, so latest_start is only a forecast."`
	Never        bool               `json:"never" doc:"The job cannot start unless its request or the configuration changes."`
	LikelyWait   *JobWhyWait        `json:"likely_wait,omitempty" doc:"How much longer the job is likely to wait, predicted from past run times."`
	LatestStart  int64              `json:"latest_start,omitempty" doc:"The start if all jobs use their full time limits and none overtakes this job."`
	PlannedNodes string             `json:"planned_nodes,omitempty"`
	Blockers     []JobWhyBlocker    `json:"blockers"`
	MoreBlockers uint32             `json:"more_blockers" doc:"Blocking jobs that are not listed, because there are too many or they are private."`
	Suggestions  []JobWhySuggestion `json:"suggestions" doc:"Each change would start the job sooner."`
	Claim        *JobClaim          `json:"claim,omitempty" doc:"Set for a pending job that counts against guarantees."`
	Standing     *JobStanding       `json:"standing,omitempty" doc:"Set for a running job that counts against guarantees."`
	Victims      []JobWhyVictim     `json:"victims,omitempty" doc:"The first jobs that will be preempted for it, without private ones."`
	Notes        []string           `json:"notes" doc:"The sentences of text about the claim, the victims, and what no other field covers."`
	Text         string             `json:"text" doc:"The output of muster why."`
}

// JobFirstFailure identifies the first process of a job to fail.
type JobFirstFailure struct {
	Step     string  `json:"step,omitempty" doc:"Omitted for the batch script and its children."`
	Launcher string  `json:"launcher,omitempty" enum:"torchrun,mpirun" doc:"Set if rank is one of a launcher, and not a task of the step."`
	Rank     *uint32 `json:"rank,omitempty" doc:"Omitted for the batch script itself."`
	Node     string  `json:"node,omitempty"`
	Time     int64   `json:"time"`
	ExitCode uint32  `json:"exit_code"`
	Signal   uint8   `json:"signal,omitempty" doc:"125 stands for the memory limit, as in sacct."`
}

// JobWhyWait is a range of waits. Its ends are round numbers, unless it ends at the latest start.
type JobWhyWait struct {
	MinMS int64 `json:"min_ms"`
	MaxMS int64 `json:"max_ms"`
}

// JobWhyReason is a constraint that keeps a job pending.
type JobWhyReason struct {
	Reason string `json:"reason" example:"Resources"`
	Title  string `json:"title" doc:"The reason in plain words."`
	Detail string `json:"detail"`
}

// JobWhyBlocker is a job that holds, or is planned to get, resources that a pending job needs.
type JobWhyBlocker struct {
	ID        string `json:"id" doc:"As squeue prints it."`
	Running   bool   `json:"running"`
	Nodes     string `json:"nodes,omitempty"`
	Holds     string `json:"holds,omitempty" example:"8 GPUs of the limit"`
	StartTime int64  `json:"start_time,omitempty"`
	EndTime   int64  `json:"end_time,omitempty" doc:"When it reaches its time limit."`

	Obstacles []string `json:"obstacles,omitempty" doc:"Why it is neither reclaimed nor moved for a job within its guarantee, such as Covered and NotSmaller."`
	Note      string   `json:"note,omitempty" doc:"The obstacles in words."`
}

// JobWhySuggestion is a change to a job's request, and the start that it would give.
type JobWhySuggestion struct {
	Change    string `json:"change"`
	Reclaims  bool   `json:"reclaims" doc:"Running jobs would make way for the job."`
	StartTime int64  `json:"start_time"`
}

// JobTelemetryQuery selects the usage of a job.
type JobTelemetryQuery struct {
	JobPageQuery
	Node string `json:"node" query:"node" maxLength:"255" doc:"Show only this node of the job."`
}

// JobTelemetry describes how the latest attempt of a job uses its allocation.
type JobTelemetry struct {
	Private      bool     `json:"private" doc:"private_data hides the job's usage, so only its allocation is described."`
	Nodes        []string `json:"nodes" doc:"The first 1024 nodes of the job."`
	SampledNodes int      `json:"sampled_nodes" doc:"The number of nodes that the points cover. At most 16 are asked."`
	Unreachable  []string `json:"unreachable" doc:"Nodes that were asked and did not respond."`

	Points []JobUsagePoint `json:"points" doc:"At most 240 points since the job started. After its end, at most 48 that cover all of its nodes, and none if it ran for less than three minutes."`
	Totals *JobUsageTotals `json:"totals,omitempty" doc:"For a job that has ended, from its accounting record."`
	Node   *JobNodeUsage   `json:"node,omitempty" doc:"The selected node, or else the first. Omitted if the job has not started."`

	GPUActivity *GPUActivity `json:"gpu_activity,omitempty" doc:"Since the job started, on all of its nodes. Omitted if it was not measured."`
}

// JobUsagePoint is the mean usage during the period that ends at Time.
type JobUsagePoint struct {
	Time             int64    `json:"time"`
	CPUs             float64  `json:"cpus" doc:"Busy CPUs per node."`
	MemoryMB         float64  `json:"memory_mb" doc:"Per node."`
	GPUPercent       *float64 `json:"gpu_percent,omitempty"`
	LowestGPUPercent *float64 `json:"lowest_gpu_percent,omitempty" doc:"The mean of the node with the least busy GPUs."`
	GPUMemoryMB      *float64 `json:"gpu_memory_mb,omitempty" doc:"Per GPU."`
	ReadKBPerS       float64  `json:"read_kb_per_s" doc:"Per node."`
	WrittenKBPerS    float64  `json:"written_kb_per_s" doc:"Per node."`
	NetworkKBPerS    float64  `json:"network_kb_per_s" doc:"Received and sent by each node, including its other jobs."`
}

// JobUsageTotals summarizes an attempt that has ended.
type JobUsageTotals struct {
	CPUMS             int64         `json:"cpu_ms" doc:"User and system time of all steps."`
	PeakMemoryMB      uint64        `json:"peak_memory_mb" doc:"Of the largest step, summed over its tasks. 0 if it was not measured."`
	AllocatedCPUMS    int64         `json:"allocated_cpu_ms" doc:"The CPU time that the attempt could have used. 0 if its use was not measured."`
	AllocatedMemoryMB uint64        `json:"allocated_memory_mb" doc:"Of its largest allocation. 0 if its use was not measured."`
	GPU               *JobGPUTotals `json:"gpu,omitempty" doc:"Omitted if no GPU was measured."`
}

// JobGPUTotals summarizes the use of an attempt's GPUs.
type JobGPUTotals struct {
	MeanPercent   float64 `json:"mean_percent"`
	PeakPercent   uint32  `json:"peak_percent"`
	Unused        uint32  `json:"unused" doc:"The number of GPUs that were never used."`
	PeakMemoryMB  uint32  `json:"peak_memory_mb" doc:"Of any one GPU."`
	TotalMemoryMB uint32  `json:"total_memory_mb" doc:"Of that GPU."`
}

// JobNodeUsage describes a job's part of one node.
type JobNodeUsage struct {
	Name     string        `json:"name"`
	CPUs     uint32        `json:"cpus"`
	MemoryMB uint64        `json:"memory_mb"`
	GPUs     []JobGPU      `json:"gpus"`
	Topology *NodeTopology `json:"topology,omitempty" doc:"Omitted if nodes are private or the node has been removed."`
}

// JobGPU is a GPU of a job. The readings are set while the job runs, unless it shares the GPU.
type JobGPU struct {
	Name          string  `json:"name" example:"gpu3"`
	Percent       *uint32 `json:"percent,omitempty"`
	MemoryMB      uint32  `json:"memory_mb,omitempty"`
	TotalMemoryMB uint32  `json:"total_memory_mb,omitempty"`
}
