package cli

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"muster/api"
	"muster/job"
	"muster/slurm"
	"muster/slurm/dataparser"
	"muster/slurm/format"
	"muster/slurm/opt"
)

// ParseOptions parses the command line against flags and returns the options and the remaining
// arguments. If ok is false, the command must exit with status exit: a usage error (status
// usageCode), an unsupported option or a completion list has been printed.
func (in *Invocation) ParseOptions(flags []opt.Flag, usageCode int) (given []opt.ParsedFlag, rest []string, ok bool, exit int) {
	if in.printCompletions(flags) {
		return nil, nil, false, 0
	}
	given, rest, err := opt.Getopt(in.Args, flags, false)
	if err != nil {
		fmt.Fprintf(in.Stderr, "%s: %v\n", in.Name, err)
		if in.Name != "sacct" && in.Name != "sstat" { // Slurm's sacct and sstat print no such hint
			fmt.Fprintf(in.Stderr, "Try \"%s --help\" for more information\n", in.Name)
		}
		in.PrintHint(err)
		return nil, nil, false, usageCode
	}
	for i := range given {
		if f := given[i].Flag; f.Unsupported != "" {
			in.Errorf("Option --%s is not supported: %s", f.Name, f.Unsupported)
			return nil, nil, false, 1
		}
		if name := given[i].Flag.Name; name == "json" || name == "yaml" {
			if code, stop := in.selectDataParser(given[i].Value); stop {
				return nil, nil, false, code
			}
		}
	}
	return given, rest, true, 0
}

// PrintHint prints the cause of an error in the options, if Slurm's text hides it.
func (in *Invocation) PrintHint(err error) {
	if hint := opt.Hint(err); hint != "" {
		fmt.Fprintf(in.Stderr, "%s: %s\n", in.Name, hint)
	}
}

// OptionInput returns the context in which this command's job options are read.
func (in *Invocation) OptionInput(p opt.Program) *opt.Input {
	return &opt.Input{Program: p, Now: in.Now(), Dir: in.Dir, UID: in.UID, ReadFile: opt.ReadNodeFile, Getenv: in.Getenv}
}

// selectDataParser applies the value of --json or --yaml, which selects a data_parser version and
// flags, as in "v0.0.45+fast". If stop is true, the command must exit with code.
func (in *Invocation) selectDataParser(value string) (code int, stop bool) {
	name, flags, _ := strings.Cut(strings.TrimPrefix(value, "data_parser/"), "+")
	switch name {
	case "list":
		fmt.Fprintln(in.Stderr, "Possible data_parser plugins:")
		for _, version := range dataparser.Versions() {
			fmt.Fprintln(in.Stdout, "data_parser/"+version.String())
		}
		return 0, true
	case "", "latest":
		name = dataparser.Latest.String()
	}
	at := slices.IndexFunc(dataparser.Versions(), func(v dataparser.Version) bool { return v.String() == name })
	if at < 0 {
		in.Errorf("Unknown data_parser plugin %q: omit it, or use one of v0.0.42 to v0.0.45", value)
		return 1, true
	}
	in.dataParser = dataparser.Versions()[at]
	for flag := range strings.SplitSeq(flags, "+") {
		switch strings.ToLower(flag) {
		case "", "fast", "prefer_refs", "minimize_refs": // these do not affect the output
		default:
			in.Errorf("The data_parser flag %q is not supported: omit it", flag)
			return 1, true
		}
	}
	return 0, false
}

// PrependEnvOptions returns given preceded by the options that are set through environment
// variables. Only the options in names are considered; an option's variable is prefix plus its
// upper-case name. The exit code is nonzero if a variable selects an unsupported option.
func (in *Invocation) PrependEnvOptions(prefix string, flags []opt.Flag, given []opt.ParsedFlag, names ...string) ([]opt.ParsedFlag, int) {
	var out []opt.ParsedFlag
	for i := range flags {
		f := &flags[i]
		variable := prefix + strings.ToUpper(strings.ReplaceAll(f.Name, "-", "_"))
		value, set := in.Getenv(variable)
		switch {
		case !set || !slices.Contains(names, f.Name):
		case f.Unsupported != "":
			in.Errorf("%s is not supported: %s", variable, f.Unsupported)
			return nil, 1
		default:
			out = append(out, opt.ParsedFlag{Flag: f, Value: value, HasValue: value != ""})
		}
	}
	return append(out, given...), 0
}

// ApplyBitstrLen sets the length at which the task ID lists of job arrays are truncated, from
// SLURM_BITSTR_LEN. See squeue(1).
func (in *Invocation) ApplyBitstrLen(jobs []api.JobRecord) {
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

// Values of opt.Flag.Note for options that several commands accept and ignore.
const (
	NoteSingleCluster = "ignored: there is only one cluster"
	NoteNoVerbose     = "ignored: there is no verbose output"
)

// FormatContext returns the context for formatting records: the current time, the user's time
// format, the cluster name and whether to convert units.
func (in *Invocation) FormatContext(now job.Time, cluster string, keepUnits bool) *format.Context {
	times, err := slurm.NewTimeFormat(in.Env(slurm.TimeFormatEnv), in.Now())
	if err != nil {
		in.Errorf("%v", err)
	}
	x := &format.Context{Now: now, Times: times, Unit: slurm.AutoExact, Cluster: cluster}
	if keepUnits {
		x.Unit = slurm.KeepUnit
	}
	return x
}

// ReportUnknownFields prints an error for each unknown field name in a format string. As in Slurm,
// the listing continues.
func (in *Invocation) ReportUnknownFields(kind string, names []string) {
	for _, n := range names {
		in.Errorf("Invalid %s format specification: %s", kind, n)
	}
}

// SplitList splits a comma-separated list and drops empty elements.
func SplitList(list string) []string {
	var out []string
	for w := range strings.SplitSeq(list, ",") {
		if w != "" {
			out = append(out, w)
		}
	}
	return out
}

// SplitJobIDs splits a list of job IDs at the commas outside square brackets.
func SplitJobIDs(list string) []string {
	var out []string
	depth, pattern := 0, 0
	for i := 0; i <= len(list); i++ {
		switch {
		case i == len(list) || list[i] == ',' && depth == 0:
			if i > pattern {
				out = append(out, list[pattern:i])
			}
			pattern = i + 1
		case list[i] == '[':
			depth++
		case list[i] == ']':
			depth--
		}
	}
	return out
}

// SplitWords splits a line at spaces and tabs. Single quotes preserve spaces and a backslash
// escapes the next character; double quotes are not special. See --multi-prog in srun(1).
func SplitWords(line string) []string {
	var out []string
	var word []byte
	quoted, inWord := false, false
	for i := 0; i < len(line); i++ {
		switch ch := line[i]; {
		case ch == '\'':
			quoted = !quoted
			inWord = true
		case ch == '\\' && !quoted && i+1 < len(line):
			i++
			word = append(word, line[i])
			inWord = true
		case !quoted && (ch == ' ' || ch == '\t'):
			if inWord {
				out = append(out, string(word))
			}
			word = word[:0]
			inWord = false
		default:
			word = append(word, ch)
			inWord = true
		}
	}
	if inWord {
		out = append(out, string(word))
	}
	return out
}
