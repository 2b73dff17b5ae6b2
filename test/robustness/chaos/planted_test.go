//go:build full

package chaos

import (
	"os/exec"
	"slices"
	"strings"
	"testing"

	"muster/test/framework/checkout"
)

// buildFaultyBinaries returns a directory of binaries built with the "faults" tag.
func buildFaultyBinaries(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	cmd := exec.Command("make", "-s", "-C", checkout.Root(t), "build", "GO=go", "BIN="+dir, "TAGS=faults")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("make build: %v\n%s", err, out)
	}
	return dir
}

// TestLeases_DetectsPlantedFault checks that the lease test catches a node that fails to freeze
// its jobs.
func TestLeases_DetectsPlantedFault(t *testing.T) {
	t.Setenv("MUSTER_BIN", buildFaultyBinaries(t))
	t.Setenv("FAULTS", "no-freeze")
	rounds, _, err := newFencedCluster(t, uint64(envInt(t, "CHAOS_SEED", 1))).runRounds(100)
	if err == nil {
		t.Fatal("planted fault not detected in 100 rounds")
	}
	t.Logf("detected in round %d: %v", rounds, err)
}

// TestRecovery_DetectsPlantedFaults checks that the recovery test catches a leader that does not wait
// for a lease, and a node that does not enforce it.
func TestRecovery_DetectsPlantedFaults(t *testing.T) {
	bin := buildFaultyBinaries(t)
	for _, fault := range []string{"skip-fence", "no-freeze"} {
		t.Run(fault, func(t *testing.T) {
			t.Setenv("MUSTER_BIN", bin)
			t.Setenv("FAULTS", fault)
			rounds, _, err := newRecoveryCluster(t, uint64(envInt(t, "CHAOS_SEED", 1))).runRounds(100)
			if err == nil || !strings.Contains(err.Error(), "kept running") {
				t.Fatalf("no overlap detected in %d rounds: %v", rounds, err)
			}
			t.Logf("detected in round %d: %v", rounds, err)
		})
	}
}

// TestNetworkFaults_DetectsPlantedFaults checks that the network test catches each bug planted in
// the binaries.
func TestNetworkFaults_DetectsPlantedFaults(t *testing.T) {
	bin := buildFaultyBinaries(t)
	for _, fault := range []string{"early-reply", "no-requests", "stale-read", "drop-report", "start-twice", "unsorted"} {
		t.Run(fault, func(t *testing.T) {
			t.Setenv("MUSTER_BIN", bin)
			t.Setenv("FAULTS", fault)
			n := newNetworkRig(t, uint64(envInt(t, "CHAOS_SEED", 1)))
			// Shows only in a race when a leader resumes, which the usual mix of faults can miss.
			if fault == "stale-read" {
				n.nextFaults = slices.Repeat([]int{faultStopLeader, faultDelay}, 100)
			}
			i, err := n.runRounds(100)
			if err == nil || err.Error() == errCheckTimeout.Error() {
				t.Fatalf("%s: planted fault not detected in %d rounds: %v", fault, i, err)
			}
			t.Logf("detected by round %d: %v", i, err)
		})
	}
}

// TestPowerLoss_DetectsPlantedFaults checks that the power loss test catches each missing sync
// planted in the binaries. Otherwise its passing would prove nothing.
func TestPowerLoss_DetectsPlantedFaults(t *testing.T) {
	bin := buildFaultyBinaries(t)
	for _, fault := range []string{"bolt-no-sync", "no-dir-sync", "tail-no-sync"} {
		t.Run(fault, func(t *testing.T) {
			t.Setenv("MUSTER_BIN", bin)
			t.Setenv("FAULTS", fault)
			r := newRig(t, uint64(envInt(t, "CHAOS_SEED", 1)))
			i, err := r.runRounds(20)
			if err == nil {
				t.Fatalf("%s: planted fault not detected in 20 rounds", fault)
			}
			t.Logf("detected in round %d: %v", i, err)
		})
	}
}
