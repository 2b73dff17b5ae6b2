package dumpfile

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"muster/internal/textfile"
)

// MaxBytes is the size of the largest file, which has to fit into one request.
const MaxBytes = 16<<20 - 64<<10

// maxLine is the maximum length of a line in bytes.
const maxLine = 1 << 20

// Parse parses a dump file, skipping blank lines and # comments. Errors include the line number.
func Parse(text string) ([]Line, error) {
	var out []Line
	n := 0
	for raw := range strings.Lines(text) {
		n++
		raw = textfile.Trim(raw)
		if raw == "" || raw[0] == '#' {
			continue
		}
		l, err := parseLine(raw)
		if err != nil {
			return nil, fmt.Errorf("line(%d) %w%s", n, err, textfile.Note(raw))
		}
		l.Number = n
		out = append(out, l)
	}
	return out, nil
}

func parseLine(raw string) (Line, error) {
	if len(raw) > maxLine {
		return Line{}, fmt.Errorf("is longer than %d bytes", maxLine)
	}
	kind, rest, ok := strings.Cut(plainSyntax(raw), "-")
	kind = strings.TrimSpace(kind)
	at := slices.IndexFunc(lineKinds(), func(k string) bool { return strings.EqualFold(k, kind) })
	if !ok || at < 0 {
		return Line{}, fmt.Errorf("%.60q: want QOS, Cluster, Parent, Account or User, then - and a name", raw)
	}
	fields, err := splitFields(rest)
	if err != nil {
		return Line{}, err
	}
	l := Line{Kind: lineKinds()[at], Name: unquote(fields[0])}
	if l.Name == "" {
		return Line{}, fmt.Errorf("%s without a name", l.Kind)
	}
	for _, f := range fields[1:] {
		name, value, ok := strings.Cut(f, "=")
		name = strings.TrimSpace(name)
		if name == "" && !ok {
			continue // empty field
		}
		if !ok || name == "" {
			return Line{}, fmt.Errorf("%q: want OPTION=VALUE", f)
		}
		if value = strings.TrimSpace(value); value != "" && isQuote(rune(value[0])) && !isQuote(rune(value[len(value)-1])) {
			return Line{}, fmt.Errorf("%.60q: text follows the closing quotation mark; a comment needs a line of its own", f)
		}
		l.Options = append(l.Options, Option{Name: name, Value: unquote(value)})
	}
	return l, nil
}

func isQuote(r rune) bool { return r == '\'' || r == '"' }

// plainSyntax replaces the pasted spaces, quotes and dashes of a line. What is in quotes stays as it is.
func plainSyntax(line string) string {
	var plain strings.Builder
	for line != "" {
		at := strings.IndexFunc(line, func(r rune) bool { return isQuote(textfile.ASCII(r)) })
		if at < 0 {
			return plain.String() + textfile.Plain(line)
		}
		before := textfile.Plain(line[:at])
		plain.WriteString(before)
		opening, size := utf8.DecodeRuneInString(line[at:])
		line = line[at+size:]
		quote := string(textfile.ASCII(opening))
		switch before = strings.TrimSpace(before); {
		case isQuote(opening):
			content, rest, isClosed := strings.Cut(line, quote)
			plain.WriteString(quote + content)
			if line = rest; isClosed {
				plain.WriteString(quote)
			}
		case strings.HasSuffix(before, "-") || strings.HasSuffix(before, "="):
			content, rest, isClosed := cutPastedQuote(line, textfile.ASCII(opening))
			plain.WriteString(quote + strings.ReplaceAll(content, quote, quote+quote))
			if line = rest; isClosed {
				plain.WriteString(quote)
			}
		default: // an apostrophe
			plain.WriteRune(opening)
		}
	}
	return plain.String()
}

// cutPastedQuote cuts s at the first form of a quotation mark that ends a field. One within the field is an apostrophe.
func cutPastedQuote(s string, quote rune) (content, rest string, found bool) {
	for i, r := range s {
		if textfile.ASCII(r) != quote {
			continue
		}
		if rest = strings.TrimLeftFunc(s[i+utf8.RuneLen(r):], textfile.IsBlank); rest == "" || rest[0] == ':' {
			return s[:i], rest, true
		}
	}
	return s, "", false
}

func lineKinds() []string { return []string{"QOS", "Cluster", "Parent", "Account", "User", "Resource"} }

// splitFields splits s at colons outside quotes and GRES names.
func splitFields(s string) ([]string, error) {
	var out []string
	var quote rune
	from := 0
	for i, c := range s {
		switch {
		case quote != 0:
			if c == quote {
				quote = 0
			}
		case c == '\'' || c == '"':
			quote = c
		case c == ':' && !inGRES(s[from:i]):
			out = append(out, s[from:i])
			from = i + 1
		}
	}
	if quote != 0 {
		return nil, fmt.Errorf("quotation mark %c is not closed", quote)
	}
	return append(out, s[from:]), nil
}

// inGRES reports whether a colon after s separates a GRES name from its type, as in
// GrpTRES=gres/gpu:a100=4. That is the case if s ends in a gres/ item that has no count yet.
func inGRES(s string) bool {
	item := strings.TrimSpace(s[strings.LastIndexAny(s, ",=")+1:])
	return strings.HasPrefix(item, "gres/")
}

// unquote strips surrounding whitespace and matching quotes from a value. Inside quotes, a doubled
// quotation mark stands for itself. See quote for $"...".
func unquote(s string) string {
	s = strings.TrimSpace(s)
	if strings.HasPrefix(s, `$"`) {
		if text, err := strconv.Unquote(s[1:]); err == nil {
			return text
		}
	}
	hasOpenQuote := len(s) >= 2 && (s[0] == '\'' || s[0] == '"')
	if hasOpenQuote && s[len(s)-1] == s[0] {
		s = strings.ReplaceAll(s[1:len(s)-1], s[:1]+s[:1], s[:1])
	}
	return strings.TrimSpace(s)
}
