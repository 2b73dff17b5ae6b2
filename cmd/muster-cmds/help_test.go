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

func TestHelp_EndsWithHelpOptions(t *testing.T) {
	last := regexp.MustCompile(`\n\nHelp options:\n(  .*\n)*.*--help .*\n(  .*\n)*$`)
	for _, s := range surfaces() {
		if _, help, _ := runOffline(t, "/", "", s.command, "--help"); !last.MatchString(help) {
			t.Errorf("%s --help does not end with the help options:\n%s", s.command, help)
		}
	}
}

func TestUsage_OneBracketPerOption(t *testing.T) {
	for command, option := range map[string]string{
		"sbatch": "[-p partition]", "salloc": "[-p partition]", "srun": "[-p partition]", "sinfo": "[-p partition]",
		"squeue": "[-p partition]", "sprio": "[-p partition]", "scancel": "[-p partition]", "sattach": "[--label]",
		"sbcast": "[--force]", "sshare": "[-A accounts]", "sstat": "[-j jobs]", "sdiag": "[--reset]", "strigger": "[--get]",
	} {
		code, usage, _ := runOffline(t, "/", "", command, "--usage")
		if code != 0 || !strings.HasPrefix(usage, "Usage: "+command+" [") || strings.Count(usage, option) != 1 {
			t.Errorf("%s --usage: want %s once, got exit code %d and\n%s", command, option, code, usage)
		}
	}
}
