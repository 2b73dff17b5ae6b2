package sched

import (
	"slices"
	"testing"

	"muster/job"
	"muster/sched/view"
)

// together makes a waiting heterogeneous job of some requests.
func (w *world) together(requests ...func(*job.Job)) []view.PendingJob {
	var parts []view.PendingJob
	for _, ask := range requests {
		j := &job.Job{ID: w.next, State: job.Pending, Priority: 1, Times: job.Times{Eligible: 1}, Array: job.Array{Task: job.NoTask},
			Request: &job.Request{Partitions: []string{"debug"}}}
		w.next++
		ask(j)
		parts = append(parts, view.PendingJob{Job: j, Class: view.NewClass(j.Request)})
	}
	w.Pending = []view.PendingJob{{Job: parts[0].Job, Class: parts[0].Class, Components: parts}}
	return parts
}

// Components are on different nodes, also where one node would have room for all, and
// one that may use any node leaves those to another that can use no others.
func TestComponentsHaveNodesOfTheirOwn(t *testing.T) {
	named := func(node string) func(*job.Job) {
		return func(j *job.Job) { j.Request.Placement.Nodes = []string{node} }
	}
	for _, grid := range []int{0, 1} {
		for _, c := range []struct {
			name string
			ask  []func(*job.Job)
			want [][]string // nil: it waits
		}{
			{"any nodes", []func(*job.Job){ask(1, 10), ask(1, 10)}, [][]string{{"n1"}, {"n2"}}},
			{"the later one needs the first node", []func(*job.Job){ask(1, 10), named("n1")}, [][]string{{"n2"}, {"n1"}}},
			{"one needs all nodes", []func(*job.Job){func(j *job.Job) { j.Request.Size.MinNodes = 2 }, ask(1, 10)}, nil},
			{"more components than nodes", []func(*job.Job){ask(1, 10), ask(1, 10), ask(1, 10)}, nil},
		} {
			w := newWorld(2, 8)
			w.grid = grid
			parts := w.together(c.ask...)
			p := w.plan()
			if c.want == nil {
				if len(p.Starts) > 0 {
					t.Errorf("grid %d, %s: it started: %+v", grid, c.name, p.Starts)
				}
				continue
			}
			for i := range parts {
				if got := nodesOf(p, parts[i].Job.ID); !slices.Equal(got, c.want[i]) {
					t.Errorf("grid %d, %s: component %d is on %v, want %v", grid, c.name, i, got, c.want[i])
				}
			}
		}
	}
}
