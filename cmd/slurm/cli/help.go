package cli

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"muster/api"
	"muster/slurm/opt"
)

// Values of opt.Flag.Help for options that several commands have.
const (
	HelpHelp      = "print this help and exit"
	HelpUsage     = "print a brief usage message and exit"
	HelpVersion   = "print the version and exit"
	HelpClusters  = "cluster to use; only this cluster's name and \"all\" are valid"
	HelpJSON      = "print JSON; PARSER is a data_parser version, or \"list\" to list them"
	HelpYAML      = "print YAML; PARSER is as for --json"
	HelpNoConvert = "do not convert sizes to larger units"
	HelpNoHeader  = "do not print a header"
	HelpParsable  = "separate fields with |, with a trailing |"
	HelpParsable2 = "separate fields with |, without a trailing |"
	HelpSort      = "sort by these comma-separated format letters; prefix one with - to reverse"
)

// Layout of --help and --usage, in columns.
const (
	lineWidth    = 80
	maxTermWidth = 30 // a longer term gets a line of its own
)

// Help is the content of a command's --help output.
type Help struct {
	Usage    string // synopsis, without the command name
	Summary  string // one sentence on what the command does
	Flags    []opt.Flag
	Sections []HelpSection // printed after the options
}

// HelpSection is a titled two-column list, such as a command's subcommands.
type HelpSection struct {
	Title   string
	Entries []HelpEntry
}

// HelpEntry is one option or subcommand with its description.
type HelpEntry struct {
	Term, Description string
}

// PrintHelp prints the output of --help, with the options sorted by name, and returns exit code 0.
func PrintHelp(in *Invocation, h Help) int {
	if in.OnHelp != nil {
		in.OnHelp(h)
	}
	fmt.Fprintf(in.Stdout, "Usage: %s %s\n\n", in.Name, h.Usage)
	for _, line := range wrap(h.Summary, lineWidth) {
		fmt.Fprintln(in.Stdout, line)
	}
	for _, s := range h.allSections() {
		printSection(in, s)
	}
	return 0
}

// allSections returns the sorted options, h.Sections, and the help options.
func (h Help) allSections() []HelpSection {
	flags := slices.Clone(h.Flags)
	slices.SortStableFunc(flags, func(a, b opt.Flag) int { return strings.Compare(sortKey(a), sortKey(b)) })
	options := HelpSection{Title: "Options"}
	helpOptions := HelpSection{Title: "Help options"}
	for _, f := range flags {
		section := &options
		if isHelpOption(f) {
			section = &helpOptions
		}
		section.Entries = append(section.Entries, HelpEntry{Term: flagSyntax(f), Description: Describe(f)})
	}
	return slices.Concat([]HelpSection{options}, h.Sections, []HelpSection{helpOptions})
}

// isHelpOption reports whether an option only prints information about the command.
func isHelpOption(f opt.Flag) bool {
	return strings.HasPrefix(f.Name, "help") || f.Name == "usage" || f.Name == "version"
}

// PrintHelpOrUsage prints the output of the named option, "help" or "usage", and returns exit code 0.
func PrintHelpOrUsage(in *Invocation, option string, h Help) int {
	if option != "usage" {
		return PrintHelp(in, h)
	}
	_, operands, _ := strings.Cut(h.Usage, "[OPTIONS...]")
	PrintUsage(in, strings.TrimSpace(operands), h.Flags)
	return 0
}

// PrintJobHelp is PrintHelp for sbatch, srun and salloc, whose options come from package opt.
func PrintJobHelp(in *Invocation, p opt.Program, usage, summary string) int {
	return PrintHelp(in, Help{Usage: usage, Summary: summary, Flags: JobFlags(p)})
}

// JobFlags returns the options of sbatch, srun or salloc with their descriptions.
func JobFlags(p opt.Program) []opt.Flag {
	var flags []opt.Flag
	for _, o := range opt.Describe(p) {
		f := o.Flag
		f.Help = o.Help
		f.Note = "" // these notes are too long for --help; the compatibility page has them
		flags = append(flags, f)
	}
	return flags
}

// Describe returns the description of an option for --help: why it is not supported, or what it
// does and how that differs from Slurm.
func Describe(f opt.Flag) string {
	switch {
	case f.Unsupported != "":
		return "not supported: " + f.Unsupported
	case f.Help != "" && f.Note != "":
		return f.Help + "; " + f.Note
	}
	return cmp.Or(f.Help, f.Note)
}

// printSection prints a title and its entries in two aligned columns, unless it has none.
func printSection(in *Invocation, s HelpSection) {
	if len(s.Entries) == 0 {
		return
	}
	width := 0
	for _, e := range s.Entries {
		width = max(width, min(len(e.Term), maxTermWidth))
	}
	fmt.Fprintf(in.Stdout, "\n%s:\n", s.Title)
	for _, e := range s.Entries {
		term := e.Term
		if len(term) > width {
			fmt.Fprintf(in.Stdout, "  %s\n", term)
			term = ""
		}
		for _, line := range wrap(e.Description, lineWidth-width-4) {
			fmt.Fprintf(in.Stdout, "  %-*s  %s\n", width, term, line)
			term = ""
		}
	}
}

// wrap breaks text at spaces into at least one line. A line exceeds width only if one word does.
func wrap(text string, width int) []string {
	var lines []string
	line := ""
	for word := range strings.FieldsSeq(text) {
		switch {
		case line == "":
			line = word
		case len(line)+1+len(word) > width:
			lines = append(lines, line)
			line = word
		default:
			line += " " + word
		}
	}
	return append(lines, line)
}

// PrintUsage prints the output of --usage: the supported options without descriptions, followed by
// operands.
func PrintUsage(in *Invocation, operands string, flags []opt.Flag) {
	line := "Usage: " + in.Name
	indent := strings.Repeat(" ", len(line))
	words := make([]string, 0, len(flags)+1)
	var seen [256]bool // letters already listed under another long name
	for _, f := range flags {
		if f.Unsupported == "" && (f.Short == 0 || !seen[f.Short]) {
			words = append(words, "["+usageSyntax(f)+"]")
		}
		seen[f.Short] = true
	}
	for _, word := range append(words, operands) {
		if len(line)+1+len(word) > lineWidth {
			fmt.Fprintln(in.Stdout, line)
			line = indent
		}
		if word != "" {
			line += " " + word
		}
	}
	fmt.Fprintln(in.Stdout, line)
}

// usageSyntax returns an option for --usage. One with a letter and a required value is written as
// in "-p partition".
func usageSyntax(f opt.Flag) string {
	if f.Short != 0 && f.Arg == opt.RequiredArg && !isShortOnly(f) {
		return "-" + string(f.Short) + " " + f.Name
	}
	return mainSyntax(f)
}

// sortKey returns the key by which --help sorts an option.
func sortKey(f opt.Flag) string {
	return strings.ToLower(cmp.Or(f.Name, string(f.Short)))
}

// isShortOnly reports whether an option has no long name, or one that merely repeats its letter.
func isShortOnly(f opt.Flag) bool {
	return f.Name == "" || f.Name == string(f.Short)
}

// flagSyntax returns all forms of an option, such as "-o, --format=FIELDS".
func flagSyntax(f opt.Flag) string {
	switch {
	case isShortOnly(f):
		return mainSyntax(f)
	case f.Short == 0:
		return "    " + mainSyntax(f)
	}
	return "-" + string(f.Short) + ", " + mainSyntax(f)
}

// mainSyntax returns the long form of an option with its placeholder, or the short form if it has
// no long one.
func mainSyntax(f opt.Flag) string {
	name, separator := "--"+f.Name, "="
	if isShortOnly(f) {
		name, separator = "-"+string(f.Short), " "
	}
	value := separator + cmp.Or(f.ArgName, "VALUE")
	switch f.Arg {
	case opt.RequiredArg:
		return name + value
	case opt.OptionalArg:
		return name + "[" + value + "]"
	}
	return name
}

// ListGRES prints the cluster's GRES types in the syntax of --gres and returns the exit code.
func (in *Invocation) ListGRES() int {
	var reply api.ConfigReply
	if code := FetchOrReport(in, "slurm_load_ctl_conf", api.MethodConfig, nil, &reply); code != 0 {
		return code
	}
	for _, p := range reply.Pairs {
		if p.Key != "GresTypes" {
			continue
		}
		for _, kind := range p.Items {
			fmt.Fprintf(in.Stdout, "%s[[:type]:count]\n", kind)
		}
	}
	return 0
}
