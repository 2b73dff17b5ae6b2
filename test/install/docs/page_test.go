package docs

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
)

// summarize renders the steps of a page, one per line. In the page, ~~~ fences the blocks.
func summarize(page string) string {
	steps, err := Parse([]byte(page))
	if err != nil {
		return "error: " + err.Error()
	}
	var lines []string
	for _, s := range steps {
		line := fmt.Sprintf("%d %s %s@%s%s %q", s.Line, s.Action, s.User, strings.Join(s.Hosts, ","), s.Path, s.Text)
		if s.Output != nil {
			line += fmt.Sprintf(" -> %q", s.Output)
		}
		if s.Fails {
			line += " fails"
		}
		lines = append(lines, line)
	}
	return strings.Join(lines, "\n")
}

func TestParse(t *testing.T) {
	for _, tc := range []struct{ name, page, want string }{
		{"prompts", "~~~console\nc[1-2]# a \\\n  b\nout\nalice@login1$ c\n~~~",
			`2 run root@c1,c2 "a \\\n  b" -> ["out"]` + "\n" + `5 run alice@login1 "c"`},
		{"only the last command fails", "<!-- test: fails -->\n~~~console\nc1# a\nc1# b\n~~~",
			`3 run root@c1 "a"` + "\n" + `4 run root@c1 "b" fails`},
		{"default prompt", "<!-- test: on alice@n1$ -->\n~~~sh\na\n~~~\n~~~console\n$ b\n~~~",
			`3 run alice@n1 "a\n"` + "\n" + `6 run alice@n1 "b"`},
		{"hidden commands", "<!-- test: run\nc1# a\nout\n-->", `1 run root@c1 "a" -> ["out"]`},
		{"in a list", "1. Do this:\n\n   <!-- test: append n1:/f -->\n   ~~~\n   text\n   ~~~", `5 append root@n1/f "text\n"`},
		{"skip", "<!-- test: skip needs a GPU -->\n~~~console\nc1# a\n~~~", `3 skip @ "needs a GPU"`},
		{"toml", "~~~toml\na = 1\n~~~", `2 check @ "a = 1\n"`},
		{"sh without a prompt", "~~~sh\na\n~~~", `2 unmarked @ "a\n"`},
		{"bare prompt", "~~~console\n$ a\n~~~", `2 unmarked @ "$ a\n"`},
		{"indented block", "Text.\n\n    a\n", `3 unmarked @ "a\n"`},
		{"skip without a reason", "<!-- test: skip -->\n~~~\na\n~~~", "error: line 1: skip needs a reason"},
		{"unknown directive", "<!-- test: maybe -->", `error: line 1: unknown directive "maybe"`},
		{"directive before text", "<!-- test: fails -->\n\nText.", "error: line 3: the preceding directive is not followed by a code block"},
		{"directive at the end", "<!-- test: fails -->", "error: the last directive is not followed by a code block"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			if got := summarize(tc.page); got != tc.want {
				t.Errorf("got:\n%s\nwant:\n%s", got, tc.want)
			}
		})
	}
}

func TestMatch(t *testing.T) {
	for _, tc := range []struct {
		shown, actual string
		want          bool
	}{
		{"a  b", " a b\n\n", true},
		{"job 1", "job 2\n", false},
		{"a", "a\nb\n", false},
		{"a", "", false},
		{"a ... d", "a b c d\n", true},
		{"a ...", "a\nb\n", false},
		{"...\nc", "a\nb\nc\n", true},
		{"at 2026-01-02T03:04:05 for 0:02", "at 2027-11-12T13:14:15 for 1:00:07\n", true},
		{"c1:6817", "c1:6818\n", false},
		{"index 5", "index 77\n", true},
	} {
		step := Step{Output: strings.Split(tc.shown, "\n"), Varies: []*regexp.Regexp{regexp.MustCompile(`index \d+`)}}
		if got := (Abbreviations{}).Match(step, tc.actual); got != tc.want {
			t.Errorf("Match(%q, %q) = %t, want %t", tc.shown, tc.actual, got, tc.want)
		}
	}
}

func TestAbbreviationsCarryOver(t *testing.T) {
	words := Abbreviations{}
	if !words.Match(Step{Output: []string{"join tok-a...", "join tok-b..."}}, "join first\njoin second\n") {
		t.Fatal("the output does not match")
	}
	if got, want := words.Expand("use tok-b... tok-a..."), "use second first"; got != want {
		t.Errorf("Expand = %q, want %q", got, want)
	}
}

func TestMergeTOML(t *testing.T) {
	file := "[policy]\na = 1\n[[node]]\nnames = 'n1'\ncpus = 1\n"
	fragment := "[policy]\nb = 2\n[[node]]\nnames = 'n1'\ncpus = 2\n[[node]]\nnames = 'n2'\n"
	merged, err := MergeTOML(file, fragment)
	if err != nil {
		t.Fatal(err)
	}
	want := `[[node]] cpus = 2 names = "n1" [[node]] names = "n2" [policy] a = 1 b = 2`
	if got := strings.Join(strings.Fields(merged), " "); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
