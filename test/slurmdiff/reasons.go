package slurmdiff

import (
	"slices"
	"strings"
)

// Reason is a difference that is meant, for docs/reference/slurm-compatibility.md.
type Reason struct {
	Cases string // pattern of the command lines, or the options that are in them; "": any
	Where string // pattern of what differs
	Why   string
}

// Reasons lists the differences that are meant, those of the same cases and the same
// reason as one.
func Reasons() []Reason {
	var out []Reason
	for _, e := range slices.Concat(entries(), judged()) {
		r := Reason{Cases: e.key, Where: e.where, Why: e.reason}
		if r.Cases == "" && len(e.options) > 0 {
			r.Cases = "--" + strings.Join(e.options, "|--")
		}
		i := slices.IndexFunc(out, func(o Reason) bool { return o.Cases == r.Cases && o.Why == r.Why })
		if i < 0 {
			out = append(out, r)
			continue
		}
		for place := range strings.SplitSeq(r.Where, "|") {
			if !slices.Contains(strings.Split(out[i].Where, "|"), place) {
				out[i].Where += "|" + place
			}
		}
	}
	return out
}
