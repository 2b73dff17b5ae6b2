package textfile

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/runenames"
)

// IsInvisible reports whether r takes no room on the screen and means nothing in a name or an option, like a
// zero-width space, a soft hyphen or a mark of direction. The joiners do not count, because Persian, the Indic
// scripts and emoji are spelled with them.
func IsInvisible(r rune) bool {
	return r >= utf8.RuneSelf && unicode.Is(unicode.Cf, r) && !unicode.Is(unicode.Join_Control, r)
}

// IsBlank reports whether r is white space of any kind, or invisible.
func IsBlank(r rune) bool { return unicode.IsSpace(r) || IsInvisible(r) }

// Trim returns s without the blanks at its ends.
func Trim(s string) string { return strings.TrimFunc(s, IsBlank) }

// ASCII returns the space, quote or hyphen that r stands for in pasted text, or else r.
func ASCII(r rune) rune {
	switch {
	case r < utf8.RuneSelf:
		return r
	case unicode.IsSpace(r):
		return ' '
	case strings.ContainsRune("‘’‚‛", r):
		return '\''
	case strings.ContainsRune("“”„‟", r):
		return '"'
	case strings.ContainsRune("‐‑‒–—―−﹣－", r):
		return '-'
	}
	return r
}

// Plain returns s with ASCII applied to each character, and without the invisible ones. It suits syntax, numbers and
// names that can only be ASCII. It does not suit free text and file names, in which such a character may be meant.
func Plain(s string) string { return mapVisible(s, ASCII) }

// Spaces is like Plain, but keeps quotes and dashes.
func Spaces(s string) string {
	return mapVisible(s, func(r rune) rune {
		if ASCII(r) == ' ' {
			return ' '
		}
		return r
	})
}

// Words is like Spaces for a line of words that may be quoted. What is in quotes stays as it is, and typographic quotes
// that start a word or a value become straight ones.
func Words(line string) string {
	var words strings.Builder
	for {
		at := strings.IndexFunc(line, func(r rune) bool { return ASCII(r) == '"' || ASCII(r) == '\'' })
		if at < 0 {
			return words.String() + Spaces(line)
		}
		before := Spaces(line[:at])
		opening, size := utf8.DecodeRuneInString(line[at:])
		line = line[at+size:]
		end := -1
		switch {
		case strings.HasSuffix(before, `\`):
		case opening < utf8.RuneSelf:
			end = strings.IndexRune(line, opening)
		case before == "" || strings.ContainsAny(before[len(before)-1:], " \t="):
			if end = strings.IndexFunc(line, func(r rune) bool { return ASCII(r) == ASCII(opening) }); end < 0 {
				return words.String() + before + string(opening) + Spaces(line)
			}
		}
		if end < 0 {
			words.WriteString(before + string(opening))
			continue
		}
		_, size = utf8.DecodeRuneInString(line[end:])
		quote := string(ASCII(opening))
		words.WriteString(before + quote + line[:end] + quote)
		line = line[end+size:]
	}
}

// mapVisible is like strings.Map, but drops invisible characters and keeps bytes that are not UTF-8.
func mapVisible(s string, mapping func(rune) rune) string {
	var mapped strings.Builder
	for len(s) > 0 {
		r, size := utf8.DecodeRuneInString(s)
		switch to := mapping(r); {
		case IsInvisible(r):
		case to != r:
			mapped.WriteRune(to)
		default:
			mapped.WriteString(s[:size])
		}
		s = s[size:]
	}
	return mapped.String()
}

// Note returns a clause for the end of an error about s, as in "; it contains U+2013 (EN DASH)", or "" if nothing in s
// is suspect.
func Note(s string) string {
	if suspect := Suspect(s); suspect != "" {
		return "; it contains " + suspect
	}
	return ""
}

// Suspect names the first character of s that a reader would overlook or take for another, as in
// "U+2013 (EN DASH)". It returns "" if there is none. Letters and digits of any script are not suspect.
func Suspect(s string) string {
	for len(s) > 0 {
		r, size := utf8.DecodeRuneInString(s)
		switch {
		case r == utf8.RuneError && size == 1:
			return fmt.Sprintf("the byte 0x%02X, which is not UTF-8", s[0])
		case r == '\r':
			return "a carriage return"
		case unicode.IsControl(r) && r != '\t' && r != '\n':
			return fmt.Sprintf("the control character %U", r)
		case r >= utf8.RuneSelf && (!unicode.In(r, unicode.L, unicode.M, unicode.N) || isFullwidth(r)):
			return fmt.Sprintf("%U (%s)", r, runenames.Name(r))
		}
		s = s[size:]
	}
	return ""
}

// isFullwidth reports whether r is the wide form of an ASCII character, which East Asian input methods produce.
func isFullwidth(r rune) bool { return '！' <= r && r <= '～' }
