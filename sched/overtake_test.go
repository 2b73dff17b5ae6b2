package sched

import (
	"cmp"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"muster/job"
)

// reprioritize gives the waiting jobs other priorities, and sorts the queue by them.
func (w *world) reprioritize(next func(old uint32) uint32) {
	for i := range w.Pending {
		if j := *w.Pending[i].Job; j.Priority != 0 {
			j.Priority = next(j.Priority)
			w.Pending[i].Job = &j
		}
	}
	slices.SortFunc(w.Pending, func(a, b PendingJob) int {
		return cmp.Or(cmp.Compare(b.Job.Priority, a.Job.Priority), cmp.Compare(a.Job.ID, b.Job.ID))
	})
}

// New priorities never delay a job of one partition that is first by them, and delay nobody if the order stays.
func TestOnlyOvertakingMovesPromises(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := anyWorld(t)
		w.Partitions[1].PriorityTier = w.Partitions[0].PriorityTier
		for range rapid.IntRange(2, 12).Draw(t, "jobs") {
			w.submit(func(j *job.Job) { quietJob(t)(j); j.Array = job.Array{Task: job.NoTask} })
		}
		w.steady()
		w.reprioritize(func(uint32) uint32 { return rapid.Uint32Range(1, 5).Draw(t, "priority") })
		if p := w.plan(); len(w.Pending) > 0 && len(w.Pending[0].Job.Request.Partitions) == 1 && p.delay(w.Pending[0].Job.ID) != nil {
			t.Fatalf("the first job is delayed: %+v", p.Delays)
		}
		w.steady()
		w.reprioritize(func(old uint32) uint32 { return old + 100 })
		if p := w.plan(); len(p.Delays) > 0 {
			t.Fatalf("delayed though all have aged alike: %+v", p.Delays)
		}
	})
}
