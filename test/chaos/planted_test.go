//go:build full

package chaos

import (
	"os"
	"os/exec"
	"slices"
	"testing"
)

// faulty builds programs with the tag faults, or takes those in CHAOS_FAULTY_BIN.
func faulty(t *testing.T) string {
	t.Helper()
	if dir := os.Getenv("CHAOS_FAULTY_BIN"); dir != "" {
		return dir
	}
	dir := t.TempDir()
	cmd := exec.Command("make", "-s", "-C", "../..", "build", "GO=go", "BIN="+dir, "TAGS=netgo,osusergo,faults")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("make build: %v\n%s", err, out)
	}
	return dir
}

// A node that does not freeze what it must is found out.
func TestLeasesFindPlantedFaults(t *testing.T) {
	t.Setenv("MUSTER_BIN", faulty(t))
	t.Setenv("FAULTS", "no-freeze")
	rounds, _, err := newFenced(t, uint64(number(t, "CHAOS_SEED", 1))).campaign(100)
	if err == nil {
		t.Fatal("nothing was noticed in 100 rounds")
	}
	t.Logf("found in round %d: %v", rounds, err)
}

// The attack finds what is wrong with programs that do wrong.
func TestNetworkFindsPlantedFaults(t *testing.T) {
	bin := faulty(t)
	for _, fault := range []string{"early-reply", "no-requests", "stale-read", "drop-report", "start-twice", "unsorted"} {
		t.Run(fault, func(t *testing.T) {
			t.Setenv("MUSTER_BIN", bin)
			t.Setenv("FAULTS", fault)
			n := newNetwork(t, uint64(number(t, "CHAOS_SEED", 1)))
			if fault == "stale-read" { // it shows only in a race when a leader wakes, which the usual mix can miss
				n.kinds = slices.Repeat([]int{stoppedLeader, slowLinks}, 100)
			}
			i, err := n.campaign(100)
			if err == nil || err.Error() == errUndecided.Error() {
				t.Fatalf("%s: nothing was noticed in %d rounds: %v", fault, i, err)
			}
			t.Logf("found by round %d: %v", i, err)
		})
	}
}

// A planted fault must be found, or the harness proves nothing.
func TestPowerLossFindsPlantedFaults(t *testing.T) {
	bin := faulty(t)
	for _, fault := range []string{"bolt-no-sync", "no-dir-sync", "tail-no-sync"} {
		t.Run(fault, func(t *testing.T) {
			t.Setenv("MUSTER_BIN", bin)
			t.Setenv("FAULTS", fault)
			r := newRig(t, uint64(number(t, "CHAOS_SEED", 1)))
			i, err := r.campaign(20)
			if err == nil {
				t.Fatalf("%s: nothing was lost in 20 rounds", fault)
			}
			t.Logf("found in round %d: %v", i, err)
		})
	}
}
