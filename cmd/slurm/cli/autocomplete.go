package cli

import (
	"fmt"
	"strings"

	"muster/slurm/opt"
)

// autocompletePattern returns PATTERN and true if the only argument is --autocomplete=PATTERN.
func (in *Invocation) autocompletePattern() (pattern string, requested bool) {
	if len(in.Args) != 1 {
		return "", false
	}
	return strings.CutPrefix(in.Args[0], "--autocomplete=")
}

// printCompletions handles --autocomplete=PATTERN, which Slurm's bash completion
// (slurm_completion.sh) uses to list a command's options. It prints each option that contains
// PATTERN on its own line, followed by "=" if it takes a value. It reports whether completion was
// requested.
func (in *Invocation) printCompletions(flags []opt.Flag) bool {
	pattern, requested := in.autocompletePattern()
	if !requested {
		return false
	}
	for _, f := range flags {
		if f.Unsupported != "" || pattern == "" {
			continue
		}
		if letter := "-" + string(f.Short); f.Short != 0 && strings.Contains(letter, pattern) {
			fmt.Fprintln(in.Stdout, letter)
		}
		name := "--" + f.Name
		if f.Name == "" || pattern == "-" || !strings.Contains(name, pattern) { // a single dash completes only short options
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

// WithJobCompletion wraps sbatch, srun or salloc so that --autocomplete lists the job options of
// p, including those defined by the site.
func WithJobCompletion(p opt.Program, command func(*Invocation) int) func(*Invocation) int {
	return func(in *Invocation) int {
		if _, requested := in.autocompletePattern(); !requested {
			return command(in)
		}
		flags := opt.Flags(p)
		for _, o := range in.fetchSiteOptions() {
			flags = append(flags, opt.SiteFlag(o.Name, o.TakesValue))
		}
		in.printCompletions(flags)
		return 0
	}
}
