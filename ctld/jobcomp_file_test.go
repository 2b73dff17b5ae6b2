package ctld

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// readJobIDs returns the job IDs in a JSON lines file, in order. A malformed line yields -1.
func readJobIDs(t *testing.T, path string) (ids []int) {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		return nil
	}
	for line := range strings.Lines(string(b)) {
		var l struct {
			ID int `json:"job_id"`
		}
		if err := json.Unmarshal([]byte(line), &l); err != nil {
			l.ID = -1
		}
		ids = append(ids, l.ID)
	}
	return ids
}

// Each job is written to the completion file exactly once, across a restart, a rotation of the
// file and a truncated line.
func TestJobCompFile_WritesEachJobOnce(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 1)
	path := filepath.Join(tc.dir, "ended.jsonl")
	tc.appendConfig(fmt.Sprintf("[policy]\ncompletion_file = %q\n", path))
	tc.start("c1")
	tc.waitLeader()
	n1 := tc.connectNode("n1", "c1")
	n1.ackConfig(tc)
	mark := filepath.Join(tc.dir, "c1", "completions")
	tc.runJobs(n1, 1, 2)
	tc.waitFor("the file has two lines", func() bool { return len(readJobIDs(t, path)) == 2 })
	first := readJobIDs(t, path)

	if err := os.Rename(path, path+".1"); err != nil {
		t.Fatal(err)
	}
	tc.runJobs(n1, 3, 1)
	tc.waitFor("the rotated file has one line", func() bool { return len(readJobIDs(t, path)) == 1 })

	tc.stop("c1")
	// Simulate a crash in the middle of a line, before its position was saved.
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, text[:len(text)/2], 0o640); err != nil {
		t.Fatal(err)
	}
	var line struct{ Record uint64 }
	if err := json.Unmarshal(text, &line); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(mark, fmt.Appendln(nil, line.Record-1), 0o600); err != nil {
		t.Fatal(err)
	}
	tc.start("c1")
	tc.waitFor("the truncated line is rewritten", func() bool { return len(readJobIDs(t, path)) == 2 })
	if got, want := readJobIDs(t, path), []int{-1, first[1] + 1}; !slices.Equal(got, want) {
		t.Errorf("got job IDs %v, want %v", got, want)
	}
}
