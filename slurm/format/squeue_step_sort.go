package format

import "strings"

// StepOrder is a parsed sort specification of squeue --steps.
type StepOrder []stepKey

type stepKey struct {
	reverse bool
	append  stepKeyFunc
}

// stepKeyFunc is a keyFunc for steps.
type stepKeyFunc func(dst []byte, x *Context, r *AcctRow) []byte

// ParseStepOrder parses the value of --sort: field letters, each optionally preceded by - for
// descending order. Ties are ordered by partition and step ID. It also returns the letters that do
// not apply to steps, which are skipped.
func ParseStepOrder(keys string) (order StepOrder, skipped string) {
	reverse := false
	for _, letter := range strings.ReplaceAll(keys, "cluster", ",") + ",Pi" { // there is only one cluster
		if key := stepKeyOf(letter); key != nil {
			order = append(order, stepKey{reverse, key})
		} else if !strings.ContainsRune(",+ -", letter) {
			skipped += string(letter)
		}
		reverse = letter == '-'
	}
	return order, skipped
}

// AppendKey appends bytes that sort as r does.
func (o StepOrder) AppendKey(dst []byte, x *Context, r *AcctRow) []byte {
	for _, k := range o {
		start := len(dst)
		dst = k.append(dst, x, r)
		if k.reverse {
			reverseKey(dst[start:])
		}
	}
	return dst
}

// stepKeyOf returns the sort key for a field letter, or nil if steps have none.
func stepKeyOf(letter rune) stepKeyFunc {
	switch letter {
	case 'i': // the batch step sorts last
		return func(dst []byte, x *Context, r *AcctRow) []byte {
			return appendNumbers(idKey(dst, x, r.Job), uint64(r.Step.ID))
		}
	case 'j':
		return stepStringKey(func(r *AcctRow) string { return r.Step.Name })
	case 'l':
		return stepNumberKey(func(r *AcctRow) int64 { return int64(StepLimit(r.Step)) })
	case 'M':
		return func(dst []byte, x *Context, r *AcctRow) []byte { return appendNumbers(dst, unsigned(r.elapsed(x.Now))) }
	case 'N':
		return stepStringKey(func(r *AcctRow) string { return strings.ReplaceAll(r.nodes(), "[", "") })
	case 'P':
		return stepStringKey(func(r *AcctRow) string { return r.Job.Partition })
	case 'S':
		return stepNumberKey(func(r *AcctRow) int64 { return int64(r.Step.Start) / 1000 })
	case 'u':
		return stepStringKey(func(r *AcctRow) string { return r.Job.Owner.User })
	case 'U':
		return stepNumberKey(func(r *AcctRow) int64 { return int64(r.Job.Owner.UID) })
	}
	return nil
}

func stepNumberKey(get func(*AcctRow) int64) stepKeyFunc {
	return func(dst []byte, _ *Context, r *AcctRow) []byte { return appendNumbers(dst, unsigned(get(r))) }
}

// stepStringKey is stringKey for steps.
func stepStringKey(get func(*AcctRow) string) stepKeyFunc {
	return func(dst []byte, _ *Context, r *AcctRow) []byte { return append(append(dst, get(r)...), 0) }
}
