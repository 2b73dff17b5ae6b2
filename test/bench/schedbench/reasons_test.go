package schedbench

import (
	"reflect"
	"testing"

	"muster/sched"
	"muster/sched/feed"
)

// TestReasonsMatchExhaustiveSearch checks that the starts and diagnoses computed with classes,
// node sets and lower bounds equal those from examining every node for every class.
func TestReasonsMatchExhaustiveSearch(t *testing.T) {
	s := sizeFromEnv()
	s.Nodes = max(s.Nodes, 300)
	s.FillPercent = 90
	w, err := New(s)
	if err != nil {
		t.Fatal(err)
	}
	view := feed.New().Update(w.Snapshot())
	b := sched.Budget{Planned: -1}
	quick := sched.Schedule(view, w.Now(), b)
	b.GridNodes = s.Nodes + 1
	full := sched.Schedule(view, w.Now(), b)
	if len(quick.Starts) == 0 || len(quick.Diagnoses) < 200 {
		t.Fatalf("only %d starts and %d diagnoses: too few to compare", len(quick.Starts), len(quick.Diagnoses))
	}
	if !reflect.DeepEqual(quick.Starts, full.Starts) {
		t.Errorf("got %d starts, exhaustive search has %d", len(quick.Starts), len(full.Starts))
		for i := range full.Starts {
			if !reflect.DeepEqual(quick.Starts[i], full.Starts[i]) {
				t.Fatalf("%+v\n%+v\n%+v\n%+v", quick.Starts[i], full.Starts[i], w.Snapshot().Job(quick.Starts[i].Job).Request, w.Snapshot().Job(full.Starts[i].Job).Request)
			}
		}
	}
	for i := range full.Diagnoses {
		if !reflect.DeepEqual(quick.Diagnoses[i], full.Diagnoses[i]) {
			t.Fatalf("job %d: got %+v, exhaustive search has %+v", full.Diagnoses[i].Job, quick.Diagnoses[i], full.Diagnoses[i])
		}
	}
}
