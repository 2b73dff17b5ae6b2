package main

import (
	"slices"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"
)

// walkCommands calls visit for each command and subcommand, with its path such as "muster conf apply".
func walkCommands(parent string, commands []*cli.Command, visit func(path string, command *cli.Command)) {
	for _, command := range commands {
		path := parent + " " + command.Name
		visit(path, command)
		walkCommands(path, command.Subcommands, visit)
	}
}

// The words are explained under "Add a muster command" in docs/internals/checklists.md.
func TestCommands_UseOneVocabulary(t *testing.T) {
	synonyms := map[string][]string{
		"delete, or revoke for a credential": {"drop", "remove", "rm", "del", "destroy"},
		"list":                               {"ls"},
		"show":                               {"get", "describe"},
		"conf":                               {"config", "configuration", "cfg"},
		"output":                             {"out", "outfile", "o"},
		"node":                               {"nodelist"},
	}
	checkWords := func(path, name string) {
		for word := range strings.SplitSeq(name, "-") {
			for want, others := range synonyms {
				if slices.Contains(others, word) && path != "muster ssh --config" { // named after ~/.ssh/config
					t.Errorf("%s: instead of %s, use %s", path, word, want)
				}
			}
		}
	}
	walkCommands("muster", newApp().Commands, func(path string, command *cli.Command) {
		for _, name := range command.Names() {
			checkWords(path, name)
		}
		if command.Name == "import" && path != "muster migrate import" {
			t.Errorf("%s belongs under muster migrate", path)
		}
		for _, flag := range command.Flags {
			name := flag.Names()[0]
			checkWords(path+" --"+name, name)
			_, isCount := flag.(*cli.IntFlag)
			switch {
			case name == "nodes" && !isCount, name == "node" && isCount:
				t.Errorf("%s --%s: --node names nodes, and --nodes counts them", path, name)
			case name != "conf" && strings.Contains(flag.(cli.DocGenerationFlag).GetUsage(), "cluster `FILE`"):
				t.Errorf("%s --%s: the cluster file is --conf", path, name)
			case (name == "output") != slices.Contains(flag.Names(), "o"):
				t.Errorf("%s --%s: -o and --output go together", path, name)
			}
		}
	})
}
