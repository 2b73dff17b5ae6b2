// Package textfiletest generates the forms in which people save and paste a text, for property tests of its readers.
package textfiletest

import (
	"flag"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"
	"pgregory.net/rapid"
)

// Check is rapid.Check with a fixed seed, unless -rapid.seed gives another.
func Check(t *testing.T, property func(*rapid.T)) {
	t.Helper()
	if seed := flag.Lookup("rapid.seed").Value; seed.String() == "0" {
		if err := seed.Set("1"); err != nil {
			t.Fatal(err)
		}
		defer seed.Set("0")
	}
	rapid.Check(t, property)
}

// Saved returns text with any kind of line ends, with or without the last one, and with any byte order mark or none.
func Saved(t *rapid.T, text string) string {
	if rapid.Bool().Draw(t, "drops last line end") {
		text = strings.TrimSuffix(text, "\n")
	}
	text = strings.ReplaceAll(text, "\n", rapid.SampledFrom([]string{"\n", "\r\n", "\r"}).Draw(t, "line end"))
	order := unicode.BigEndian
	switch rapid.SampledFrom([]string{"UTF-8", "UTF-8 with a mark", "UTF-16LE", "UTF-16BE"}).Draw(t, "encoding") {
	case "UTF-8":
		return text
	case "UTF-8 with a mark":
		return "\ufeff" + text
	case "UTF-16LE":
		order = unicode.LittleEndian
	}
	encoded, err := unicode.UTF16(order, unicode.UseBOM).NewEncoder().String(text)
	if err != nil {
		t.Fatal(err)
	}
	return encoded
}

// Pasted returns text with other blanks in place of its spaces, and at both ends of its lines.
func Pasted(t *rapid.T, text string) string {
	space := rapid.SampledFrom([]string{" ", "\t", "\u00a0", "\u2009", "\u202f", "\u3000", " \u200b"})
	margin := rapid.OneOf(rapid.SampledFrom([]string{"", "\u200b", "\u200e"}), space)
	var pasted strings.Builder
	for line := range strings.Lines(text) {
		pasted.WriteString(margin.Draw(t, "indentation"))
		for i, word := range strings.Split(strings.TrimSuffix(line, "\n"), " ") {
			if i > 0 {
				pasted.WriteString(space.Draw(t, "space"))
			}
			pasted.WriteString(word)
		}
		pasted.WriteString(margin.Draw(t, "trailing blank") + "\n")
	}
	return pasted.String()
}
