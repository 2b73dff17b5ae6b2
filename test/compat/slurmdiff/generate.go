package slurmdiff

import (
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"slices"
	"strings"

	"muster/slurm/opt"
)

// DefaultSeed is the seed of the recorded cases. It selects the values and spellings used in
// option pairs.
const DefaultSeed = 26053

// SubmitCases returns the sbatch cases: each option with every form of value and in every
// spelling, every pair of options, and finally the jobs that run.
func SubmitCases(seed uint64) []Case {
	table := sbatchOptions()
	var out []Case
	for _, o := range table {
		out = append(out, valueCases(o)...)
		out = append(out, spellingCases(o, table)...)
		out = append(out, repeatedCases(o)...)
	}
	out = append(out, pairCases(table, seed)...)
	return dedupe(append(out, environmentCases()...))
}

// sbatchOptions returns the sbatch options to generate cases for, sorted by name. It omits
// Muster's extensions and --wait.
func sbatchOptions() []opt.Option {
	var out []opt.Option
	for _, o := range opt.Describe(opt.Sbatch) {
		if o.Name != "wait" && !o.Extension { // --wait would block on a job that never starts
			out = append(out, o)
		}
	}
	slices.SortFunc(out, func(a, b opt.Option) int { return strings.Compare(a.Name, b.Name) })
	return out
}

// dedupe returns cases without those whose key has already appeared.
func dedupe(cases []Case) []Case {
	seen := make(map[string]bool, len(cases))
	var out []Case
	for _, c := range cases {
		if k := c.Key(); !seen[k] {
			seen[k] = true
			out = append(out, c)
		}
	}
	return out
}

// newCase returns an sbatch case whose job stays pending, so that its record does not change after
// submission. names lists the options under test.
func newCase(names []string, args ...string) Case {
	c := Case{Options: names, Command: "sbatch", Args: args}
	wait := "--begin=2035-01-01T00:00:00"
	if slices.Contains(names, "begin") || slices.Contains(names, "deadline") {
		wait = "--hold"
	}
	if slices.Contains(names, "wrap") { // with --wrap, no directives are read
		c.Args = append([]string{wait}, args...)
	} else {
		c.Directives = []string{wait}
	}
	return c
}

// valueCases returns cases that pass each test value of o as --name=value.
func valueCases(o opt.Option) []Case {
	names := []string{o.Name}
	if o.Arg == opt.NoArg {
		return []Case{newCase(names, "--"+o.Name), newCase(names, "--"+o.Name+"=yes"), newCase(names, "--"+o.Name, "yes")}
	}
	var out []Case
	for _, v := range allValues(o.Name) {
		out = append(out, newCase(names, "--"+o.Name+"="+v))
	}
	out = append(out, newCase(names, "--"+o.Name+"="))
	if o.Arg == opt.OptionalArg {
		out = append(out, newCase(names, "--"+o.Name))
	}
	if o.Unsupported == "" {
		out = append(out, newCase(names, "--"+o.Name+"="+strings.Repeat("x", 3000)))
	}
	return out
}

// spellingCases returns cases that pass o in every spelling: long, short, abbreviated, as a
// directive and as an environment variable.
func spellingCases(o opt.Option, table []opt.Option) []Case {
	var out []Case
	names := []string{o.Name}
	for _, v := range sampleValues(o) {
		for s := range numSpellings {
			if c, ok := spellingCase(names, o, v, s, table); ok {
				out = append(out, c)
			}
		}
		for _, name := range o.Env {
			c := newCase(names)
			c.Env = []string{name + "=" + v}
			out = append(out, c)
		}
	}
	for _, name := range o.Env { // precedence: command line, then variable, then directive
		v := sampleValues(o)
		if o.Arg == opt.NoArg || len(v) < 2 {
			continue
		}
		c := newCase(names, "--"+o.Name+"="+v[1])
		c.Env = []string{name + "=" + v[0]}
		d := newCase(names)
		d.Env = c.Env
		d.Directives = append(d.Directives, "--"+o.Name+"="+v[1])
		out = append(out, c, d)
	}
	return out
}

// repeatedCases returns cases that pass o twice.
func repeatedCases(o opt.Option) []Case {
	names := []string{o.Name}
	v := sampleValues(o)
	if o.Arg == opt.NoArg {
		return []Case{newCase(names, "--"+o.Name, "--"+o.Name)}
	}
	last := v[len(v)-1]
	return []Case{
		newCase(names, "--"+o.Name+"="+v[0], "--"+o.Name+"="+last),
		newCase(names, "--"+o.Name+"="+last, "--"+o.Name+"="+v[0]),
		newCase(names, "--"+o.Name+"="+v[0], "--"+o.Name+"="+v[0]),
	}
}

// The spellings of an option. numSpellings counts them.
const (
	longWithEquals = iota
	longWithSpace
	longAbbreviated
	shortAttached
	shortWithSpace
	directiveLong
	directiveShort
	numSpellings
)

// spellingCase returns a case that passes o in the given spelling, or false if o cannot be spelled
// that way.
func spellingCase(names []string, o opt.Option, value string, spelling int, table []opt.Option) (Case, bool) {
	words := spellOption(o, value, spelling, table)
	if words == nil {
		return Case{}, false
	}
	if spelling < directiveLong {
		return newCase(names, words...), true
	}
	c := newCase(names)
	c.Directives = append(c.Directives, formatDirective(words))
	return c, true
}

// formatDirective joins words into the text of an #SBATCH line, quoting them where necessary.
func formatDirective(words []string) string {
	var out []string
	for _, w := range words {
		if strings.ContainsAny(w, " \t#\"'\\") || w == "" {
			w = `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(w) + `"`
		}
		out = append(out, w)
	}
	return strings.Join(out, " ")
}

// spellOption returns the arguments that pass o in the given spelling, or nil if o cannot be
// spelled that way.
func spellOption(o opt.Option, value string, spelling int, table []opt.Option) []string {
	switch spelling {
	case shortAttached, shortWithSpace, directiveShort:
		if o.Short == 0 {
			return nil
		}
		letter := "-" + string(o.Short)
		switch {
		case o.Arg == opt.NoArg || o.Arg == opt.OptionalArg && value == "":
			return []string{letter}
		case spelling == shortWithSpace && o.Arg == opt.RequiredArg:
			return []string{letter, value}
		}
		return []string{letter + value}
	}
	name := "--" + o.Name
	if spelling == longAbbreviated {
		name = "--" + shortestPrefix(o.Name, table)
	}
	switch {
	case o.Arg == opt.NoArg || o.Arg == opt.OptionalArg && value == "":
		return []string{name}
	case spelling == longWithSpace && o.Arg == opt.RequiredArg:
		return []string{name, value}
	}
	return []string{name + "=" + value}
}

// shortestPrefix returns the shortest unambiguous abbreviation of an option name.
func shortestPrefix(name string, table []opt.Option) string {
	for n := 1; n < len(name); n++ {
		isUnique := true
		for _, o := range table {
			if o.Name != name && strings.HasPrefix(o.Name, name[:n]) || strings.HasPrefix("wait", name[:n]) {
				isUnique = false
			}
		}
		if isUnique {
			return name[:n]
		}
	}
	return name
}

// pairCases returns one case for each pair of options, with values and spellings chosen by seed.
// An option that Muster does not support appears in at most one pair.
func pairCases(table []opt.Option, seed uint64) []Case {
	var out []Case
	for i, a := range table {
		for k := i + 1; k < len(table); k++ {
			b := table[k]
			if preventsSubmission(a.Name) || preventsSubmission(b.Name) {
				continue
			}
			if b.Unsupported != "" || (a.Unsupported != "" && k != i+1) {
				continue
			}
			h := fnv.New64a()
			fmt.Fprint(h, a.Name, " ", b.Name) // seed per pair, so that adding an option changes no other pair
			out = append(out, pairCase(a, b, table, rand.New(rand.NewPCG(seed, h.Sum64()))))
		}
	}
	return out
}

// preventsSubmission reports whether the named option keeps sbatch from submitting a job at all.
func preventsSubmission(name string) bool {
	return slices.Contains([]string{"help", "usage", "version", "uid", "gid"}, name)
}

func pairCase(a, b opt.Option, table []opt.Option, random *rand.Rand) Case {
	c := newCase([]string{a.Name, b.Name})
	for _, o := range []opt.Option{a, b} {
		good := pairValues(o)
		value := good[random.IntN(len(good))]
		spelling := random.IntN(numSpellings + 1)
		if spelling == numSpellings && len(o.Env) > 0 && o.Arg != opt.NoArg {
			c.Env = append(c.Env, o.Env[random.IntN(len(o.Env))]+"="+value)
			continue
		}
		words := spellOption(o, value, spelling, table)
		if words == nil {
			spelling = longWithEquals
			words = spellOption(o, value, longWithEquals, table)
		}
		if spelling == directiveLong || spelling == directiveShort {
			c.Directives = append(c.Directives, formatDirective(words))
		} else {
			c.Args = append(c.Args, words...)
		}
	}
	return c
}
