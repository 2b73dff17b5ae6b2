package accounts

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"muster/accounting"
	"muster/api"
	"muster/api/slurm"
)

// setPreempt sets one of a QOS's preemption fields.
func setPreempt(q *accounting.QOS, p api.Pair) error {
	switch p.Name {
	case "preempt", "preempts":
		return setPreemptList(q, p)
	case "preemptmode":
		if !q.SetPreemptMode(p.Value) {
			return api.Invalid(" Bad Preempt Mode given: " + p.Name + "=" + p.Value)
		}
	case "gracetime", "grace":
		n, err := strconv.ParseInt(p.Value, 10, 32)
		if err != nil || n < -1 {
			return api.Invalid(fmt.Sprintf("sacctmgr: error: Invalid value for GraceTime (%s)\n%s", p.Value, textNothingToSet))
		}
		q.GraceTime = uint32(max(n, 0))
	default:
		return setSeconds(&q.PreemptExemptTime, p)
	}
	return nil
}

// checkPreemptList rejects a Preempt= list that names an unknown QOS. Other fields pass.
func (tx *transaction) checkPreemptList(p api.Pair) error {
	if p.Name != "preempt" && p.Name != "preempts" {
		return nil
	}
	for _, n := range splitNames(p.Value) {
		if n != "-1" && tx.registry.LookupQOS(n) == nil {
			return tx.unknownQOSError(n)
		}
	}
	return nil
}

// setPreemptList replaces, extends or reduces the list of QOS that q may preempt.
func setPreemptList(q *accounting.QOS, p api.Pair) error {
	names := splitNames(p.Value)
	if slices.Contains(names, q.Name) {
		return api.Invalid("sacctmgr: error: QOS Preemption loop detected\n Error with request: QOS Preemption loop detected")
	}
	if p.Op == "" {
		q.Preempt = nil
	}
	for _, n := range names {
		q.Preempt = slices.DeleteFunc(slices.Clone(q.Preempt), func(s string) bool { return s == n })
		if p.Op != "-" && n != "-1" && n != "" {
			q.Preempt = append(q.Preempt, n)
		}
	}
	return nil
}

// setSeconds parses minutes or a time such as 01:30:00 and stores it in seconds. -1 clears it.
func setSeconds(b *accounting.Bound, p api.Pair) error {
	if strings.TrimSpace(p.Value) == "-1" {
		*b = 0
		return nil
	}
	n, err := slurm.ParseSeconds(p.Value)
	if err != nil {
		return badValueError(p, err)
	}
	if n < 0 {
		return badValueError(p, errors.New("want a time of 0 or more"))
	}
	*b = accounting.AtMost(uint64(n))
	return nil
}
