package main

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"muster/gres"
	"muster/internal/taskset"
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
			result := simulateNewCluster(t, 2, jobs)
			if len(result.Spans) != len(jobs) {
				t.Fatalf("%d jobs had %d attempts", len(jobs), len(result.Spans))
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

// simulateNewCluster runs jobs on a new cluster of servers with eight GPUs, and returns their attempts.
func simulateNewCluster(t *testing.T, servers int, jobs []trace.Job) *sim.Result {
	t.Helper()
	cluster, err := labCluster(servers)
	if err != nil {
		t.Fatal(err)
	}
	setup := sim.Setup{Cluster: cluster, Budget: sim.Budget()}
	setup.Tasks, _ = sim.Tasks(&trace.Workload{Jobs: jobs}, &setup.Cluster, sim.Options{})
	result, err := sim.Run(&setup)
	if err != nil {
		t.Fatal(err)
	}
	if result.Unstarted > 0 {
		t.Fatalf("%d jobs never started", result.Unstarted)
	}
	return result
}

// spanOf returns the first attempt of a user.
func spanOf(result *sim.Result, user string) sim.Span {
	return result.Spans[slices.IndexFunc(result.Spans, func(s sim.Span) bool { return s.User == user })]
}

func TestNewCluster_OldSweepLetsColleaguesIn(t *testing.T) {
	const dayMinutes = 24 * 60
	for name, c := range map[string]struct {
		servers, sweeps     int
		taskGPUs, colleague uint64
		isArray, hasLimits  bool
		sameLength          bool
		throttle            uint32
	}{
		"single jobs":                       {servers: 1, sweeps: 1, taskGPUs: 1, colleague: 1, hasLimits: true},
		"an array":                          {servers: 2, sweeps: 1, taskGPUs: 1, colleague: 1, isArray: true},
		"tasks that end together":           {servers: 1, sweeps: 1, taskGPUs: 1, colleague: 1, isArray: true, sameLength: true},
		"three sweeps":                      {servers: 2, sweeps: 3, taskGPUs: 1, colleague: 1, isArray: true},
		"a colleague who needs all":         {servers: 1, sweeps: 1, taskGPUs: 1, colleague: 8, isArray: true},
		"two throttled arrays":              {servers: 2, sweeps: 2, taskGPUs: 1, colleague: 1, isArray: true, throttle: 8},
		"a whole server beside four sweeps": {servers: 1, sweeps: 4, taskGPUs: 1, colleague: 8, isArray: true},
		"four sweeps that fill the cluster": {servers: 1, sweeps: 4, taskGPUs: 8, colleague: 1},
		"tasks that fill the cluster":       {servers: 1, sweeps: 1, taskGPUs: 8, colleague: 1},
	} {
		t.Run(name, func(t *testing.T) {
			const meanRun = 12 * 60
			var limit int64
			if c.hasLimits {
				limit = 24 * hourSeconds
			}
			var jobs []trace.Job
			tasks := 10 * dayMinutes / meanRun * c.servers * 8 / int(c.taskGPUs) / c.sweeps
			for sweep := range c.sweeps {
				j := labJob(fmt.Sprint("sweep", sweep), c.taskGPUs, 0, meanRun, limit)
				runs := map[uint32]int64{}
				for task := range tasks {
					if !c.sameLength {
						j.Run = int64(meanRun-97+(task*61+sweep*17)%194) * 60
					}
					runs[uint32(task)] = j.Run
					if !c.isArray {
						jobs = append(jobs, j)
					}
				}
				if c.isArray {
					j.Array = &trace.Array{Tasks: taskset.Range(0, tasks), Runs: runs, Limit: c.throttle}
					jobs = append(jobs, j)
				}
			}
			result := simulateNewCluster(t, c.servers, append(jobs, labJob("bob", c.colleague, 4*dayMinutes+500, 60, limit)))
			bob := spanOf(result, "bob")
			var passed []string
			for _, s := range result.Spans {
				if s.Start >= bob.Submit && s.Start < bob.Start {
					passed = append(passed, fmt.Sprint(s.User, " after ", s.Start.Sub(bob.Submit)))
				}
			}
			if len(passed) > 1 {
				t.Errorf("tasks of %q started while the colleague waited for %v", passed, bob.Start.Sub(bob.Submit))
			}
		})
	}
}

// A user who has used much asks for a whole server, while lighter users keep it full.
func TestNewCluster_WideJobDoesNotStarve(t *testing.T) {
	for name, limit := range map[string]int64{"no limits": 0, "limits": 6 * hourSeconds} {
		t.Run(name, func(t *testing.T) {
			var jobs []trace.Job
			for i := range int64(20) {
				jobs = append(jobs, labJob("heavy", 8, i*300, 300, limit))
			}
			const from = 20 * 300
			for i := range int64(10 * 24 * 2) {
				jobs = append(jobs, labJob(fmt.Sprint("light", i%40), 1, from+i*30, 200+i%5*10, limit))
			}
			result := simulateNewCluster(t, 1, append(jobs, labJob("heavy", 8, from+120, 60, limit)))
			if wait := time.Duration(result.Summary().MaxWait) * time.Second; wait < 48*time.Hour || wait > 54*time.Hour {
				t.Errorf("the longest wait is %v, want two days and the time to empty the server", wait)
			}
		})
	}
}
