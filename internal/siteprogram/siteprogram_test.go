package siteprogram

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// Users control the output of the copy program, for example with --stage-out to /dev/stdout.
func TestRun_BoundsOutput(t *testing.T) {
	err := Run(t.Context(), time.Minute, []string{"sh", "-c", "seq 100000; false"}, func(*exec.Cmd) {})
	if err == nil || len(err.Error()) > 2*maxOutput {
		t.Errorf("got %.100v, want an error with only the tail of the output", err)
	}
}

func TestExpand(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"1", "B", "a", ".a.swp"} {
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	for patterns, want := range map[string]string{"*": "a B 1", "1 [!1]": "1 a B", ".*": ".a.swp", "a x*": "", "x": ""} {
		programs, err := Expand(strings.Fields(dir + "/" + strings.ReplaceAll(patterns, " ", " "+dir+"/")))
		got := strings.ReplaceAll(strings.Join(programs, " "), dir+"/", "")
		if got != want || (err != nil) != (want == "") {
			t.Errorf("%s: got %q, %v, want %q", patterns, got, err, want)
		}
	}
}
