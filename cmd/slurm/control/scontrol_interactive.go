package control

import (
	"strings"

	"muster/cmd/slurm/cli"
)

// runScontrolInteractive runs scontrol's interactive mode.
func scontrolDialogue(in *cli.Invocation, o *ScontrolOptions) int {
	return in.Dialogue(func(words []string) int { return scontrolOnline(in, o, words) })
}

// applyKeyword applies a command line that only sets an option, such as "details", and reports
// whether it was one.
func (o *ScontrolOptions) say(words []string) bool {
	switch w := strings.ToLower(words[0]); {
	case w == "cluster" && len(words) <= 2: // without a name, select the local cluster again
		o.clusters.SetClusters(strings.Join(words[1:], ""))
	case len(words) > 1:
		return false
	case w == "all", w == "details", w == "oneliner", w == "quiet":
		o.set(w)
	case w == "hide":
		o.all = false
	case w == "verbose":
		o.quiet = false
	case w == "exit", w == "quit": // interactive mode handles these itself
	default:
		return false
	}
	return true
}
