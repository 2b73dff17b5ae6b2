package termfilter

import (
	"regexp"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"
)

func filter(text string, step int) string {
	var f Filter
	var out []byte
	for i := 0; i < len(text); i += step {
		out = f.Append(out, []byte(text[i:min(i+step, len(text))]))
	}
	return string(f.Finish(out))
}

var cases = []struct{ name, in, want string }{
	{"colors", "\x1b[1;38:5:9mé\x1b[0m\t█\n", "\x1b[1;38:5:9mé\x1b[0m\t█\n"},
	{"colors left on", "\x1b[8mx", "\x1b[8mx\x1b[0m"},
	{"nested bars", "\router\n\rinner\x1b[K\x1b[A\router\n\n", "\router\n\rinner\x1b[K\x1b[A\router\n\n"},
	{"above the output", "\x1b[Aa\n\x1b[9Ab\x1b[99B", "a\n\x1b[Ab\x1b[B"},
	{"cursor left above", "a\nb\n\x1b[2A", "a\nb\n\x1b[2A\n\n"},
	{"title and clipboard", "a\x1b]0;title\ab\x1b]52;c;eA==\x1b\\c", "abc"},
	{"link", "\x1b]8;;http://x\x1b\\text\x1b]8;;\x1b\\", "text"},
	{"queries", "\x1b[6n\x1b[c\x1b[21t\x1bP$qm\x1b\\\x1bZ\x05\x1b[?4m", ""},
	{"screen and modes", "\x1bc\x1b[2J\x1b[3J\x1b[H\x1b[?1049h\x1b[>4;2m\x1b(0\x0e\x1b[999999b\a", ""},
	{"C1 controls", "\u009b6n\u009d0;x\x9b", "6n0;x\ufffd"},
	{"sequence within a sequence", "\x1b\x1b[6n[6n\x1b[\x006n", "[6n6n"},
	{"unterminated string", "\x1b]0;x\nnext", "\nnext"},
	{"endless string", "\x1b_" + strings.Repeat("x", maxSequence), "xx"},
}

func TestFilter(t *testing.T) {
	for _, test := range cases {
		for _, step := range []int{1, 3, 1 << 20} {
			if got := filter(test.in, step); got != test.want {
				t.Errorf("%s, in steps of %d: got %q, want %q", test.name, step, got, test.want)
			}
		}
	}
	if got := Plain([]byte("\x1b[31ma\tb\x1b[A")); got != "a b" {
		t.Errorf("got the plain text %q", got)
	}
}

func FuzzFilter(f *testing.F) {
	for _, test := range cases {
		f.Add(test.in)
	}
	allowed := regexp.MustCompile("\x1b\\[[0-9;:]*[mA-GJK]|[\t\n\r\b]")
	f.Fuzz(func(t *testing.T, text string) {
		if rest := allowed.ReplaceAllString(filter(text, 7), ""); !utf8.ValidString(rest) || strings.ContainsFunc(rest, unicode.IsControl) {
			t.Errorf("%q leaves %q", text, rest)
		}
	})
}
