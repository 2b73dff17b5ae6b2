package v1

// JobSubmission submits a batch job. Its fields override the script's #SBATCH lines, as the options of
// sbatch do.
type JobSubmission struct {
	Script           string            `json:"script" doc:"The batch script, which begins with #!."`
	Name             string            `json:"name,omitempty"`
	Partition        string            `json:"partition,omitempty"`
	Account          string            `json:"account,omitempty"`
	NodeCount        int               `json:"node_count,omitempty" minimum:"1"`
	GPUsPerNode      *int              `json:"gpus_per_node,omitempty" minimum:"0"`
	CPUsPerTask      int               `json:"cpus_per_task,omitempty" minimum:"1"`
	MemoryPerNode    Bytes             `json:"memory_per_node_bytes,omitempty" minimum:"1048576" doc:"Rounded up to whole MiB."`
	TimeLimit        Seconds           `json:"time_limit_seconds,omitempty" minimum:"1" maximum:"1000000000" doc:"Rounded up to whole minutes."`
	WorkingDirectory string            `json:"working_directory,omitempty" doc:"The default is the user's home directory, which ~ stands for. The job fails if the directory does not exist."`
	ContainerImage   string            `json:"container_image,omitempty"`
	Options          []string          `json:"options,omitempty" maxItems:"200" doc:"Further options of sbatch, such as --array=0-9."`
	Environment      map[string]string `json:"environment,omitempty" doc:"HOME, USER, LOGNAME, SHELL and PATH have defaults."`

	Overrides JobOverrides `json:"overrides,omitzero" required:"false"`
}

// JobOverrides replaces what the script and the other options of a job request for a resource, in whichever spelling. It applies
// to every component of a heterogeneous job.
type JobOverrides struct {
	Options     []string `json:"options,omitempty" maxItems:"200" doc:"Options of sbatch. Each also replaces those that it cannot be combined with, as --mem replaces --mem-per-cpu."`
	GPUsPerNode *int     `json:"gpus_per_node,omitempty" minimum:"0" doc:"Replaces every count of GPUs, such as --gpus, and keeps their type."`
	GPUType     string   `json:"gpu_type,omitempty" maxLength:"256" example:"gpu:h100" doc:"As in --gres, without a count. It keeps the job's count of GPUs. A job without one gets one GPU per node."`
}

// JobScript describes how a batch job was submitted.
type JobScript struct {
	Script           string   `json:"script" doc:"Untrusted. Empty if it is no longer stored."`
	SubmitLine       string   `json:"submit_line"`
	Options          []string `json:"options" doc:"The options from outside the script, one in each element, with : between heterogeneous job components."`
	WorkingDirectory string   `json:"working_directory"`
	CanRerun         bool     `json:"can_rerun"`
	Notes            []string `json:"notes" doc:"Why the caller cannot submit the job again, or what the new job would not inherit."`
	SilentNodes      string   `json:"silent_nodes,omitempty" doc:"A host list of nodes that do not respond, and on which the job may still be running although it has ended."`
}

// JobRerun submits a job again, with its script, options, directory, environment, umask and resource limits.
// The fields hold the changes.
type JobRerun struct {
	Script  string   `json:"script,omitempty" doc:"Replaces the script."`
	Options []string `json:"options,omitzero" required:"false" maxItems:"1000" doc:"Replaces the options of JobScript."`
	Failed  bool     `json:"failed,omitempty" doc:"Run only the array's failed tasks."`
	Tasks   string   `json:"tasks,omitempty" doc:"Run only these tasks of the array, as in sbatch --array."`
	Force   bool     `json:"force,omitempty" doc:"Submit the job although it may still be running on the silent_nodes of JobScript, or the new job could never start."`

	LeaveDependents bool `json:"leave_dependents,omitempty" doc:"Do not let the new job take the place of one that did not succeed."`

	Overrides JobOverrides `json:"overrides,omitzero" required:"false"`
}

// SubmittedJob is the result of a JobSubmission or a JobRerun.
type SubmittedJob struct {
	ID       string   `json:"id"`
	Warnings []string `json:"warnings"`

	Resumed []ResumedJob `json:"resumed,omitempty" doc:"After a rerun, what has become of the jobs that depended on the original."`
	// ResumeInterrupted is explained in Warnings.
	ResumeInterrupted bool `json:"resume_interrupted,omitempty" doc:"Not all of those jobs were handled. Repeat the request with the same Idempotency-Key to handle the rest."`
}

// ResumedJob is a job, or some tasks of an array, behind a job that was submitted again.
type ResumedJob struct {
	ID         string `json:"id" doc:"Such as 12 or 12_[1,3]."`
	Action     string `json:"action" doc:"moved if it is pending and has got a new dependency, resubmitted if it had been canceled, or left."`
	NewID      string `json:"new_id,omitempty" doc:"Set if it was resubmitted."`
	Dependency string `json:"dependency,omitempty" doc:"Its dependency now, unless it was left."`
	Problem    string `json:"problem,omitempty" doc:"Why it was left, or still cannot start."`
}

// Values of ResumedJob.Action.
const (
	ResumeMoved       = "moved"
	ResumeResubmitted = "resubmitted"
	ResumeLeft        = "left"
)

// WaitResult is the output of muster wait.
type WaitResult struct {
	Succeeded bool        `json:"succeeded"`
	TimedOut  bool        `json:"timed_out"`
	Jobs      []WaitedJob `json:"jobs"`
}

// WaitedJob is a job, an array or a task that muster wait has waited for.
type WaitedJob struct {
	ID         string `json:"id"`
	Name       string `json:"name"`
	Outcome    string `json:"outcome" doc:"succeeded, failed, never if it cannot start, or after a timeout waiting or running. In a pipeline also skipped if it was to run only after a failure, and replaced if it was submitted again."`
	ExitCode   uint32 `json:"exit_code,omitempty" doc:"The highest exit code, if it has failed."`
	ReplacedBy string `json:"replaced_by,omitempty" doc:"Its latest rerun, if it was replaced."`
	Cause      string `json:"cause,omitempty" doc:"As in JobWhy. Only the first 20 jobs that need an explanation have one."`
	Sentence   string `json:"sentence,omitempty"`
}

// JobEstimate says when and where a job would start if it were submitted now.
type JobEstimate struct {
	StartTime Time     `json:"start_time"`
	Partition string   `json:"partition"`
	Nodes     string   `json:"nodes" doc:"A hostlist."`
	Warnings  []string `json:"warnings"`
}

// JobTemplate is a batch script that starts a web application, such as a notebook.
type JobTemplate struct {
	Name        string `json:"name"`
	Description string `json:"description" doc:"May be empty."`
	Script      string `json:"script"`
}

// ReadyJob is the job of a JobTemplate, once it accepts requests.
type ReadyJob struct {
	ID         string `json:"id"`
	URL        string `json:"url" doc:"Of its web application."`
	SSHCommand string `json:"ssh_command,omitempty" doc:"Makes the URL work on another computer. Omitted if a gateway serves the job."`
}
