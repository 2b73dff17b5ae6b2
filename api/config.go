package api

import (
	"muster/internal/wire"
	"muster/job"
)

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
	Name             string // file name, for messages
	Source           string // file contents; empty when rolling back
	RollbackTo       uint64 // serial of an earlier configuration to roll back to
	RollbackPrevious bool   // roll back to the configuration before the current one
	Commit           bool   // false for a dry run
	Force            bool   // terminate running jobs that no longer fit
	// If not 0, reject the request unless this serial, which the diff was shown against, is still
	// current.
	Base uint64
}

// Code implements wire.Message.
func (r *ConfigureRequest) Code(w *wire.Coder) {
	w.String(1, &r.Name)
	w.String(2, &r.Source)
	w.Uint64(3, &r.RollbackTo)
	w.Bool(4, &r.RollbackPrevious)
	w.Bool(5, &r.Commit)
	w.Bool(6, &r.Force)
	w.Uint64(7, &r.Base)
}

// ConfigureReply describes the changes that a ConfigureRequest made or would make.
type ConfigureReply struct {
	Serial     uint64   // current serial; after a commit, the new one
	RollbackTo uint64   // serial of the rollback target, if any
	Unchanged  bool     // the text equals the current one, so nothing is committed
	Changes    []string // diff lines
	Effects    []string // consequences of the changes
	Displaced  []string // running jobs and reservations that no longer fit
	Warnings   []string // keys that have no effect
}

// Code implements wire.Message.
func (r *ConfigureReply) Code(w *wire.Coder) {
	w.Uint64(1, &r.Serial)
	w.Uint64(2, &r.RollbackTo)
	w.Bool(3, &r.Unchanged)
	wire.Texts(w, 4, &r.Changes)
	wire.Texts(w, 5, &r.Effects)
	wire.Texts(w, 6, &r.Displaced)
	wire.Texts(w, 7, &r.Warnings)
}

// ConfigHistoryRequest requests the retained configuration history.
type ConfigHistoryRequest struct {
	Serial uint64 // also return the text of this configuration; 0 for none
}

// Code implements wire.Message.
func (r *ConfigHistoryRequest) Code(w *wire.Coder) { w.Uint64(1, &r.Serial) }

// ConfigHistoryReply lists the retained configurations, oldest first. The last is the current one.
type ConfigHistoryReply struct {
	Configs    []ConfigRecord
	Source     string // text of the requested configuration
	StaleNodes string // hostlist of nodes that have not applied the current one
	Zone       string // the cluster's IANA time zone
}

// Code implements wire.Message.
func (r *ConfigHistoryReply) Code(w *wire.Coder) {
	wire.Slice(w, 1, &r.Configs)
	w.String(2, &r.Source)
	w.String(3, &r.StaleNodes)
	w.String(4, &r.Zone)
}

// ConfigRecord is one entry of the configuration history.
type ConfigRecord struct {
	Serial     uint64
	At         job.Time
	By         string // user, or the controller that created the cluster
	Host       string // host that the request came from
	RollbackTo uint64 // serial that this entry rolled back to; 0 if none
	Forced     bool
}

// Code implements wire.Message.
func (r *ConfigRecord) Code(w *wire.Coder) {
	w.Uint64(1, &r.Serial)
	wire.Int(w, 2, &r.At)
	w.String(3, &r.By)
	w.String(4, &r.Host)
	w.Uint64(5, &r.RollbackTo)
	w.Bool(6, &r.Forced)
}
