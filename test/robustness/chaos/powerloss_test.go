package chaos

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"muster/test/framework/cluster"
	"muster/test/framework/faultfs"
)

// crashPoint selects when the power fails: during a change to a file whose path contains pathPart.
type crashPoint struct{ name, pathPart string }

func crashPoints() []crashPoint {
	return []crashPoint{
		{"append", "tail-"},
		{"raft.db write", "raft.db"},
		{"snapshot", "snapshots/"},
		{"ledger write", "ledger"},
		{"blob", "blobs/"},
		{"any change", ""},
	}
}

// faultWindow is how long to wait for a crash point that may never be reached, and how long a disk
// fault lasts.
const faultWindow = 3 * time.Second

// pickVictims returns the daemons that lose power together. In half of the rounds that includes
// all controllers, so that none can recover lost data from a peer.
func (r *rig) pickVictims() []string {
	some := [][]string{{"c1"}, {"c2"}, {"c3"}, {"c1", "c2"}, {"c2", "c3"}, {"c3", "c1"}, {"n1"}, {"n2"}}
	all := [][]string{{"c1", "c2", "c3"}, {"c2", "c3", "c1"}, {"c3", "c2", "c1", "n1", "n2"}}
	if r.rng.IntN(2) == 0 {
		some = all
	}
	return some[r.rng.IntN(len(some))]
}

// pickAdminActivity returns the administrative work to run during a round, which may be none, and
// a suffix that describes it for the log.
func (r *rig) pickAdminActivity() (activity func(context.Context), suffix string) {
	switch r.rng.IntN(4) {
	case 0:
		return r.cycleVoters, " while voters change"
	case 1:
		return func(ctx context.Context) { r.configChanges += toggleConfig(ctx, r.c) }, " while the configuration changes"
	}
	return func(context.Context) {}, ""
}

// runRound cuts the power under load at a random crash point, to one, two or all controllers, to
// the whole cluster, or to one node. It returns a description of the round.
func (r *rig) runRound() (desc string, err error) {
	victims := r.pickVictims()
	point := crashPoints()[r.rng.IntN(len(crashPoints()))]
	if victims[0][0] == 'n' {
		point = crashPoint{"any change", ""}
	}
	left := 1 + r.rng.IntN(20)
	trapped := r.disks[victims[0]].Trap(func(e faultfs.Event) bool {
		if strings.Contains(e.Path, point.pathPart) {
			left--
		}
		return left == 0
	})
	activity, suffix := r.pickAdminActivity()
	stopLoad := r.startLoad(activity)
	hit := "between changes"
	select {
	case <-trapped:
		hit = "at " + point.name
	case <-time.After(faultWindow):
	}
	desc = fmt.Sprintf("%v %s", victims, hit)
	desc += suffix
	err = r.powerCycle(victims)
	stopLoad(err != nil)
	if err == nil {
		err = r.checkAccounted()
	}
	return desc, err
}

// runRounds runs the given number of rounds, or until a check fails, and returns the number of
// rounds run.
func (r *rig) runRounds(rounds int) (int, error) {
	for i := range rounds {
		desc, err := r.runRound()
		r.t.Logf("round %d: power loss of %s, %d jobs acknowledged", i+1, desc, len(r.acked))
		if err != nil {
			return i + 1, fmt.Errorf("round %d, %s: %w", i+1, desc, err)
		}
	}
	if err := r.waitForEmptyQueue(); err != nil {
		return rounds, err
	}
	return rounds, errors.Join(r.checkAccounted(), r.checkRan())
}

// TestPowerLoss checks that no acknowledged job is lost when any part of the cluster loses power
// at any point. CHAOS_ROUNDS sets the number of rounds and CHAOS_SEED the random seed.
func TestPowerLoss(t *testing.T) {
	r := newRig(t, uint64(envInt(t, "CHAOS_SEED", 1)))
	if _, err := r.runRounds(envInt(t, "CHAOS_ROUNDS", 4)); err != nil {
		t.Error(err)
	}
	t.Logf("%d voters demoted and promoted again, %d configuration changes", r.voterCycles, r.configChanges)
}

// TestNormalBuildsContainNoFaults checks that fault injection is compiled out of binaries built
// without the "faults" tag.
func TestNormalBuildsContainNoFaults(t *testing.T) {
	bin := cluster.BinDir(t)
	for _, name := range []string{"musterd", "muster-shepherd"} {
		text, err := os.ReadFile(filepath.Join(bin, name))
		must(t, err)
		for _, fault := range []string{"bolt-no-sync", "no-dir-sync", "tail-no-sync", "slow-sync", "stale-read", "early-reply", "no-requests", "drop-report", "start-twice", "no-freeze", "skip-fence", "clock-ahead", "skip-charge", "noise-kills"} {
			if strings.Contains(string(text), fault) {
				t.Errorf("%s contains %q: it was built with the faults tag", name, fault)
			}
		}
	}
}
