// Package manpage writes manual pages in the format of man(7). The programs generate their pages from
// the same tables as their --help output.
package manpage

import (
	"fmt"
	"strings"

	"muster/internal/version"
)

// Page is a manual page. All of its strings are plain text.
type Page struct {
	Name     string
	Number   int    // section of the manual: 1 for commands, 5 for files, 8 for daemons
	Summary  string // one line, as shown by whatis(1)
	Synopsis string // one usage per line; may be empty
	Sections []Section
	SeeAlso  []string // references such as "squeue(1)"
}

// Section is a titled part of a page. Its fields are printed in order, and may be empty.
type Section struct {
	Title    string
	Synopsis string // one usage per line
	// Text is filled, except for indented lines. Empty lines separate paragraphs.
	Text        string
	Entries     []Entry
	Subsections []Section // must not have subsections of their own
}

// Entry is an item of a definition list, such as an option.
type Entry struct {
	Term, Description string
}

// String returns the source of the page.
func (p *Page) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, ".TH %s %d \"\" \"Muster %s\" \"Muster Manual\"\n", strings.ToUpper(p.Name), p.Number, version.Number)
	b.WriteString(".nh\n.ad l\n") // hyphenation and justification garble option names and paths
	fmt.Fprintf(&b, ".SH NAME\n%s \\- %s\n", p.Name, escape(p.Summary))
	if p.Synopsis != "" {
		writeSection(&b, ".SH", Section{Title: "SYNOPSIS", Synopsis: p.Synopsis})
	}
	for _, s := range p.Sections {
		s.Title = strings.ToUpper(s.Title)
		writeSection(&b, ".SH", s)
	}
	writeSection(&b, ".SH", Section{Title: "SEE ALSO", Text: strings.Join(p.SeeAlso, ", ")})
	return b.String()
}

// writeSection writes s under the heading macro, unless s is empty.
func writeSection(b *strings.Builder, macro string, s Section) {
	if s.Synopsis == "" && s.Text == "" && len(s.Entries) == 0 && len(s.Subsections) == 0 {
		return
	}
	fmt.Fprintf(b, "%s\n%s\n", macro, escape(s.Title))
	for line := range strings.Lines(s.Synopsis) {
		fmt.Fprintf(b, ".B\n%s\n.br\n", escape(strings.TrimSpace(line)))
	}
	if s.Synopsis != "" && s.Text != "" {
		b.WriteString(".PP\n")
	}
	for line := range strings.Lines(s.Text) {
		switch line = strings.TrimRight(line, " \n"); {
		case line == "":
			b.WriteString(".PP\n")
		case line[0] == ' ':
			fmt.Fprintf(b, ".nf\n%s\n.fi\n", escape(line))
		default:
			fmt.Fprintln(b, escape(line))
		}
	}
	for _, e := range s.Entries {
		fmt.Fprintf(b, ".TP\n\\fB%s\\fR\n%s\n", escape(e.Term), escape(e.Description))
	}
	for _, sub := range s.Subsections {
		writeSection(b, ".SS", sub)
	}
}

// escape returns text as one line of roff input. It protects the characters that would start a
// request or be replaced by typographic ones, so that examples can be copied.
func escape(text string) string {
	var b strings.Builder
	for i, r := range text {
		switch {
		case r == '.' && i == 0:
			b.WriteString(`\&.`)
		case r == '\n':
			b.WriteByte(' ')
		case r == '-':
			b.WriteString(`\-`)
		case r > '~' || strings.ContainsRune("\\'`^~", r):
			b.WriteString(glyph(r))
		default:
			b.WriteRune(r)
		}
	}
	return b.String()
}

// glyph returns the escape sequence of a character; see groff_char(7).
func glyph(r rune) string {
	switch r {
	case '\\':
		return `\(rs`
	case '\'':
		return `\(aq`
	case '`':
		return `\(ga`
	case '^':
		return `\(ha`
	case '~':
		return `\(ti`
	}
	return fmt.Sprintf(`\[u%04X]`, r)
}
