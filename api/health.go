package api

import (
	"muster/health"
	"muster/job"
)

// MaxHealthHistory bounds HealthQuery.Limit.
const MaxHealthHistory = 10_000

// HealthQuery selects the health of nodes and its history.
type HealthQuery struct {
	Nodes string   `wire:"1"` // hostlist; "" selects all nodes
	Since job.Time `wire:"2"` // start of the history; 0 is open
	Limit uint32   `wire:"3"` // number of most recent transitions to return
}

// HealthList is one chunk of the response to a HealthQuery. Only the first chunk has a Summary.
type HealthList struct {
	Summary HealthSummary       `wire:"1"`
	Nodes   []NodeHealth        `wire:"2"`
	History []health.Transition `wire:"3"` // oldest first
}

// HealthSummary describes the health policy of the whole cluster.
type HealthSummary struct {
	Now     job.Time      `wire:"1"`
	DryRun  bool          `wire:"3"`
	Breaker BreakerStatus `wire:"4"`
	// OmittedHistory is the number of matching transitions that exceeded HealthQuery.Limit.
	OmittedHistory uint32  `wire:"5"`
	Drift          []Drift `wire:"240"` // that concerns the selected nodes
}

// Drift is a fact in which some nodes differ from most of the nodes like them.
type Drift struct {
	Fact       health.FactName `wire:"1"`
	Nodes      string          `wire:"2"` // hostlist of the nodes that have Value
	Value      string          `wire:"3"`
	Usual      string          `wire:"4"` // the most common value among Peers
	UsualCount uint32          `wire:"5"` // nodes that have Usual
	Peers      string          `wire:"6"` // hostlist of all like nodes
}

// BundleRequest asks for the support bundle of a node.
type BundleRequest struct {
	Node string `wire:"1"` // "" selects the node from which the request comes
}

// BundleReply holds a support bundle.
type BundleReply struct {
	Node string `wire:"1"`
	JSON []byte `wire:"2"` // at most MaxBundleBytes
}

// MaxBundleBytes bounds a support bundle.
const MaxBundleBytes = 8 << 20

// BreakerStatus describes the circuit breakers of the health policy.
type BreakerStatus struct {
	WindowSeconds uint32         `wire:"1"` // 0 if they are disabled
	Limit         uint32         `wire:"2"` // nodes that the policy may act on, for each check, within the window
	Withheld      string         `wire:"5"` // hostlist of the nodes with an action that a breaker has withheld
	Checks        []CheckBreaker `wire:"6"` // the breakers that are open or count any node
}

// CheckBreaker describes the circuit breaker of one check.
type CheckBreaker struct {
	Check    health.Check `wire:"1"`
	Counted  uint32       `wire:"2"` // nodes that count toward the limit now
	OpenedAt job.Time     `wire:"3"` // 0 while it is closed
}

// NodeHealth is the health of one node.
type NodeHealth struct {
	Name    string        `wire:"1"`
	Blocked bool          `wire:"2"` // its health keeps all new jobs off it
	Status  health.Status `wire:"3"`
	// Base and Flags are the node's state as sinfo shows it.
	Base  NodeBase `wire:"4"`
	Flags NodeFlag `wire:"5"`
	// Problem is what the node waits for or lacks, as in sinfo -R. It keeps all new jobs off the node.
	Problem string       `wire:"6"`
	Facts   health.Facts `wire:"240"`
}

// ClearHealthRequest clears latched conditions. An empty Check or Device matches every condition.
type ClearHealthRequest struct {
	Nodes  string `wire:"1"` // hostlist or ALL
	Check  string `wire:"2"`
	Device string `wire:"3"`
}

// ClearHealthReply is the response to a ClearHealthRequest.
type ClearHealthReply struct {
	Cleared string `wire:"1"` // hostlist of the nodes on which conditions were cleared
	// Polled is the hostlist of the nodes with matching conditions that cannot be cleared, because a
	// probe still finds the fault.
	Polled string `wire:"2"`
}

// OverrideHealthRequest lets jobs use hardware in spite of its conditions. An empty Check or Device matches every
// condition.
type OverrideHealthRequest struct {
	Nodes  string `wire:"1"` // hostlist or ALL
	Check  string `wire:"2"`
	Device string `wire:"3"`
	Cancel bool   `wire:"4"` // end the override instead
}

// OverrideHealthReply is the response to an OverrideHealthRequest.
type OverrideHealthReply struct {
	Changed string `wire:"1"` // hostlist of the nodes with conditions that the request changed
}

// BreakerRequest overrides the circuit breaker.
type BreakerRequest struct {
	Close bool   `wire:"1"` // close it and restart its count of nodes
	Apply string `wire:"2"` // hostlist or ALL: carry out the withheld actions of these nodes
}

// BreakerReply is the response to a BreakerRequest.
type BreakerReply struct {
	Applied string `wire:"1"` // hostlist of the nodes whose withheld actions were carried out
}
