package query

import (
	"errors"
	"testing"

	"muster/api"
	"muster/gres"
	"muster/internal/taskset"
	"muster/job"
	"muster/state"
)

// Checks how squeue -j and -w treat unknown jobs and nodes.
func TestUnknownNames(t *testing.T) {
	c := newCore(t)
	array := c.submit(t, func(n *state.NewJob) { n.Tasks = taskset.Of(1, 2) })
	query := func(q *api.JobQuery) (int, error) {
		q.AnyState = true
		var list api.JobList
		err := c.call(t, 0, api.MethodJobs, q, &list)
		return len(list.Jobs), err
	}
	for _, tt := range []struct {
		name string
		q    api.JobQuery
		jobs int
		text string
	}{
		{"unknown job", api.JobQuery{Jobs: []api.JobRef{{ID: 999}}}, 0, "Invalid job id specified"},
		{"one unknown job of two", api.JobQuery{Jobs: []api.JobRef{{ID: 999}, {ID: array}}}, 1, ""},
		{"existing task", api.JobQuery{Jobs: []api.JobRef{{ID: array, HasTask: true, Task: 2}}}, 1, ""},
		{"missing task", api.JobQuery{Jobs: []api.JobRef{{ID: array, HasTask: true, Task: 9}}}, 0, ""},
		{"task of an unknown array", api.JobQuery{Jobs: []api.JobRef{{ID: 999, HasTask: true, Task: 1}}}, 0, "Invalid job id specified"},
		{"unknown node", api.JobQuery{Nodes: []string{"n1", "n9"}}, 0, "Invalid node name n9"},
		{"a node", api.JobQuery{Nodes: []string{"n1"}}, 0, ""},
	} {
		n, err := query(&tt.q)
		var apiErr *api.Error
		text := ""
		if errors.As(err, &apiErr) {
			text = apiErr.Text
		}
		if n != tt.jobs || text != tt.text {
			t.Errorf("%s: %d jobs and %q, want %d and %q", tt.name, n, text, tt.jobs, tt.text)
		}
	}
}

// CPUs implied by --cpus-per-gpu are counted while the job is pending.
func TestJobRecord_CPUsPerGPU(t *testing.T) {
	c := newCore(t)
	gpus := func(n uint64) gres.Spec { return gres.Spec{{Name: "gpu", Count: n}} }
	for _, tt := range []struct {
		name string
		gres job.GRESRequest
		cpus uint32
	}{
		{"no CPUs per GPU", job.GRESRequest{PerJob: gpus(2)}, 2},
		{"GPUs per job", job.GRESRequest{PerJob: gpus(2), CPUsPerGPU: 3}, 6},
		{"GPUs per task", job.GRESRequest{PerTask: gpus(2), CPUsPerGPU: 2}, 8},
		{"GPUs per node", job.GRESRequest{PerNode: gpus(4), CPUsPerGPU: 1}, 4},
		{"fewer than the tasks need", job.GRESRequest{PerJob: gpus(1), CPUsPerGPU: 1}, 2},
	} {
		id := c.submit(t, func(n *state.NewJob) { n.Request.GRES = tt.gres })
		var list api.JobList
		if err := c.call(t, 0, api.MethodJobs, &api.JobQuery{AnyState: true, Jobs: []api.JobRef{{ID: id}}, Fields: api.JobResources}, &list); err != nil {
			t.Fatal(err)
		}
		if r := list.Jobs[0]; r.Count.CPUs != tt.cpus || r.Requested.CPUs != tt.cpus {
			t.Errorf("%s: %d CPUs, %d in TRES, want %d", tt.name, r.Count.CPUs, r.Requested.CPUs, tt.cpus)
		}
	}
}
