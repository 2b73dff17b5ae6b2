package partition

// SpareState is the state of a node in a partition's spare pool.
type SpareState uint8

// States of pool nodes. The values are persisted; never reorder them.
const (
	// SpareDraining is a node that still runs jobs which a recovery may not preempt.
	SpareDraining SpareState = iota + 1
	// SpareIdle is a node without jobs.
	SpareIdle
	// SpareLent is a node that runs only preemptible jobs.
	SpareLent
)

// String returns the state as scontrol shows it.
func (s SpareState) String() string {
	switch s {
	case SpareDraining:
		return "DRAINING"
	case SpareIdle:
		return "IDLE"
	case SpareLent:
		return "LENT"
	}
	return ""
}

// IsReady reports whether a recovery can take the node.
func (s SpareState) IsReady() bool { return s == SpareIdle || s == SpareLent }
