package api

import "muster/job"

// Location of the cluster.toml that scontrol reconfigure sends.
const (
	// ConfEnv names the environment variable that overrides DefaultConf.
	ConfEnv = "MUSTER_CONF"
	// DefaultConf is the path of cluster.toml on a controller host.
	DefaultConf = "/etc/muster/cluster.toml"
)

// ConfigureRequest previews or applies a new cluster configuration (muster conf diff, muster conf
// apply, scontrol reconfigure).
type ConfigureRequest struct {
	Name             string `wire:"1"` // file name, for messages
	Source           string `wire:"2"` // file contents; empty when rolling back
	RollbackTo       uint64 `wire:"3"` // serial of an earlier configuration to roll back to
	RollbackPrevious bool   `wire:"4"` // roll back to the configuration before the current one
	Commit           bool   `wire:"5"` // false for a dry run
	Force            bool   `wire:"6"` // terminate running jobs that no longer fit, remove nodes that have joined, and drop changes made with scontrol
	// If not 0, reject the request unless this serial, which the diff was shown against, is still
	// current.
	Base uint64 `wire:"7"`
	// RejectStale rejects a file that is out of date with respect to the current configuration.
	RejectStale bool `wire:"8"`
	// FileAgeMS is the time since the file was modified, in milliseconds, for RejectStale. Unlike a
	// timestamp, it does not depend on the client's clock agreeing with the cluster's.
	FileAgeMS int64 `wire:"9"`
}

// ConfigureReply describes the changes that a ConfigureRequest made or would make.
type ConfigureReply struct {
	Serial     uint64   `wire:"1"` // current serial; after a commit, the new one
	RollbackTo uint64   `wire:"2"` // serial of the rollback target, if any
	Unchanged  bool     `wire:"3"` // neither the text nor the running cluster differs, so nothing is committed
	Changes    []string `wire:"4"` // diff lines
	Effects    []string `wire:"5"` // consequences of the changes
	Displaced  []string `wire:"6"` // jobs, reservations and node certificates whose loss needs Force
	Warnings   []string `wire:"7"` // keys that have no effect
}

// ConfigHistoryRequest requests the retained configuration history.
type ConfigHistoryRequest struct {
	Serial uint64 `wire:"1"` // also return the text of this configuration; 0 for none
}

// ConfigHistoryReply lists the retained configurations, oldest first. The last is the current one.
type ConfigHistoryReply struct {
	Configs    []ConfigRecord `wire:"1"`
	Source     string         `wire:"2"` // text of the requested configuration
	StaleNodes string         `wire:"3"` // hostlist of nodes that have not applied the current one
}

// ConfigRecord is one entry of the configuration history.
type ConfigRecord struct {
	Serial     uint64   `wire:"1"`
	At         job.Time `wire:"2"`
	By         string   `wire:"3"` // user, or the controller that created the cluster
	Host       string   `wire:"4"` // host that the request came from
	RollbackTo uint64   `wire:"5"` // serial that this entry rolled back to; 0 if none
	Forced     bool     `wire:"6"`
}
