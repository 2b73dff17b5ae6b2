package manpage

import (
	"strings"
	"testing"
)

func TestString(t *testing.T) {
	for _, test := range []struct {
		name    string
		section Section
		want    string
	}{
		{"empty section", Section{Title: "Files"}, ""},
		{"paragraphs", Section{Title: "Files", Text: "a\n\nb"}, ".SH\nFILES\na\n.PP\nb\n"},
		{"indented line", Section{Title: "T", Text: "a:\n  ls -l"}, ".SH\nT\na:\n.nf\n  ls \\-l\n.fi\n"},
		{"requests", Section{Title: "T", Text: ".so x\n'y"}, ".SH\nT\n\\&.so x\n\\(aqy\n"},
		{"special characters", Section{Title: "T", Text: `\n ~ …`}, ".SH\nT\n\\(rsn \\(ti \\[u2026]\n"},
		{"entry", Section{Title: "T", Entries: []Entry{{"--all", "a\n.b"}}}, ".SH\nT\n.TP\n\\fB\\-\\-all\\fR\na .b\n"},
		{"subsection", Section{Title: "T", Subsections: []Section{{Title: "sub", Synopsis: "x"}}}, ".SH\nT\n.SS\nsub\n.B\nx\n.br\n"},
	} {
		t.Run(test.name, func(t *testing.T) {
			page := Page{Name: "tool", Number: 1, Summary: "do things", Sections: []Section{test.section}}
			_, got, found := strings.Cut(page.String(), ".SH NAME\ntool \\- do things\n")
			if !found || got != test.want {
				t.Errorf("got\n%s\nwant it to end with\n%s", &page, test.want)
			}
		})
	}
}
