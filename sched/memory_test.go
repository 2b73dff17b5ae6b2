package sched

import (
	"reflect"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"muster/job"
	"muster/partition"
	"muster/sched/view"
)

// number gives the classes of the queue numbers, those of classes that are gone again.
func (w *world) number(used []*view.Class) []*view.Class {
	for i := range w.Pending {
		if cl := w.Pending[i].Class; !slices.Contains(used, cl) {
			free := slices.IndexFunc(used, func(x *view.Class) bool {
				return !slices.ContainsFunc(w.Pending, func(y view.PendingJob) bool { return y.Class == x })
			})
			if free < 0 {
				free, used = len(used), append(used, nil)
			}
			used[free], cl.Number = cl, free+1
		}
	}
	return used
}

// version gives the nodes versions as a feed does, by how they were before.
func (w *world) version(before []view.Node) {
	for i := range w.Nodes {
		if n := &w.Nodes[i]; n.Version == 0 || !reflect.DeepEqual(n.Allocs, before[i].Allocs) {
			n.Version = before[i].Version + 1
		}
	}
	copy(before, w.Nodes)
}

// Plans of successive views are the same with a memory and without, whatever happens to
// jobs, nodes and reservations in between.
func TestAMemoryChangesNoPlan(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := anyWorld(t)
		w.Policy.Order = rapid.SampledFrom([]string{partition.OrderSlurm, partition.OrderBalanced}).Draw(t, "order")
		b := Budget{GridNodes: w.grid, Planned: rapid.SampledFrom([]int{0, 2}).Draw(t, "planned")}
		kinds := []func(*job.Job){anyJob(t), anyJob(t), anyJob(t)}
		memory := &Cache{}
		var classes []*view.Class
		before := make([]view.Node, len(w.Nodes))
		for range rapid.IntRange(2, 6).Draw(t, "cycles") {
			for range rapid.IntRange(0, 8).Draw(t, "jobs") {
				w.submit(rapid.SampledFrom(kinds).Draw(t, "kind"))
			}
			classes = w.number(classes)
			w.refresh()
			w.version(before)
			b.Quick = rapid.IntRange(0, 4).Draw(t, "quick") == 0
			p, want := memory.Schedule(&w.View, w.now, b), w.schedule(w.now, b)
			if !reflect.DeepEqual(p, want) {
				t.Fatalf("with a memory %+v\nwithout %+v", p, want)
			}
			w.apply(p)
			if !b.Quick {
				w.keep(p)
			}
			w.now += job.Time(rapid.IntRange(0, 10).Draw(t, "minutes")) * minute
			if rapid.IntRange(0, 3).Draw(t, "on time") > 0 {
				w.expire()
			}
			switch at := rapid.IntRange(0, len(w.Nodes)-1).Draw(t, "node"); rapid.IntRange(0, 5).Draw(t, "event") {
			case 0:
				w.node(at, func(n *partition.Node) { n.State = partition.NodeDown })
			case 1:
				w.node(at, func(n *partition.Node) { n.State = partition.NodeUp })
			case 2:
				w.Reservations = []*partition.Reservation{{Name: "r", Start: w.now + minute, End: w.now + 9*minute, Nodes: []job.NodeID{job.NodeID(at + 1)}}}
			}
		}
	})
}

// A class that was tried in a magnetic reservation alone is not answered by what the last plan found outside of it.
func TestAMemoryChangesNoStepsBesideAMagnet(t *testing.T) {
	w := newWorld(2, 4)
	w.grid = 1
	w.submit(ask(8, 60))
	w.apply(w.plan())
	w.Reservations = []*partition.Reservation{{Name: "r", Start: w.now, End: w.now + 30*minute, Nodes: []job.NodeID{2}, Users: []string{"u1"}, Flags: []string{partition.FlagMagnetic}}}
	w.submit(ask(4, 10))
	w.submit(ask(3, 10))
	w.number(nil)
	w.refresh()
	m := &Cache{}
	m.Schedule(&w.View, w.now, Budget{GridNodes: 1, Planned: 1})
	m.Schedule(&w.View, w.now, Budget{GridNodes: 1, Planned: 2})
	b := Budget{GridNodes: 1, Planned: 1}
	if p, want := m.Schedule(&w.View, w.now, b), w.schedule(w.now, b); p.Steps != want.Steps {
		t.Errorf("%d steps with a memory, %d without", p.Steps, want.Steps)
	}
}
