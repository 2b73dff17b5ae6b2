package format

import (
	"cmp"
	"strings"
	"testing"

	"muster/api"
	"muster/job"
)

func TestEfficiency(t *testing.T) {
	done := api.JobRecord{
		ID: 7, Owner: api.JobOwner{User: "alice", Group: "users"}, State: job.Completed, End: &job.Result{ExitCode: 2},
		Used:    job.Resources{CPUs: 8, Nodes: 2, MemoryMB: 2048},
		Request: &job.Request{Interactive: true},
		Steps: []job.Step{
			{ID: 0, Usage: job.Usage{UserUS: 90_000_000, SystemUS: 9_600_000, MaxRSSKB: 524_288}},
			{ID: 1, Usage: job.Usage{UserUS: 400_000, MaxRSSKB: 1024}},
		},
	}
	done.Times.Start = 1000
	done.Times.End = 101_000
	small := done
	pending := done
	active := done
	task := done
	small.Used = job.Resources{CPUs: 1, Nodes: 1, MemoryMB: 100}
	small.Memory.Per = job.MemoryPerCPU
	pending.State = job.Pending
	pending.End = nil
	active.State = job.Running
	active.End = nil
	task.Array = api.JobArray{JobID: 5, Task: 3}
	for name, c := range map[string]struct {
		record api.JobRecord
		want   []string
	}{
		"two nodes": {done, []string{
			"Job ID: 7", "Cluster: c", "User/Group: alice/users", "State: COMPLETED (exit code 2)", "Nodes: 2", "Cores per node: 4",
			"CPU Utilized: 00:01:40", "CPU Efficiency: 12.50% of 00:13:20 core-walltime", "Job Wall-clock time: 00:01:40",
			"Memory Utilized: 512.00 MB", "Memory Efficiency: 25.00% of 2.00 GB (1.00 GB/node)",
		}},
		"one core, memory per core": {small, []string{"Cores: 1", "CPU Efficiency: 100.00% of 00:01:40 core-walltime", "Memory Efficiency: 512.00% of 100.00 MB (100.00 MB/core)"}},
		"pending":                   {pending, []string{"State: PENDING", "Efficiency not available for jobs in the PENDING state."}},
		"running":                   {active, []string{"State: RUNNING", "CPU Efficiency: not measured", "Job Wall-clock time: 00:00:50", "WARNING: Efficiency statistics can only be obtained after the job has ended"}},
		"array task":                {task, []string{"Array Job ID: 5_3"}},
	} {
		c.record.Alloc = &job.Allocation{CPUs: c.record.Used.CPUs, MemoryMB: c.record.Used.MemoryMB}
		text := string(AppendEfficiency(nil, []api.JobRecord{*withPeriod(c.record, 51_000)}, "c"))
		for _, want := range c.want {
			if !strings.Contains(text, want) {
				t.Errorf("%s: missing %q in\n%s", name, want, text)
			}
		}
		if name == "pending" && strings.Contains(text, "CPU Utilized") {
			t.Errorf("%s: report includes utilization:\n%s", name, text)
		}
	}
}

func TestEfficiency_GPUs(t *testing.T) {
	for _, tt := range []struct {
		name  string
		gres  string
		usage *job.GPUUsage
		want  string // the lines after Slurm's
	}{
		{"shards", "shard", nil, ""},
		{"not measured", "gpu", nil, "GPUs: 2\nGPU Efficiency: not measured\n"},
		{
			"one GPU unused", "gpu",
			&job.GPUUsage{GPUs: 2, UnusedGPUs: 1, MeasuredMS: 198_000, UsedMS: 79_200, IdleMS: 99_000, PeakUtilization: 95, PeakMemoryMB: 20480, MemoryMB: 81920},
			"GPUs: 2\nGPU Utilized: 00:01:19\nGPU Efficiency: 40.00% of 00:03:18 GPU-walltime (peak 95%)\nGPU Idle time: 00:01:39\nGPUs never used: 1\n" +
				"GPU Memory Utilized: 20.00 GB\nGPU Memory Efficiency: 25.00% of 80.00 GB (fullest GPU)\n",
		},
		{
			"activity", "gpu",
			&job.GPUUsage{GPUs: 2, MeasuredMS: 200_000, Activity: job.GPUActivity{
				SM: job.Mean{Sum: 161, Weight: 2}, Tensor: job.Mean{Weight: 2}, PCIeSent: job.Mean{Sum: 4096, Weight: 2},
			}},
			"GPUs: 2\nGPU Utilized: 00:00:00\nGPU Efficiency: 0.00% of 00:03:20 GPU-walltime (peak 0%)\nGPU Idle time: 00:00:00\nGPUs never used: 0\n" +
				"GPU SM Activity: 80.50%\nGPU Tensor Activity: 0.00%\nGPU PCIe Sent: 2.00 GB/s per GPU\n",
		},
		{
			"partly measured", "npu",
			&job.GPUUsage{GPUs: 1, MeasuredMS: 100_000, UsedMS: 100_000, PeakUtilization: 100},
			"GPUs: 2\nGPU Utilized: 00:01:40\nGPU Efficiency: 100.00% of 00:01:40 GPU-walltime (peak 100%)\nGPU Idle time: 00:00:00\nGPUs never used: 0\n" +
				"WARNING: The GPU figures cover only 50% of the allocated GPU time.\n",
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r := &api.JobRecord{State: job.Completed, Times: job.Times{Start: 1000, End: 101_000}}
			r.Alloc = &job.Allocation{GPUUsage: tt.usage, Nodes: []job.Share{{GRES: []job.GRESShare{{Name: tt.gres, Count: 2}}}}}
			_, got, _ := strings.Cut(string(AppendEfficiency(nil, []api.JobRecord{*withPeriod(*r, 0)}, "c")), "Memory Efficiency: not measured\n")
			if got != tt.want {
				t.Errorf("got:\n%swant:\n%s", got, tt.want)
			}
		})
	}
}

// withPeriod gives a record the period that its other fields describe.
func withPeriod(r api.JobRecord, now job.Time) *api.JobRecord {
	j := &job.Job{State: r.State, Flags: r.Flags, Times: r.Times, Alloc: r.Alloc, Request: &job.Request{}}
	j.Attempt = job.Attempt{Steps: r.Steps, Result: *cmp.Or(r.End, &job.Result{}), Terms: &job.Terms{Requested: r.Requested, Memory: r.Memory}}
	r.Period = j.Period(now)
	r.Period.Allocated = r.Used
	return &r
}
