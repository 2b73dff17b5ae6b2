package transfer

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"muster/internal/provenance"
	"muster/internal/provenance/filemark"
	"muster/job"
)

// stageOutAs saves files as one of a submission's writers, and returns what the user is told.
func stageOutAs(t *testing.T, from *provenance.Submission, writer, destination string, files map[string]string) string {
	scratch := t.TempDir()
	writeTree(t, scratch+"/r", files)
	s := newStager(&Request{Node: writer, Scratch: scratch, Submission: from, Writer: writer, Staging: job.Staging{Out: []job.FileCopy{{From: "r", To: destination}}}})
	if err := s.stageOut(t.Context()); err != nil {
		t.Error(err)
	}
	return s.keeper.summary()
}

func TestStageOut_WritersAtOnceLoseNoResult(t *testing.T) {
	destination := writeTree(t, t.TempDir(), map[string]string{"metrics": "old", "same": "old"})
	var want []string
	var all sync.WaitGroup
	for i := range 12 {
		writer := fmt.Sprintf("n%02d", i)
		want = append(want, writer)
		all.Go(func() {
			stageOutAs(t, &provenance.Submission{Job: 1}, writer, destination, map[string]string{"metrics": writer, "same": "same"})
		})
	}
	all.Wait()
	var got []string
	names, _ := filepath.Glob(destination + "/*")
	for _, name := range names {
		if data, _ := os.ReadFile(name); string(data) != "old" || hasMarks(destination+"/same") {
			got = append(got, string(data))
		}
	}
	slices.Sort(got)
	if want = append(want, "same"); !slices.Equal(got, want) {
		t.Errorf("%q hold %q, want %q", names, got, want)
	}
}

// hasMarks reports whether a result's file system has extended attributes. Otherwise a file that has just been written
// is not known to be an older submission's.
func hasMarks(result string) bool {
	_, ok := filemark.Of(result)
	return ok
}

func TestStageOut_LastAttemptGetsTheName(t *testing.T) {
	destination := t.TempDir() + "/r"
	stageOutAs(t, &provenance.Submission{Job: 1}, "1.0.n1", destination, map[string]string{"model": "half", "latest": "-> a"})
	notice := stageOutAs(t, &provenance.Submission{Job: 1, IsRestart: true}, "1.1.n1", destination, map[string]string{"model": "full", "latest": "-> b"})
	earlier := "model.before-1.1.n1"
	if hasMarks(destination + "/model") {
		earlier = "model.1.0.n1"
	}
	wantTree(t, destination, map[string]string{"model": "full", earlier: "half", "latest": "-> b", "latest.before-1.1.n1": "-> a"})
	if notice == "" {
		t.Error("the user is not told")
	}
}
