package main

import (
	"regexp"
	"strings"
	"testing"

	"muster/cmd/slurm/control"
)

// allCommands returns the names of all commands. seff is the only one without a man page in Slurm.
func allCommands() []string {
	names := []string{"seff"}
	for _, s := range surfaces() {
		names = append(names, s.command)
	}
	return names
}

// Every option and subcommand in the output of --help must have a description.
func TestHelp_DescribesEveryEntry(t *testing.T) {
	// An entry is a term, then a description on the same line or, after a long term, on the next.
	entryStart := regexp.MustCompile(`(?m)^(?:  \S|      --)`)
	described := regexp.MustCompile(`^ +\S+(?: \S+)*(?: {2,}|\n {8,})\S`)
	for _, command := range allCommands() {
		t.Run(command, func(t *testing.T) {
			_, help, stderr := runOffline(t, "/", "", command, "--help")
			paragraphs := strings.Split(help, "\n\n")
			if stderr != "" || len(paragraphs) < 3 {
				t.Fatalf("want a usage line, a summary and options; got stdout %q, stderr %q", help, stderr)
			}
			if !strings.HasPrefix(paragraphs[0], "Usage: "+command+" ") || !strings.HasSuffix(paragraphs[1], ".") {
				t.Errorf("got usage %q and summary %q", paragraphs[0], paragraphs[1])
			}
			entries := entryStart.FindAllStringIndex(help, -1)
			if len(entries) == 0 {
				t.Fatalf("no options in %q", help)
			}
			for _, at := range entries {
				if rest := help[at[0]:]; !described.MatchString(rest) {
					line, _, _ := strings.Cut(rest, "\n")
					t.Errorf("%s has no description", strings.TrimSpace(line))
				}
			}
		})
	}
}

func TestHelp_ListsSubcommands(t *testing.T) {
	want := map[string][]string{
		"sacctmgr": {"add", "delete", "dump", "load", "modify", "show"},
		"sreport":  {"cluster Utilization", "job SizesByAccount", "reservation Utilization", "user TopUsage"},
	}
	for _, v := range control.Subcommands() {
		want["scontrol"] = append(want["scontrol"], v.Name)
	}
	for command, subcommands := range want {
		_, help, _ := runOffline(t, "/", "", command, "--help")
		for _, name := range subcommands {
			if !strings.Contains(help, "\n  "+name+" ") {
				t.Errorf("%s --help does not list %q", command, name)
			}
		}
	}
}
