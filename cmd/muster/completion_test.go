package main

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"
)

func TestCompletion_CoversJobsNodesAndTemplates(t *testing.T) {
	options := regexp.MustCompile(`--[a-z-]+ [A-Z]+`)
	objects := regexp.MustCompile(`\b(JOB|NODES|NODELIST|TEMPLATE)\b`)
	covered := 0
	walkCommands("muster", newApp().Commands, func(path string, command *cli.Command) {
		if argumentListers[strings.TrimPrefix(path, "muster ")] != nil {
			covered++
		} else if object := objects.FindString(options.ReplaceAllString(command.UsageText, "")); object != "" && len(command.Subcommands) == 0 {
			t.Errorf("%s does not complete its %s; add it to argumentListers", path, object)
		}
	})
	if covered != len(argumentListers) {
		t.Error("argumentListers has a command that does not exist")
	}
}

func TestWebPages_AreThoseOfTheInterface(t *testing.T) {
	source, err := os.ReadFile("../../ctld/http/web/ui/src/main.tsx")
	if err != nil {
		t.Fatal(err)
	}
	var routes []string
	for _, match := range regexp.MustCompile(`<Route path="/(\w+)"`).FindAllStringSubmatch(string(source), -1) {
		routes = append(routes, match[1])
	}
	if !slices.Equal(webPages, routes) {
		t.Errorf("webPages is %q, but the interface has %q", webPages, routes)
	}
}
