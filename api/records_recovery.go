package api

import "muster/job"

// JobRecovery describes a job's response to node failures, with the cluster's defaults applied.
type JobRecovery struct {
	Action      job.NodeFailAction `wire:"1"`
	ReqSpares   uint32             `wire:"2"`  // --spare-nodes, times the number of segments
	Spares      string             `wire:"3"`  // hostlist of the spare nodes that the job holds
	SpareWait   uint32             `wire:"4"`  // seconds
	Restarts    uint32             `wire:"5"`  // recoveries so far
	MaxRestarts *uint32            `wire:"6"`  // nil if there is no limit
	Current     *job.Recovery      `wire:"7"`  // the recovery in progress, or nil
	Cause       job.Cause          `wire:"30"` // of Current
	FailedNodes string             `wire:"8"`  // hostlist of the nodes that await a replacement

	OnStraggler      job.StragglerAction `wire:"130"`
	RestartOnFailure bool                `wire:"80"`
	Elastic          *JobElastic         `wire:"290"` // nil without --elastic
}

// JobElastic describes the sizes of a job with --elastic, in nodes and without spares.
type JobElastic struct {
	MinNodes  uint32             `wire:"1"`
	MaxNodes  uint32             `wire:"2"`
	Size      uint32             `wire:"3"` // once Returning have left; 0 unless the job is active
	Pending   *job.PendingResize `wire:"4"` // nil if no resize is in progress
	Returning string             `wire:"5"` // hostlist of the nodes that it has to give up
	Resizes   []job.Resize       `wire:"6"` // the latest, oldest first
}

// Phases of a recovery in progress, as commands show them.
const (
	PhaseChecking = "CHECKING" // the script has failed, and the nodes are being checked
	PhaseStopping = "STOPPING" // the job's processes are being stopped or fenced
	PhaseBackoff  = "BACKOFF"  // the restart is delayed because the job restarted recently
	PhaseWaiting  = "WAITING"  // the job needs replacement nodes
)

// Phase returns the phase of the recovery in progress and the time at which it ends at the latest, or
// "" if the job is not recovering. r may be nil.
func (r *JobRecovery) Phase(now job.Time) (phase string, until job.Time) {
	switch {
	case r == nil || r.Current == nil:
		return "", 0
	case r.Current.IsChecking():
		return PhaseChecking, r.Current.Deadline
	case !r.Current.Fenced:
		return PhaseStopping, r.Current.Deadline
	case now < r.Current.NotBefore:
		return PhaseBackoff, r.Current.NotBefore
	}
	return PhaseWaiting, r.Current.Deadline
}
