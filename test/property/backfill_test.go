package property

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"muster/job"
)

// withAndWithoutGrid runs f on a two-node cluster twice: with the scheduler's timeline search and
// with its grid search. The clock starts on a full minute and jobs run to their time limits.
func withAndWithoutGrid(t *testing.T, extraConfig string, f func(*testing.T, *testCluster)) {
	for grid, name := range []string{"timeline", "grid"} {
		t.Run(name, func(t *testing.T) {
			s := newTwoNodeCluster(t, extraConfig)
			s.budget.GridNodes = grid
			s.runToLimit = true
			s.advanceMinute()
			f(t, s)
		})
	}
}

// reserveAt creates a reservation that begins at start and admits every user but root.
func (s *testCluster) reserveAt(start job.Time, name, fields string) {
	s.t.Helper()
	if _, err := s.Reserve(s.t, "create", name, strings.Fields(fmt.Sprint(fields, " Users=-root StartTime=", start/1000))...); err != nil {
		s.t.Fatal(err)
	}
}

// checkPlannedIn checks that a job's planned start is the given number of minutes away. One more
// is allowed, because submissions advance the clock.
func (s *testCluster) checkPlannedIn(id job.ID, minutes job.Time) {
	s.t.Helper()
	for _, v := range s.feed.Update(s.Snapshot()).Plan(s.Time, s.budget).Diagnoses {
		if v.Job == id {
			if in := (v.Planned - s.Time + 30_000) / 60_000; in != minutes && in != minutes+1 {
				s.t.Errorf("job %d is planned for %d, in %d minutes; want %d", id, v.Planned, in, minutes)
			}
			return
		}
	}
	s.t.Errorf("job %d is not pending", id)
}

// requireRunningAfter advances the clock by the given number of minutes, fails the test unless the
// job is then running, and returns its record.
func (s *testCluster) requireRunningAfter(id job.ID, minutes int) *job.Job {
	s.t.Helper()
	for range minutes {
		s.advanceMinute()
	}
	j := s.Snapshot().Job(id)
	if j.State != job.Running {
		s.t.Fatalf("job %d is %v, want it running: %v", id, j.State, s.jobOptions(id))
	}
	return j
}

func TestBackfill_PromisesJobThatFitsOnlyWithTimeMin(t *testing.T) {
	for _, flags := range []string{"DAILY", "MAINT"} {
		withAndWithoutGrid(t, "", func(t *testing.T, s *testCluster) {
			s.reserveAt(s.Time+100*60_000, "r", "Nodes=ALL Duration=60 Flags="+flags)
			s.sbatch("time=10 exclusive")
			id := s.sbatch("time=3000 time-min=30 nodes=2 exclusive").ID
			s.checkPlannedIn(id, 10)
			s.sbatch("time=20") // must neither start first nor shorten the job's time
			if j := s.requireRunningAfter(id, 11); j.Times.Limit < 88 || j.Times.Limit > 90 {
				t.Errorf("time limit is %d minutes, want about the 89 left before the reservation", j.Times.Limit)
			}
		})
	}
}

func TestBackfill_AnticipatesEndOfExemptTime(t *testing.T) {
	for _, mode := range []string{"CANCEL", "SUSPEND"} {
		conf := fmt.Sprintf("preempt = \"partition_prio\"\npreempt_exempt_time = \"10m\"\npreempt_mode = %q", mode) + urgentPartition
		withAndWithoutGrid(t, conf, func(t *testing.T, s *testCluster) {
			older := s.sbatch("time=600 ntasks=8").ID
			s.requireRunningAfter(older, 4)
			younger := s.sbatch("time=900 ntasks=8").ID
			first := s.sbatch("time=50 ntasks=8 partition=urgent").ID
			second := s.sbatch("time=50 ntasks=8 partition=urgent,main").ID
			s.checkPlannedIn(first, 6)
			s.checkPlannedIn(second, 10)
			s.allowOvertaking = false
			s.requireRunningAfter(older, 5)
			s.allowOvertaking = true // cycles are a minute apart here, so victims are preempted late
			s.requireRunningAfter(first, 3)
			s.requireRunningAfter(younger, 1)
			s.requireRunningAfter(second, 3)
		})
	}
}

const shardNodeConfig = "[[node]]\nnames = \"g1\"\ncpus = 16\nmemory = 8000\ngres = [\"gpu:2\", \"shard:8\"]\n"

func TestShards_PlannedOnOneGPU(t *testing.T) {
	withAndWithoutGrid(t, shardNodeConfig, func(t *testing.T, s *testCluster) {
		s.sbatch("time=10 gres=shard:3")
		s.sbatch("time=30 gres=shard:3")
		first := s.sbatch("time=50 gres=shard:3").ID
		second := s.sbatch("time=50 gres=shard:2").ID
		s.checkPlannedIn(first, 10)
		s.checkPlannedIn(second, 30)
	})
}

func TestShards_BackfillAvoidsPromisedShards(t *testing.T) {
	withAndWithoutGrid(t, shardNodeConfig, func(t *testing.T, s *testCluster) {
		s.sbatch("time=10 gres=shard:3")
		s.sbatch("time=30 gres=shard:2")
		id := s.sbatch("time=50 gres=shard:4").ID
		s.requireRunningAfter(s.sbatch("time=50 gres=shard:1").ID, 0)
		s.requireRunningAfter(id, 11)
	})
}

func TestShards_PreemptionFreesOneGPU(t *testing.T) {
	withAndWithoutGrid(t, `preempt = "partition_prio"`+urgentPartition+shardNodeConfig, func(t *testing.T, s *testCluster) {
		s.sbatch("time=30 gres=shard:3")
		s.sbatch("time=30 gres=shard:3")
		s.requireRunningAfter(s.sbatch("time=5 gres=shard:2 partition=urgent").ID, 1)
	})
}

func TestShards_QueueKeepsPromises(t *testing.T) {
	const larger = "[[node]]\nnames = \"g2\"\ncpus = 16\nmemory = 8000\ngres = [\"gpu:4\", \"shard:16\"]\n"
	requests := []string{"shard:1", "shard:2", "shard:3", "shard:4", "gpu:1", "gpu:2", "shard:2 nodes=2", "gpu:1 nodes=2"}
	for seed := range uint64(8) {
		s := newTwoNodeCluster(t, shardNodeConfig+larger)
		r := rand.New(rand.NewPCG(seed, 4))
		s.budget.GridNodes = int(seed % 2)
		s.allowOvertaking = false
		s.quickCycleFirst = seed%4 > 1
		for i := 0; i < 10 || s.Snapshot().PendingCount() > 0; i++ {
			for k := 0; i < 10 && k < 3; k++ {
				s.enqueue(fmt.Sprint("exclude=n[1-2] gres=", requests[r.IntN(len(requests))], " time=", 1+r.IntN(9)))
			}
			s.advanceMinute()
			if i > 200 || t.Failed() {
				t.Fatalf("seed %d, minute %d: %d jobs are pending", seed, i, s.Snapshot().PendingCount())
			}
		}
	}
}
