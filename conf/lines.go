package conf

import (
	"fmt"
	"strings"
)

// lineIndex maps the path of every table and key in a TOML text to its line number. Paths in an
// array of tables include the index: "node#0", "node#0.names".
type lineIndex map[string]int

// lookup returns the line of path or of its nearest indexed parent, or 0 if there is none.
func (x lineIndex) lookup(path string) int {
	for path != "" {
		if line, ok := x[path]; ok {
			return line
		}
		path = path[:max(0, strings.LastIndexAny(path, ".#"))]
	}
	return 0
}

// lineScanner builds a lineIndex. The text must be valid TOML.
type lineScanner struct {
	text  string
	pos   int
	line  int
	index lineIndex
}

// scanLines indexes all tables and keys in text. It is needed because the TOML parser does not
// report line numbers for keys in arrays of tables.
func scanLines(text string) lineIndex {
	s := &lineScanner{text: text, line: 1, index: lineIndex{}}
	table := ""
	count := map[string]int{}
	for s.skipBlank(); s.pos < len(s.text); s.skipBlank() {
		line := s.line
		if s.text[s.pos] != '[' {
			key := s.scanUntil("=")
			s.pos++
			s.skipValue()
			s.record(joinPath(table, key), line)
			continue
		}
		header := s.scanUntil("\n")
		name := bareKey(header[:strings.IndexByte(header+"]", ']')])
		table = name
		if strings.HasPrefix(header, "[[") {
			table = fmt.Sprintf("%s#%d", name, count[name])
			count[name]++
			s.record(name, line)
		}
		s.record(table, line)
	}
	return s.index
}

func (s *lineScanner) record(path string, line int) {
	if _, ok := s.index[path]; !ok {
		s.index[path] = line
	}
}

func joinPath(table, key string) string {
	if table == "" {
		return bareKey(key)
	}
	return table + "." + bareKey(key)
}

// bareKey strips opening brackets, whitespace and quotes from a key.
func bareKey(key string) string {
	return strings.Map(func(r rune) rune {
		switch r {
		case '[', ' ', '\t', '"', '\'':
			return -1
		}
		return r
	}, key)
}

// skipBlank advances past whitespace and comments.
func (s *lineScanner) skipBlank() {
	for s.pos < len(s.text) {
		switch s.text[s.pos] {
		case '\n':
			s.line++
			s.pos++
		case ' ', '\t', '\r':
			s.pos++
		case '#':
			s.scanUntil("\n")
		default:
			return
		}
	}
}

// scanUntil advances to the next byte in stop and returns the text before it.
func (s *lineScanner) scanUntil(stop string) string {
	start := s.pos
	if n := strings.IndexAny(s.text[s.pos:], stop); n >= 0 {
		s.pos += n
	} else {
		s.pos = len(s.text)
	}
	return s.text[start:s.pos]
}

// skipValue advances to the end of a value, which is the first newline outside brackets and
// strings.
func (s *lineScanner) skipValue() {
	for depth := 0; s.pos < len(s.text); {
		switch s.text[s.pos] {
		case '[', '{':
			depth++
		case ']', '}':
			depth--
		case '#':
			s.scanUntil("\n")
			continue
		case '"', '\'':
			s.skipString()
			continue
		case '\n':
			if depth == 0 {
				return
			}
			s.line++
		}
		s.pos++
	}
}

// skipString advances past a basic or literal string, single-line or multi-line.
func (s *lineScanner) skipString() {
	quote := s.text[s.pos : s.pos+1]
	if long := strings.Repeat(quote, 3); strings.HasPrefix(s.text[s.pos:], long) {
		quote = long
	}
	s.pos += len(quote)
	for s.pos < len(s.text) && !strings.HasPrefix(s.text[s.pos:], quote) {
		if s.text[s.pos] == '\n' {
			s.line++
		}
		if s.text[s.pos] == '\\' && quote[0] == '"' {
			s.pos++
		}
		s.pos++
	}
	s.pos = min(s.pos+len(quote), len(s.text))
}
