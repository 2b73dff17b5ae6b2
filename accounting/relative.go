package accounting

import (
	"math/bits"
	"slices"
)

// Relative tells whether the book has a QOS whose limits are percentages.
func (b *Registry) Relative() bool {
	return slices.ContainsFunc(b.QOS, func(q *QOS) bool { return q.Flags.Has(Relative) })
}

// Absolute is the book with the limits on resources of such QOS worked out from what they
// are parts of: that of a QOS by its name (sacctmgr(1), Relative).
func (b *Registry) Absolute(of func(qos string) Amounts) *Registry {
	out := *b
	out.QOS = slices.Clone(b.QOS)
	for i, q := range b.QOS {
		if !q.Flags.Has(Relative) {
			continue
		}
		next := *q
		whole := of(q.Name)
		for _, l := range []*Amounts{
			&next.Limits.GrpTRES, &next.Limits.GrpTRESMins, &next.Limits.GrpTRESRunMins, &next.Limits.MaxTRES, &next.Limits.MaxTRESMins, &next.Limits.MaxTRESPerNode,
			&next.PerUser.TRES, &next.PerUser.TRESRunMins, &next.PerAccount.TRES, &next.PerAccount.TRESRunMins, &next.MinTRES,
		} {
			*l = l.percentOf(whole)
		}
		out.QOS[i] = &next
	}
	return &out
}

// percentOf is the list with each number taken as a percentage, at most 100, and rounded down.
func (l Amounts) percentOf(whole Amounts) Amounts {
	out := slices.Clone(l)
	for i := range out {
		n, _ := whole.Get(out[i].Name)
		hi, lo := bits.Mul64(n, min(out[i].Count, 100))
		out[i].Count, _ = bits.Div64(hi, lo, 100)
	}
	return out
}
