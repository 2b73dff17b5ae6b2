package slurmdiff

import (
	"slices"
	"strings"
)

// Reason is a row in the table of known differences on the Slurm compatibility page.
type Reason struct {
	Cases string // pattern of command lines or options; "" means all
	Where string // pattern of the parts of the answer that differ
	Why   string // explanation for Slurm users
}

// Reasons returns all known differences, merging those that have the same cases and explanation.
func Reasons() []Reason {
	var out []Reason
	known := slices.Concat(generalDifferences(), triagedDifferences())
	for _, s := range probeSuites() {
		known = append(known, s.known...)
	}
	for _, e := range known {
		r := Reason{Cases: e.key, Where: e.where, Why: e.reason}
		if r.Cases == "" && len(e.options) > 0 {
			r.Cases = "--" + strings.Join(e.options, "|--")
		}
		i := slices.IndexFunc(out, func(o Reason) bool { return o.Cases == r.Cases && o.Why == r.Why })
		if i < 0 {
			out = append(out, r)
			continue
		}
		for location := range strings.SplitSeq(r.Where, "|") {
			if !slices.Contains(strings.Split(out[i].Where, "|"), location) {
				out[i].Where += "|" + location
			}
		}
	}
	return out
}
