//go:build full

package pilot

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"testing"

	"muster/internal/faults"
	"muster/test/robustness/pilot/check"
)

var (
	on       = flag.String("on", "", "run TestPilot on this backend: site or dev")
	seed     = flag.Uint64("seed", 1, "seed of the plan")
	duration = flag.Duration("duration", 0, "time after which no round begins")
	only     = flag.String("only", "", "comma-separated names of table entries, to which their tables are restricted")
	saved    = flag.String("saved", "", "make TestPilot judge the run that is saved in this directory")
	planted  = flag.Bool("planted", false, "$MUSTER_BIN was built with the tag faults; run TestPilot_DetectsPlantedFaults")
)

var backends = map[string]func(t *testing.T, fault string) (Backend, Layout){"site": startSite, "dev": startDev}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func run(t *testing.T, backend, fault string, o Options) *Result {
	t.Helper()
	start := backends[backend]
	if start == nil {
		t.Fatalf("unknown backend %q; use site or dev", backend)
	}
	o.Logf = func(format string, args ...any) { fmt.Printf(format+"\n", args...) }
	o.Logf("seed %d, on %s", o.Seed, backend)
	b, layout := start(t, fault)
	if site, ok := b.(*siteBackend); ok && mustPlan(t, o.Seed, o.Only, true).upgrade() != nil {
		site.addSuccessor(t)
	}
	var err error
	o.Dir, err = os.MkdirTemp("", "muster-pilot-")
	must(t, err)
	result, err := Run(t.Context(), b, layout, o)
	must(t, err)
	return result
}

func TestPilot(t *testing.T) {
	if *on == "" && *saved == "" {
		t.Skip("run it with make pilot")
	}
	result := &Result{}
	t.Cleanup(func() { // after the logs of the hosts, which the backend prints for a failed test
		for _, f := range result.Failures {
			fmt.Print("\n", f.Report, "\n")
		}
		fmt.Print("\n", result.Table, "\n")
	})
	if *saved == "" {
		result = run(t, *on, "", Options{Seed: *seed, Duration: *duration, Only: *only})
	} else {
		verdict, err := JudgeSaved(*saved)
		must(t, err)
		result = verdict
	}
	if n := len(result.Failures); n > 0 {
		t.Errorf("%d unexpected failures", n)
	}
}

// Each planted fault must be reported as a failure, and not pass for an expected one.
func TestPilot_DetectsPlantedFaults(t *testing.T) {
	if !*planted {
		t.Skip("run it with make pilot-selftest")
	}
	for _, c := range []struct {
		fault, backend, only string
		want                 check.Symptom
	}{
		{faults.SkipCharge, "dev", "batch,steps,gpus,cpus,guaranteed,plain,succeeds,drain", check.ReportsDiffer},
		{faults.NoiseKills, "dev", "steps,gpus,guaranteed,plain,succeeds,throttling", check.NeedlessKill},
		{faults.SkipReadiness, "site", "batch,gpus,guaranteed,plain,succeeds,reboot", check.WrongState},
	} {
		t.Run(c.fault, func(t *testing.T) {
			result := run(t, c.backend, c.fault, Options{Seed: *seed, Only: c.only})
			i := slices.IndexFunc(result.Failures, func(f Failure) bool { return f.Violation.Symptom == c.want })
			if i < 0 {
				t.Fatalf("the checker did not report %q:\n%s", c.want.Name, result.Table)
			}
			t.Log("detected: " + result.Failures[i].Report)
		})
	}
}
