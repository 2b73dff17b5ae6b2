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
	// Type is PreemptByQOS, PreemptByTier, or empty for no preemption.
	Type           string `wire:"1" toml:"policy.preempt" default:"none" values:"none,qos,partition_prio" common:"true" doc:"Which running jobs a pending job may preempt (PreemptType): none, qos (jobs whose QOS is in the Preempt list of its QOS) or partition_prio (jobs in a partition with a lower priority_tier)."`
	ExemptTime     uint32 `wire:"3" toml:"policy.preempt_exempt_time" type:"seconds" default:"0" doc:"Minimum time that a job runs before it can be preempted (PreemptExemptTime)."`
	SendUserSignal bool   `wire:"70" toml:"policy.send_user_signal" default:"false" recommended:"true" doc:"Send a preempted job the signal that it requested with --signal, unless it has already received it. At the start of a grace time, that signal replaces SIGTERM (PreemptParameters=send_user_signal)."`

	// These apply whatever Type is.
	ReclaimMinRunTime   uint32 `wire:"75" toml:"policy.reclaim_min_run_time" type:"seconds" default:"5m" doc:"Minimum time that a job runs before an account can reclaim its GuaranteedTRES from it. A longer preempt_exempt_time also applies, and the PreemptExemptTime of a QOS overrides both."`
	ReclaimGraceTime    uint32 `wire:"76" toml:"policy.reclaim_grace_time" type:"seconds" default:"1m" doc:"Grace time of a job whose borrowed resources are reclaimed, unless its QOS or partition sets one."`
	RebalanceMinRunTime uint32 `wire:"77" toml:"policy.rebalance_min_run_time" type:"seconds" default:"0" doc:"If not 0, a borrower that has run this long can be requeued for a job of an account that has borrowed less for its Fairshare. If 0, borrowers make way only for owners."`

	// The key preempt_mode sets the remaining fields.

	Mode PreemptMode `wire:"2"` // used if neither the QOS nor the partition sets a mode
	// Within lets a job preempt lower-priority jobs of its own QOS. A QOS can also set it.
	Within bool `wire:"4"`
	// ByPriority prevents a job from preempting jobs of higher priority. A QOS can also set it.
	ByPriority bool `wire:"5"`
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
