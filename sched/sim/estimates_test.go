package sim

import (
	"testing"

	"pgregory.net/rapid"

	"muster/conf/settings"
	"muster/internal/taskset"
	"muster/job"
	"muster/partition"
	"muster/sched/sim/trace"
)

func runWithLikely(t rapid.TB, c settings.Cluster, jobs []trace.Job, sample int) *Result {
	t.Helper()
	s := Setup{Cluster: c, Budget: Budget(), LikelySample: sample}
	s.Tasks, _ = Tasks(&trace.Workload{Jobs: jobs}, &c, Options{})
	r, err := Run(&s)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// Computing likely starts changes no decision, and a likely start is a range after the submission.
func TestEstimates_Invariants(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := Machine(4)
		c.Policy.Order = rapid.SampledFrom([]string{partition.OrderSlurm, partition.OrderBalanced}).Draw(t, "order")
		var jobs []trace.Job
		at := int64(0)
		for range rapid.IntRange(1, 15).Draw(t, "jobs") {
			at += rapid.Int64Range(0, 300).Draw(t, "gap")
			limit := rapid.SampledFrom([]int64{-1, 60, 900, 7200}).Draw(t, "limit")
			j := traceJob(at, rapid.Int64Range(1, 900).Draw(t, "run"), limit, rapid.IntRange(1, 4).Draw(t, "procs"))
			j.User = rapid.SampledFrom([]string{"ann", "bob"}).Draw(t, "user")
			jobs = append(jobs, j)
		}
		r := runWithLikely(t, c, jobs, len(jobs))
		if plain := runWithLikely(t, c, jobs, 0); plain.Hash != r.Hash {
			t.Fatal("likely starts changed the schedule")
		}
		for _, s := range r.Spans {
			if s.Told.LikelyTo != 0 && (s.Told.LikelyFrom < s.Submit || s.Told.LikelyTo < s.Told.LikelyFrom) {
				t.Fatalf("job %d was submitted at %d and told %+v", s.Job, s.Submit, s.Told)
			}
		}
	})
}

func TestEstimates_SampleIsBounded(t *testing.T) {
	var jobs []trace.Job
	for i := range int64(10) {
		jobs = append(jobs, traceJob(i, 60, 60, 1))
	}
	// Submissions 0, 4 and 8 are sampled, and the first does not wait.
	latest, likely := runWithLikely(t, Machine(1), jobs, 3).Accuracy()
	if latest.Jobs != 9 || likely.Jobs != 2 {
		t.Errorf("%d latest and %d likely starts, want 9 and 2", latest.Jobs, likely.Jobs)
	}
}

func TestEstimates_EachArrayTaskHasItsOwn(t *testing.T) {
	array := traceJob(0, 60, 120, 1)
	array.Array = &trace.Array{Tasks: taskset.Range(0, 3)}
	r := runWithLikely(t, Machine(1), []trace.Job{array}, 0)
	want := []job.Time{0, epoch + 120_000, epoch + 180_000}
	if len(r.Spans) != len(want) {
		t.Fatalf("%d tasks ran, want %d", len(r.Spans), len(want))
	}
	for i, s := range r.Spans {
		if s.Told.Latest != want[i] {
			t.Errorf("task %d was told %d, want %d", s.Index, s.Told.Latest, want[i])
		}
	}
}
