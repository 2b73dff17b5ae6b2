// Package climan derives manual pages from the command tables of urfave/cli.
package climan

import (
	"strings"

	"github.com/urfave/cli/v2"

	"muster/internal/manpage"
)

// Page returns a page, in the given section of the manual, that describes all visible commands of app.
func Page(app *cli.App, number int) *manpage.Page {
	return &manpage.Page{
		Name:     app.Name,
		Number:   number,
		Summary:  app.Usage,
		Synopsis: app.Name + " COMMAND [OPTIONS...]",
		Sections: []manpage.Section{
			{Title: "Description", Text: app.Description},
			{Title: "Options", Entries: describeFlags(app.VisibleFlags())},
			{Title: "Commands", Subsections: describeCommands(app.Name, app.Commands)},
		},
	}
}

// describeCommands returns a section for each command and each of its descendants. parent is the
// command line that precedes the commands' names.
func describeCommands(parent string, commands []*cli.Command) []manpage.Section {
	var sections []manpage.Section
	for _, c := range commands {
		if c.Hidden || c.Name == "help" {
			continue
		}
		name := parent + " " + c.Name
		section := manpage.Section{
			Title:    name,
			Synopsis: c.UsageText,
			Text:     strings.TrimSpace(sentence(c.Usage) + "\n\n" + c.Description),
			Entries:  describeFlags(c.VisibleFlags()),
		}
		if c.UsageText == "" && c.ArgsUsage != "" {
			section.Synopsis = name + " [OPTIONS...] " + strings.TrimSpace(c.ArgsUsage)
		}
		sections = append(sections, section)
		sections = append(sections, describeCommands(name, c.Subcommands)...)
	}
	return sections
}

func describeFlags(flags []cli.Flag) []manpage.Entry {
	var entries []manpage.Entry
	for _, f := range flags {
		term, description, _ := strings.Cut(f.String(), "\t")
		entries = append(entries, manpage.Entry{Term: term, Description: strings.TrimSuffix(description, " (default: false)")})
	}
	return entries
}

// sentence capitalizes a phrase and adds a period.
func sentence(phrase string) string {
	if phrase == "" {
		return ""
	}
	return strings.ToUpper(phrase[:1]) + phrase[1:] + "."
}
