package property

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"muster/job"
	"muster/sched"
)

// withAndWithoutGrid runs f on a two-node cluster twice: with the scheduler's timeline search and
// with its grid search. The clock starts on a full minute and jobs run to their time limits.
func withAndWithoutGrid(t *testing.T, extraConfig string, f func(*testing.T, *testCluster)) {
	for grid, name := range []string{"timeline", "grid"} {
		t.Run(name, func(t *testing.T) {
			tc := newTwoNodeCluster(t, extraConfig)
			tc.budget.GridNodes = grid
			tc.runToLimit = true
			tc.advanceMinute()
			f(t, tc)
		})
	}
}

// reserveAt creates a reservation that begins at start and admits every user but root.
func (tc *testCluster) reserveAt(start job.Time, name, fields string) {
	tc.t.Helper()
	if _, err := tc.Reserve(tc.t, "create", name, strings.Fields(fmt.Sprint(fields, " Users=-root StartTime=", start/1000))...); err != nil {
		tc.t.Fatal(err)
	}
}

// checkPlannedIn checks that a job's planned start is the given number of minutes away. One more
// is allowed, because submissions advance the clock.
func (tc *testCluster) checkPlannedIn(id job.ID, minutes job.Time) {
	tc.t.Helper()
	for _, v := range sched.Schedule(tc.feed.Update(tc.Snapshot()), tc.Time, tc.budget).Diagnoses {
		if v.Job == id {
			if in := (v.Planned - tc.Time + 30_000) / 60_000; in != minutes && in != minutes+1 {
				tc.t.Errorf("job %d is planned for %d, in %d minutes; want %d", id, v.Planned, in, minutes)
			}
			return
		}
	}
	tc.t.Errorf("job %d is not pending", id)
}

// requireRunningAfter advances the clock by the given number of minutes, fails the test unless the
// job is then running, and returns its record.
func (tc *testCluster) requireRunningAfter(id job.ID, minutes int) *job.Job {
	tc.t.Helper()
	for range minutes {
		tc.advanceMinute()
	}
	j := tc.Snapshot().Job(id)
	if j.State != job.Running {
		tc.t.Fatalf("job %d is %v, want it running: %v", id, j.State, tc.jobOptions(id))
	}
	return j
}

func TestBackfill_PromisesJobThatFitsOnlyWithTimeMin(t *testing.T) {
	for _, flags := range []string{"DAILY", "MAINT"} {
		withAndWithoutGrid(t, "", func(t *testing.T, tc *testCluster) {
			tc.reserveAt(tc.Time+100*60_000, "r", "Nodes=ALL Duration=60 Flags="+flags)
			tc.sbatch("time=10 exclusive")
			id := tc.sbatch("time=3000 time-min=30 nodes=2 exclusive").ID
			tc.checkPlannedIn(id, 10)
			tc.sbatch("time=20") // must neither start first nor shorten the job's time
			if j := tc.requireRunningAfter(id, 11); j.Times.Limit < 88 || j.Times.Limit > 90 {
				t.Errorf("time limit is %d minutes, want about the 89 left before the reservation", j.Times.Limit)
			}
		})
	}
}

func TestBackfill_AnticipatesEndOfExemptTime(t *testing.T) {
	for _, mode := range []string{"CANCEL", "SUSPEND"} {
		conf := fmt.Sprintf("preempt = \"partition_prio\"\npreempt_exempt_time = \"10m\"\npreempt_mode = %q", mode) + urgentPartition
		withAndWithoutGrid(t, conf, func(t *testing.T, tc *testCluster) {
			older := tc.sbatch("time=600 ntasks=8").ID
			tc.requireRunningAfter(older, 4)
			younger := tc.sbatch("time=900 ntasks=8").ID
			first := tc.sbatch("time=50 ntasks=8 partition=urgent").ID
			second := tc.sbatch("time=50 ntasks=8 partition=urgent,main").ID
			tc.checkPlannedIn(first, 6)
			tc.checkPlannedIn(second, 10)
			tc.allowOvertaking = false
			tc.requireRunningAfter(older, 5)
			tc.allowOvertaking = true // cycles are a minute apart here, so victims are preempted late
			tc.requireRunningAfter(first, 3)
			tc.requireRunningAfter(younger, 1)
			tc.requireRunningAfter(second, 3)
		})
	}
}

const shardNodeConfig = "[[node]]\nnames = \"g1\"\ncpus = 16\nmemory = 8000\ngres = [\"gpu:2\", \"shard:8\"]\n"

func TestShards_PlannedOnOneGPU(t *testing.T) {
	withAndWithoutGrid(t, shardNodeConfig, func(t *testing.T, tc *testCluster) {
		tc.sbatch("time=10 gres=shard:3")
		tc.sbatch("time=30 gres=shard:3")
		first := tc.sbatch("time=50 gres=shard:3").ID
		second := tc.sbatch("time=50 gres=shard:2").ID
		tc.checkPlannedIn(first, 10)
		tc.checkPlannedIn(second, 30)
	})
}

func TestShards_BackfillAvoidsPromisedShards(t *testing.T) {
	withAndWithoutGrid(t, shardNodeConfig, func(t *testing.T, tc *testCluster) {
		tc.sbatch("time=10 gres=shard:3")
		tc.sbatch("time=30 gres=shard:2")
		id := tc.sbatch("time=50 gres=shard:4").ID
		tc.requireRunningAfter(tc.sbatch("time=50 gres=shard:1").ID, 0)
		tc.requireRunningAfter(id, 11)
	})
}

func TestShards_PreemptionFreesOneGPU(t *testing.T) {
	withAndWithoutGrid(t, `preempt = "partition_prio"`+urgentPartition+shardNodeConfig, func(t *testing.T, tc *testCluster) {
		tc.sbatch("time=30 gres=shard:3")
		tc.sbatch("time=30 gres=shard:3")
		tc.requireRunningAfter(tc.sbatch("time=5 gres=shard:2 partition=urgent").ID, 1)
	})
}

func TestShards_QueueKeepsPromises(t *testing.T) {
	const larger = "[[node]]\nnames = \"g2\"\ncpus = 16\nmemory = 8000\ngres = [\"gpu:4\", \"shard:16\"]\n"
	requests := []string{"shard:1", "shard:2", "shard:3", "shard:4", "gpu:1", "gpu:2", "shard:2 nodes=2", "gpu:1 nodes=2"}
	for seed := range uint64(8) {
		tc := newTwoNodeCluster(t, shardNodeConfig+larger)
		r := rand.New(rand.NewPCG(seed, 4))
		tc.budget.GridNodes = int(seed % 2)
		tc.allowOvertaking = false
		tc.quickCycleFirst = seed%4 > 1
		for i := 0; i < 10 || tc.Snapshot().PendingCount() > 0; i++ {
			for k := 0; i < 10 && k < 3; k++ {
				tc.enqueue(fmt.Sprint("exclude=n[1-2] gres=", requests[r.IntN(len(requests))], " time=", 1+r.IntN(9)))
			}
			tc.advanceMinute()
			if i > 200 || t.Failed() {
				t.Fatalf("seed %d, minute %d: %d jobs are pending", seed, i, tc.Snapshot().PendingCount())
			}
		}
	}
}
