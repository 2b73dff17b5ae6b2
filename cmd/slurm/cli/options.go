package cli

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"muster/api"
	"muster/api/slurm"
	"muster/api/slurm/format"
	"muster/api/slurm/opt"
	"muster/job"
)

// Options reads a command line by a table of options. It prints what is wrong, or which
// option the table refuses, and returns the exit code; ok is false then.
func (in *Invocation) Options(flags []opt.Flag, code int) (given []opt.Given, rest []string, ok bool, exit int) {
	if in.autocompletes(flags) {
		return nil, nil, false, 0
	}
	given, rest, err := opt.Getopt(in.Args, flags, false)
	if err != nil {
		fmt.Fprintf(in.Stderr, "%s: %v\n", in.Name, err)
		if in.Name != "sacct" && in.Name != "sstat" { // these two leave it at that
			fmt.Fprintf(in.Stderr, "Try \"%s --help\" for more information\n", in.Name)
		}
		return nil, nil, false, code
	}
	for i := range given {
		if f := given[i].Flag; f.Refuse != "" {
			in.Errorf("Option --%s is not supported: %s", f.Name, f.Refuse)
			return nil, nil, false, 1
		}
		if name := given[i].Flag.Name; name == "json" || name == "yaml" {
			if code, stop := in.parser(given[i].Value); stop {
				return nil, nil, false, code
			}
		}
	}
	return given, rest, true, 0
}

// parser looks at the value of --json or --yaml, which picks one of the forms that the
// documents have had, and flags: v0.0.45+fast. Here they have the newest form: it has all keys of
// the older ones that Slurm 26.05 still offers, and says so where one of those is asked for.
func (in *Invocation) parser(value string) (code int, stop bool) {
	older := []string{"v0.0.42", "v0.0.43", "v0.0.44"}
	const newest = "v0.0.45"
	name, flags, _ := strings.Cut(strings.TrimPrefix(value, "data_parser/"), "+")
	switch name {
	case "list":
		fmt.Fprintln(in.Stderr, "Possible data_parser plugins:")
		for _, form := range append(older, newest) {
			fmt.Fprintln(in.Stdout, "data_parser/"+form)
		}
		return 0, true
	case "", newest, "latest":
	default:
		if !slices.Contains(older, name) {
			in.Errorf("There is no data_parser plugin %q: leave it out, or use %s", value, newest)
			return 1, true
		}
		in.warnings = append(in.warnings, "the keys are those of data_parser/"+newest+", which has all of "+name)
	}
	for flag := range strings.SplitSeq(flags, "+") {
		switch strings.ToLower(flag) {
		case "", "fast", "prefer_refs", "minimize_refs": // they change nothing in what is printed
		default:
			in.Errorf("The flag %q of data_parser is not supported: leave it out", flag)
			return 1, true
		}
	}
	return 0, false
}

// WithVariables puts the options before those given that input variables stand for:
// a prefix and the option's name. The exit code is not 0 if the table refuses one.
func (in *Invocation) WithVariables(prefix string, flags []opt.Flag, given []opt.Given, names ...string) ([]opt.Given, int) {
	var out []opt.Given
	for i := range flags {
		f := &flags[i]
		variable := prefix + strings.ToUpper(strings.ReplaceAll(f.Name, "-", "_"))
		value, set := in.Getenv(variable)
		switch {
		case !set || !slices.Contains(names, f.Name):
		case f.Refuse != "":
			in.Errorf("%s is not supported: %s", variable, f.Refuse)
			return nil, 1
		default:
			out = append(out, opt.Given{Flag: f, Value: value, HasValue: value != ""})
		}
	}
	return append(out, given...), 0
}

// ShownLength has the index lists of arrays cut where SLURM_BITSTR_LEN says (squeue(1)).
func (in *Invocation) ShownLength(jobs []api.JobRecord) {
	n, err := strconv.Atoi(in.Env("SLURM_BITSTR_LEN"))
	if err != nil || n < 0 {
		return
	}
	for i := range jobs {
		jobs[i].Array.Length = n
		if n == 0 {
			jobs[i].Array.Length = -1
		}
	}
}

// What options that several commands have differ in.
const (
	OneCluster = "without effect: there is one cluster"
	Wordy      = "taken, and no more is said"
)

// Context makes what texts depend on besides the record.
func (in *Invocation) Context(now job.Time, cluster string, keepUnits bool) *format.Context {
	times, err := slurm.NewTimeFormat(in.Env(slurm.TimeFormatVariable), in.Now())
	if err != nil {
		in.Errorf("%v", err)
	}
	x := &format.Context{Now: now, Times: times, Unit: slurm.Exact, Cluster: cluster}
	if keepUnits {
		x.Unit = slurm.Keep
	}
	return x
}

// UnknownFields prints a line for each field that a format names and that does
// not exist, as Slurm does; the listing goes on.
func (in *Invocation) UnknownFields(kind string, names []string) {
	for _, n := range names {
		in.Errorf("Invalid %s format specification: %s", kind, n)
	}
}

// Words splits a list at commas; empty parts are left out.
func Words(list string) []string {
	var out []string
	for w := range strings.SplitSeq(list, ",") {
		if w != "" {
			out = append(out, w)
		}
	}
	return out
}

// SplitRefs splits job ids at commas that are not in brackets.
func SplitRefs(list string) []string {
	var out []string
	depth, start := 0, 0
	for i := 0; i <= len(list); i++ {
		switch {
		case i == len(list) || list[i] == ',' && depth == 0:
			if i > start {
				out = append(out, list[start:i])
			}
			start = i + 1
		case list[i] == '[':
			depth++
		case list[i] == ']':
			depth--
		}
	}
	return out
}

// SplitWords splits a line at blanks. Single quotes keep blanks, a backslash keeps the
// next character; double quotes mean nothing (srun(1), --multi-prog).
func SplitWords(line string) []string {
	var out []string
	var word []byte
	quoted, in := false, false
	for i := 0; i < len(line); i++ {
		switch ch := line[i]; {
		case ch == '\'':
			quoted = !quoted
			in = true
		case ch == '\\' && !quoted && i+1 < len(line):
			i++
			word = append(word, line[i])
			in = true
		case !quoted && (ch == ' ' || ch == '\t'):
			if in {
				out = append(out, string(word))
			}
			word = word[:0]
			in = false
		default:
			word = append(word, ch)
			in = true
		}
	}
	if in {
		out = append(out, string(word))
	}
	return out
}
