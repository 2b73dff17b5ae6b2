package dumpfile

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// maxLine is the maximum length of a line in bytes.
const maxLine = 1 << 20

// Parse parses a dump file, skipping blank lines and # comments. Errors include the line number.
func Parse(text string) ([]Line, error) {
	var out []Line
	n := 0
	for raw := range strings.Lines(text) {
		n++
		raw = strings.TrimSpace(raw)
		if raw == "" || raw[0] == '#' {
			continue
		}
		l, err := parseLine(raw)
		if err != nil {
			return nil, fmt.Errorf("line(%d) %w", n, err)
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
	kind, rest, ok := strings.Cut(raw, "-")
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
		l.Options = append(l.Options, Option{Name: name, Value: unquote(value)})
	}
	return l, nil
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
	item := s[strings.LastIndexAny(s, ",=")+1:]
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
