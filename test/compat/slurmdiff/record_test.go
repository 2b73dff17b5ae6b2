//go:build record

package slurmdiff

import (
	"os"
	"slices"
	"strings"
	"testing"
)

// slurmCluster returns the Slurm cluster to record, whose commands are in $SLURMDIFF_PEER.
func slurmCluster(t *testing.T) *Cluster {
	t.Helper()
	bin := os.Getenv("SLURMDIFF_PEER")
	if bin == "" {
		t.Fatal("set SLURMDIFF_PEER to the directory that contains Slurm's commands")
	}
	return &Cluster{Bin: bin, Env: []string{"SLURM_CONF=" + os.Getenv("SLURM_CONF")}, Dir: newScratchDir(t)}
}

// TestRecordSubmit records the answers of a Slurm 26.05 cluster to the sbatch cases.
func TestRecordSubmit(t *testing.T) {
	c := slurmCluster(t)
	cases := SubmitCases(DefaultSeed)
	t.Logf("seed %d, %d cases", DefaultSeed, len(cases))
	version := strings.TrimSpace(c.runAsUser("sbatch", []string{"--version"}, nil).Stdout)
	if err := NewRecording(version, DefaultSeed, cases, runSubmitCases(t, c, cases)).Write(recordingFile); err != nil {
		t.Fatal(err)
	}
}

// TestRecordListings records the answers to the listing cases. It needs a Slurm 26.05 cluster with
// an empty queue.
func TestRecordListings(t *testing.T) {
	c := slurmCluster(t)
	cases := ListingCases()
	if err := NewRecording("", 0, cases, runListingCases(t, c, cases)).Write(listingFile); err != nil {
		t.Fatal(err)
	}
}

// TestRecordChanges records the answers to the change cases. It needs a Slurm 26.05 cluster with
// an empty queue. If SLURMDIFF_FAMILY holds a comma-separated list of families, the answers of all
// others are kept.
func TestRecordChanges(t *testing.T) {
	c := slurmCluster(t)
	recording, err := ReadRecording(changeFile)
	if err != nil {
		recording = new(Recording) // nothing recorded yet
	}
	only := os.Getenv("SLURMDIFF_FAMILY")
	for _, f := range families() {
		if only != "" && !slices.Contains(strings.Split(only, ","), f.name) {
			continue
		}
		cases := f.cases()
		answers, err := c.RunChanges(cases)
		if err != nil {
			t.Fatal(err)
		}
		for i := range recording.Cases {
			if recording.Cases[i].Family != f.name {
				cases = append(cases, recording.Cases[i])
				answers = append(answers, recording.Answer(i))
			}
		}
		recording = NewRecording("", 0, cases, answers)
		if err := recording.Write(changeFile); err != nil {
			t.Fatal(err)
		}
	}
}

// TestRecordScenarios writes Slurm's answers into the scenario file, for the scenarios whose title
// contains $SLURMDIFF_SCENARIO. It needs a Slurm 26.05 cluster with an empty queue.
func TestRecordScenarios(t *testing.T) {
	c := slurmCluster(t)
	all, err := readScenarios(scenarioFile)
	if err != nil {
		t.Fatal(err)
	}
	var out []string
	for _, s := range all {
		if !strings.Contains(s.title, os.Getenv("SLURMDIFF_SCENARIO")) {
			out = append(out, s.format())
			continue
		}
		got, err := c.runScenario(s)
		if err != nil {
			t.Fatalf("%s: %v", s.title, err)
		}
		out = append(out, got.format())
	}
	if err := os.WriteFile(scenarioFile, []byte(strings.Join(out, "\n")), 0o644); err != nil {
		t.Fatal(err)
	}
}

// TestRecordProbes records the answers to the probes that are new, have changed, or match
// $SLURMDIFF_PROBE. Select one suite with -run, because each needs its own Slurm configuration.
func TestRecordProbes(t *testing.T) {
	filter := probeFilter(t)
	for _, s := range probeSuites() {
		t.Run(s.name, func(t *testing.T) {
			recorded, err := recordedProbes(&s)
			if err != nil {
				recorded = make(map[string]Answer) // nothing recorded yet
			}
			var stale []Case
			for _, probe := range s.probes {
				_, ok := recorded[probeIdentity(&probe)]
				if !ok || filter != nil && filter.MatchString(probe.Command) {
					stale = append(stale, probe)
				}
			}
			fresh, err := slurmCluster(t).runProbes(stale, s.workers)
			if err != nil {
				t.Fatal(err)
			}
			for i, a := range fresh {
				t.Logf("%s: exit code %d, stdout %q, stderr %q, %q", stale[i].Key(), a.Code, a.Stdout, a.Stderr, a.Record)
				if a.Code != 0 {
					t.Errorf("%s failed on Slurm and is not recorded", stale[i].Key())
					continue
				}
				recorded[probeIdentity(&stale[i])] = a
			}
			var probes []Case
			var answers []Answer
			for _, probe := range s.probes {
				if a, ok := recorded[probeIdentity(&probe)]; ok {
					probes = append(probes, probe)
					answers = append(answers, a)
				}
			}
			if err := NewRecording("", 0, probes, answers).Write(s.recordingFile()); err != nil {
				t.Fatal(err)
			}
		})
	}
}
