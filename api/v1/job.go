package v1

// Job describes a job or a whole array. For an array, the fields of JobSummary other than ID describe the pending tasks, or else
// a running task, a failed task, a canceled task or the last task. An array is thus COMPLETED only if all of its tasks are.
type Job struct {
	JobSummary
	Time    Time       `json:"time" doc:"The cluster's current time."`
	Request JobRequest `json:"request"`
	Array   *JobArray  `json:"array,omitempty" doc:"Set for a whole array, which has no attempts, timeline, steps or incidents."`

	Components []JobSummary   `json:"components" doc:"All components of a heterogeneous job."`
	Attempts   []JobAttempt   `json:"attempts" doc:"The last 50, oldest first."`
	Timeline   []JobMilestone `json:"timeline" doc:"Oldest first, for the listed attempts and incidents."`
	Incidents  []Incident     `json:"incidents" doc:"The last 50, oldest first."`
	Steps      []JobStep      `json:"steps" doc:"The last 100 steps of the latest attempt."`
	StepCount  int            `json:"step_count"`
	Recovering bool           `json:"recovering" doc:"The job keeps its allocation while it recovers from a failure."`

	Endpoint *JobEndpoint `json:"endpoint,omitempty" doc:"Set for a replica of a service and a job with --expose."`

	Standing      *JobStanding `json:"standing,omitempty" doc:"Set for a running job that counts against guarantees."`
	StandingNotes []string     `json:"standing_notes,omitempty" doc:"The standing in the words of muster why."`

	CanReadOutput bool `json:"can_read_output" doc:"The caller owns the job or is an operator. The file's permissions still apply."`
	CanReadScript bool `json:"can_read_script" doc:"The job is a batch job, and the caller owns it or is an operator."`
}

// JobSnapshot describes the frozen code of a job.
type JobSnapshot struct {
	ID        string `json:"id" doc:"Jobs with the same ID have the same code."`
	Directory string `json:"directory" doc:"The project's folder."`
	Files     int    `json:"files" doc:"The number of frozen files."`
	Commit    string `json:"commit,omitempty" doc:"Omitted if the project has no Git commit."`
	HasEdits  bool   `json:"has_edits" doc:"The code differs from the commit."`
}

// JobRequest holds the options of a job that its JobSummary lacks.
type JobRequest struct {
	Command          string `json:"command,omitempty" doc:"The path of the batch script."`
	WorkingDirectory string `json:"working_directory"`
	Stdout           string `json:"stdout,omitempty" doc:"Omitted for a job without a batch script."`
	Stderr           string `json:"stderr,omitempty" doc:"Omitted if errors go to stdout."`
	QOS              string `json:"qos,omitempty"`
	GRES             string `json:"gres,omitempty" example:"gpu:h100:16" doc:"The requested total."`
	Constraint       string `json:"constraint,omitempty"`
	Dependency       string `json:"dependency,omitempty" doc:"The dependencies that are not fulfilled."`
	Reservation      string `json:"reservation,omitempty"`
	Licenses         string `json:"licenses,omitempty"`
	Comment          string `json:"comment,omitempty"`
	ContainerImage   string `json:"container_image,omitempty" doc:"The container image."`
	OnNodeFail       string `json:"on_node_fail,omitempty"`

	Elastic          string `json:"elastic,omitempty" doc:"The range of nodes within which the job shrinks and grows, such as 2-8."`
	RestartOnFailure bool   `json:"restart_on_failure,omitempty" doc:"The script runs again if it fails on healthy nodes."`

	Options map[string]string `json:"options,omitempty" doc:"Those of Muster's own options that the job has, such as hang_timeout, in the syntax of sbatch. An option without an argument is true."`

	Snapshot *JobSnapshot `json:"snapshot,omitempty" doc:"Set for a job with --snapshot, if the caller may read its script."`
}

// JobArray describes the tasks of an array.
type JobArray struct {
	States   []JobArrayState   `json:"states"`
	Tasks    []JobSummary      `json:"tasks" doc:"At most 50: failed tasks, then running, pending and other tasks."`
	Failures []JobArrayFailure `json:"failures" doc:"The failed tasks by cause, the largest group first. Canceled tasks have not failed."`
}

// JobArrayFailure is a group of array tasks that failed for the same cause.
type JobArrayFailure struct {
	Cause            string                `json:"cause"`
	Title            string                `json:"title" doc:"The cause in plain words."`
	Count            int                   `json:"count"`
	Indexes          string                `json:"indexes" doc:"As in sbatch --array."`
	Example          string                `json:"example" doc:"The ID of the task with the lowest index."`
	Nodes            []JobArrayNodeFailure `json:"nodes" doc:"The 10 nodes with the most of these failures."`
	OmittedNodeCount int                   `json:"omitted_node_count"`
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
	QueuedTime Time   `json:"queued_time"`
	StartTime  Time   `json:"start_time,omitzero"`
	EndTime    Time   `json:"end_time,omitzero"`
	LimitTime  Time   `json:"limit_time,omitzero" doc:"When a running attempt reaches its time limit."`
	Nodes      string `json:"nodes,omitempty"`
}

// JobMilestone is a past or expected event in the life of a job.
type JobMilestone struct {
	Time     Time   `json:"time"`
	Kind     string `json:"kind" enum:"submitted,eligible,planned,postponed,started,suspended,preempted,interrupted,recovered,resized,requeued,time_limit,completed,cancelled,failed"`
	Title    string `json:"title"`
	Detail   string `json:"detail,omitempty"`
	Incident string `json:"incident,omitempty" doc:"The ID of the incident that the event belongs to."`
}

// JobStep describes a step.
type JobStep struct {
	ID             string `json:"id" example:"0"`
	Name           string `json:"name"`
	State          string `json:"state"`
	NodeCount      int    `json:"node_count"`
	TaskCount      uint32 `json:"task_count"`
	StartTime      Time   `json:"start_time,omitzero"`
	EndTime        Time   `json:"end_time,omitzero"`
	ExitCode       uint32 `json:"exit_code"`
	Signal         uint8  `json:"signal,omitempty"`
	ContainerImage string `json:"container_image,omitempty"`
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

	IdleGPUs   *IdleGPUs      `json:"idle_gpus,omitempty" doc:"Set if the job is running and has not used some of its GPUs for a minute, unless its usage is private."`
	ShortShare *JobShortShare `json:"short_share,omitempty" doc:"Set if the job, or one of its tasks or components, got much less than the default share of its GPUs."`

	Time            Time               `json:"time" doc:"When the explanation was requested. The analysis may be up to a minute older."`
	Partial         bool               `json:"partial,omitempty" doc:"The analysis has not finished; ask again. The reasons and the start come from the last plan. jobs_ahead, never, shortness, turn, likely_wait, claim, blockers, victims and suggestions are not known, and cause may become more specific."`
	Pending         bool               `json:"pending"`
	Reasons         []JobWhyReason     `json:"reasons" doc:"The decisive reason comes first."`
	JobsAhead       uint32             `json:"jobs_ahead"`
	Shortness       uint32             `json:"shortness,omitempty" doc:"Priority points for a short time limit and for waiting, in the balanced order."`
	MaxShortness    uint32             `json:"max_shortness,omitempty" doc:"The weight of shortness. Until a job has that many points, shorter jobs may overtake it."`
	Turn            uint32             `json:"turn,omitempty" doc:"If users take turns, the place of the job's user among the waiting users, from 1. Other users may then overtake the job."`
	Tentative       bool               `json:"tentative,omitempty" doc:"The job is beyond the reservation depth, so latest_start_time is only a forecast."`
	Never           bool               `json:"never" doc:"The job cannot start unless its request or the configuration changes."`
	LikelyWait      *JobWhyWait        `json:"likely_wait,omitempty" doc:"How much longer the job is likely to wait, predicted from past run times."`
	LatestStartTime Time               `json:"latest_start_time,omitzero" doc:"The start if all jobs use their full time limits and none overtakes this job."`
	PlannedNodes    string             `json:"planned_nodes,omitempty"`
	Blockers        []JobWhyBlocker    `json:"blockers"`
	MoreBlockers    uint32             `json:"more_blockers" doc:"Blocking jobs that are not listed, because there are too many or they are private."`
	Suggestions     []JobWhySuggestion `json:"suggestions" doc:"Each change would start the job sooner."`
	Claim           *JobClaim          `json:"claim,omitempty" doc:"Set for a pending job that counts against guarantees."`
	Standing        *JobStanding       `json:"standing,omitempty" doc:"Set for a running job that counts against guarantees."`
	Victims         []JobWhyVictim     `json:"victims,omitempty" doc:"The first jobs that will be preempted for it, without private ones."`
	Notes           []string           `json:"notes" doc:"The sentences of text about the claim, the victims, and what no other field covers."`
	Text            string             `json:"text" doc:"The output of muster why."`
	Stacks          []string           `json:"stacks,omitempty" doc:"The lines of the stack traces. Only muster why --stacks collects them."`
}

// JobShortShare describes the node on which a job lacks most of the default share of its GPUs.
type JobShortShare struct {
	Job         string `json:"job" doc:"The job, task or component."`
	Node        string `json:"node"`
	CPUs        uint32 `json:"cpus" doc:"What the job got on the node."`
	WholeCPUs   uint32 `json:"whole_cpus,omitempty" doc:"What it would have got on the idle node. Omitted unless it got much less."`
	Memory      Bytes  `json:"memory_bytes" doc:"What the job got on the node."`
	WholeMemory Bytes  `json:"whole_memory_bytes,omitempty" doc:"What it would have got on the idle node. Omitted unless it got much less."`
	OtherNodes  uint32 `json:"other_nodes" doc:"The number of other nodes on which it also got much less."`
}

// JobFirstFailure identifies the first process of a job to fail.
type JobFirstFailure struct {
	Step     string  `json:"step,omitempty" doc:"Omitted for the batch script and its children."`
	Launcher string  `json:"launcher,omitempty" enum:"torchrun,mpirun" doc:"Set if rank is one of a launcher, and not a task of the step."`
	Rank     *uint32 `json:"rank,omitempty" doc:"Omitted for the batch script itself."`
	Node     string  `json:"node,omitempty"`
	Time     Time    `json:"time"`
	ExitCode uint32  `json:"exit_code"`
	Signal   uint8   `json:"signal,omitempty" doc:"125 stands for the memory limit, as in sacct."`
}

// JobWhyWait is a range of waits. Its ends are round numbers, unless it ends at the latest start.
type JobWhyWait struct {
	Min Seconds `json:"min_seconds"`
	Max Seconds `json:"max_seconds"`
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
	StartTime Time   `json:"start_time,omitzero"`
	EndTime   Time   `json:"end_time,omitzero" doc:"When it reaches its time limit."`

	Obstacles []string `json:"obstacles,omitempty" doc:"Why it is neither reclaimed nor moved for a job within its guarantee, such as Covered and NotSmaller."`
	Note      string   `json:"note,omitempty" doc:"The obstacles in words."`
}

// JobWhySuggestion is a change to a job's request, and the start that it would give.
type JobWhySuggestion struct {
	Change    string `json:"change"`
	Reclaims  bool   `json:"reclaims" doc:"Running jobs would make way for the job."`
	StartTime Time   `json:"start_time"`
}

// JobTelemetry describes how the latest attempt of a job uses its allocation.
type JobTelemetry struct {
	Private          bool     `json:"private" doc:"private_data hides the job's usage, so only its allocation is described."`
	NodeNames        []string `json:"node_names" doc:"The first 1024 nodes of the job."`
	SampledNodeCount int      `json:"sampled_node_count" doc:"The number of nodes that the points cover. At most 16 are asked."`
	UnreachableNodes string   `json:"unreachable_nodes,omitempty" doc:"The hostlist of the nodes that were asked and did not respond."`

	Points []JobUsagePoint `json:"points" doc:"At most 240 points since the job started. After its end, at most 48 that cover all of its nodes, and none if it ran for less than three minutes."`
	Totals *JobUsageTotals `json:"totals,omitempty" doc:"For a job that has ended, from its accounting record."`
	Node   *JobNodeUsage   `json:"node,omitempty" doc:"The selected node, or else the first. Omitted if the job has not started."`

	GPUActivity *GPUActivity `json:"gpu_activity,omitempty" doc:"Since the job started, on all of its nodes. Omitted if it was not measured."`
}

// JobUsagePoint is the mean usage during the period that ends at Time or, for a job that has ended, is centered on it.
type JobUsagePoint struct {
	Time             Time     `json:"time"`
	CPUs             float64  `json:"cpus" doc:"Busy CPUs per node."`
	Memory           Bytes    `json:"memory_bytes" doc:"Per node."`
	GPUPercent       *float64 `json:"gpu_utilization_percent,omitempty"`
	LowestGPUPercent *float64 `json:"lowest_gpu_utilization_percent,omitempty" doc:"The mean of the node with the least busy GPUs."`
	GPUMemory        *Bytes   `json:"gpu_memory_bytes,omitempty" doc:"Per GPU."`
	ReadPerSecond    Bytes    `json:"read_bytes_per_second" doc:"Per node."`
	WrittenPerSecond Bytes    `json:"written_bytes_per_second" doc:"Per node."`
	NetworkPerSecond Bytes    `json:"network_bytes_per_second" doc:"Received and sent by each node, including its other jobs."`
}

// JobUsageTotals summarizes an attempt that has ended.
type JobUsageTotals struct {
	CPUTime          Seconds       `json:"cpu_seconds" doc:"User and system time of all steps."`
	PeakMemory       Bytes         `json:"memory_peak_bytes" doc:"Of the largest step, summed over its tasks. 0 if it was not measured."`
	AllocatedCPUTime Seconds       `json:"allocated_cpu_seconds" doc:"The CPU time that the attempt could have used. 0 if its use was not measured."`
	AllocatedMemory  Bytes         `json:"memory_allocated_bytes" doc:"Of its largest allocation. 0 if its use was not measured."`
	GPU              *JobGPUTotals `json:"gpu,omitempty" doc:"Omitted if no GPU was measured."`
}

// JobGPUTotals summarizes the use of an attempt's GPUs.
type JobGPUTotals struct {
	MeanPercent float64 `json:"mean_utilization_percent"`
	PeakPercent uint32  `json:"peak_utilization_percent"`
	Unused      uint32  `json:"unused" doc:"The number of GPUs that were never used."`
	PeakMemory  Bytes   `json:"memory_peak_bytes" doc:"Of any one GPU."`
	TotalMemory Bytes   `json:"memory_total_bytes" doc:"Of that GPU."`
}

// JobNodeUsage describes a job's part of one node.
type JobNodeUsage struct {
	Name     string        `json:"name"`
	CPUs     uint32        `json:"cpus"`
	Memory   Bytes         `json:"memory_bytes"`
	GPUs     []JobGPU      `json:"gpus"`
	Topology *NodeTopology `json:"topology,omitempty" doc:"Omitted if nodes are private or the node has been removed."`
}

// JobGPU is a GPU of a job. The readings are set while the job runs, unless it shares the GPU.
type JobGPU struct {
	Name        string  `json:"name" example:"gpu3"`
	Percent     *uint32 `json:"utilization_percent,omitempty"`
	Memory      Bytes   `json:"memory_bytes,omitempty"`
	TotalMemory Bytes   `json:"memory_total_bytes,omitempty"`
}
