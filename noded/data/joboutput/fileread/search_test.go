package fileread

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

// searchAll continues a search to the end of a file. If isHurried, each request reads only one block.
func searchAll(t testing.TB, content, text string, isHurried bool) (matches []Match) {
	deadline := time.Now().Add(time.Hour)
	if isHurried {
		deadline = time.Time{}
	}
	for offset, size := int64(0), int64(len(content)); offset < size; {
		got, err := search(strings.NewReader(content), size, Request{Offset: offset, Search: []byte(text)}, deadline)
		if err != nil || got.Offset <= offset || len(got.Matches) > maxMatches {
			t.Fatalf("from offset %d: %d matches up to %d, %v", offset, len(got.Matches), got.Offset, err)
		}
		matches = append(matches, got.Matches...)
		offset = got.Offset
	}
	return matches
}

func linesOf(matches []Match) (lines []string) {
	for _, m := range matches {
		lines = append(lines, string(m.Line))
	}
	return lines
}

const coloredLine = "\x1b[1;31mWARNING\x1b[0m: overflow at step \x1b[1m20550\x1b[0m\n"

func TestSearch_SeesTheDisplayedText(t *testing.T) {
	for _, test := range []struct {
		name, content, text string
		want                []string
	}{
		{"case", "an Error, an error\nfine\nERROR", "eRRor", []string{"an Error, an error", "ERROR"}},
		{"colors", coloredLine, "warning: overflow", []string{"WARNING: overflow at step 20550"}},
		{"not the escapes", coloredLine, "31m", nil},
		{"gcc", "\x1b[01m\x1b[Ka.c:1:\x1b[m\x1b[K \x1b[01;31m\x1b[Kerror: \x1b[m\x1b[Kbad\n", "1: error: bad", []string{"a.c:1: error: bad"}},
		{"link", "see \x1b]8;;http://x\x1b\\this\x1b]8;;\a page\n", "see this page", []string{"see this page"}},
		{"Windows", "one\r\ntwo\r\n", "one", []string{"one"}},
		{"progress bar", "\rloss  0%|  |\rloss 50%|█ |\rloss 99%|██|\n", "loss", []string{"loss 99%|██|"}},
		{"overwritten", "waiting\rdone\x1b[K\n", "ing", nil},
		{"partly overwritten", "éééé left\rabcd\n", "d left", []string{"abcd left"}},
		{"erased", "old text\x1b[2K\x1b[1Gnew\n", "e", []string{"new"}},
		{"backspaces", "step 1\b2\b3\n", "step", []string{"step 3"}},
		{"nested bars", "\router 0\n\rinner 0\x1b[A\n\rinner 1\x1b[A\router 1\n\n", "er", []string{"outer 1", "inner 1"}},
		{"erased below", "a1\na2\n\x1b[2F\x1b[Ja3\n", "a", []string{"a3"}},
		{"tab as spaces", "a\tb\n", "a       b", []string{"a       b"}},
		{"tab as such", "a\tb\n", "a\tb", []string{"a\tb"}},
		{"unfinished escape", "error\x1b[3", "error", []string{"error"}},
	} {
		if got := linesOf(searchAll(t, test.content, test.text, false)); !slices.Equal(got, test.want) {
			t.Errorf("%s: got %q, want %q", test.name, got, test.want)
		}
	}
}

func TestSearch_FindsATextAcrossEveryBoundary(t *testing.T) {
	for name, filler := range map[string]string{"short lines": "1234567\n", "one line": "12345678"} {
		for _, boundary := range []int{rowBytes, searchBlock} {
			for shift := range len(coloredLine) + 1 {
				content := strings.Repeat(filler, boundary/8)[shift:] + coloredLine + "end\n"
				for _, isHurried := range []bool{false, true} {
					got := searchAll(t, content, "WARNING: overflow at step 20550", isHurried)
					if len(got) != 1 || got[0].Offset < int64(boundary-shift-rowBytes) || got[0].Offset > int64(len(content)) {
						t.Fatalf("%s, %d bytes before %d, hurried %t: got %+v", name, shift, boundary, isHurried, got)
					}
				}
			}
		}
	}
}

func TestSearch_ContinuesWithoutLosingOrRepeatingMatches(t *testing.T) {
	var content strings.Builder
	var want []string
	for i := range 3*maxMatches + 1 { // a request may end between two nested bars
		fmt.Fprintf(&content, "\router bar\n\rinner bar\x1b[A\n\rinner bar %d\x1b[A\router bar %[1]d\n\nno bar\n", i)
		want = append(want, fmt.Sprint("outer bar ", i), fmt.Sprint("inner bar ", i), "no bar")
	}
	if got := linesOf(searchAll(t, content.String(), "bar", false)); !slices.Equal(got, want) {
		t.Errorf("got %d matches, want %d: %q", len(got), len(want), got)
	}
}

func TestSearch_FindsALongProgressBarOnceAtItsEnd(t *testing.T) {
	content := "first\n" + strings.Repeat("\rtraining  1%|█   |", searchBlock/4) + "\rtraining 99%|████|\n"
	for _, isHurried := range []bool{false, true} {
		got := searchAll(t, content, "training", isHurried)
		if len(got) != 1 || string(got[0].Line) != "training 99%|████|" || len(content)-int(got[0].Offset) > searchBlock {
			t.Errorf("hurried %t: got %q", isHurried, linesOf(got))
		}
	}
}

func TestSearch_ReachesTheEndOfAnyFile(t *testing.T) {
	pieces := []string{"a", "█", "\x80", "\xe2", "\r", "\n", "\b", "\t", "\x00", "\x1b", "\x1b]", "\x1b[A", "\x1b[99A", "\x1b[3B", "\x1b[9999C", "\x1b[2D", "\x1b[E",
		"\x1b[F", "\x1b[700G", "\x1b[K", "\x1b[1K", "\x1b[2K", "\x1b[J", strings.Repeat("ab", 400), strings.Repeat("█", 300), strings.Repeat("\x80", 900)}
	random := rand.New(rand.NewPCG(1, 2))
	for range 10 {
		var content strings.Builder
		for content.Len() < 3*searchBlock {
			content.WriteString(pieces[random.IntN(len(pieces))])
		}
		got := searchAll(t, content.String()+"\a"+strings.Repeat("\n", 2*screenRows)+"the end\n", "the end", true)
		searchAll(t, content.String(), "a", true) // fails unless each request gets further
		if len(got) != 1 {
			t.Errorf("got %q", linesOf(got))
		}
	}
}

func BenchmarkSearch(b *testing.B) {
	for name, line := range map[string]string{
		"plain":   "2027-01-08 12:00:00 INFO step 20550 loss 0.4512 lr 3.0e-4 tokens/s 181234 mfu 0.43\n",
		"colored": coloredLine,
		"bar":     "\rtraining:  45%|██████████████████                      | 450/1000 [01:10<01:25, 6.4it/s]",
	} {
		content := strings.Repeat(line, 32<<20/len(line))
		b.Run(name, func(b *testing.B) {
			b.SetBytes(int64(len(content)))
			for b.Loop() {
				searchAll(b, content, "out of memory", false)
			}
		})
	}
}
