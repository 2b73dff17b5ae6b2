package v1

// JobSubmission submits a batch job. Its fields override the script's #SBATCH lines, as the options of
// sbatch do.
type JobSubmission struct {
	Script           string            `json:"script" doc:"The batch script, which begins with #!."`
	Name             string            `json:"name,omitempty"`
	Partition        string            `json:"partition,omitempty"`
	Account          string            `json:"account,omitempty"`
	Nodes            int               `json:"nodes,omitempty" minimum:"1"`
	GPUsPerNode      *int              `json:"gpus_per_node,omitempty" minimum:"0"`
	CPUsPerTask      int               `json:"cpus_per_task,omitempty" minimum:"1"`
	Memory           string            `json:"memory,omitempty" doc:"For each node, as in sbatch --mem: 16G."`
	TimeLimit        string            `json:"time_limit,omitempty" doc:"As in sbatch --time: 90, 1:30:00 or 2-0."`
	WorkingDirectory string            `json:"working_directory,omitempty" doc:"The default is the user's home directory."`
	ContainerImage   string            `json:"container_image,omitempty"`
	Options          []string          `json:"options,omitempty" maxItems:"200" doc:"Further options of sbatch, such as --array=0-9."`
	Environment      map[string]string `json:"environment,omitempty" doc:"HOME, USER, LOGNAME, SHELL and PATH have defaults."`
}

// JobScript describes how a batch job was submitted.
type JobScript struct {
	Script     string   `json:"script" doc:"Untrusted. Empty if it is no longer stored."`
	SubmitLine string   `json:"submit_line"`
	Options    []string `json:"options" doc:"The options from outside the script, one in each element, with : between heterogeneous job components."`
	WorkDir    string   `json:"work_dir"`
	CanRerun   bool     `json:"can_rerun"`
	Notes      []string `json:"notes" doc:"Why the caller cannot submit the job again, or what the new job would not inherit."`
}

// JobRerun submits a job again, with its script, options, directory, environment, umask and resource limits.
// The fields hold the changes.
type JobRerun struct {
	Script  string   `json:"script,omitempty" doc:"Replaces the script."`
	Options []string `json:"options,omitzero" required:"false" maxItems:"1000" doc:"Replaces the options of JobScript."`
	Failed  bool     `json:"failed,omitempty" doc:"Run only the array's failed tasks."`
	Tasks   string   `json:"tasks,omitempty" doc:"Run only these tasks of the array, as in sbatch --array."`
}

// SubmittedJob is the result of a JobSubmission or a JobRerun.
type SubmittedJob struct {
	ID       string   `json:"id"`
	Warnings []string `json:"warnings"`
}

// JobEstimate says when and where a job would start if it were submitted now.
type JobEstimate struct {
	StartTime int64    `json:"start_time"`
	Partition string   `json:"partition"`
	Nodes     string   `json:"nodes" doc:"A hostlist."`
	Warnings  []string `json:"warnings"`
}

// SubmitChoices lists the values that the caller can use in a JobSubmission.
type SubmitChoices struct {
	Home           string            `json:"home,omitempty" doc:"Omitted if the controller cannot look up the user."`
	Accounts       []string          `json:"accounts"`
	DefaultAccount string            `json:"default_account,omitempty"`
	Partitions     []SubmitPartition `json:"partitions" doc:"Empty if partitions are private."`

	Templates       []JobTemplate `json:"templates"`
	TemplateProblem string        `json:"template_problem,omitempty" doc:"Why no browser could reach a template's job, and what to do. Omitted if one can."`
}

// JobTemplate is a batch script that starts a web application, such as a notebook.
type JobTemplate struct {
	Name        string `json:"name"`
	Description string `json:"description" doc:"May be empty."`
	Script      string `json:"script"`
}

// SubmitPartition is a partition that accepts the caller's jobs.
type SubmitPartition struct {
	Name      string `json:"name"`
	Default   bool   `json:"default"`
	MaxTimeMS int64  `json:"max_time_ms,omitempty" doc:"Omitted if there is no limit."`
}
