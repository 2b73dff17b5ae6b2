package accounting

import (
	"math/bits"
	"slices"
)

// HasRelativeQOS reports whether any QOS has the Relative flag.
func (r *Registry) HasRelativeQOS() bool {
	return slices.ContainsFunc(r.QOS, func(q *QOS) bool { return q.Flags.Has(Relative) })
}

// ResolveRelative returns a copy of the registry in which the percentage limits of each Relative
// QOS are converted to absolute counts (sacctmgr(1), Relative). totalFor returns the resources
// that a QOS's percentages refer to.
func (r *Registry) ResolveRelative(totalFor func(qos string) TRESList) *Registry {
	out := *r
	out.QOS = slices.Clone(r.QOS)
	for i, q := range r.QOS {
		if !q.Flags.Has(Relative) {
			continue
		}
		next := *q
		whole := totalFor(q.Name)
		for _, l := range []*TRESList{
			&next.Limits.GrpTRES, &next.Limits.GrpTRESMins, &next.Limits.GrpTRESRunMins, &next.Limits.MaxTRES, &next.Limits.MaxTRESMins, &next.Limits.MaxTRESPerNode,
			&next.PerUser.TRES, &next.PerUser.TRESRunMins, &next.PerAccount.TRES, &next.PerAccount.TRESRunMins, &next.MinTRES,
		} {
			*l = l.percentOf(whole)
		}
		out.QOS[i] = &next
	}
	return &out
}

// percentOf interprets each count in l as a percentage (capped at 100) of whole and returns the
// absolute counts, rounded down.
func (l TRESList) percentOf(whole TRESList) TRESList {
	out := slices.Clone(l)
	for i := range out {
		n, _ := whole.Get(out[i].Name)
		hi, lo := bits.Mul64(n, min(out[i].Count, 100))
		out[i].Count, _ = bits.Div64(hi, lo, 100)
	}
	return out
}
