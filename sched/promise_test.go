package sched

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"muster/internal/taskset"
	"muster/job"
	"muster/partition"
	"muster/sched/view"
)

// keep makes a plan's promises those of the view, as committing them does.
func (w *world) keep(p *Plan) { w.Promises = p.Promises }

func (p *Plan) promise(id job.ID) *view.Promise {
	for i := range p.Promises {
		if p.Promises[i].Job == id {
			return &p.Promises[i]
		}
	}
	return nil
}

func (p *Plan) delay(id job.ID) *Delay {
	for i := range p.Delays {
		if p.Delays[i].Job == id {
			return &p.Delays[i]
		}
	}
	return nil
}

// end ends a running job before its limit.
func (w *world) end(id job.ID) {
	for i := range w.runs {
		if w.runs[i].Job == id {
			w.runs[i].until = w.now
		}
	}
	w.expire()
}

// ahead puts a job at the head of the queue.
func (w *world) ahead(f func(*job.Job)) job.ID {
	id := w.submit(f)
	last := len(w.Pending) - 1
	w.Pending = append([]view.PendingJob{w.Pending[last]}, w.Pending[:last]...)
	return id
}

// steady applies plans until nothing starts any more and keeps the last promises.
func (w *world) steady() *Plan {
	for {
		p := w.plan()
		w.apply(p)
		w.keep(p)
		if len(p.Starts) == 0 {
			return p
		}
	}
}

func TestPromise_KeepsItsNodes(t *testing.T) {
	w := newWorld(2, 4)
	w.submit(ask(8, 10)) // both nodes
	a, b := w.submit(ask(4, 10)), w.submit(ask(4, 10))
	w.steady()
	// A new search would choose the opposite nodes.
	w.Promises[0].Nodes, w.Promises[1].Nodes = w.Promises[1].Nodes, w.Promises[0].Nodes
	want := w.Promises
	p := w.plan()
	for i, id := range []job.ID{a, b} {
		if got := p.promise(id); got.Start != want[i].Start || got.Nodes[0].Node != want[i].Nodes[0].Node {
			t.Errorf("job %d was promised %+v, now %+v", id, want[i], got)
		}
	}
	w.now = want[0].Start
	w.expire()
	p = w.plan()
	wantStarts(t, p, a, b)
	if got := nodesOf(p, a); got[0] != "n2" {
		t.Errorf("job %d starts on %v, it was promised n2", a, got)
	}
}

// A node that becomes free early goes to the first job that can use it, even if it was promised to
// a job behind.
func TestPromise_YieldsToEarlierStartOfJobAhead(t *testing.T) {
	w := newWorld(2, 4)
	long := w.submit(onNode("n1", 60))
	w.submit(onNode("n2", 10))
	first := w.submit(ask(4, 100))
	second := w.submit(onNode("n1", 10))
	promised := w.steady().promise(second).Start

	w.now += minute
	w.end(long)
	p := w.plan()
	wantStarts(t, p, first)
	want := Delay{Job: second, From: promised, To: w.now + 100*minute, Cause: fmt.Sprintf("job %d, which is ahead of it, needs node n1", first)}
	if !slices.Equal(p.Delays, []Delay{want}) {
		t.Errorf("delays %+v, want %+v", p.Delays, want)
	}
}

func TestPromise_DelayNamesCause(t *testing.T) {
	for _, c := range []struct {
		name  string
		do    func(w *world, runs, waits job.ID)
		cause string // part of it
		gone  bool   // there is no new start
	}{
		{"its node is lost", func(w *world, _, _ job.ID) {
			w.node(1, func(n *partition.Node) { n.State = partition.NodeDown })
		}, "node n2 is not available", true},
		{"a job ahead of it comes", func(w *world, _, _ job.ID) { w.ahead(ask(8, 30)) }, "which is ahead of it, needs node", false},
		{"a running job gets more time", func(w *world, runs, _ job.ID) {
			for i := range w.runs {
				if w.runs[i].Job == runs {
					w.runs[i].until += 60 * minute
				}
			}
			w.expire()
		}, "holds node n1 beyond the planned start", false},
		{"a reservation takes its nodes", func(w *world, _, _ job.ID) {
			w.Reservations = []*partition.Reservation{{Name: "maint", Start: w.now + 15*minute, End: w.now + 90*minute, Nodes: []job.NodeID{2}}}
		}, "reservation maint has node n2", false},
		{"it is held", func(w *world, _, waits job.ID) {
			for i := range w.Pending {
				if w.Pending[i].Job.ID == waits {
					j := *w.Pending[i].Job
					j.Hold = job.HeldByUser
					w.Pending[i].Job = &j
				}
			}
		}, "held by its owner", true},
		{"its limit is raised", func(w *world, _, waits job.ID) {
			w.Reservations = []*partition.Reservation{{Name: "later", Start: w.now + 40*minute, End: w.now + 90*minute, Nodes: []job.NodeID{1, 2}}}
			for i := range w.Pending {
				if w.Pending[i].Job.ID == waits {
					j, r := *w.Pending[i].Job, *w.Pending[i].Job.Request
					r.Timing.Limit = 50
					j.Request = &r
					w.Pending[i] = view.PendingJob{Job: &j, Class: view.NewClass(&r)}
				}
			}
		}, "its request or the limits of its partition were changed", false},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newWorld(3, 4)
			w.node(2, func(n *partition.Node) { n.State = partition.NodeDown })
			runs := w.submit(ask(8, 10))
			waits := w.submit(ask(8, 10))
			p := w.steady()
			was := p.promise(waits)
			if was == nil {
				t.Fatalf("job %d has no promise: %+v", waits, p)
			}
			c.do(w, runs, waits)
			p = w.plan()
			d := p.delay(waits)
			if d == nil || !strings.Contains(d.Cause, c.cause) || d.From != was.Start {
				t.Fatalf("delays %+v, want one from %d with %q", p.Delays, was.Start, c.cause)
			}
			now := p.promise(waits)
			if c.gone != (now == nil) || now != nil && (d.To != now.Start || now.Start <= was.Start) {
				t.Errorf("delay %+v, promise now %+v", d, now)
			}
		})
	}
}

// quietJob draws a job that keeps its position in the queue, provided that all partitions have the
// same tier: an array has no throttle and only one partition.
func quietJob(t *rapid.T) func(*job.Job) {
	any := anyJob(t)
	return func(j *job.Job) {
		any(j)
		if j.Array.JobID != 0 {
			j.Array.Throttle, j.Request.Partitions = 0, []string{"debug"}
		}
	}
}

// firstAdvanced returns the lowest ID among the jobs to which p gives more than the view promises:
// a first or an earlier start for one of their tasks, or more time.
func (w *world) firstAdvanced(p *Plan) job.ID {
	first := job.ID(math.MaxUint32)
	consider := func(id job.ID, task uint32, start job.Time, limit job.Minutes) {
		var old *view.Promise
		if i := slices.IndexFunc(w.Promises, func(x view.Promise) bool { return x.Job == id }); i >= 0 {
			old = w.Promises[i].ForTask(task)
		}
		if old == nil || start < old.Start || old.Limit != 0 && limit != old.Limit {
			first = min(first, id)
		}
	}
	for _, s := range p.Starts {
		consider(s.Job, s.Task, w.now, s.Limit)
	}
	for _, x := range p.Promises {
		for _, task := range append([]view.Promise{x}, x.NextTasks...) {
			consider(x.Job, task.Task, task.Start, task.Limit)
		}
	}
	return first
}

// While jobs end at or before their limits and others join the end of the queue, a promise moves
// later only behind a job that has moved earlier. That also holds if quick cycles run in between.
func TestPromise_MovesOnlyBehindAdvancedJob(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := anyWorld(t)
		w.Partitions[1].PriorityTier = w.Partitions[0].PriorityTier
		for range rapid.IntRange(1, 12).Draw(t, "jobs") {
			w.submit(quietJob(t))
		}
		for range rapid.IntRange(1, 6).Draw(t, "cycles") {
			w.steady()
			advanced := job.ID(math.MaxUint32)
			for quickCycles := rapid.IntRange(0, 3).Draw(t, "quick"); ; quickCycles-- {
				w.step(t, w.Promises)
				for range rapid.IntRange(0, 3).Draw(t, "behind") {
					w.submit(quietJob(t))
				}
				if quickCycles == 0 {
					break
				}
				p := w.quick()
				advanced = min(advanced, w.firstAdvanced(p))
				w.apply(p)
				nothingTwice(t, w)
				w.dropStartedPromises()
			}
			p := w.plan()
			advanced = min(advanced, w.firstAdvanced(p))
			for _, d := range p.Delays {
				if d.Job <= advanced {
					t.Fatalf("no job ahead has advanced, but there is a delay: %+v; the promises were %+v", d, w.Promises)
				}
			}
		}
	})
}

// dropStartedPromises removes the promises of jobs that are no longer pending, as the state does.
func (w *world) dropStartedPromises() {
	w.Promises = slices.DeleteFunc(slices.Clone(w.Promises), func(p view.Promise) bool {
		return !slices.ContainsFunc(w.Pending, func(x view.PendingJob) bool { return x.Job.ID == p.Job })
	})
}

// step advances the clock, at most to the first promised start, and ends some jobs early.
func (w *world) step(t *rapid.T, promises []view.Promise) {
	next := w.now + job.Time(rapid.IntRange(0, 30).Draw(t, "minutes"))*minute
	for _, p := range promises {
		next = min(next, max(w.now, p.Start))
	}
	w.now = next
	for i := range w.runs {
		if rapid.IntRange(0, 3).Draw(t, "ends") == 0 {
			w.runs[i].until = w.now
		}
	}
	w.expire()
}

// After any event, the plan records a delay with a cause for exactly the promises that it postpones,
// and its new promises can all be kept together.
func TestPromise_EveryDelayIsRecorded(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := anyWorld(t)
		for range rapid.IntRange(1, 12).Draw(t, "jobs") {
			w.submit(anyJob(t))
		}
		for range rapid.IntRange(1, 4).Draw(t, "cycles") {
			w.steady()
			was := w.Promises
			w.step(t, was)
			switch rapid.IntRange(0, 3).Draw(t, "event") {
			case 0:
				w.ahead(anyJob(t))
			case 1:
				at := rapid.IntRange(0, len(w.Nodes)-1).Draw(t, "node")
				w.node(at, func(n *partition.Node) { n.State = partition.NodeDown })
			case 2:
				for i := range w.runs {
					w.runs[i].until += 7 * minute
				}
				w.expire()
			}
			p := w.plan()
			for _, old := range was {
				now, d := p.promise(old.Job), p.delay(old.Job)
				later := now != nil && now.Task == old.Task && now.Start > old.Start
				if later && (d == nil || d.Cause == "" || d.To != now.Start) {
					t.Fatalf("job %d was promised %+v, is now %+v, and %+v says why", old.Job, old, now, d)
				}
				if d != nil && !later && now != nil {
					t.Fatalf("job %d is said to be delayed (%+v), and is promised %+v after %+v", old.Job, d, now, old)
				}
			}
			w.keep(p)
			w.apply(p)
			nothingTwice(t, w)
			again := w.plan()
			// A job that has just lost its promise in one partition may now find an earlier one in another.
			changesPartition := slices.ContainsFunc(again.Promises, func(x view.Promise) bool {
				old := p.promise(x.Job)
				return old != nil && old.Partition != x.Partition && x.Start < old.Start
			})
			if len(again.Delays) > 0 && !changesPartition {
				t.Fatalf("the promises of a plan cannot all be kept: %+v", again.Delays)
			}
		}
	})
}

// A truncated cycle does not change the promises of the jobs that it did not reach.
func TestPromise_SurvivesTruncatedCycle(t *testing.T) {
	w := newWorld(1, 2)
	w.submit(ask(2, 10))
	for range 4 {
		w.submit(ask(1, 10))
	}
	w.steady()
	w.now = w.Promises[0].Start
	w.expire()
	p := w.schedule(w.now, Budget{Starts: 1})
	if len(p.Starts) != 1 || !p.Truncated || len(p.Promises) != 3 || len(p.Delays) != 0 {
		t.Errorf("starts %d, cut %v, promises %+v, delays %+v", len(p.Starts), p.Truncated, p.Promises, p.Delays)
	}
}

// Cores that are free earlier than planned go to an array before they go to the jobs
// behind it, however many of these have a planned start.
func TestPromise_ArrayGetsAllCoresFreedEarly(t *testing.T) {
	w := newWorld(4, 16)
	var runs []job.ID
	for range 64 {
		runs = append(runs, w.submit(ask(1, 60)))
	}
	w.steady()
	array := w.submit(func(j *job.Job) {
		ask(1, 60)(j)
		j.Array = job.Array{JobID: j.ID, Task: job.NoTask, Pending: taskset.Range(0, 200)}
	})
	for range 100 {
		w.submit(ask(1, 60))
	}
	w.steady()
	w.now += minute
	for _, id := range runs[:40] {
		w.end(id)
	}
	of := map[bool]int{}
	for _, s := range w.plan().Starts {
		of[s.Job == array]++
	}
	if of[true] != 40 || of[false] != 0 {
		t.Errorf("40 cores are free: %d go to the array, %d to jobs behind it", of[true], of[false])
	}
}

// When a task starts in one partition, the reservation found for it in another goes to the next
// task.
func TestPromise_PassesToNextTaskOfArray(t *testing.T) {
	w := newWorld(2, 4)
	w.Partitions = append(w.Partitions, view.Partition{Partition: &partition.Partition{Name: "short", MaxTime: 20, PriorityTier: 10,
		Nodes: []job.NodeID{1}}, Nodes: []int{0}})
	w.submit(func(j *job.Job) { ask(4, 10)(j); j.Request.Placement.Nodes = []string{"n1"} })
	w.steady()
	array := w.submit(func(j *job.Job) {
		ask(4, 15)(j)
		j.Request.Partitions = []string{"short", "debug"}
		j.Array = job.Array{JobID: j.ID, Task: job.NoTask, Pending: taskset.Range(0, 3)}
	})
	p := w.plan()
	wantStarts(t, p, array)
	if got := p.promise(array); got == nil || got.Task != 1 || got.Partition != "short" || got.Start != w.now+10*minute {
		t.Errorf("task 1 is promised %+v, want n1 in ten minutes", got)
	}
}

func TestPromise_DelayNamesJobThatMoved(t *testing.T) {
	w := newWorld(1, 4)
	w.submit(ask(4, 10))
	w.submit(ask(2, 60)) // stays on one half of the node, the others follow each other on the other
	moved, last := w.submit(ask(2, 10)), w.submit(ask(2, 10))
	w.steady()
	w.ahead(ask(2, 10))
	if d := w.plan().delay(last); d == nil || !strings.HasPrefix(d.Cause, fmt.Sprintf("job %d,", moved)) {
		t.Errorf("delay %+v, want one by job %d", d, moved)
	}
}
