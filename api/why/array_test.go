package why

import (
	"fmt"
	"testing"

	"muster/job"
)

func TestGroupFailures(t *testing.T) {
	var tasks []*job.Job
	add := func(state job.State, node string) *job.Job {
		j := &job.Job{
			State: state, Array: job.Array{JobID: 7, Task: uint32(len(tasks))}, Owner: &job.Owner{}, Request: &job.Request{},
			Alloc: &job.Allocation{Nodes: []job.Share{{Name: node}}}, Attempt: job.Attempt{Result: job.Result{ExitCode: 1}}, Times: job.Times{Start: 1, End: 2},
		}
		tasks = append(tasks, j)
		return j
	}
	add(job.Completed, "n1")
	add(job.Timeout, "n1")
	add(job.Failed, "n1")
	add(job.Failed, "n2")
	add(job.Failed, "n2")
	add(job.Cancelled, "n1")
	add(job.NodeFail, "n1").Flags = job.Requeued | job.Completing
	var got []string
	for _, g := range GroupFailures(tasks, false) {
		got = append(got, fmt.Sprint(g.Count, " ", g.Indexes, " ", g.Example, " ", g.Nodes))
	}
	if want := "[3 2-4 7_2 [{n2 2 3-4} {n1 1 2}] 1 1 7_1 [{n1 1 1}]]"; fmt.Sprint(got) != want {
		t.Errorf("got groups %v, want %s", got, want)
	}
}
