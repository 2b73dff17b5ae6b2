package opt

import (
	"fmt"
	"strings"
	"testing"
)

func TestHangOptions(t *testing.T) {
	for line, want := range map[string]string{
		"--hang-timeout=5":                                   "300 1500 output",
		"--hang-timeout=0:05 --progress=notify":              "5 60 notify",
		"--hang-timeout=1m30s --startup-timeout=1d":          "90 86400 output",
		"--hang-timeout=1-0 --progress=file:a/%j":            "86400 432000 file:a/%j",
		"--hang-timeout=30s -o /dev/null -e log":             "30 150 output",
		"--hang-timeout=0":                                   "invalid --hang-timeout",
		"--hang-timeout=UNLIMITED":                           "invalid --hang-timeout",
		"--hang-timeout=1500ms":                              "invalid --hang-timeout",
		"--hang-timeout=-5s":                                 "invalid --hang-timeout",
		"--hang-timeout=5 --progress=gpu":                    "invalid --progress",
		"--hang-timeout=5 --progress=file:":                  "invalid --progress",
		"--progress=output":                                  "--progress requires --hang-timeout",
		"--startup-timeout=5":                                "--startup-timeout requires --hang-timeout",
		"--hang-timeout=5 --startup-timeout=4":               "must not be shorter",
		"--hang-timeout=5 -o /dev/null":                      "cannot watch output",
		"--hang-timeout=5 -o none":                           "cannot watch output",
		"--hang-timeout=5 -o /dev/null --progress=file:beat": "300 1500 file:beat",
	} {
		o := NewOptions(&Input{Program: Sbatch, Now: testNow(t), Dir: "/"})
		given, _, err := Getopt(strings.Fields(line), Flags(Sbatch), true)
		if err == nil {
			err = o.Apply(given, FromCommandLine)
		}
		if err == nil {
			err = o.Finish()
		}
		r := &o.Job.Recovery
		got := fmt.Sprint(r.HangTimeout, " ", r.StartupSeconds(), " ", r.ProgressString())
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, want) {
			t.Errorf("sbatch %s: got %q, want %q", line, got, want)
		}
	}
}
