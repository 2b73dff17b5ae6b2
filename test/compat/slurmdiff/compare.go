package slurmdiff

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Difference is one mismatch between Slurm's and Muster's answers to a case.
type Difference struct {
	Case      *Case
	Where     string // code, stdout, stderr, record:FIELD, env:NAME
	Want, Got string // Slurm's value and Muster's
}

// String formats the difference on several lines.
func (d *Difference) String() string {
	return fmt.Sprintf("%s\n  %s\n    Slurm  %q\n    Muster %q", d.Case.Key(), d.Where, d.Want, d.Got)
}

// Compare returns the differences between Slurm's answer (want) and Muster's (got). Records and
// environments are compared only if both answers have them.
func Compare(c *Case, want, got *Answer) []Difference {
	var out []Difference
	compare := func(where, want, got string) {
		if want != got {
			out = append(out, Difference{c, where, want, got})
		}
	}
	compare("code", fmt.Sprint(want.Code), fmt.Sprint(got.Code))
	if !printsHelp(c) {
		compare("stdout", want.Stdout, got.Stdout)
	}
	compare("stderr", want.Stderr, got.Stderr)
	for _, m := range []struct {
		what      string
		want, got map[string]string
	}{{"record:", want.Record, got.Record}, {"env:", want.Env, got.Env}} {
		if len(m.want) == 0 || len(m.got) == 0 {
			continue
		}
		all := maps.Clone(m.want)
		maps.Copy(all, m.got)
		for _, key := range slices.Sorted(maps.Keys(all)) {
			compare(m.what+key, valueOrMissing(m.want, key), valueOrMissing(m.got, key))
		}
	}
	return out
}

// valueOrMissing returns m[key], or a placeholder that patterns of known differences can match.
func valueOrMissing(m map[string]string, key string) string {
	if v, ok := m[key]; ok {
		return v
	}
	return "(not there)"
}

// printsHelp reports whether the case prints help, version or verbose text, which Muster words
// differently from Slurm.
func printsHelp(c *Case) bool {
	for _, o := range c.Options {
		switch o {
		case "help", "usage", "version", "verbose":
			return true
		case "hint":
			if slices.Contains(c.Args, "--hint=help") {
				return true
			}
		}
	}
	return false
}

// Summary returns a table of the number of differences per location, most frequent first.
func Summary(all []Difference) string {
	count := make(map[string]int)
	for _, d := range all {
		count[d.Where]++
	}
	keys := slices.SortedFunc(maps.Keys(count), func(a, b string) int {
		if count[a] != count[b] {
			return count[b] - count[a]
		}
		return strings.Compare(a, b)
	})
	var b strings.Builder
	for _, k := range keys {
		fmt.Fprintf(&b, "%6d %s\n", count[k], k)
	}
	return b.String()
}
