package job

import "testing"

func TestUnfulfilledDeps(t *testing.T) {
	deps := []Dependency{{On: 1, State: DependFulfilled}, {On: 2}, {On: 3, State: DependFailed}}
	j := Job{Deps: deps}
	if open := j.UnfulfilledDeps(); len(open) != 2 || open[0].On != 2 || open[1].On != 3 {
		t.Errorf("all required: got %v, want the dependencies on jobs 2 and 3", open)
	}
	j.AnyDep = true
	if open := j.UnfulfilledDeps(); len(open) != 0 {
		t.Errorf("any suffices, one fulfilled: got %v, want none", open)
	}
	j.Deps = deps[1:]
	if open := j.UnfulfilledDeps(); len(open) != 2 {
		t.Errorf("any suffices, none fulfilled: got %v, want 2 dependencies", open)
	}
}
