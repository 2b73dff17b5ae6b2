package sched

import (
	"slices"
	"testing"

	"muster/job"
	"muster/partition"
)

// A suspended job keeps its memory and GRES, and its node must not reboot.
func TestSuspend_FreesOnlyCores(t *testing.T) {
	tests := []struct {
		name      string
		preemptor jobOption
		want      bool
	}{
		{"cores", nil, true},
		{"memory", withMemoryPerNode(2500), false},
		{"GPUs", withGPUsPerNode(2), false},
		{"reboot", func(j *job.Job) { j.Request.Reboot = true }, false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			c := newTestCluster(1, 8)
			c.preemptByQOS(partition.PreemptSuspend)
			low := c.submit(qosJob("low", 8), withMemoryPerNode(2000), withGPUsPerNode(3))
			c.startJobs()
			c.now += minute
			c.submit(qosJob("high", 2), tt.preemptor)

			plan := c.runCycle()
			if !tt.want {
				wantPreempted(t, plan)
				return
			}
			wantPreempted(t, plan, low)
			if !plan.Preempt[0].Suspend {
				t.Errorf("preemption = %+v, want a suspension", plan.Preempt[0])
			}
		})
	}
}

func TestSuspend_ResumesUnlessSuspendedByAdmin(t *testing.T) {
	for _, byAdmin := range []bool{false, true} {
		c := newTestCluster(1, 8)
		id := c.submit(cpuJob(8, 10))
		c.startJobs()
		j := c.runningJob(id)
		j.State = job.Suspended
		j.Alloc.AdminSuspended = byAdmin
		j.Alloc.Nodes[0].PreemptSuspended = true
		c.Nodes[0].Allocs[0].PreemptSuspended = true
		c.PreemptSuspended = 1

		want := []job.ID{id}
		if byAdmin {
			want = nil
		}
		if got := c.runCycle().Resume; !slices.Equal(got, want) {
			t.Errorf("AdminSuspended=%t: resumed jobs %v, want %v", byAdmin, got, want)
		}
	}
}
