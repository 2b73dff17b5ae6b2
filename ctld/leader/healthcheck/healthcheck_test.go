package healthcheck

import (
	"slices"
	"strings"
	"testing"

	"muster/conf/settings"
	"muster/job"
	"muster/partition"
	"muster/state"
)

func TestMatchesState(t *testing.T) {
	nodes := []struct {
		name  string
		state partition.NodeState
		flags partition.NodeFlag
		use   *state.NodeUse
	}{
		{"idle", partition.NodeUp, 0, nil},
		{"drained", partition.NodeUp, partition.NodeDrain, nil},
		{"mixed", partition.NodeUp, 0, &state.NodeUse{CPUs: 1}},
		{"allocated", partition.NodeUp, 0, &state.NodeUse{CPUs: 4}},
		{"down", partition.NodeDown, 0, nil},
		{"rebooting", partition.NodeDown, partition.NodeRebootIssued, nil},
	}
	for states, want := range map[settings.HealthCheckStates][]string{
		settings.HealthCheckAny:                              {"idle", "drained", "mixed", "allocated", "down"},
		settings.HealthCheckIdle | settings.HealthCheckCycle: {"idle", "drained"},
		settings.HealthCheckNondrainedIdle:                   {"idle"},
		settings.HealthCheckMixed:                            {"mixed"},
		settings.HealthCheckAlloc | settings.HealthCheckIdle: {"idle", "drained", "allocated"},
	} {
		var got []string
		for _, n := range nodes {
			node := &partition.Node{State: n.state, Flags: n.flags, Declared: partition.Hardware{CPUs: 4}}
			if matchesState(states, node, n.use) {
				got = append(got, n.name)
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s selects %v, want %v", states.Names(), got, want)
		}
	}
}

// Every node runs once per interval: all in the same second, or spread out with CYCLE.
func TestIsDue(t *testing.T) {
	const nodes = 100
	for _, tt := range []struct {
		states                settings.HealthCheckStates
		wantRuns, wantMaxRuns int
	}{
		{settings.HealthCheckAny, nodes, nodes},
		{settings.HealthCheckAny | settings.HealthCheckCycle, nodes, nodes/10 + 2},
		{settings.HealthCheckStartOnly, 0, 0},
		{settings.HealthCheckRebootOnly, 0, 0},
	} {
		t.Run(strings.Join(tt.states.Names(), ","), func(t *testing.T) {
			config := &settings.HealthCheck{Program: "/check", Interval: 10, States: tt.states}
			total := 0
			for second := range job.Time(10) {
				runs := 0
				now := 1_700_000_000_123 + second*1000
				for id := range job.NodeID(nodes) {
					if isDue(config, id+1, now-1000, now) {
						runs++
					}
				}
				if runs > tt.wantMaxRuns {
					t.Errorf("%d runs in second %d, want at most %d", runs, second, tt.wantMaxRuns)
				}
				total += runs
			}
			if total != tt.wantRuns {
				t.Errorf("%d runs in one interval, want %d", total, tt.wantRuns)
			}
		})
	}
}
