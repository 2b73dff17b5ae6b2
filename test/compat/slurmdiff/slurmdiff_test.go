package slurmdiff

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"muster/test/framework/cluster"
)

const (
	recordingFile = "testdata/slurm26.json.gz"
	openFile      = "testdata/open.txt"

	listingFile     = "testdata/listings26.json.gz"
	listingOpenFile = "testdata/listings-open.txt"

	changeFile     = "testdata/changes26.json.gz"
	changeOpenFile = "testdata/changes-open.txt"
)

// newScratchDir creates a directory that the test user can write to. It is kept if the test fails.
func newScratchDir(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "slurmdiff-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if !t.Failed() {
			os.RemoveAll(dir)
		}
	})
	for _, d := range []string{dir, filepath.Join(dir, "sub")} {
		if err := os.MkdirAll(d, 0o777); err != nil {
			t.Fatal(err)
		}
		if err := os.Chmod(d, 0o777); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// runSubmitCases runs sbatch cases on c. Cases whose jobs execute must come last.
func runSubmitCases(t *testing.T, c *Cluster, cases []Case) []Answer {
	t.Helper()
	if err := c.Prepare(); err != nil {
		t.Fatal(err)
	}
	first := len(cases)
	for i, cs := range cases {
		if cs.Runs {
			first = i
			break
		}
	}
	answers, err := c.RunSubmits(cases[:first], 3)
	if err != nil {
		t.Fatal(err)
	}
	more, err := c.RunJobs(cases[first:])
	if err != nil {
		t.Fatal(err)
	}
	return append(answers, more...)
}

// startMuster starts a Muster cluster with the same layout as the recorded Slurm cluster.
func startMuster(t *testing.T) *Cluster {
	t.Helper()
	layout, err := os.ReadFile("../conformance/cluster.toml")
	if err != nil {
		t.Fatal(err)
	}
	return startMusterWith(t, strings.Replace(string(layout), `name = "conformance"`, `name = "conform"`, 1))
}

// startMusterWith starts a Muster cluster from the text of a cluster.toml and further flags for
// "muster dev up".
func startMusterWith(t *testing.T, layout string, flags ...string) *Cluster {
	t.Helper()
	if os.Getuid() != 0 {
		t.Skip("requires root to submit jobs as the user in the recording")
	}
	file := filepath.Join(t.TempDir(), "cluster.toml")
	if err := os.WriteFile(file, []byte(layout), 0o644); err != nil {
		t.Fatal(err)
	}
	up := cluster.Up(t, append([]string{"--defaults", "slurm", "--conf", file}, flags...)...)
	dir := newScratchDir(t)
	bin := filepath.Join(dir, "bin") // a copy that the test user can access
	if out, err := exec.Command("cp", "-a", up.Bin, bin).CombinedOutput(); err != nil {
		t.Fatalf("copy commands: %v\n%s", err, out)
	}
	c := &Cluster{Bin: bin, Env: []string{"MUSTER_SOCKET=" + up.Socket()}, Dir: dir}
	for _, args := range []string{"add account phys bio", "add user " + userName + " account=phys", "add user bin account=bio"} {
		if out := c.AsRoot("sacctmgr", append([]string{"-i", "-Q"}, strings.Fields(args)...)...); out.Code != 0 {
			t.Fatalf("sacctmgr %s: %s", args, out.Stderr)
		}
	}
	return c
}

// TestGenerator_CasesAreRecorded checks that at least 90% of the cases generated from the
// current option table have a recorded answer.
func TestGenerator_CasesAreRecorded(t *testing.T) {
	recorded, err := ReadRecording(recordingFile)
	if err != nil {
		t.Fatal(err)
	}
	have := make(map[string]bool, len(recorded.Cases))
	for i := range recorded.Cases {
		have[recorded.Cases[i].Key()] = true
	}
	missing := 0
	cases := SubmitCases(recorded.Seed)
	for i := range cases {
		if !have[cases[i].Key()] {
			missing++
		}
	}
	t.Logf("seed %d: %d cases, %d of them not recorded", recorded.Seed, len(cases), missing)
	if len(cases) < 3000 || missing*10 > len(cases) {
		t.Errorf("%d of %d cases are not recorded; record Slurm again (see the package comment)", missing, len(cases))
	}
}

// TestSubmit compares Muster's answers to the sbatch cases with Slurm's. It runs a sample unless
// MUSTER_FULL is set.
func TestSubmit(t *testing.T) {
	t.Parallel()
	recorded, err := ReadRecording(recordingFile)
	if err != nil {
		t.Fatal(err)
	}
	step := 20
	if os.Getenv("MUSTER_FULL") != "" {
		step = 1
	}
	c := startMuster(t)
	cases, want := sampleCases(recorded, step)
	t.Logf("seed %d, %d of %d cases, answers of %s", recorded.Seed, len(cases), len(recorded.Cases), recorded.Version)
	compareAll(t, openFile, cases, want, runSubmitCases(t, c, cases))
}

// sampleCases returns every step-th case of r with its recorded answer.
func sampleCases(r *Recording, step int) (cases []Case, want []Answer) {
	for i := 0; i < len(r.Cases); i += step {
		cases = append(cases, r.Cases[i])
		want = append(want, r.Answer(i))
	}
	return cases, want
}

// compareAll fails the test for each difference between want and got that is neither known nor
// listed in openFile.
func compareAll(t *testing.T, openFile string, cases []Case, want, got []Answer) {
	t.Helper()
	open, err := ReadOpen(openFile)
	if err != nil {
		t.Fatal(err)
	}
	var found, all []Difference
	classifier := NewClassifier()
	known := 0
	ran := make(map[string]bool)
	seen := make(map[string]bool)
	for i := range cases {
		ran[cases[i].Key()] = true
		for _, d := range Compare(&cases[i], &want[i], &got[i]) {
			switch {
			case classifier.Reason(&d, &got[i]) != "":
				known++
				continue
			case !open[d.openKey()]:
				found = append(found, d)
			}
			all = append(all, d)
			seen[d.openKey()] = true
		}
	}
	t.Logf("%d cases; differences: %d known, %d open, %d new", len(cases), known, len(all)-len(found), len(found))
	if os.Getenv("SLURMDIFF_OPEN") != "" {
		if err := WriteOpen(openFile, all); err != nil {
			t.Fatal(err)
		}
		reportDifferences(t, all)
		return
	}
	reportDifferences(t, found)
	if os.Getenv("MUSTER_FULL") != "" {
		for _, pattern := range classifier.Unused(cases) {
			t.Logf("known difference never matched: %s", pattern)
		}
	}
	for openKey := range open {
		if _, key, _ := strings.Cut(openKey, "\t"); ran[key] && !seen[openKey] {
			t.Logf("difference no longer occurs, remove it from %s: %s", openFile, openKey)
		}
	}
}

// reportDifferences fails the test with a summary and the first 20 differences, if there are any.
// If SLURMDIFF_REPORT is set, it writes all of them to that file.
func reportDifferences(t *testing.T, found []Difference) {
	t.Helper()
	if len(found) == 0 {
		return
	}
	t.Errorf("differences by location:\n%s", Summary(found))
	if name := os.Getenv("SLURMDIFF_REPORT"); name != "" {
		var b strings.Builder
		for _, d := range found {
			fmt.Fprintln(&b, d.String())
		}
		if err := os.WriteFile(name, []byte(b.String()), 0o644); err != nil {
			t.Error(err)
		}
	}
	for i := range min(len(found), 20) {
		t.Error(found[i].String())
	}
}

// runListingCases fills the queue, runs the listing cases and clears the queue again.
func runListingCases(t *testing.T, c *Cluster, cases []Case) []Answer {
	t.Helper()
	defer c.ClearQueue()
	if err := c.PrepareQueue(); err != nil {
		t.Fatal(err)
	}
	return c.RunListings(cases)
}

// TestListings compares the output of the listing commands with Slurm's.
func TestListings(t *testing.T) {
	t.Parallel()
	recorded, err := ReadRecording(listingFile)
	if err != nil {
		t.Fatal(err)
	}
	step := 10
	if os.Getenv("MUSTER_FULL") != "" {
		step = 1
	}
	cases, want := sampleCases(recorded, step)
	compareAll(t, listingOpenFile, cases, want, runListingCases(t, startMuster(t), cases))
}

// TestChanges compares the output of commands that modify state, and the resulting state, with
// Slurm's.
func TestChanges(t *testing.T) {
	t.Parallel()
	recorded, err := ReadRecording(changeFile)
	if err != nil {
		t.Fatal(err)
	}
	step := 10
	if os.Getenv("MUSTER_FULL") != "" {
		step = 1
	}
	if only := os.Getenv("SLURMDIFF_FAMILY"); only != "" {
		recorded = recorded.filterFamilies(strings.Split(only, ","))
	}
	cases, want := sampleCases(recorded, step)
	got, err := startMuster(t).RunChanges(cases)
	if err != nil {
		t.Fatal(err)
	}
	compareAll(t, changeOpenFile, cases, want, got)
}
