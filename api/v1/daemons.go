package v1

// UpgradeStatus is the progress of a rolling upgrade.
type UpgradeStatus struct {
	ClusterVersion      uint32        `json:"cluster_version"`
	FinalizeTo          uint32        `json:"finalize_to" doc:"The version that muster upgrade finalize would set now."`
	BlockingControllers string        `json:"blocking_controllers,omitempty" doc:"The hostlist of those to start or upgrade before the version can be raised."`
	Daemons             []DaemonGroup `json:"daemons"`
}

// DaemonGroup holds the daemons of one kind that have the same build and state.
type DaemonGroup struct {
	Kind          string `json:"kind" doc:"controller, node, agent or gateway."`
	Hosts         string `json:"hosts" doc:"A hostlist."`
	Release       string `json:"release,omitempty" doc:"Like the versions, it is omitted if it is unknown."`
	OldestVersion uint32 `json:"oldest_version,omitempty" doc:"The first cluster version that they support."`
	NewestVersion uint32 `json:"newest_version,omitempty" doc:"The last cluster version that they support."`
	Responding    bool   `json:"responding"`
	OldShepherd   bool   `json:"old_shepherd" doc:"The nodes must become empty once to support the versions of their release."`
	Draining      bool   `json:"draining" doc:"Set only with old_shepherd."`
}

// DaemonLogLine is a line that a controller or a node has logged about a job.
type DaemonLogLine struct {
	Time  Time   `json:"time" doc:"By the clock of the daemon's host."`
	JobID uint32 `json:"job_id"`
	Host  string `json:"host" doc:"The name of the controller or node."`
	Text  string `json:"text" doc:"For people. The wording may change."`
}
