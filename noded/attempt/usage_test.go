package attempt

import (
	"testing"

	"muster/noded/attempt/launch"
	"muster/noded/host/cgroup"
	"muster/noded/host/procs"
)

func TestBatchUsage_ExcludesSteps(t *testing.T) {
	type cpu struct{ user, system uint64 }
	scanned := &procs.Tracker{} // unlike a job's cgroups, it cannot tell steps apart
	for name, x := range map[string]struct {
		tracker                  launch.Tracker
		all, script, steps, want cpu // all is the tracker's total
	}{
		"no samples":             {script: cpu{5, 3}, want: cpu{5, 3}},
		"no steps":               {all: cpu{50, 30}, script: cpu{5, 3}, want: cpu{50, 30}},
		"cgroups":                {all: cpu{50, 30}, script: cpu{5, 3}, steps: cpu{40, 20}, want: cpu{50, 30}},
		"steps":                  {tracker: scanned, all: cpu{50, 30}, script: cpu{5, 3}, steps: cpu{40, 20}, want: cpu{10, 10}},
		"steps exceed the total": {tracker: scanned, all: cpu{50, 30}, script: cpu{5, 3}, steps: cpu{60, 28}, want: cpu{5, 3}},
	} {
		o := &outcome{}
		o.usage.UserUs = x.script.user
		o.usage.SystemUs = x.script.system
		o.steps.UserUs = x.steps.user
		o.steps.SystemUs = x.steps.system
		u := (&runner{tracker: x.tracker}).batchUsage(o, cgroup.Stats{UserUS: x.all.user, SystemUS: x.all.system})
		if got := (cpu{u.UserUs, u.SystemUs}); got != x.want {
			t.Errorf("%s: %v, want %v", name, got, x.want)
		}
	}
}
