package conf

import (
	"fmt"
	"strings"

	"muster/internal/manpage"
)

// ManualPage returns cluster.toml(5), which has the same content as Reference.
func ManualPage() *manpage.Page {
	keys := manpage.Section{Title: "Keys"}
	for _, t := range tableDocs() {
		table := manpage.Section{Title: "Top-level keys", Text: t.doc}
		if t.name != "" {
			table.Title = t.header()
		}
		for _, k := range t.keys {
			table.Entries = append(table.Entries, manualEntry(&k))
		}
		keys.Subsections = append(keys.Subsections, table)
	}
	description := manpage.Section{
		Title: "Description",
		Text: "cluster.toml configures the whole cluster, in TOML. This page lists every key; any other key is an error.\n" +
			"Slurm's name for a setting is given in parentheses.\n" +
			"Node lists are hostlist expressions, such as n[1-4,7].\n\n" +
			"Run muster conf check to validate the file, and muster conf apply to apply it to a running cluster.",
	}
	types := manpage.Section{Title: "Value types"}
	for _, t := range valueFormats {
		types.Entries = append(types.Entries, manpage.Entry{Term: t.name, Description: strings.ReplaceAll(t.format, "`", "")})
	}
	return &manpage.Page{
		Name:     "cluster.toml",
		Number:   5,
		Summary:  "configuration of a Muster cluster",
		Synopsis: "/etc/muster/cluster.toml",
		Sections: []manpage.Section{description, types, keys},
		SeeAlso:  []string{"muster(1)", "musterd(8)"},
	}
}

func manualEntry(k *key) manpage.Entry {
	details := k.typeText()
	if text := k.defaultText(""); text != "" {
		details += "; default: " + text
	}
	return manpage.Entry{
		Term:        fmt.Sprintf("%s (%s)", k.name, details),
		Description: k.Tag.Get("doc"),
	}
}
