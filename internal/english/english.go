// Package english formats counts, lists, durations and sizes for messages to users.
package english

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Integer is the constraint for the numbers that this package formats.
type Integer interface {
	~int | ~int64 | ~uint16 | ~uint32 | ~uint64
}

// Count returns n followed by a noun with a regular plural: "1 node", "2 nodes".
func Count[T Integer](n T, noun string) string {
	return fmt.Sprintf("%d %s", n, Choose(n, noun, noun+"s"))
}

// Choose returns singular if n is 1, and plural otherwise.
func Choose[T Integer](n T, singular, plural string) string {
	if n == 1 {
		return singular
	}
	return plural
}

// List joins items as in "a, b and c".
func List(items []string) string {
	if len(items) < 2 {
		return strings.Join(items, "")
	}
	last := len(items) - 1
	return strings.Join(items[:last], ", ") + " and " + items[last]
}

// Minutes returns a non-negative duration exactly, as in "2 days 3 hours 5 minutes".
func Minutes[T Integer](minutes T) string {
	var parts []string
	if days := minutes / (24 * 60); days > 0 {
		parts = append(parts, Count(days, "day"))
	}
	if hours := minutes / 60 % 24; hours > 0 {
		parts = append(parts, Count(hours, "hour"))
	}
	if rest := minutes % 60; rest > 0 || minutes == 0 {
		parts = append(parts, Count(rest, "minute"))
	}
	return strings.Join(parts, " ")
}

// Megabytes returns a size exactly and in the syntax of --mem, as in "64G" or "1500M".
func Megabytes[T Integer](mb T) string {
	if mb > 0 && mb%1024 == 0 {
		return fmt.Sprintf("%dG", mb/1024)
	}
	return fmt.Sprintf("%dM", mb)
}

// Truncate returns s if it has at most maxBytes, and otherwise its beginning followed by "...", in maxBytes
// or fewer. It does not split a character. maxBytes must be at least 3.
func Truncate(s string, maxBytes int) string {
	if len(s) <= maxBytes {
		return s
	}
	end := maxBytes - len("...")
	for end > 0 && !utf8.RuneStart(s[end]) {
		end--
	}
	return s[:end] + "..."
}

// Abridge is like Truncate, but removes the middle, because a long message often ends with its reason.
func Abridge(s string, maxBytes int) string {
	if len(s) <= maxBytes {
		return s
	}
	end := len(s) - maxBytes/2
	for end < len(s) && !utf8.RuneStart(s[end]) {
		end++
	}
	return Truncate(s, maxBytes-maxBytes/2) + s[end:]
}

// Clip returns the valid UTF-8 in the first maxBytes of s. Unlike Truncate, it leaves no mark.
func Clip(s string, maxBytes int) string { return strings.ToValidUTF8(s[:min(len(s), maxBytes)], "") }

// Printable replaces the characters that could control a terminal, reorder text or break a line with spaces, and
// invalid UTF-8 with U+FFFD. Use it for untrusted text in a message, and package termfilter for a program's output.
func Printable(s string) string { return printableExcept(s, "") }

// PrintableLines is like Printable, but keeps newlines and tabs.
func PrintableLines(s string) string { return printableExcept(s, "\n\t") }

func printableExcept(s, kept string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) || strings.ContainsRune(kept, r) {
			return r
		}
		return ' '
	}, s)
}

// EditDistance returns the Levenshtein distance between a and b, in bytes.
func EditDistance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			change := diagonal
			if a[i] != b[j] {
				change++
			}
			diagonal = row[j+1]
			row[j+1] = min(change, row[j]+1, row[j+1]+1)
		}
	}
	return row[len(b)]
}
