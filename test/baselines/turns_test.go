package main

import (
	"testing"

	"muster/gres"
	"muster/job"
	"muster/sched/sim"
	"muster/sched/sim/trace"
)

func labJob(user string, gpus uint64, submitMinute, runMinutes, limit int64) trace.Job {
	r := &job.Request{Size: job.Size{MinNodes: 1, MaxNodes: 1, Tasks: 1, MinCPUs: 1}}
	r.GRES.PerNode = gres.Spec{{Name: gres.GPU, Count: gpus}}
	return trace.Job{User: user, Submit: submitMinute * 60, Run: runMinutes * 60, Limit: limit, Request: r}
}

// With the configuration of a new cluster, a sweep gets all GPUs, but keeps neither a small nor a large job waiting.
func TestNewCluster_SweepLetsColleaguesIn(t *testing.T) {
	for name, limit := range map[string]int64{"no limits": 0, "limits": 10 * hourSeconds} {
		t.Run(name, func(t *testing.T) {
			var jobs []trace.Job
			for i := range int64(100) {
				jobs = append(jobs, labJob("alice", 1, 0, 60+i%8*30, limit))
			}
			jobs = append(jobs, labJob("carol", 8, 20, 60, limit), labJob("bob", 1, 30, 60, limit))
			cluster, err := labCluster(2)
			if err != nil {
				t.Fatal(err)
			}
			setup := sim.Setup{Cluster: cluster, Budget: sim.Budget()}
			setup.Tasks, _ = sim.Tasks(&trace.Workload{Jobs: jobs}, &setup.Cluster, sim.Options{})
			result, err := sim.Run(&setup)
			if err != nil {
				t.Fatal(err)
			}
			if result.Unstarted > 0 || len(result.Spans) != len(jobs) {
				t.Fatalf("%d jobs had %d attempts, and %d never started", len(jobs), len(result.Spans), result.Unstarted)
			}

			lastStart := map[string]job.Time{} // minute
			atOnce := 0
			for _, s := range result.Spans {
				minute := (s.Start - result.FirstSubmit()) / 60_000
				lastStart[s.User] = max(lastStart[s.User], minute)
				if minute == 0 {
					atOnce++
				}
			}
			if atOnce != 16 {
				t.Errorf("the lone sweep got %d GPUs, want 16", atOnce)
			}
			if lastStart["bob"] != 60 || lastStart["carol"] != 270 || lastStart["alice"] <= 270 {
				t.Errorf("last starts at minutes %v, want bob's when the first task ends (60), and carol's when a server is empty (270)", lastStart)
			}
		})
	}
}

func TestLabWorkload(t *testing.T) {
	var all []trace.Job
	for i := range int64(3 * labSample) {
		all = append(all, trace.Job{Submit: i, Run: (1 + i) * 600, Procs: 8})
	}
	jobs := labWorkload{servers: 2, offset: 1}.jobs(all, true)
	if len(jobs) != 3 {
		t.Fatalf("%d jobs, want 3", len(jobs))
	}
	// The jobs run for 20, 220 and 420 minutes on half of the GPUs.
	for i, want := range []struct{ submit, limit int64 }{{0, 1}, {11647, 12}, {23294, 24}} {
		if j := jobs[i]; j.Submit != want.submit || j.Limit != want.limit*hourSeconds {
			t.Errorf("job %d is submitted at %d s with a limit of %d s, want %d s and %d h", i, j.Submit, j.Limit, want.submit, want.limit)
		}
	}
}
