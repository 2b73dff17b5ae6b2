package slurmdiff

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
)

// recordedProbes returns the answers in the suite's recording, keyed by probeIdentity.
func recordedProbes(s *probeSuite) (map[string]Answer, error) {
	recording, err := ReadRecording(s.recordingFile())
	if err != nil {
		return nil, err
	}
	answers := make(map[string]Answer)
	for i := range recording.Cases {
		answers[probeIdentity(&recording.Cases[i])] = recording.Answer(i)
	}
	return answers, nil
}

// probeIdentity includes the script, so that a changed probe has to be recorded again.
func probeIdentity(probe *Case) string { return probe.Key() + "\n" + probe.Script }

// probeFilter returns the pattern in $SLURMDIFF_PROBE, or nil if it is not set.
func probeFilter(t *testing.T) *regexp.Regexp {
	t.Helper()
	pattern := os.Getenv("SLURMDIFF_PROBE")
	if pattern == "" {
		return nil
	}
	filter, err := regexp.Compile(pattern)
	if err != nil {
		t.Fatalf("SLURMDIFF_PROBE: %v", err)
	}
	return filter
}

// TestProbes compares the observations of each probe suite with Slurm's. It runs the probes whose
// name matches $SLURMDIFF_PROBE, all of them if MUSTER_FULL is set, and otherwise a sample.
func TestProbes(t *testing.T) {
	t.Parallel()
	filter := probeFilter(t)
	for _, s := range probeSuites() {
		t.Run(s.name, func(t *testing.T) {
			recorded, err := recordedProbes(&s)
			if err != nil {
				t.Fatal(err)
			}
			var probes []Case
			var want []Answer
			for i, probe := range s.probes {
				answer, ok := recorded[probeIdentity(&probe)]
				if !ok {
					t.Fatalf("%s is not recorded; record Slurm again (see the package comment)", probe.Key())
				}
				isQuick := i%max(s.sample, 1) == 0 && (s.quick == nil || s.quick.MatchString(probe.Command))
				selected := os.Getenv("MUSTER_FULL") != "" || isQuick
				if filter != nil {
					selected = filter.MatchString(probe.Command)
				}
				if selected {
					probes = append(probes, probe)
					want = append(want, answer)
				}
			}
			layout, err := os.ReadFile("testdata/" + s.name + ".toml")
			if os.IsNotExist(err) {
				layout, err = os.ReadFile("testdata/cgroups.toml")
			}
			if err != nil {
				t.Fatal(err)
			}
			if s.layout != "" {
				layout = []byte(s.layout)
			}
			testdata, err := filepath.Abs("testdata")
			if err != nil {
				t.Fatal(err)
			}
			layout = bytes.ReplaceAll(layout, []byte("TESTDATA"), []byte(testdata))
			got, err := startMusterWith(t, string(layout), "--controllers", "1").runProbes(probes, s.workers)
			if err != nil {
				t.Fatal(err)
			}
			// generalDifferences has this one too, for the compatibility page.
			warnings := knownDifference{where: "stderr", extraLines: `: warning: --\S+ has no effect here: `}
			reportDifferences(t, unknownDifferences(append(s.known, warnings), probes, want, got))
		})
	}
}

// unknownDifferences returns the differences between want and got that no entry of known matches.
func unknownDifferences(known []knownDifference, probes []Case, want, got []Answer) []Difference {
	var out []Difference
	for i := range probes {
		for _, d := range Compare(&probes[i], &want[i], &got[i]) {
			if !slices.ContainsFunc(known, func(k knownDifference) bool { return k.matches(&d) }) {
				out = append(out, d)
			}
		}
	}
	return out
}
