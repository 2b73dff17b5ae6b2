package cli

import (
	"strings"

	"muster/internal/manpage"
)

// ManualPage returns the manual page of the named command, which has the content of --help.
func (h Help) ManualPage(name string) *manpage.Page {
	summary, _, _ := strings.Cut(strings.ReplaceAll(h.Summary, "\n", " "), ". ")
	page := &manpage.Page{
		Name:     name,
		Number:   1,
		Summary:  strings.ToLower(summary[:1]) + strings.TrimSuffix(summary[1:], "."),
		Synopsis: name + " " + h.Usage,
		Sections: []manpage.Section{{
			Title: "Description",
			Text: h.Summary + "\n\nThis is Muster's implementation of Slurm's " + name + ". " +
				"The Slurm compatibility page of Muster's documentation lists the differences.",
		}},
		SeeAlso: []string{"muster(1)"},
	}
	for _, s := range h.allSections() {
		section := manpage.Section{Title: s.Title}
		for _, e := range s.Entries {
			section.Entries = append(section.Entries, manpage.Entry{Term: strings.TrimSpace(e.Term), Description: e.Description})
		}
		page.Sections = append(page.Sections, section)
	}
	return page
}
