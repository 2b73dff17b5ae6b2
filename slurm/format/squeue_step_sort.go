package format

import (
	"cmp"
	"slices"
	"strings"
)

// SortSteps sorts the rows of squeue --steps by the value of --sort: field letters, each optionally
// preceded by - for descending order. Ties are ordered by partition and step ID. It returns the
// letters that do not apply to steps, which are skipped.
func SortSteps(rows []*AcctRow, keys string, x *Context) (skipped string) {
	var order []func(a, b *AcctRow) int
	sign := 1
	for _, letter := range strings.ReplaceAll(keys, "cluster", ",") + ",Pi" { // there is only one cluster
		if letter == '-' {
			sign = -1
			continue
		}
		direction := sign
		sign = 1
		if compare := stepComparator(letter, x); compare != nil {
			order = append(order, func(a, b *AcctRow) int { return direction * compare(a, b) })
		} else if !strings.ContainsRune(",+ ", letter) {
			skipped += string(letter)
		}
	}
	slices.SortStableFunc(rows, func(a, b *AcctRow) int {
		for _, compare := range order {
			if d := compare(a, b); d != 0 {
				return d
			}
		}
		return 0
	})
	return skipped
}

// stepComparator returns the comparison for a field letter, or nil if steps have no such sort key.
func stepComparator(letter rune, x *Context) func(a, b *AcctRow) int {
	switch letter {
	case 'i': // the batch step sorts last
		return func(a, b *AcctRow) int { return cmp.Or(compareID(a.Job, b.Job), cmp.Compare(a.Step.ID, b.Step.ID)) }
	case 'j':
		return compareStepsBy(func(r *AcctRow) string { return r.Step.Name })
	case 'l':
		return compareStepsBy(func(r *AcctRow) int64 { return int64(StepLimit(r.Step)) })
	case 'M':
		return compareStepsBy(func(r *AcctRow) int64 { return r.elapsed(x.Now) })
	case 'N':
		return compareStepsBy(func(r *AcctRow) string { return strings.ReplaceAll(r.nodes(), "[", "") })
	case 'P':
		return compareStepsBy(func(r *AcctRow) string { return r.Job.Partition })
	case 'S':
		return compareStepsBy(func(r *AcctRow) int64 { return int64(r.Step.Start) / 1000 })
	case 'u':
		return compareStepsBy(func(r *AcctRow) string { return r.Job.Owner.User })
	case 'U':
		return compareStepsBy(func(r *AcctRow) uint32 { return r.Job.Owner.UID })
	}
	return nil
}

// compareStepsBy returns a comparison of the values that get extracts.
func compareStepsBy[T cmp.Ordered](get func(*AcctRow) T) func(a, b *AcctRow) int {
	return func(a, b *AcctRow) int { return cmp.Compare(get(a), get(b)) }
}
