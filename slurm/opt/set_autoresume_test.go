package opt

import (
	"fmt"
	"strings"
	"testing"
)

func TestAutoResumeOptions(t *testing.T) {
	for line, want := range map[string]string{
		"--auto-resume=1":                                     `"restart-step" 2`,
		"--auto-resume=0":                                     `"" 1`,
		"--on-node-fail=restart-step":                         `"restart-step" 2`,
		"--auto-resume=yes":                                   "use 1 or 0",
		"--auto-resume=0 --on-node-fail=restart-step":         "contradicts",
		"--auto-resume=1 --on-node-fail=fail":                 "contradicts",
		"--auto-resume=1 --no-kill":                           "cannot be restarted",
		"--node-change-signal=USR1":                           "requires --on-node-fail=continue",
		"--on-node-fail=continue --node-change-signal=USR1":   `"continue" 1`,
		"--on-node-fail=continue --node-change-signal=B:USR1": "requires a batch script",
		"--on-node-fail=continue --node-change-signal=USR1@5": "invalid --node-change-signal",
	} {
		o := NewOptions(&Input{Program: Srun, Now: testNow(t), Dir: "/"})
		given, _, err := Getopt(strings.Fields(line), Flags(Srun), true)
		if err == nil {
			err = o.Apply(given, FromCommandLine)
		}
		if err == nil {
			err = o.Finish()
		}
		got := fmt.Sprintf("%q %d", o.Job.Recovery.OnNodeFail, o.Step.AutoResume)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, want) {
			t.Errorf("srun %s: got %s, want %s", line, got, want)
		}
	}
}
