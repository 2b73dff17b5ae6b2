package sched

import (
	"fmt"
	"testing"

	"muster/job"
)

// onNode is a job that wants all four cores of a node.
func onNode(name string, limit job.Minutes) func(*job.Job) {
	return func(j *job.Job) {
		ask(4, limit)(j)
		j.Request.Placement.Nodes = []string{name}
	}
}

// A job that loses its room takes what nobody was promised, if that is soon enough, though it could start
// sooner at the cost of one behind it.
func TestADisplacedJobPushesNobodyWithoutNeed(t *testing.T) {
	for grid := range 2 {
		w := newWorld(3, 4)
		w.grid, w.now = grid, 20*minute
		w.submit(onNode("n1", 30))
		early := w.submit(onNode("n2", 60))
		w.submit(onNode("n3", 30))
		displaced, behind := w.submit(ask(4, 100)), w.submit(onNode("n2", 100))
		w.steady()
		w.cancel(early, w.now+10*minute)
		w.Promises[1].Start = w.now + 10*minute // it has moved up, as if it had been its turn first
		w.ahead(onNode("n1", 100))
		p := w.plan()
		if got := p.promise(displaced); len(p.Delays) > 0 || got.Start != w.now+30*minute || got.Nodes[0].Node != 3 {
			t.Errorf("grid %d: job %d is promised %+v, job %d %+v; delays %+v", grid, displaced, got, behind, p.promise(behind), p.Delays)
		}
	}
}

// A wide job that loses one node takes one of another job, not all that it could have sooner.
func TestADisplacedWideJobReplacesWhatItHasLost(t *testing.T) {
	w := newWorld(8, 4)
	w.grid, w.now = 1, 20*minute
	for i := range 8 {
		w.submit(onNode(fmt.Sprint("n", i+1), job.Minutes(30+i/4*30)))
	}
	wide := w.submit(func(j *job.Job) {
		j.Request.Size, j.Request.Timing.Limit = job.Size{MinNodes: 4, MaxNodes: 4, TasksPerNode: 4}, 100
	})
	for i := range 4 {
		w.submit(onNode(fmt.Sprint("n", i+5), 100))
	}
	w.steady()
	for i := range 4 { // those behind it move up on nodes that are free sooner than thought
		w.cancel(job.ID(i+5), w.now+10*minute)
		w.Promises[i+1].Start = w.now + 10*minute
	}
	w.ahead(onNode("n1", 100))
	p := w.plan()
	if got := p.promise(wide); len(p.Delays) != 1 || got.Start != w.now+30*minute {
		t.Errorf("job %d is promised %+v; delays %+v, want one", wide, got, p.Delays)
	}
}
