package slurmdiff

import (
	"os"
	"strings"
	"testing"
)

const scenarioFile = "testdata/scenarios.txt"

// TestScenarios runs the scenarios whose title contains $SLURMDIFF_SCENARIO (by default all) and
// compares the answers with Slurm's.
func TestScenarios(t *testing.T) {
	t.Parallel()
	all, err := readScenarios(scenarioFile)
	if err != nil {
		t.Fatal(err)
	}
	c := startMuster(t)
	if err := c.advanceJobIDs(); err != nil {
		t.Fatal(err)
	}
	for _, want := range all {
		if !strings.Contains(want.title, os.Getenv("SLURMDIFF_SCENARIO")) {
			continue
		}
		got, err := c.runScenario(want)
		if err != nil {
			t.Errorf("%s: %v", want.title, err)
			continue
		}
		for i, l := range want.lines {
			if l.answer != got.lines[i].answer {
				t.Errorf("%s: %s\nSlurm:  %sMuster: %s", want.title, l.command, l.answer, got.lines[i].answer)
			}
		}
	}
}
