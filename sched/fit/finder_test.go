package fit

import (
	"pgregory.net/rapid"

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

// drawQueries returns queries for the partitions of drawFinder. Some repeat, as they do for the
// jobs of one class.
func drawQueries(t *rapid.T, f *Finder) []*Query {
	var queries []*Query
	for range rapid.IntRange(1, 20).Draw(t, "jobs") {
		if i := rapid.IntRange(-20, len(queries)-1).Draw(t, "same class as"); i >= 0 {
			queries = append(queries, queries[i])
			continue
		}
		class := view.NewClass(drawRequest(t))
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
