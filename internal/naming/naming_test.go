package naming

import (
	"slices"
	"strings"
	"testing"
	"unicode/utf8"
)

func TestCheck_AcceptsTheNamesThatSitesHave(t *testing.T) {
	for kind, list := range map[Kind][]string{
		Account:   {"lab", "TG-ABC123", "e1:2/x", "größe", "视觉", "می\u200cشود"},
		User:      {"o'brien", `AD\ann`, "ann@example.org", "host$"},
		Group:     {"Domain Users"},
		Partition: {"gpu+", "phys:short"},
	} {
		for _, name := range list {
			if err := Check(kind, name); err != nil {
				t.Error(err)
			}
		}
	}
}

func TestCheck_NamesTheCause(t *testing.T) {
	for name, want := range map[string]string{
		"": "empty", `"x`: `'"'`, `a"b`: `'"'`, "a|b": "'|'", "a,b": "','", "a b": "' '", "a\tb": `'\t'`, "'a": "quotation mark", "-a": "sign", "../a": "paths",
		"bad\xff": "0xFF", "‘carol’": "U+2018", "a\u00a0": "NO-BREAK SPACE", "a\u200bb": "ZERO WIDTH SPACE", "a–b": "EN DASH", "a，b": "FULLWIDTH COMMA",
		"a\r": "carriage return", strings.Repeat("a", MaxBytes+1): "longer",
	} {
		if err := Check(Account, name); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40q: got %v, want %s", name, err, want)
		}
	}
}

// FuzzCheck checks that a valid name survives a list and a line of a report.
func FuzzCheck(f *testing.F) {
	f.Add("lab")
	f.Add("Domain Users")
	f.Fuzz(func(t *testing.T, name string) {
		for _, kind := range []Kind{Account, Group, Partition} {
			if Check(kind, name) == nil && (!slices.Equal(Split(name), []string{name}) || !utf8.ValidString(name) || strings.ContainsAny(name, "|\"\r\n\x00")) {
				t.Errorf("%q is accepted as %s", name, kind)
			}
		}
	})
}
