package partition

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"muster/internal/hostlist"
	"muster/job"
)

// NeverSuspend is the suspend time that disables automatic suspension (SuspendTime=INFINITE).
const NeverSuspend = math.MaxUint32

// PowerTimers holds the power saving idle time and timeouts, in seconds. SuspendTime may be NeverSuspend.
type PowerTimers struct {
	SuspendTime    uint32 `wire:"1" toml:"power.suspend_time" type:"suspend time" default:"INFINITE" doc:"Time after which an idle or down node is powered down. INFINITE disables this (SuspendTime)."`
	SuspendTimeout uint32 `wire:"2" toml:"power.suspend_timeout" type:"seconds" default:"30s" doc:"Time that a node needs to power down. It is not powered up again earlier (SuspendTimeout)."`
	ResumeTimeout  uint32 `wire:"3" toml:"power.resume_timeout" type:"seconds" default:"60s" min:"1s" hint:"allow the time that a node needs to boot" doc:"Time allowed for a node to power up and register. A node that takes longer is set DOWN, and its jobs start on other nodes (ResumeTimeout)."`
}

// PartitionPower overrides the power settings for the nodes of a partition. A nil value is unset.
type PartitionPower struct {
	SuspendTime    *uint32 `wire:"1"`
	SuspendTimeout *uint32 `wire:"2"`
	ResumeTimeout  *uint32 `wire:"3"`
	// DownOnIdle powers down a node as soon as it is idle after a job of this partition.
	DownOnIdle bool `wire:"4"`
}

// SuspendExclusions lists the nodes that are not suspended for being idle.
type SuspendExclusions struct {
	Nodes      string   `wire:"1" toml:"power.suspend_exc_nodes" doc:"Nodes or node sets that suspend_time does not apply to. With a count, only that many usable nodes stay on: \"n[1-8]:2,gpu1\" (SuspendExcNodes)."`
	Partitions []string `wire:"2" toml:"power.suspend_exc_parts" names:"partition" doc:"Partitions whose nodes suspend_time does not apply to (SuspendExcParts)."`
	States     []string `wire:"3" toml:"power.suspend_exc_states" type:"suspend state" doc:"Node states in which suspend_time does not apply: CLOUD, DOWN, DRAIN, DYNAMIC_FUTURE, DYNAMIC_NORM, FAIL, INVALID_REG, MAINTENANCE, NOT_RESPONDING, PLANNED or RESERVED (SuspendExcStates)."`
}

// Equal reports whether e and other have the same entries in the same order.
func (e *SuspendExclusions) Equal(other *SuspendExclusions) bool {
	return e.Nodes == other.Nodes && slices.Equal(e.Partitions, other.Partitions) && slices.Equal(e.States, other.States)
}

// SuspendExcStates returns the node states that may be excluded from suspension (slurm.conf(5),
// SuspendExcStates).
func SuspendExcStates() []string {
	return []string{
		"CLOUD", "DOWN", "DRAIN", "DYNAMIC_FUTURE", "DYNAMIC_NORM", "FAIL", "INVALID_REG", "MAINTENANCE",
		"NOT_RESPONDING", "PLANNED", "RESERVED",
	}
}

// ParseSuspendExcState returns the entry of SuspendExcStates that text names. As in Slurm, case is
// ignored and a name may be abbreviated to two letters.
func ParseSuspendExcState(text string) (string, error) {
	states := SuspendExcStates()
	prefix := strings.ToUpper(strings.TrimSpace(text))
	at := slices.IndexFunc(states, func(state string) bool { return strings.HasPrefix(state, prefix) })
	if at < 0 || len(prefix) < 2 {
		return "", fmt.Errorf("unknown state %q; want one of %s", text, strings.Join(states, ", "))
	}
	return states[at], nil
}

// NodeExclusion is one entry of SuspendExcNodes.
type NodeExclusion struct {
	Names []string // nodes or node sets
	Count int      // how many usable nodes among them stay on; 0 means all
}

// ParseNodeExclusions parses a comma-separated list of host lists, each with an optional count, such
// as "n[1-8]:2,login1" (slurm.conf(5), SuspendExcNodes).
func ParseNodeExclusions(text string) ([]NodeExclusion, error) {
	var list []NodeExclusion
	for _, entry := range hostlist.Split(text) {
		expr, countText, hasCount := strings.Cut(entry, ":")
		names, err := hostlist.Expand(expr)
		if err != nil {
			return nil, err
		}
		exclusion := NodeExclusion{Names: names}
		if hasCount {
			count, err := strconv.ParseUint(countText, 10, 31)
			if err != nil {
				return nil, fmt.Errorf("%q: want a number of nodes after the colon", entry)
			}
			exclusion.Count = int(count)
		}
		list = append(list, exclusion)
	}
	return list, nil
}

// PowerAction names one of the power programs.
type PowerAction uint8

// Power actions. The values are persisted; never reorder them.
const (
	PowerNone PowerAction = iota
	PowerSuspend
	PowerResume
	PowerResumeFail
)

// NodePower tracks a node's power state transition. The state itself is in Node.Flags.
type NodePower struct {
	// Since is when the node began to power up or down, or finished doing so.
	Since job.Time `wire:"1"`
	// Pending is the program that has not yet run to completion for this change. A new leader runs it
	// again.
	Pending PowerAction `wire:"2"`
	// DownDue is set while a node with NodePowerDown is idle. It gets no further jobs.
	DownDue bool `wire:"3"`
	// Seq is incremented each time a program becomes pending.
	Seq uint32 `wire:"4"`
	// Undrain is set if an administrator requested NodePowerDown. Powering down then ends a drain.
	Undrain bool `wire:"5"`
	// Tokens holds the join tokens of a cloud node while it powers up.
	Tokens []JoinToken `wire:"6"`
	// CertifiedAt is when a machine last joined with one of Tokens, or 0 if its certificate is revoked.
	CertifiedAt job.Time `wire:"7"`
}

// JoinToken lets the machine of one cloud node obtain its certificate.
type JoinToken struct {
	Hash []byte `wire:"1"` // hash of the secret
	Used bool   `wire:"2"`
}

// IsOff reports whether the node's daemon is expected to be absent, because the node is powering
// down, powered down or still powering up.
func (n *Node) IsOff() bool {
	return n.Flags&(NodePoweringDown|NodePoweredDown|NodePoweringUp) != 0
}

// IsPoweringDown reports whether the node is powering down or about to. It cannot be allocated until
// it is powered down.
func (n *Node) IsPoweringDown() bool { return n.Flags&NodePoweringDown != 0 || n.Power.DownDue }

// IsReady reports whether a job could run on the node at once, without waiting for it to power up.
func (n *Node) IsReady() bool { return n.Available() && !n.IsOff() && !n.Power.DownDue }
