package health

import (
	"cmp"
	"slices"
	"time"

	"muster/job"
)

// BreakerConfig limits how many nodes the policy may act on, for one check, within a time window.
type BreakerConfig struct {
	Window   uint32 `wire:"1"` // seconds; 0 disables the breaker
	Percent  uint32 `wire:"2" toml:"health.breaker_percent" default:"20" min:"1" max:"100" doc:"Percentage of all nodes that the policy may act on, for each check, within five minutes, and at least three nodes. Nodes that have recovered do not count."`
	MinNodes uint32 `wire:"3"` // lower bound on the number of nodes that Percent yields
	MaxNodes uint32 `wire:"4" toml:"health.breaker_max_nodes" type:"count" default:"200" max:"2000" hint:"set breaker = false to disable the breaker" doc:"Number of nodes that the policy may act on even if breaker_percent yields more."`
}

// Limit returns the number of nodes that may be acted on within the window, in a cluster of the
// given size.
func (c *BreakerConfig) Limit(nodes int) int {
	return min(max(nodes*int(c.Percent)/100, int(c.MinNodes)), int(c.MaxNodes))
}

func (c *BreakerConfig) window() job.Time { return job.Time(c.Window) * 1000 }

// Breaker is the circuit breaker of one check. Its methods never modify the elements of Recent, so
// a shallow copy is independent of the original.
type Breaker struct {
	// Recent lists the nodes that the policy has acted on and that have not recovered, oldest
	// first. It holds at most the limit; entries older than the window do not count.
	Recent   []NodeAction `wire:"1"`
	OpenedAt job.Time     `wire:"2"` // 0 while the breaker is closed
	// While the breaker is open, time is divided into windows. Faults counts the nodes on which an
	// action was withheld in the window that began at WindowStart.
	WindowStart job.Time `wire:"3"`
	Faults      uint32   `wire:"4"`
	Check       Check    `wire:"5"`
	// ClosedAt is when the breaker closed, as long as actions that it has withheld are left. Otherwise it is 0.
	ClosedAt job.Time `wire:"6"`
}

// NodeAction records when the policy acted on a node.
type NodeAction struct {
	Node job.NodeID `wire:"1"`
	At   job.Time   `wire:"2"`
}

// IsOpen reports whether the breaker withholds actions.
func (b *Breaker) IsOpen() bool { return b.OpenedAt != 0 }

// Active returns the entries of Recent that count toward the limit.
func (b *Breaker) Active(c *BreakerConfig, now job.Time) []NodeAction {
	recent := b.Recent
	for len(recent) > 0 && recent[0].At+c.window() <= now {
		recent = recent[1:]
	}
	return recent
}

// Allow reports whether the policy may act on a node, and counts the action if so. It opens the
// breaker if the action would exceed the limit for a cluster of the given size.
func (b *Breaker) Allow(c *BreakerConfig, nodes int, node job.NodeID, now job.Time) bool {
	b.Recent = b.Active(c, now)
	switch {
	case b.indexOf(node) >= 0:
		return true
	case b.IsOpen():
		return false
	case len(b.Recent) >= c.Limit(nodes):
		b.OpenedAt = now
		b.ClosedAt = 0
		b.WindowStart = now
		return false
	}
	b.Recent = append(slices.Clip(b.Recent), NodeAction{Node: node, At: now})
	return true
}

// Forget stops counting a node that has recovered, and reports whether it was counted.
func (b *Breaker) Forget(node job.NodeID) bool {
	i := b.indexOf(node)
	if i >= 0 {
		b.Recent = slices.Concat(b.Recent[:i], b.Recent[i+1:])
	}
	return i >= 0
}

func (b *Breaker) indexOf(node job.NodeID) int {
	return slices.IndexFunc(b.Recent, func(a NodeAction) bool { return a.Node == node })
}

// Flood describes the conditions of one check in the whole cluster.
type Flood struct {
	Nodes    int          // in the cluster
	Affected int          // nodes with a condition that counts toward the breaker
	Withheld []job.NodeID // those of them on which it has withheld an action
	MayPass  bool         // one of the withheld conditions is neither certain nor waits for a reset
}

// BreakerPlan is the result of Breaker.Plan.
type BreakerPlan struct {
	Changed bool // the other fields are valid
	Next    Breaker
	Release []job.NodeID // nodes whose withheld actions are carried out now
}

// releaseDelay is how long withheld actions wait after their breaker has closed. The nodes of a flood do not all
// recover in the same instant.
const releaseDelay = 30 * time.Second

// Plan returns what is due at time now for a breaker that is open or has withheld actions left.
//
// The breaker closes when no more nodes are affected than its limit. Many faults do not go away without
// a repair, so for those it also closes after a window with few new ones. It then releases its limit of nodes in each window.
func (b Breaker) Plan(c *BreakerConfig, flood *Flood, now job.Time) BreakerPlan {
	limit := c.Limit(flood.Nodes)
	windowEnded := now >= b.WindowStart+c.window()
	isCalm := windowEnded && int(b.Faults) <= limit/2 // a large cluster always has some faults
	var release []job.NodeID
	switch {
	case len(flood.Withheld) == 0:
		b = Breaker{Check: b.Check, Recent: b.Recent}
	case b.IsOpen() && (flood.Affected <= limit || isCalm && !flood.MayPass):
		b = Breaker{Check: b.Check, Recent: b.Recent, ClosedAt: now}
	case b.IsOpen() && windowEnded:
		b.WindowStart = now
		b.Faults = 0
	case b.IsOpen() || now.Sub(b.ClosedAt) < releaseDelay || len(b.Active(c, now)) >= limit:
		return BreakerPlan{}
	default:
		release = flood.Withheld[:min(len(flood.Withheld), limit-len(b.Active(c, now)))]
		for _, node := range release {
			b.Allow(c, flood.Nodes, node, now)
		}
	}
	return BreakerPlan{Changed: true, Next: b, Release: release}
}

// Breakers holds the breakers that are not in their initial state. A shallow copy is independent of the original.
type Breakers struct {
	List []Breaker `wire:"1"` // sorted by Check
}

func (all *Breakers) search(check Check) (int, bool) {
	return slices.BinarySearchFunc(all.List, check, func(b Breaker, check Check) int { return cmp.Compare(b.Check, check) })
}

// Get returns the breaker of a check.
func (all *Breakers) Get(check Check) Breaker {
	if i, found := all.search(check); found {
		return all.List[i]
	}
	return Breaker{Check: check}
}

// Set replaces the breaker of b.Check.
func (all *Breakers) Set(b Breaker) {
	i, found := all.search(b.Check)
	rest := all.List[i:]
	if found {
		rest = rest[1:]
	}
	var stored []Breaker
	if b.IsOpen() || b.ClosedAt != 0 || len(b.Recent) > 0 {
		stored = []Breaker{b}
	}
	all.List = slices.Concat(all.List[:i], stored, rest)
}

// AnyOpen reports whether the breaker of any check is open.
func (all *Breakers) AnyOpen() bool {
	return slices.ContainsFunc(all.List, func(b Breaker) bool { return b.IsOpen() })
}

// Breaker names the breaker that counts f. The errors that programs can bring about have their own, so that a user
// cannot open the breaker of the others.
func (f *Finding) Breaker() Check {
	if f.Response().Program != Uninvolved {
		return f.Check + "-program"
	}
	return f.Check
}
