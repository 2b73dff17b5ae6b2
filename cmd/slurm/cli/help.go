package cli

import (
	"fmt"
	"strings"

	"muster/api"
	"muster/api/slurm/opt"
)

// PrintOptions is --help of a command that takes job options.
func PrintOptions(in *Invocation, p opt.Program) int {
	fmt.Fprintf(in.Stdout, "Usage: %s [OPTIONS...] executable [args...]\n\n", in.Name)
	for _, o := range opt.OptionHelp(p) {
		fmt.Fprintf(in.Stdout, "%s %s\n", flagText(o.Flag), o.Help)
	}
	return 0
}

// PrintUsage is --usage of a command: its options without their meaning, in lines of 80 columns.
func PrintUsage(in *Invocation, operands string, flags []opt.Flag) {
	line := "Usage: " + in.Name
	indent := strings.Repeat(" ", len(line))
	words := make([]string, 0, len(flags)+1)
	for _, f := range flags {
		words = append(words, "[--"+f.Name+valueText(f)+"]")
	}
	for _, word := range append(words, operands) {
		if len(line)+1+len(word) > 80 {
			fmt.Fprintln(in.Stdout, line)
			line = indent
		}
		if word != "" {
			line += " " + word
		}
	}
	fmt.Fprintln(in.Stdout, line)
}

// JobFlags are the options of a command that takes job options.
func JobFlags(p opt.Program) []opt.Flag {
	var flags []opt.Flag
	for _, o := range opt.OptionHelp(p) {
		flags = append(flags, o.Flag)
	}
	return flags
}

// ListGres prints the kinds of devices that nodes have, as --gres takes them.
func (in *Invocation) ListGres() int {
	var reply api.ConfigReply
	if code := in.Ask("slurm_load_ctl_conf", api.MethodConfig, &api.NameQuery{}, &reply); code != 0 {
		return code
	}
	for _, p := range reply.Pairs {
		if p.Key != "GresTypes" || p.Value == "(null)" {
			continue
		}
		for kind := range strings.SplitSeq(p.Value, ",") {
			fmt.Fprintf(in.Stdout, "%s[[:type]:count]\n", kind)
		}
	}
	return 0
}

// PrintFlags is --help of a command with options of its own.
func PrintFlags(in *Invocation, usage string, flags []opt.Flag) {
	fmt.Fprintf(in.Stdout, "Usage: %s\n\n", usage)
	for _, f := range flags {
		fmt.Fprintln(in.Stdout, flagText(f))
	}
}

// flagText is one option as help shows it.
func flagText(f opt.Flag) string {
	short := "    "
	if f.Short != 0 {
		short = fmt.Sprintf("-%c, ", f.Short)
	}
	return fmt.Sprintf("  %s--%-30s", short, f.Name+valueText(f))
}

// valueText is what follows the name of an option that takes a value.
func valueText(f opt.Flag) string {
	switch f.Arg {
	case opt.RequiredArg:
		return "=value"
	case opt.OptionalArg:
		return "[=value]"
	}
	return ""
}
