package partition

import "strings"

// Preemption types (slurm.conf(5), PreemptType).
const (
	PreemptByQOS  = "qos"            // a job may preempt jobs whose QOS is in its QOS's Preempt list
	PreemptByTier = "partition_prio" // a job may preempt jobs in partitions of a lower PriorityTier
)

// PreemptMode is the action taken against a preempted job (slurm.conf(5), PreemptMode).
type PreemptMode uint8

// Preemption modes. The values are persisted.
const (
	PreemptUnset   PreemptMode = iota // inherit the mode from the partition or cluster
	PreemptOff                        // never preempt the job
	PreemptCancel                     // cancel the job
	PreemptRequeue                    // requeue the job, or cancel it if it is not requeueable
	PreemptSuspend                    // suspend the job until the preemptor ends
)

// preemptModeNames returns Slurm's names, indexed by PreemptMode.
func preemptModeNames() [5]string { return [5]string{"", "OFF", "CANCEL", "REQUEUE", "SUSPEND"} }

// ParsePreemptMode parses a mode name, ignoring case; CLUSTER and "" yield PreemptUnset. GANG is
// accepted and ignored next to SUSPEND, because Slurm needs it to resume jobs. On its own it means
// time-slicing, which is not supported, so ok is false as for any unknown name.
func ParsePreemptMode(word string) (m PreemptMode, ok bool) {
	word = strings.ToUpper(word)
	switch word {
	case "CLUSTER":
		return PreemptUnset, true
	case "SUSPEND,GANG", "GANG,SUSPEND":
		return PreemptSuspend, true
	}
	for m, name := range preemptModeNames() {
		if name == word {
			return PreemptMode(m), true
		}
	}
	return PreemptUnset, false
}

// String returns Slurm's name for the mode, or "" for PreemptUnset.
func (m PreemptMode) String() string {
	if names := preemptModeNames(); int(m) < len(names) {
		return names[m]
	}
	return "?"
}

// Preemption holds the cluster-wide preemption settings.
type Preemption struct {
	Type       string      `wire:"1"` // PreemptByQOS, PreemptByTier, or empty for no preemption
	Mode       PreemptMode `wire:"2"` // used if neither the QOS nor the partition sets a mode
	ExemptTime uint32      `wire:"3"` // seconds that a job runs before it can be preempted
	// Within lets a job preempt lower-priority jobs of its own QOS. A QOS can also set it.
	Within bool `wire:"4"`
	// ByPriority prevents a job from preempting jobs of higher priority. A QOS can also set it.
	ByPriority bool `wire:"5"`
	// SendUserSignal sends a job its --signal signal when it is preempted.
	SendUserSignal bool `wire:"70"`
	// ReclaimMinRunTime is the number of seconds that a job runs before the resources that it has
	// borrowed can be reclaimed, and ReclaimGraceTime its grace time then. Both apply whatever Type is.
	ReclaimMinRunTime uint32 `wire:"75"`
	ReclaimGraceTime  uint32 `wire:"76"`
	// RebalanceMinRunTime is the number of seconds after which a borrower can be requeued for an account
	// that has borrowed less. 0 means never.
	RebalanceMinRunTime uint32 `wire:"77"`
}

// SplitPreemptMode splits a comma-separated PreemptMode value (slurm.conf(5), sacctmgr(1)) into
// the mode, which may be empty, and the WITHIN and PRIORITY flags. Case and order do not matter.
func SplitPreemptMode(text string) (mode string, within, byPriority bool) {
	var rest []string
	for word := range strings.SplitSeq(text, ",") {
		switch strings.ToUpper(word) {
		case "WITHIN":
			within = true
		case "PRIORITY":
			byPriority = true
		default:
			rest = append(rest, word)
		}
	}
	return strings.Join(rest, ","), within, byPriority
}
