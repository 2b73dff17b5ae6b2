// Package tomltext prepares the text of a cluster file for the TOML parser. It tells only strings and comments from
// the rest, and accepts any input.
package tomltext

import (
	"fmt"
	"iter"
	"strings"
	"unicode/utf8"

	"muster/internal/textfile"
)

// Limits on a cluster file. The parser recurses into each level, and stores the whole path of each key.
const (
	MaxBytes     = 16 << 20
	maxDepth     = 16 // of brackets and braces, and of the parts of a key
	maxPathBytes = 512
	maxItems     = 500_000
)

type pieceKind int

const (
	syntax pieceKind = iota // a single character outside strings and comments
	comment
	quoted
	pastedQuoted // a string that opens or closes with a typographic quotation mark
)

// pieces splits text. Only a reader that replaces typographic quotation marks may take them for quotes, because the
// parser does not.
func pieces(text string, acceptsPasted bool) iter.Seq2[pieceKind, string] {
	return func(yield func(pieceKind, string) bool) {
		for text != "" {
			r, size := utf8.DecodeRuneInString(text)
			kind := syntax
			switch quote := textfile.ASCII(r); {
			case r == '#':
				kind, size = comment, len(firstLine(text))
			case r == '"' || r == '\'':
				var isClosed bool
				kind = quoted
				if size, isClosed = stringLength(text); !isClosed && acceptsPasted {
					if n := pastedLength(text); n > 0 {
						kind, size = pastedQuoted, n
					}
				}
			case acceptsPasted && (quote == '"' || quote == '\''):
				if n := pastedLength(text); n > 0 {
					kind, size = pastedQuoted, n
				} else {
					kind, size = quoted, len(firstLine(text))
				}
			}
			if !yield(kind, text[:size]) {
				return
			}
			text = text[size:]
		}
	}
}

func firstLine(text string) string {
	line, _, _ := strings.Cut(text, "\n")
	return line
}

// stringLength returns the length of the TOML string with which text starts. One that is not closed ends with its line,
// or with the text if it may have several lines.
func stringLength(text string) (length int, isClosed bool) {
	quote := text[:1]
	if long := strings.Repeat(quote, 3); strings.HasPrefix(text, long) {
		quote = long
	}
	for i := len(quote); i < len(text); i++ {
		switch {
		case strings.HasPrefix(text[i:], quote):
			for i += len(quote); len(quote) == 3 && i < len(text) && text[i] == quote[0]; { // the content may end in quotation marks
				i++
			}
			return i, true
		case text[i] == '\n' && len(quote) == 1:
			return i, false
		case text[i] == '\\' && quote[0] == '"':
			i++
		}
	}
	return len(text), false
}

// pastedLength returns the length of the string with which text starts, if any form of its quotation mark may close it, or 0.
func pastedLength(text string) int {
	opening, size := utf8.DecodeRuneInString(text)
	for i, r := range text[size:] {
		switch {
		case r == '\n':
			return 0
		case textfile.ASCII(r) == textfile.ASCII(opening):
			return size + i + utf8.RuneLen(r)
		}
	}
	return 0
}

// Plain replaces the pasted spaces, quotes and dashes in the syntax of text. Strings and comments keep theirs, so
// valid TOML does not change.
func Plain(text string) string {
	var plain strings.Builder
	for kind, piece := range pieces(text, true) {
		switch {
		case kind == pastedQuoted:
			opening, start := utf8.DecodeRuneInString(piece)
			_, end := utf8.DecodeLastRuneInString(piece)
			quote := string(textfile.ASCII(opening))
			piece = quote + piece[start:len(piece)-end] + quote
		case kind == syntax && len(piece) > 1:
			piece = textfile.Plain(piece)
		}
		plain.WriteString(piece)
	}
	return plain.String()
}

// CheckLimits returns an error, and its line, if parsing text would take too much memory.
func CheckLimits(text string) (line int, err error) {
	// level is a table or a list, with the key that is being read in it.
	type level struct {
		opener          byte // 0 for the top level
		inValue         bool
		parts, keyBytes int
	}
	var header, path level // the sums of the table's header, and of that and all levels
	levels := []level{{}}
	inHeader, items := false, 0
	line = 1
	for kind, piece := range pieces(text, false) {
		top := &levels[len(levels)-1]
		endKey := func() {
			path.parts -= top.parts
			path.keyBytes -= top.keyBytes
			*top = level{opener: top.opener, inValue: top.opener == '['}
		}
		switch c := piece[0]; {
		case kind == comment || c == ' ' || c == '\t' || c == '\r':
		case c == '\n':
			if inHeader {
				header, inHeader = *top, false
				*top = level{}
			} else if len(levels) == 1 {
				endKey()
			}
		case c == '[' && len(levels) == 1 && !top.inValue:
			if !inHeader {
				path.parts -= header.parts
				path.keyBytes -= header.keyBytes
				inHeader = true
				items++
			}
		case c == '[' || c == '{':
			levels = append(levels, level{opener: c, inValue: c == '['})
			items++
		case c == ']' || c == '}':
			if len(levels) > 1 {
				endKey()
				levels = levels[:len(levels)-1]
			}
		case c == ',':
			if len(levels) > 1 {
				endKey()
			}
			items++
		case c == '=':
			top.inValue = true
			items++
		case !top.inValue:
			top.keyBytes += len(piece)
			path.keyBytes += len(piece)
			if c == '.' {
				top.parts++
				path.parts++
				items++
			}
		}
		switch {
		case path.parts+len(levels) > maxDepth:
			return line, fmt.Errorf("tables and lists are nested deeper than the limit of %d; check that it is the right file", maxDepth)
		case path.keyBytes > maxPathBytes:
			return line, fmt.Errorf("a key is longer than the limit of %d bytes, with the name of its table; check that it is the right file", maxPathBytes)
		case items > maxItems:
			return line, fmt.Errorf("the file has more keys and values than the limit of %d; describe similar nodes with a host list", maxItems)
		}
		line += strings.Count(piece, "\n")
	}
	return 0, nil
}
