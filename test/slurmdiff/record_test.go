//go:build record

package slurmdiff

import (
	"os"
	"slices"
	"strings"
	"testing"
)

// peer is the cluster that is recorded.
func peer(t *testing.T) *Cluster {
	t.Helper()
	bin := os.Getenv("DIFFER_PEER")
	if bin == "" {
		t.Fatal("DIFFER_PEER names no directory of Slurm's commands")
	}
	return &Cluster{Bin: bin, Env: []string{"SLURM_CONF=" + os.Getenv("SLURM_CONF")}, Dir: scratch(t)}
}

// TestRecord makes the recording anew, on a cluster of Slurm 26.05.
func TestRecord(t *testing.T) {
	c := peer(t)
	cases := Submits(DefaultSeed)
	t.Logf("seed %d, %d cases", DefaultSeed, len(cases))
	version := strings.TrimSpace(c.command("sbatch", []string{"--version"}, nil).Stdout)
	if err := NewRecording(version, DefaultSeed, cases, answer(t, c, cases)).Write(recordingFile); err != nil {
		t.Fatal(err)
	}
}

// TestRecordListings makes the recording of the listings anew, on a cluster of
// Slurm 26.05 with an empty queue.
func TestRecordListings(t *testing.T) {
	c := peer(t)
	cases := Listings()
	if err := NewRecording("", 0, cases, listAll(t, c, cases)).Write(listingFile); err != nil {
		t.Fatal(err)
	}
}

// TestRecordChanges makes the recording of the commands that change things anew,
// on a cluster of Slurm 26.05 with an empty queue. DIFFER_FAMILY names the
// families to record, with commas; the others stay as they are.
func TestRecordChanges(t *testing.T) {
	c := peer(t)
	kept, err := ReadRecording(changeFile)
	if err != nil {
		kept = new(Recording) // the first one
	}
	only := os.Getenv("DIFFER_FAMILY")
	for _, f := range families() {
		if only != "" && !slices.Contains(strings.Split(only, ","), f.name) {
			continue
		}
		cases := f.cases()
		answers, err := c.Change(cases)
		if err != nil {
			t.Fatal(err)
		}
		for i := range kept.Cases {
			if kept.Cases[i].Family != f.name {
				cases = append(cases, kept.Cases[i])
				answers = append(answers, kept.Answer(i))
			}
		}
		kept = NewRecording("", 0, cases, answers)
		if err := kept.Write(changeFile); err != nil {
			t.Fatal(err)
		}
	}
}

// TestRecordScenarios puts Slurm's answers into the file of scenarios, on a cluster
// of Slurm 26.05 with an empty queue: of those in whose title DIFFER_ABOUT is found.
func TestRecordScenarios(t *testing.T) {
	c := peer(t)
	all, err := readScenarios(scenarioFile)
	if err != nil {
		t.Fatal(err)
	}
	var out []string
	for _, s := range all {
		if !strings.Contains(s.about, os.Getenv("DIFFER_ABOUT")) {
			out = append(out, s.text())
			continue
		}
		got, err := c.play(s)
		if err != nil {
			t.Fatalf("%s: %v", s.about, err)
		}
		out = append(out, got.text())
	}
	if err := os.WriteFile(scenarioFile, []byte(strings.Join(out, "\n")), 0o644); err != nil {
		t.Fatal(err)
	}
}
