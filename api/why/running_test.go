package why

import (
	"fmt"
	"strings"
	"testing"

	"muster/api"
	"muster/internal/progress"
	"muster/job"
)

// busyJob returns the usage of a healthy job with 8 GPUs and 16 CPUs on each of 4 nodes.
func busyJob() *api.WhyUsage {
	u := &api.WhyUsage{NodeCount: 4, GPUs: 32, Load: api.GPULoad{Measured: 32, Busy: 32}}
	for i := range 4 {
		u.Nodes = append(u.Nodes, api.NodeActivity{
			Node: fmt.Sprint("n", i+1), CPUs: 16, MemoryMB: 1000,
			Usage: api.RecentUsage{Seconds: 60, CPUHundredths: 800, MemoryMB: 500, GPUSeconds: 60, GPUPercent: 95},
		})
	}
	return u
}

func TestSummarize_Bottleneck(t *testing.T) {
	type node = *api.NodeActivity
	starved := func(n node) { n.Usage.GPUPercent = 30 }
	saturated := func(n node) { n.Usage.CPUHundredths = 1590 }
	for name, c := range map[string]struct {
		all   []func(node) // applied to every node
		edit  func(*api.WhyUsage)
		cause string
		text  string
	}{
		"healthy": {cause: "running", text: "GPU utilization was 95% in the last minute"},
		"healthy with busy CPUs, full memory and I/O": {
			all: []func(node){saturated, func(n node) { n.Usage.IOStall, n.Usage.MemoryMB = 60, 990 }}, cause: "running",
		},
		"just started": {
			all:   []func(node){saturated, func(n node) { n.Usage.GPUPercent, n.Usage.Seconds, n.Usage.GPUSeconds = 0, 20, 20 }},
			cause: "running", text: "in the last 20 seconds",
		},
		"unmeasured GPUs": {
			all:  []func(node){saturated, func(n node) { n.Usage.GPUPercent, n.Usage.GPUSeconds = 0, 0 }},
			edit: func(u *api.WhyUsage) { u.Load = api.GPULoad{} }, cause: "running", text: "Its GPUs are not measured",
		},
		"no answer":           {edit: func(u *api.WhyUsage) { u.Nodes = nil }, cause: "running", text: "not been measured yet"},
		"a new node":          {edit: func(u *api.WhyUsage) { u.Nodes[0].Usage.GPUPercent, u.Nodes[0].Usage.GPUSeconds = 0, 10 }, cause: "running"},
		"a moment's throttle": {edit: func(u *api.WhyUsage) { u.Nodes[0].Usage.Throttled = 10 }, cause: "running"},
		"some unused": {
			all: []func(node){starved, saturated}, edit: func(u *api.WhyUsage) { u.Load.Idle, u.IdleNodes = 28, "n[1-4]" },
			cause: "gpus_unused", text: "has not used 28 of its 32 GPUs",
		},
		"all unused": {
			all: []func(node){func(n node) { n.Usage.GPUPercent = 0 }}, edit: func(u *api.WhyUsage) { u.Load.Idle = 32 },
			cause: "gpus_unused", text: "any of its 32 GPUs",
		},
		"CPUs":                     {all: []func(node){starved, saturated}, cause: "cpus_saturated", text: "15.9 of 16 CPUs busy"},
		"I/O":                      {all: []func(node){starved, saturated, func(n node) { n.Usage.IOStall = 45 }}, cause: "io_pressure", text: "I/O 45% of the time"},
		"network file system":      {all: []func(node){starved, func(n node) { n.Blocked = 100 }}, cause: "io_pressure"},
		"memory, which causes I/O": {all: []func(node){starved, func(n node) { n.Usage.IOStall, n.Usage.MemoryStall = 45, 30 }}, cause: "memory_pressure", text: "memory 30% of the time"},
		"unknown":                  {all: []func(node){starved}, cause: "gpus_underused", text: "30% busy, for an unknown reason"},
		"throttled":                {edit: func(u *api.WhyUsage) { u.Nodes[2].Usage.Throttled = 100 }, cause: "gpus_throttled", text: "on n3 are throttled"},
		"straggler":                {edit: func(u *api.WhyUsage) { u.Stragglers = "n2" }, cause: "slow_node", text: "slower on n2"},
		"one starved node": {
			edit:  func(u *api.WhyUsage) { starved(&u.Nodes[1]); saturated(&u.Nodes[1]) },
			cause: "slow_node", text: "held up by n2, where its CPUs are saturated",
		},
		"all wait for one": {all: []func(node){starved}, edit: func(u *api.WhyUsage) { u.Nodes[3].Usage.GPUPercent = 99 }, cause: "slow_node", text: "99% on n4 and 30%"},
	} {
		u := busyJob()
		for i := range u.Nodes {
			for _, edit := range c.all {
				edit(&u.Nodes[i])
			}
		}
		if c.edit != nil {
			c.edit(u)
		}
		r := &api.WhyReply{Job: "7", State: job.Running, Now: 3_600_000, Activity: &api.WhyActivity{Activity: api.ActivityRunning, Nodes: "n[1-4]", Usage: u}}
		s := Summarize(r)
		if text := Format(r); s.Cause != c.cause || !strings.Contains(text, c.text) || (len(s.NextSteps) == 0) != (c.cause == "running") {
			t.Errorf("%s: got cause %s, want %s and %q in\n%s", name, s.Cause, c.cause, c.text, text)
		}
	}
}

func TestSummarize_StagingNamesSourceAndTime(t *testing.T) {
	s := Summarize(&api.WhyReply{
		Job: "7", State: job.Running, Now: 100_000,
		Activity: &api.WhyActivity{Activity: api.ActivityStagingIn, Nodes: "n[1-2]", Since: 1000},
		Staging:  &api.WhyStaging{Nodes: "n[1-2]", Transfers: []api.Transfer{{Node: "n1", Path: "/data", Status: progress.Status{ElapsedMS: 40_000}}}},
	})
	const want = "Job 7 has its nodes, and has been copying /data to n[1-2] since 1970-01-01T00:01:00 (40s)."
	if s.Sentence != want || len(s.Evidence) != 1 {
		t.Errorf("got %+v, want %q and the progress", s, want)
	}
}

func TestSummarize_MaintenanceHasItsTimes(t *testing.T) {
	s := Summarize(&api.WhyReply{
		Job: "8", State: job.Pending, Reasons: []api.WhyReason{{Reason: job.ReasonReqNodeNotAvail}},
		AwaitsReservations: true, Reservations: []api.WhyReservation{{Name: "m", Start: 7_200_000, End: 21_600_000, IsMaintenance: true}},
	})
	const want = "Job 8 is pending because its time limit overlaps maintenance reservation m, from 1970-01-01T02:00:00 until 1970-01-01T06:00:00."
	if s.Cause != "maintenance" || s.Sentence != want || len(s.NextSteps) == 0 {
		t.Errorf("got %+v, want %q", s, want)
	}
}

func TestSummarize_SilentNodeIsTheCause(t *testing.T) {
	u := busyJob()
	u.Load.Idle = 32 // the other nodes wait for it
	r := &api.WhyReply{
		Job: "7", State: job.Running, Now: 3_600_000, Waits: &api.NodeWaits{Silent: "n3"},
		Activity: &api.WhyActivity{Activity: api.ActivityRunning, Nodes: "n[1-4]", Usage: u, Unreachable: "n3"},
	}
	if s, text := Summarize(r), Format(r); s.Cause != "node_not_responding" || !strings.Contains(text, "NodeName=n3 State=FENCED") {
		t.Errorf("got cause %s in\n%s", s.Cause, text)
	}
}

func TestTrouble_NodeFaultInTheOutputIsNotTheJobs(t *testing.T) {
	j := &job.Job{State: job.Running, Faults: []job.Fault{{Number: 1, Text: "node n1: gpu0: GPU is lost"}}}
	j.Attempt.Phase = job.PhaseRunning
	output := &job.Finding{Errors: 1, Excerpt: []string{"slurmstepd: error: " + j.Faults[0].Message()}}
	s := Trouble(&Unfinished{Job: j}, &Reader{JobID: "7", MayReadOutput: true, Output: output})
	if text := strings.Join(s.Evidence, "\n"); !strings.Contains(text, "not of the job") || !strings.Contains(text, "gpu0: GPU is lost") {
		t.Errorf("got %+v, want the fault, and that it is the node's", s)
	}
}
