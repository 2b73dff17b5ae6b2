package steps

import (
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"muster/cmd/slurm/cli"
	"muster/internal/textfile/textfiletest"
)

func TestMultiProg_DoesNotDependOnHowTheFileWasSaved(t *testing.T) {
	path := filepath.Join(t.TempDir(), "conf")
	want := map[int][]string{2: {"0-1", "echo", "a", "b"}, 5: {"*", "echo", "–c\u00a0d"}}
	textfiletest.Check(t, func(t *rapid.T) {
		text := textfiletest.Pasted(t, "\n0–1 echo a \\\nb\n\n* echo ‘–c\u00a0d’\n")
		if err := os.WriteFile(path, []byte(textfiletest.Saved(t, text)), 0o600); err != nil {
			t.Fatal(err)
		}
		lines, err := readMultiProgLines(path)
		got := map[int][]string{}
		for i, line := range lines {
			if line != "" {
				got[i+1] = cli.SplitWords(line)
			}
		}
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("got %v, %v", got, err)
		}
	})
	if _, err := readMultiProgLines("/dev/zero"); err == nil || !strings.Contains(err.Error(), "limit of 16 MiB") {
		t.Errorf("got %v", err)
	}
}

// FuzzMultiProg checks that no file makes the parser panic.
func FuzzMultiProg(f *testing.F) {
	f.Add("0,2-3 a 'b c' \\\n d\n* e")
	f.Fuzz(func(t *testing.T, text string) {
		lines := splitMultiProg(text)
		countNamedTasks(lines)
		for _, line := range lines {
			if words := cli.SplitWords(line); len(words) > 0 {
				parseRanks(words[0], 8, map[uint32]bool{})
			}
		}
	})
}
