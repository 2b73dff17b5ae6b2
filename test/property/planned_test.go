package property

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"muster/job"
)

// onBothSearches runs a test on a pair of nodes without the grid and with it, from a full minute on.
func onBothSearches(t *testing.T, more string, f func(*testing.T, *site)) {
	for grid, name := range []string{"lines", "grid"} {
		t.Run(name, func(t *testing.T) {
			s := newPair(t, more)
			s.budget.GridNodes = grid
			s.toTheLimit = true
			s.minute()
			f(t, s)
		})
	}
}

// reserveAt makes a reservation for the users who submit.
func (s *site) reserveAt(start job.Time, name, fields string) {
	s.t.Helper()
	if _, err := s.Reserve(s.t, "create", name, strings.Fields(fmt.Sprint(fields, " Users=-root StartTime=", start/1000))...); err != nil {
		s.t.Fatal(err)
	}
}

// plannedIn checks that a job is planned so many minutes ahead. Submits take time, so it may be one more.
func (s *site) plannedIn(id job.ID, minutes job.Time) {
	s.t.Helper()
	for _, v := range s.feed.Update(s.Snapshot()).Plan(s.Time, s.budget).Diagnoses {
		if v.Job == id {
			if in := (v.Planned - s.Time + 30_000) / 60_000; in != minutes && in != minutes+1 {
				s.t.Errorf("job %d is planned for %d, in %d minutes; want %d", id, v.Planned, in, minutes)
			}
			return
		}
	}
	s.t.Errorf("job %d does not wait", id)
}

// runsAfter lets minutes pass and checks that a job runs then.
func (s *site) runsAfter(id job.ID, minutes int) *job.Job {
	s.t.Helper()
	for range minutes {
		s.minute()
	}
	j := s.Snapshot().Job(id)
	if j.State != job.Running {
		s.t.Fatalf("job %d is %v: %v", id, j.State, s.optionsOf(id))
	}
	return j
}

func TestAJobThatFitsOnlyShortenedHasAPlannedStart(t *testing.T) {
	for _, flags := range []string{"DAILY", "MAINT"} {
		onBothSearches(t, "", func(t *testing.T, s *site) {
			s.reserveAt(s.Time+100*60_000, "r", "Nodes=ALL Duration=60 Flags="+flags)
			s.sbatch("time=10 exclusive")
			id := s.sbatch("time=3000 time-min=30 nodes=2 exclusive").ID
			s.plannedIn(id, 10)
			s.sbatch("time=20") // neither before it, nor in the time that it can use
			if j := s.runsAfter(id, 11); j.Times.Limit < 88 || j.Times.Limit > 90 {
				t.Errorf("it has %d minutes, 89 before the reservation", j.Times.Limit)
			}
		})
	}
}

func TestAPlannedStartForeseesTheEndOfExemptTime(t *testing.T) {
	for _, mode := range []string{"CANCEL", "SUSPEND"} {
		conf := fmt.Sprintf("preempt = \"partition_prio\"\npreempt_exempt_time = \"10m\"\npreempt_mode = %q", mode) + urgent
		onBothSearches(t, conf, func(t *testing.T, s *site) {
			older := s.sbatch("time=600 ntasks=8").ID
			s.runsAfter(older, 4)
			younger := s.sbatch("time=900 ntasks=8").ID
			first := s.sbatch("time=50 ntasks=8 partition=urgent").ID
			second := s.sbatch("time=50 ntasks=8 partition=urgent,main").ID
			s.plannedIn(first, 6)
			s.plannedIn(second, 10)
			s.overtaking = false
			s.runsAfter(older, 5)
			s.overtaking = true // plans are a minute apart here, so victims go late
			s.runsAfter(first, 3)
			s.runsAfter(younger, 1)
			s.runsAfter(second, 3)
		})
	}
}

const sharded = "[[node]]\nnames = \"g1\"\ncpus = 16\nmemory = 8000\ngres = [\"gpu:2\", \"shard:8\"]\n"

func TestShardsArePlannedOnOneGPU(t *testing.T) {
	onBothSearches(t, sharded, func(t *testing.T, s *site) {
		s.sbatch("time=10 gres=shard:3")
		s.sbatch("time=30 gres=shard:3")
		first := s.sbatch("time=50 gres=shard:3").ID
		second := s.sbatch("time=50 gres=shard:2").ID
		s.plannedIn(first, 10)
		s.plannedIn(second, 30)
	})
}

func TestBackfillKeepsOffPlannedShards(t *testing.T) {
	onBothSearches(t, sharded, func(t *testing.T, s *site) {
		s.sbatch("time=10 gres=shard:3")
		s.sbatch("time=30 gres=shard:2")
		id := s.sbatch("time=50 gres=shard:4").ID
		s.runsAfter(s.sbatch("time=50 gres=shard:1").ID, 0)
		s.runsAfter(id, 11)
	})
}

func TestPreemptionFreesShardsOfOneGPU(t *testing.T) {
	onBothSearches(t, `preempt = "partition_prio"`+urgent+sharded, func(t *testing.T, s *site) {
		s.sbatch("time=30 gres=shard:3")
		s.sbatch("time=30 gres=shard:3")
		s.runsAfter(s.sbatch("time=5 gres=shard:2 partition=urgent").ID, 1)
	})
}

func TestAQueueWithShardsKeepsItsPromises(t *testing.T) {
	const larger = "[[node]]\nnames = \"g2\"\ncpus = 16\nmemory = 8000\ngres = [\"gpu:4\", \"shard:16\"]\n"
	asks := []string{"shard:1", "shard:2", "shard:3", "shard:4", "gpu:1", "gpu:2", "shard:2 nodes=2", "gpu:1 nodes=2"}
	for seed := range uint64(8) {
		s := newPair(t, sharded+larger)
		r := rand.New(rand.NewPCG(seed, 4))
		s.budget.GridNodes = int(seed % 2)
		s.overtaking = false
		s.quickFirst = seed%4 > 1
		for i := 0; i < 10 || s.Snapshot().PendingCount() > 0; i++ {
			for k := 0; i < 10 && k < 3; k++ {
				s.enqueue(fmt.Sprint("exclude=n[1-2] gres=", asks[r.IntN(len(asks))], " time=", 1+r.IntN(9)))
			}
			s.minute()
			if i > 200 || t.Failed() {
				t.Fatalf("seed %d, minute %d: %d jobs wait", seed, i, s.Snapshot().PendingCount())
			}
		}
	}
}
