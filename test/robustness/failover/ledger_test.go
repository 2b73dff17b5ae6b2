package failover

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"testing"

	"muster/accounting"
	"muster/accounting/ledger"
	"muster/job"
	"muster/test/framework/cluster"
	"muster/test/framework/poll"
)

// checkLedgersMatch kills the named controllers and reads their ledgers from disk. The ledgers
// must be identical, have every acknowledged job completed once, and have no attempt twice.
// Records that are still only in the replicated state are written after a restart, so it restarts
// and kills the controllers until the ledgers are complete or ctx is done.
func checkLedgersMatch(t *testing.T, ctx context.Context, c *cluster.Cluster, ids []string, names ...string) {
	t.Helper()
	for rounds := 1; ; rounds++ {
		for _, name := range names {
			c.Kill("ctld/" + name)
		}
		var sums [][]ledger.Checksum
		missing := 0
		for _, name := range names {
			l, err := ledger.Open(filepath.Join(c.Dir, "ctld", name, "data", "ledger"))
			if err != nil {
				t.Fatal(err)
			}
			missing += countMissing(t, name, l, ids)
			sums = append(sums, l.Checksums())
			if err := l.Close(); err != nil {
				t.Error(err)
			}
		}
		c.Start("")
		for _, name := range names {
			c.Start("ctld/" + name)
		}
		same := !slices.ContainsFunc(sums, func(s []ledger.Checksum) bool { return !slices.Equal(s, sums[0]) })
		if missing == 0 && same {
			t.Logf("ledgers of %v match in round %d", names, rounds)
			return
		}
		c.MustRun(c.Dir, "squeue") // waits for a new leader
		// A controller that is always killed while it replays its log would never write the records.
		poll.Until(t, "all controllers are at the same log index", func() bool { return allAtSameIndex(t, c) })
		if ctx.Err() != nil {
			t.Fatalf("ledgers of %v: %d jobs missing, checksums equal: %t: %+v", names, missing, same, sums)
		}
	}
}

// countMissing returns how many of the jobs have no completed record in a ledger. Duplicate
// records fail the test.
func countMissing(t *testing.T, name string, l *ledger.Ledger, ids []string) int {
	t.Helper()
	type attempt struct {
		sluid  uint64
		number uint32
	}
	seen := map[attempt]bool{}
	completed := map[string]int{}
	err := l.Scan(context.Background(), accounting.Scan{}, l.Last(), func(j *job.Job) bool {
		if a := (attempt{j.SLUID, j.Attempt.Number}); seen[a] {
			t.Errorf("the ledger of %s has attempt %d of job %d twice", name, j.Attempt.Number, j.ID)
		} else {
			seen[a] = true
		}
		if j.State == job.Completed {
			completed[fmt.Sprint(j.ID)]++
		}
		return true
	})
	if err != nil {
		t.Fatal(err)
	}
	missing := 0
	for _, id := range ids {
		switch n := completed[id]; {
		case n == 0:
			missing++
		case n > 1:
			t.Errorf("the ledger of %s has job %s completed %d times", name, id, n)
		}
	}
	return missing
}

// addControllers starts new controllers and adds them to the cluster. Each becomes a voter only
// once its ledger has caught up.
func addControllers(t *testing.T, c *cluster.Cluster, names ...string) {
	t.Helper()
	declareControllers(t, c, true, names...)
	for _, name := range names {
		addController(t, c, name)
	}
}
