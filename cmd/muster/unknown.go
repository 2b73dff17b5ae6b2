package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"muster/internal/english"
)

// These also follow "muster" on a laptop, whose program passes on every name that it does not know.
var (
	laptopCommands = []string{"login", "logout", "push", "pull"}
	slurmCommands  = []string{
		"sacct", "sacctmgr", "salloc", "sbatch", "sbcast", "scancel", "scontrol", "scrontab", "sdiag", "seff",
		"sinfo", "sprio", "squeue", "sreport", "srun", "sshare", "sstat",
	}
)

// slurmEquivalents lists what users of other systems try after "muster", and the command that does it.
var slurmEquivalents = []struct {
	guesses []string
	advice  string
}{
	{[]string{"submit", "batch", "sbatch"}, "to submit a job, use sbatch"},
	{[]string{"run", "exec", "launch", "srun"}, "to run a command on a node, use srun"},
	{[]string{"alloc", "shell", "interactive", "salloc"}, "for an interactive job, use salloc; to enter a running one, muster ssh"},
	{[]string{"queue", "status", "job", "ps", "list", "ls", "squeue"}, "to list jobs, use squeue or muster jobs; muster why explains one"},
	{[]string{"cancel", "kill", "stop", "delete", "rm", "scancel"}, "to cancel a job, use scancel"},
	{[]string{"nodes", "node", "partitions", "info", "sinfo"}, "to list nodes and partitions, use sinfo"},
	{[]string{"gpus", "gpu"}, "to see which GPUs are free, use muster top"},
	{laptopCommands, "it belongs to the program for your own computer, which a release has as muster-laptop"},
	{[]string{"history", "sacct"}, "to list past jobs, use sacct"},
	{[]string{"show", "describe", "hold", "release", "requeue", "drain", "resume", "scontrol"}, "to show or change a job or node, use scontrol"},
}

// unknownCommand returns the error for a name that is not a subcommand of c's command.
func unknownCommand(c *cli.Context, name string) error {
	return fmt.Errorf("unknown command %q; %s", name, adviseCommand(c, name))
}

func adviseCommand(c *cli.Context, name string) string {
	for _, e := range slurmEquivalents {
		if c.Command.Name == c.App.Name && slices.Contains(e.guesses, name) {
			return e.advice
		}
	}
	names := commandNames(c.Command.Subcommands)
	if c.Command.Name == c.App.Name {
		names = slices.Concat(names, laptopCommands, slurmCommands)
	}
	slices.SortStableFunc(names, func(a, b string) int { return english.EditDistance(name, a) - english.EditDistance(name, b) })
	if len(names) > 0 && english.EditDistance(name, names[0]) <= min(2, len(name)/2) {
		closest := english.EditDistance(name, names[0])
		names = slices.DeleteFunc(names, func(n string) bool { return english.EditDistance(name, n) > closest })
		if slices.Contains(slurmCommands, names[0]) { // on the cluster, it is a program of its own
			return fmt.Sprintf("did you mean %s?", strings.Join(names, " or "))
		}
		return fmt.Sprintf("did you mean %s %s?", c.Command.HelpName, strings.Join(names, " or "))
	}
	return fmt.Sprintf("see %s --help", c.Command.HelpName)
}

func commandNames(commands []*cli.Command) []string {
	var names []string
	for _, command := range commands {
		if !command.Hidden {
			names = append(names, command.Name)
		}
	}
	return names
}
