package api

import (
	"time"

	"muster/job"
)

// HostHeartbeatInterval is how often the agent of a host other than a compute node calls MethodHostHeartbeat.
const HostHeartbeatInterval = 5 * time.Second

// MaxHeartbeatAllocations bounds HostHeartbeat.Allocations.
const MaxHeartbeatAllocations = 16384

// HostHeartbeat accounts for the allocations of a host's salloc and srun commands. The leader cancels those that it keeps omitting.
type HostHeartbeat struct {
	Allocations []job.ID `wire:"1"` // held by open connections
	// Users lists the UIDs whose allocations all count as held. They await the ID of one or the delivery of a report, or
	// have too many to list.
	Users    []uint32 `wire:"2"`
	UptimeMS uint64   `wire:"3"` // of the agent's process
}

// StepCheckRequest reports that srun's agent and nodes of its step are disconnected, and asks whether to keep waiting. Both
// ends send it, and neither gives up on its own.
type StepCheckRequest struct {
	Job     job.ID          `wire:"1"`
	Attempt uint32          `wire:"2"`
	Step    job.StepID      `wire:"3"`
	History uint64          `wire:"4"` // Grant.History, or 0 if the node no longer has the grant
	Nodes   []Disconnection `wire:"5"`
	// FromNode is set if the sender is the only one of Nodes, and not srun's host. HasFinished then says that its tasks have
	// exited, so that srun may have no reason to reconnect.
	FromNode    bool `wire:"6"`
	HasFinished bool `wire:"7"`
}

// Disconnection describes the lost connection between srun's agent and a node.
type Disconnection struct {
	Node     string `wire:"1"`
	AgeMS    uint64 `wire:"2"` // time since it was lost
	IsLaunch bool   `wire:"3"` // the node has never answered
}

// StepCheckReply lists the connections for which there is no point in waiting.
type StepCheckReply struct {
	Lost []LostNode `wire:"1"`
	// Routes tells srun's agent where the other nodes of the request listen now. A daemon that restarts takes another
	// port than the one in the grant if some program has taken that meanwhile.
	Routes []NodeRoute `wire:"2,since=2"`
}

// NodeRoute holds the addresses of a node's daemon.
type NodeRoute struct {
	Node  string `wire:"1"`
	Route string `wire:"2"` // as GrantNode.Route returns it
}

// LostNode says why the controllers have given up the connection to a node.
type LostNode struct {
	Node   string `wire:"1"`
	Reason string `wire:"2"`
}
