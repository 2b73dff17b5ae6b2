package slurmdiff

import (
	"os"
	"strings"
	"testing"
)

const scenarioFile = "testdata/scenarios.txt"

// TestScenarios plays the scenarios, or those in whose title DIFFER_ABOUT is found, and
// compares the answers with Slurm's.
func TestScenarios(t *testing.T) {
	all, err := readScenarios(scenarioFile)
	if err != nil {
		t.Fatal(err)
	}
	c := ours(t)
	if err := c.useUpIDs(); err != nil {
		t.Fatal(err)
	}
	for _, want := range all {
		if !strings.Contains(want.about, os.Getenv("DIFFER_ABOUT")) {
			continue
		}
		got, err := c.play(want)
		if err != nil {
			t.Errorf("%s: %v", want.about, err)
			continue
		}
		for i, l := range want.lines {
			if l.answer != got.lines[i].answer {
				t.Errorf("%s: %s\nSlurm: %sours:  %s", want.about, l.command, l.answer, got.lines[i].answer)
			}
		}
	}
}
