package tomltext

import (
	"strings"
	"testing"

	"github.com/BurntSushi/toml"
)

func TestPlain_ReplacesOnlySyntax(t *testing.T) {
	for text, want := range map[string]string{
		"\u200ba\u00a0=\u3000[“x”, ‘y’, „z“] # “c”": `a = ["x", 'y', "z"] # “c”`,
		"a = \"x”\nb = “y\"\nc = –1":                "a = \"x\"\nb = \"y\"\nc = -1",
		"a = “it’s\u00a0–”":                         "a = \"it’s\u00a0–\"",
		"a = “open\nb = 1":                          "a = “open\nb = 1",
	} {
		if got := Plain(text); got != want {
			t.Errorf("%q gives %q, want %q", text, got, want)
		}
	}
}

func TestCheckLimits(t *testing.T) {
	deep := strings.Repeat("[", 100)
	for text, want := range map[string]string{
		"a = " + deep:                                                                          "nested",
		"a = " + strings.Repeat("{a=", 100):                                                    "nested",
		"[" + strings.Repeat("a.", 100) + "a]":                                                 "nested",
		strings.Repeat(`"a".`, 100) + "a = 1":                                                  "nested",
		"a = [\n'''x'''', " + deep:                                                             "nested",
		"a = {b = 1,\n" + strings.Repeat("a.", 100):                                            "nested",
		"['" + strings.Repeat("a", 600) + "']":                                                 "longer",
		"a = [" + strings.Repeat("1,", maxItems) + "]":                                         "more keys",
		"a = '" + deep + "' # " + deep + "\nb = \"\"\"\n\\\"\"\"" + deep + "\"\"\"":            "",
		strings.Repeat("[[a.b]]\nc.d = [1.5, {e.f = 2.5, g = [0.5]}]\n", 1000):                 "",
		"a = [" + strings.Repeat("1.5, ", 1000) + "]\nb = '" + strings.Repeat("x", 1000) + "'": "",
	} {
		if _, err := CheckLimits(text); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%.40q: got %v, want %q", text, err, want)
		}
	}
}

// FuzzScan checks the scanner against the parser: valid TOML does not change, and no deep key escapes the limit.
func FuzzScan(f *testing.F) {
	f.Add("[a.b]\nc = {d = [\"“\\\"\", '''x\n'''']} # ‘")
	f.Add("a = “b”")
	f.Fuzz(func(t *testing.T, text string) {
		plain := Plain(text)
		if _, err := CheckLimits(text); err != nil || strings.HasPrefix(text, "\ufeff") {
			return
		}
		if _, err := toml.Decode(text, new(map[string]any)); err != nil {
			return
		}
		if plain != text {
			t.Errorf("valid TOML became %q", plain)
		}
		if _, err := CheckLimits(text + "\nz = " + strings.Repeat("[", maxDepth)); err == nil {
			t.Error("the text hides the nesting that follows it")
		}
	})
}
