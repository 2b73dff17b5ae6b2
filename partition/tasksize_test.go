package partition

import (
	"testing"

	"muster/job"
)

func TestTaskSizeFor(t *testing.T) {
	perCPU := func(mb uint64) job.Memory { return job.Memory{Per: job.MemoryPerCPU, MB: mb} }
	perNode := job.Memory{Per: job.MemoryPerNode, MB: 2400}
	policy := &Policy{OneTaskPerCore: true, TrackMemory: true, DefMemory: perCPU(250), MaxMemory: perCPU(300)}
	for _, tt := range []struct {
		name    string
		request job.Request
		want    job.TaskSize
		minCPUs int
	}{
		{"defaults", job.Request{}, job.TaskSize{TasksPerCore: 1, Memory: perCPU(250)}, 0},
		{"own tasks per core", job.Request{Size: job.Size{TasksPerCore: 2}}, job.TaskSize{TasksPerCore: 2, Memory: perCPU(250)}, 0},
		{"all threads", job.Request{Placement: job.Placement{Hint: "multithread"}}, job.TaskSize{ThreadsPerCore: job.AllThreads, Memory: perCPU(250)}, 0},
		{"overcommitted", job.Request{Size: job.Size{Overcommit: true}}, job.TaskSize{Memory: perCPU(250)}, 0},
		{"too much per CPU", job.Request{Size: job.Size{CPUsPerTask: 2}, Memory: perCPU(400)}, job.TaskSize{CPUs: 4, TasksPerCore: 1, Memory: perCPU(200)}, 0},
		{"too much per node", job.Request{Size: job.Size{CPUsPerTask: 2}, Memory: perNode}, job.TaskSize{CPUs: 8, TasksPerCore: 1, Memory: perNode}, 8},
		{"tasks divide the CPUs", job.Request{Size: job.Size{MinNodes: 2, Tasks: 6}, Memory: perNode}, job.TaskSize{CPUs: 3, TasksPerCore: 1, Memory: perNode}, 8},
		{"uneven tasks", job.Request{Size: job.Size{MinNodes: 2, Tasks: 3}, Memory: perNode}, job.TaskSize{TasksPerCore: 1, Memory: perNode}, 8},
		{"overcommitted tasks keep their memory", job.Request{Size: job.Size{Overcommit: true}, Memory: perCPU(900)}, job.TaskSize{CPUs: 3, Memory: perCPU(300)}, 3},
		{"tasks on unknown nodes", job.Request{Size: job.Size{Tasks: 2}, Memory: perNode}, job.TaskSize{TasksPerCore: 1, Memory: perNode}, 8},
	} {
		if got, minCPUs := policy.TaskSizeFor(&tt.request, &Partition{}); got != tt.want || minCPUs != tt.minCPUs {
			t.Errorf("%s: got %+v and %d CPUs, want %+v and %d", tt.name, got, minCPUs, tt.want, tt.minCPUs)
		}
	}
}
