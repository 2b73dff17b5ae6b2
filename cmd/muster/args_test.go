package main

import (
	"encoding/json"
	"errors"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	"muster/cmd/muster/cmdline"
)

func TestHoistFlags(t *testing.T) {
	for _, c := range []struct{ args, want string }{
		{"", ""},
		{"--version", "--version"},
		{"unknown x --force", "unknown x --force"},
		{"conf", "conf"},
		{"health n1 --json", "health --json -- n1"},
		{"health clear n1 --check xid", "health clear --check xid -- n1"},
		{"audit --json", "audit --json"},
		{"conf apply file --force", "conf apply --force -- file"},
		{"conf apply --force file", "conf apply --force -- file"},
		{"report usage --period today -o out", "report --period today -o out -- usage"},
		{"report usage --period=today", "report --period=today -- usage"},
		{"migrate conf slurm.conf -o out", "migrate conf -o out -- slurm.conf"},
		{"dev fault n1 --dir d xid", "dev fault --dir d -- n1 xid"},
		{"join - --controllers c1", "join --controllers c1 -- -"},
		{"dev up --ctld --web --dir d", "dev up --ctld --web --dir d"},
		{"conf apply -- --force", "conf apply -- --force"},
		{"dev run --nodes 2 sbatch --nodes 1 job.sh", "dev run --nodes 2 -- sbatch --nodes 1 job.sh"},
		{"sim replay a --verbose -- -b --verbose", "sim replay --verbose -- a -b --verbose"},
		{"report usage --period", "report --period"},
		{"why 12 --help", "why --help"},
	} {
		got := cmdline.HoistFlags(newApp().Commands, strings.Fields("muster "+c.args))
		if want := strings.Fields("muster " + c.want); !slices.Equal(got, want) {
			t.Errorf("muster %s: got %q, want %q", c.args, got, want)
		}
	}
}

func TestRun_AcceptsFlagsAfterArguments(t *testing.T) {
	app := newApp()
	app.Writer = io.Discard
	var period string
	var args []string
	app.Command("report").Action = func(c *cli.Context) error {
		period = c.String("period")
		args = c.Args().Slice()
		return nil
	}
	if err := run(t.Context(), app, strings.Fields("muster report usage --period today -- --format")); err != nil {
		t.Fatal(err)
	}
	if want := []string{"usage", "--format"}; period != "today" || !slices.Equal(args, want) {
		t.Errorf("got period %q and arguments %q, want today and %q", period, args, want)
	}
}

func TestCommandsAndFlagsHaveDescriptions(t *testing.T) {
	walkCommands("muster", newApp().Commands, func(name string, command *cli.Command) {
		if command.Usage == "" {
			t.Errorf("%s has no description", name)
		}
		for _, flag := range command.Flags {
			if described, ok := flag.(cli.DocGenerationFlag); !ok || described.GetUsage() == "" {
				t.Errorf("%s --%s has no description", name, flag.Names()[0])
			}
		}
	})
}

// notQueries lists the commands that need no --json, because they change something or print a file for
// another program.
var notQueries = []string{
	"accounts rename-user", "adopt", "backup", "cache warm", "certs enable", "certs init", "certs issue", "certs retire", "certs revoke", "completion",
	"conf init", "conf undo",
	"controllers demote", "controllers recover", "controllers delete",
	"controllers confirm-time", "controllers rejoin", "controllers skip-entry", "controllers transfer", "dev",
	"health breaker apply", "health breaker close", "health clear", "health override",
	"manual", "migrate conf", "migrate export", "migrate import", "port-forward", "restore", "serve-laptop", "ssh", "token revoke", "upgrade drain", "upgrade finalize", "web",
	"rollout cancel", "rollout pause", "rollout resume", "rollout start",
}

func TestEveryQueryHasJSON(t *testing.T) {
	var check func(parent string, commands []*cli.Command)
	check = func(parent string, commands []*cli.Command) {
		for _, command := range commands {
			name := parent + command.Name
			if slices.Contains(notQueries, name) {
				continue
			}
			hasJSON := slices.ContainsFunc(command.Flags, func(f cli.Flag) bool { return slices.Contains(f.Names(), "json") })
			if command.Action != nil && !hasJSON {
				t.Errorf("muster %s has no --json; add it, or list the command in notQueries", name)
			}
			check(name+" ", command.Subcommands)
		}
	}
	check("", newApp().Commands)
}

func TestJSON_IsDescribedOrMarkedUnstable(t *testing.T) {
	var description struct {
		Commands map[string]any `json:"x-commands"`
	}
	text, err := os.ReadFile("../../api/v1/openapi.json")
	if err := errors.Join(err, json.Unmarshal(text, &description)); err != nil {
		t.Fatal(err)
	}
	usages := map[string]string{} // by command: the help of the flags that select JSON
	var walk func(parent string, commands []*cli.Command)
	walk = func(parent string, commands []*cli.Command) {
		for _, command := range commands {
			name := parent + " " + command.Name
			for _, f := range command.Flags {
				if f.Names()[0] == "json" || f.Names()[0] == "format" && strings.Contains(f.String(), "json") {
					usages[name] += f.String()
				}
			}
			walk(name, command.Subcommands)
		}
	}
	walk("muster", newApp().Commands)
	for name, usage := range usages {
		if description.Commands[name] == nil && !strings.Contains(usage, "unstable") {
			t.Errorf("the JSON of %s is not described; list it in ctld/http/rest/commands.go, and run make generate", name)
		}
	}
	arguments := regexp.MustCompile(` [^a-z].*`)
	for name := range description.Commands {
		if usages[arguments.ReplaceAllString(name, "")] == "" {
			t.Errorf("%s is described, but is no command with --json", name)
		}
	}
}

func TestHelp_BeginsWithUsers(t *testing.T) {
	help := appHelp(newApp(), commandGroups(), 80)
	rest := help
	for _, want := range []string{"sbatch", "For users", "  why ", "For operators", "For administrators", "  adopt "} {
		var found bool
		if _, rest, found = strings.Cut(rest, want); !found {
			t.Fatalf("%q is missing or out of order:\n%s", want, help)
		}
	}
	for line := range strings.SplitSeq(help, "\n") {
		if len(line) > 80 {
			t.Errorf("%q does not fit 80 columns", line)
		}
	}
}
