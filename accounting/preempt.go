package accounting

import (
	"cmp"
	"strings"

	"muster/partition"
)

// CanPreempt reports whether a pending job of q may preempt a running job of victimQOS
// (preempt/qos). The victim's QOS must be in q.Preempt, or be q itself if q or the cluster allows
// preemption within a QOS. byPriority is true if the preemptor must also have the higher priority.
func (q *QOS) CanPreempt(victimQOS string, rule *partition.Preemption) (allowed, byPriority bool) {
	if victimQOS == q.Name {
		return q.Within || rule.Within, true
	}
	for _, name := range q.Preempt {
		if name == victimQOS {
			return true, q.ByPriority || rule.ByPriority
		}
	}
	return false, false
}

// PreemptModeString formats the QOS's PreemptMode as Slurm prints it, for example
// "within,requeue".
func (q *QOS) PreemptModeString() string {
	var keywords []string
	if q.Within {
		keywords = append(keywords, "within")
	}
	if q.ByPriority {
		keywords = append(keywords, "priority")
	}
	if q.PreemptMode != partition.PreemptUnset {
		keywords = append(keywords, strings.ToLower(q.PreemptMode.String()))
	}
	return cmp.Or(strings.Join(keywords, ","), "cluster")
}

// SetPreemptMode parses a PreemptMode string, ignoring case and keyword order. It returns false if
// a keyword is unknown.
func (q *QOS) SetPreemptMode(text string) bool {
	modeName, within, byPriority := partition.SplitPreemptMode(text)
	mode, ok := partition.ParsePreemptMode(modeName)
	if !ok {
		return false
	}
	if mode == partition.PreemptOff { // same as "cluster": a QOS in no Preempt list is never preempted
		mode = partition.PreemptUnset
	}
	q.Within = within
	q.ByPriority = byPriority
	q.PreemptMode = mode
	return true
}
