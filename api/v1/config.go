package v1

// ConfigCheck is the result of checking a cluster file.
type ConfigCheck struct {
	File     string         `json:"file"`
	Valid    bool           `json:"valid"`
	Problems []string       `json:"problems" doc:"The lines of the error message."`
	Cluster  *ConfigSummary `json:"cluster,omitempty" doc:"Omitted if the file is invalid."`
}

// ConfigSummary sums up a cluster file.
type ConfigSummary struct {
	Name            string `json:"name"`
	ControllerCount int    `json:"controller_count"`
	NodeCount       int    `json:"node_count"`
	PartitionCount  int    `json:"partition_count"`
	Defaults        string `json:"defaults" doc:"The defaults under which the file was read: recommended or slurm. If the file states none, an existing cluster keeps its own."`
}

// ConfigDiff says what applying a cluster file did or would do. Its lists hold lines for people, whose wording may change.
type ConfigDiff struct {
	CurrentNumber uint64   `json:"current_number" doc:"Of the configuration that the file was compared with."`
	Changed       bool     `json:"changed" doc:"Also true, with no changes listed, if only comments or formatting differ."`
	Changes       []string `json:"changes"`
	Effects       []string `json:"effects" doc:"The consequences of the changes."`
	RequiresForce []string `json:"requires_force" doc:"The jobs, reservations and certificates of nodes that would be lost."`
	Warnings      []string `json:"warnings"`
}

// AccountsDiff says what applying an accounts file did or would do. Its lists hold lines for people, whose wording may change.
type AccountsDiff struct {
	Changed       bool     `json:"changed"`
	Changes       []string `json:"changes"`
	RequiresForce []string `json:"requires_force" doc:"Why the file is applied only with --force."`
	Warnings      []string `json:"warnings"`
}

// ConfigRevisionList holds the configurations that were applied, oldest first.
type ConfigRevisionList struct {
	List[ConfigRevision]
	StaleNodes string `json:"stale_nodes,omitempty" doc:"The hostlist of the nodes that get no jobs until they have the current one."`
}

// ConfigRevision describes one configuration.
type ConfigRevision struct {
	Number     uint64 `json:"number"`
	ApplyTime  Time   `json:"apply_time"`
	User       string `json:"user" doc:"Who applied it."`
	Host       string `json:"host,omitempty" doc:"From where it was applied."`
	RollbackTo uint64 `json:"rollback_to,omitempty" doc:"The number of the configuration that it restored."`
	Forced     bool   `json:"forced"`
	Current    bool   `json:"current"`
}

// PolicyTrial says what a job submit script would have done to past jobs.
type PolicyTrial struct {
	JobCount       int            `json:"job_count" doc:"An array counts once."`
	UnchangedCount int            `json:"unchanged_count"`
	ChangedCount   int            `json:"changed_count"`
	RefusedCount   int            `json:"refused_count"`
	FailedCount    int            `json:"failed_count" doc:"The jobs for which the script itself failed."`
	Affected       []PolicyEffect `json:"affected" doc:"All but the unchanged jobs."`
}

// PolicyEffect is what a script would have done to one job.
type PolicyEffect struct {
	JobID   uint32 `json:"job_id"`
	User    string `json:"user"`
	Outcome string `json:"outcome" enum:"changed,refused,failed"`
	Detail  string `json:"detail" doc:"The changes, or the reason."`
}
