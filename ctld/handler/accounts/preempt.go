package accounts

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"muster/accounting"
	"muster/api"
	"muster/slurm"
)

func setPreemptMode(q *accounting.QOS, p api.Pair) error {
	if !q.SetPreemptMode(p.Value) {
		return api.Invalid(" Bad Preempt Mode given: " + p.Name + "=" + p.Value)
	}
	return nil
}

// setGraceTime sets the grace time of a QOS in seconds. -1 resets it to 0.
func setGraceTime(q *accounting.QOS, p api.Pair) error {
	n, err := strconv.ParseInt(p.Value, 10, 32)
	if err != nil || n < -1 {
		return api.Invalid(fmt.Sprintf("sacctmgr: error: Invalid value for GraceTime (%s)\n%s", p.Value, textNothingToSet))
	}
	q.GraceTime = uint32(max(n, 0))
	return nil
}

// checkPreemptList rejects a Preempt= list that names an unknown QOS. Other fields pass.
func (tx *transaction) checkPreemptList(p api.Pair) error {
	if listOption(p.Name) != "preempt" {
		return nil
	}
	edit, err := parseClearableListEdit(p)
	if err != nil {
		return err
	}
	for _, item := range edit.items {
		if tx.registry.LookupQOS(item.name) == nil {
			return tx.unknownQOSError(item.name)
		}
	}
	return nil
}

// setPreemptList replaces, extends or reduces the list of QOS that q may preempt.
func setPreemptList(q *accounting.QOS, p api.Pair) error {
	edit, err := parseClearableListEdit(p)
	if err != nil {
		return err
	}
	q.Preempt = edit.apply(q.Preempt)
	return checkPreemptLoop(q)
}

// checkPreemptLoop rejects a QOS that preempts itself.
func checkPreemptLoop(q *accounting.QOS) error {
	if slices.Contains(q.Preempt, q.Name) {
		return api.Invalid("sacctmgr: error: QOS Preemption loop detected\n Error with request: QOS Preemption loop detected")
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
