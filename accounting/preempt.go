package accounting

import (
	"cmp"
	"strings"

	"muster/partition"
)

// MakesRoom tells whether a running job of a QOS may have to make room for a waiting one of
// this QOS (preempt/qos): one of a QOS in its list or, if it or the cluster says so, of its own. byPriority
// is set if it does so only for a job of higher priority than its own.
func (q *QOS) MakesRoom(of string, rule *partition.Preemption) (may, byPriority bool) {
	if of == q.Name {
		return q.Within || rule.Within, true
	}
	for _, name := range q.Preempt {
		if name == of {
			return true, q.ByPriority || rule.ByPriority
		}
	}
	return false, false
}

// PreemptText is what a QOS says of making room as Slurm shows it: within,requeue.
func (q *QOS) PreemptText() string {
	var words []string
	if q.Within {
		words = append(words, "within")
	}
	if q.ByPriority {
		words = append(words, "priority")
	}
	if q.PreemptMode != partition.PreemptUnset {
		words = append(words, strings.ToLower(q.PreemptMode.String()))
	}
	return cmp.Or(strings.Join(words, ","), "cluster")
}

// SetPreempt reads such a text, with its words in any case and order; false if one of them
// is not known.
func (q *QOS) SetPreempt(text string) bool {
	word, within, byPriority := partition.SplitPreempt(text)
	mode, ok := partition.ParsePreemptMode(word)
	if !ok {
		return false
	}
	if mode == partition.PreemptOff { // as cluster: what is in nobody's list makes no room
		mode = partition.PreemptUnset
	}
	q.Within = within
	q.ByPriority = byPriority
	q.PreemptMode = mode
	return true
}
