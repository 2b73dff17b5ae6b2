package cli

import (
	"fmt"
	"strings"

	"muster/api/slurm/opt"
)

// autocompletion is START where the one word of the command line is --autocomplete=START.
func (in *Invocation) autocompletion() (start string, asked bool) {
	if len(in.Args) != 1 {
		return "", false
	}
	return strings.CutPrefix(in.Args[0], "--autocomplete=")
}

// autocompletes answers --autocomplete=START, by which Slurm's completion for bash
// (slurm_completion.sh) asks a command for its options: those that contain START, a line each,
// with = where a value follows. It returns false where something else is asked.
func (in *Invocation) autocompletes(flags []opt.Flag) bool {
	start, asked := in.autocompletion()
	if !asked {
		return false
	}
	for _, f := range flags {
		if f.Refuse != "" || start == "" {
			continue
		}
		if letter := "-" + string(f.Short); f.Short != 0 && strings.Contains(letter, start) {
			fmt.Fprintln(in.Stdout, letter)
		}
		name := "--" + f.Name
		if f.Name == "" || start == "-" || !strings.Contains(name, start) { // after a single dash letters are meant
			continue
		}
		if f.Arg != opt.NoArg {
			fmt.Fprintln(in.Stdout, name+"=")
		}
		if f.Arg != opt.RequiredArg {
			fmt.Fprintln(in.Stdout, name)
		}
	}
	return true
}

// OfJobs is a command that takes options of jobs, the site's own among them.
func OfJobs(p opt.Program, command func(*Invocation) int) func(*Invocation) int {
	return func(in *Invocation) int {
		if _, asked := in.autocompletion(); !asked {
			return command(in)
		}
		flags := opt.Flags(p)
		for _, o := range in.siteOptions() {
			flags = append(flags, opt.SiteFlag(o.Name, o.Value))
		}
		in.autocompletes(flags)
		return 0
	}
}
