package schedbench

import (
	"reflect"
	"testing"

	"muster/sched"
	"muster/sched/feed"
)

// What the planner says of each waiting job, by classes, sets and proofs, is what looking
// at every node for every class says.
func TestReasonsAreThoseOfEveryNode(t *testing.T) {
	s := sizeOf()
	s.Nodes = max(s.Nodes, 300)
	s.Full = 90
	w, err := New(s)
	if err != nil {
		t.Fatal(err)
	}
	view := feed.New().Update(w.Snapshot())
	b := sched.Budget{Planned: -1}
	quick := view.Plan(w.Now(), b)
	b.GridNodes = s.Nodes + 1
	full := view.Plan(w.Now(), b)
	if len(quick.Starts) == 0 || len(quick.Diagnoses) < 200 {
		t.Fatalf("%d starts and %d verdicts: there is nothing to compare", len(quick.Starts), len(quick.Diagnoses))
	}
	if !reflect.DeepEqual(quick.Starts, full.Starts) {
		t.Errorf("%d jobs start, %d by looking at every node", len(quick.Starts), len(full.Starts))
		for i := range full.Starts {
			if !reflect.DeepEqual(quick.Starts[i], full.Starts[i]) {
				t.Fatalf("%+v\n%+v\n%+v\n%+v", quick.Starts[i], full.Starts[i], w.Snapshot().Job(quick.Starts[i].Job).Request, w.Snapshot().Job(full.Starts[i].Job).Request)
			}
		}
	}
	for i := range full.Diagnoses {
		if !reflect.DeepEqual(quick.Diagnoses[i], full.Diagnoses[i]) {
			t.Fatalf("job %d: %+v, by looking at every node %+v", full.Diagnoses[i].Job, quick.Diagnoses[i], full.Diagnoses[i])
		}
	}
}
