package service

import (
	"time"

	"muster/api"
	"muster/job"
	"muster/state"
)

// Presence is what the leader knows of a host. The zero value describes one that is silent, and may return.
type Presence struct {
	HealthyFor time.Duration // how long the leader has heard from it without a break
	IsDead     bool          // it has rebooted, or the leader has given it up
}

// HostMonitor judges the hosts at both ends of steps and allocations, during one term. It is safe for concurrent use.
type HostMonitor interface {
	// RecordHeartbeat notes that a host other than a compute node is alive, and which allocations it holds.
	RecordHeartbeat(job.Host, *api.HostHeartbeat)
	// Presence describes a host. For a compute node, an empty BootID stands for the current one.
	Presence(*state.Snapshot, job.Host) Presence
}
