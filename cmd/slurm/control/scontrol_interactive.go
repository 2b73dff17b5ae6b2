package control

import (
	"strings"

	"muster/cmd/slurm/cli"
)

// runScontrolInteractive runs scontrol's interactive mode.
func runScontrolInteractive(in *cli.Invocation, o *ScontrolOptions) int {
	return in.RunInteractive(func(args []string) int { return runScontrolLine(in, o, args) })
}

// applyKeyword applies a command line that only sets an option, such as "details", and reports
// whether it was one.
func (o *ScontrolOptions) applyKeyword(args []string) bool {
	switch w := strings.ToLower(args[0]); {
	case w == "cluster" && len(args) <= 2: // without a name, select the local cluster again
		o.clusters.Set(strings.Join(args[1:], ""))
	case len(args) > 1:
		return false
	case w == "all", w == "details", w == "oneliner", w == "quiet", w == "verbose":
		o.enable(w)
	case w == "hide":
		o.all = false
	case w == "exit", w == "quit": // interactive mode handles these itself
	default:
		return false
	}
	return true
}
