package failover

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"testing"

	"muster/accounting/ledger"
	"muster/job"
	"muster/test/cluster"
)

// sameLedgers kills all controllers at once and reads their ledgers from disk: each has every
// acknowledged job, completed once, no attempt twice, and what all the others have. What is
// only in the state yet is written after a start, so it starts and kills until all is there.
func sameLedgers(t *testing.T, ctx context.Context, c *cluster.Cluster, ids []string, names ...string) {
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
			missing += lacks(t, name, l, ids)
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
			t.Logf("the ledgers of %v are the same, seen in round %d", names, rounds)
			return
		}
		c.Good(c.Dir, "squeue") // somebody leads again
		if ctx.Err() != nil {
			t.Fatalf("ledgers of %v: %d jobs are missing in them; they are the same: %t: %+v", names, missing, same, sums)
		}
	}
}

// lacks counts the jobs that a ledger has not got. What it has twice is an error.
func lacks(t *testing.T, name string, l *ledger.Ledger, ids []string) int {
	t.Helper()
	type attempt struct {
		sluid  uint64
		number uint32
	}
	seen := map[attempt]bool{}
	completed := map[string]int{}
	err := l.Jobs(context.Background(), 0, 0, nil, nil, func(j *job.Job) bool {
		if a := (attempt{j.SLUID, j.Attempt}); seen[a] {
			t.Errorf("the ledger of %s has attempt %d of job %d twice", name, j.Attempt, j.ID)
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

// newcomers adds controllers, which have a vote only once their ledgers have all there was.
func newcomers(t *testing.T, c *cluster.Cluster, names ...string) {
	t.Helper()
	for i, address := range declare(t, c, names...) {
		c.Start("ctld/" + names[i])
		controllers(t, c, "add", names[i], address)
	}
}
