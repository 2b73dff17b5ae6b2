package fit

import (
	"pgregory.net/rapid"

	"muster/gres"
	"muster/job"
	"muster/sched/internal/schedtest"
	"muster/sched/view"
)

func newTestFinder(v *view.View, useGrid bool) *Finder {
	f := NewFinder(v, useGrid)
	f.Begin(v, schedtest.Now)
	return f
}

// drawFinder returns a Finder for a small cluster with running jobs.
func drawFinder(t *rapid.T, useGrid bool) *Finder {
	v := schedtest.DrawView(t)
	schedtest.DrawRunningJobs(t, v)
	return newTestFinder(v, useGrid)
}

func drawRequest(t *rapid.T) *job.Request {
	j := &job.Job{Request: &job.Request{}}
	schedtest.DrawJob(t)(j)
	j.Request.Timing.MinLimit = 0
	return j.Request
}

// drawComparableRequest returns a request that has a size, from few enough values that sizes are
// often within each other.
func drawComparableRequest(t *rapid.T) *job.Request {
	r := &job.Request{}
	r.Size.MinNodes = rapid.Uint32Range(1, 3).Draw(t, "nodes")
	r.Size.MaxNodes = r.Size.MinNodes
	r.Size.TasksPerNode = rapid.SampledFrom([]uint16{1, 4, 7}).Draw(t, "tasks per node")
	r.Memory = job.Memory{Per: job.MemoryPerNode, MB: rapid.SampledFrom([]uint64{100, 1500, 3500}).Draw(t, "memory")}
	r.Timing.Limit = rapid.SampledFrom([]job.Minutes{2, 10, 45}).Draw(t, "limit")
	r.Placement.Sharing = rapid.SampledFrom([]job.Sharing{job.ShareDefault, job.ShareDefault, job.Exclusive}).Draw(t, "sharing")
	if gpus := rapid.Uint64Range(0, 3).Draw(t, "gpus"); gpus > 0 {
		r.GRES.PerNode = gres.Spec{{Name: "gpu", Type: rapid.SampledFrom([]string{"", "a100"}).Draw(t, "type"), Count: gpus}}
	}
	return r
}

// drawQueries returns queries for the partitions of drawFinder. Some repeat, as they do for the
// jobs of one class.
func drawQueries(t *rapid.T, f *Finder) []*Query {
	var queries []*Query
	for range rapid.IntRange(8, 24).Draw(t, "jobs") {
		if len(queries) > 0 && rapid.IntRange(0, 3).Draw(t, "repeat") == 3 {
			queries = append(queries, queries[rapid.IntRange(0, len(queries)-1).Draw(t, "same class as")])
			continue
		}
		draw := drawRequest
		if rapid.Bool().Draw(t, "comparable") {
			draw = drawComparableRequest
		}
		class := view.NewClass(draw(t))
		queries = append(queries, f.NewQuery(Target{Class: class, Partition: rapid.IntRange(0, 1).Draw(t, "partition")}))
	}
	return queries
}

// queryOf returns the query for a request in the first partition.
func queryOf(f *Finder, r *job.Request) *Query {
	return f.NewQuery(Target{Class: view.NewClass(r)})
}

// fitsAt is the reference for searches. It reads every node's timeline and uses no earlier result.
func fitsAt(f *Finder, q *Query, start job.Time) bool {
	_, ok := f.At(q.WithoutGrid(), start)
	return ok && !q.LacksRequiredNodes()
}
