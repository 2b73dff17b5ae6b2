package sched

import (
	"testing"

	"muster/internal/taskset"
	"muster/job"
	"muster/partition"
	"muster/sched/view"
)

func TestArrayThrottle(t *testing.T) {
	w := newWorld(1, 8)
	id := w.submit(func(j *job.Job) {
		j.Array = job.Array{JobID: j.ID, Task: job.NoTask, Pending: taskset.Range(1, 6), Throttle: 2}
	})
	p := w.plan()
	wantStarts(t, p, id, id)
	if p.Starts[0].Task != 1 || p.Starts[1].Task != 2 {
		t.Fatalf("tasks %d and %d start, want 1 and 2", p.Starts[0].Task, p.Starts[1].Task)
	}
	wantReason(t, p, id, job.ReasonJobArrayTaskLimit)
}

func TestArrayFillsTheNode(t *testing.T) {
	w := newWorld(1, 8)
	id := w.submit(func(j *job.Job) {
		j.Array = job.Array{JobID: j.ID, Task: job.NoTask, Pending: taskset.Range(0, 1000000)}
	})
	p := w.plan()
	if len(p.Starts) != 8 {
		t.Fatalf("%d tasks start on 8 cores", len(p.Starts))
	}
	wantReason(t, p, id, job.ReasonResources)
}

func TestAnArrayStartsEachTaskOnce(t *testing.T) {
	for _, quick := range []bool{false, true} {
		w := newWorld(2, 4)
		w.Partitions = append(w.Partitions, view.Partition{Partition: &partition.Partition{Name: "more", PriorityTier: 1, Nodes: []job.NodeID{2}}, Nodes: []int{1}})
		w.Partitions[0].Nodes = []int{0}
		id := w.submit(func(j *job.Job) {
			ask(1, 10)(j)
			j.Request.Partitions = []string{"debug", "more"}
			j.Array = job.Array{JobID: j.ID, Task: job.NoTask, Pending: taskset.Range(0, 20), Throttle: 7}
		})
		p := w.schedule(w.now, Budget{Quick: quick, Planned: -1})
		for i, s := range p.Starts {
			if s.Job != id || s.Task != uint32(i) {
				t.Errorf("quick %v: start %d is of task %d", quick, i, s.Task)
			}
		}
		if len(p.Starts) != 7 {
			t.Errorf("quick %v: %d tasks start, 8 have room and 7 may run", quick, len(p.Starts))
		}
	}
}

// Tasks that start in one partition may take the room that was planned for the next one in another.
func TestThePlannedTaskOfAnArrayHasRoomBesideThoseThatStart(t *testing.T) {
	w := newWorld(2, 8)
	w.Partitions = append(w.Partitions, view.Partition{Partition: &partition.Partition{Name: "short", PriorityTier: 1, Nodes: []job.NodeID{1}}, Nodes: []int{0}})
	w.submit(ask(3, 1))
	w.apply(w.plan())
	id := w.submit(func(j *job.Job) {
		ask(6, 2)(j)
		j.Request.Partitions = []string{"short", "debug"}
		j.Array = job.Array{JobID: j.ID, Task: job.NoTask, Pending: taskset.Range(0, 5)}
	})
	p := w.plan()
	wantStarts(t, p, id, id)
	w.apply(p)
	w.keep(p)
	if again := w.plan(); len(again.Delays) > 0 {
		t.Errorf("what was promised (%+v) cannot be kept: %+v", p.Promises, again.Delays)
	}
}
