package readmodel

import (
	"testing"

	"muster/api"
	"muster/job"
)

// Checks the node range shown for a pending job on nodes with 8 CPUs.
func TestFillPendingNodeRange(t *testing.T) {
	held := job.Job{Hold: job.HeldByUser}
	for name, c := range map[string]struct {
		job         job.Job
		size        job.Size
		tasks, cpus uint32
		least       uint32
		from, to    uint32
	}{
		"estimate from submit":          {size: job.Size{Tasks: 8, LikelyNodes: 2}, tasks: 8, cpus: 8, least: 1, from: 2, to: 8},
		"held job ignores the estimate": {job: held, size: job.Size{Tasks: 16, LikelyNodes: 4}, tasks: 16, cpus: 16, least: 1, from: 2, to: 16},
		"a held job of one task":        {job: held, tasks: 1, cpus: 1, least: 1, from: 1, to: 1},
		"held, CPUs per task":           {job: held, size: job.Size{CPUsPerTask: 4}, tasks: 1, cpus: 4, least: 1, from: 1},
		"tasks per node":                {size: job.Size{Tasks: 8, TasksPerNode: 2}, tasks: 8, cpus: 8, least: 4, from: 4, to: 8},
		"an upper bound":                {size: job.Size{MinNodes: 1, MaxNodes: 3}, tasks: 1, cpus: 1, least: 1, from: 1, to: 3},
		"only CPUs":                     {tasks: 1, cpus: 17, least: 1, from: 3},
	} {
		j := c.job
		j.Request = &job.Request{Size: c.size}
		got := api.JobCount{Tasks: c.tasks, CPUs: c.cpus}
		fillPendingNodeRange(&got, &j, c.least, 8)
		if got.Nodes != c.from || got.MaxNodes != c.to {
			t.Errorf("%s: %d to %d nodes, want %d to %d", name, got.Nodes, got.MaxNodes, c.from, c.to)
		}
	}
}
