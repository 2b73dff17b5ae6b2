package year

import (
	"maps"
	"slices"
	"testing/synctest"
	"time"

	"muster/job"
	"muster/state"
)

// replicaStartup is long, so that a handover spans several passes of the leader.
const replicaStartup = 45 * time.Minute

// saveTime is how long the training takes to save after a warning.
const saveTime = time.Minute

// run is an attempt as its nodes have seen it. Its times come from their clock, never from the state.
type run struct {
	id         job.ID
	name       string
	start, end job.Time // end is a plan until the run is over
	ready      job.Time // when a replica began to answer
	lag        job.Time // of the attempt clock behind state time
	isWarned   bool     // it saves a checkpoint at its time limit

	hasReachedLimit bool // it has been told to save, because of a usage limit
}

// nodes stands in for the dispatcher, the node daemons and the jobs' processes.
type nodes struct {
	c       *controller
	running map[job.ID]*run
	ended   []*run
	trained time.Duration // by the attempts of the training job so far
}

// runUntil serves the controller until a state time.
func (n *nodes) runUntil(t time.Time) {
	for until := job.NewTime(t); n.c.Now() < until; {
		synctest.Wait()
		snap := n.c.Snapshot()
		for j := range snap.AllocatedJobs() {
			n.serve(j)
		}
		next := until
		for _, r := range n.running {
			next = min(next, r.end)
		}
		select {
		case <-n.c.Changed(snap):
		case <-time.After(next.Sub(n.c.Now())):
		}
		if n.c.t.Failed() {
			n.c.t.FailNow()
		}
	}
	synctest.Wait()
}

func (n *nodes) serve(j *job.Job) {
	now := n.c.Now()
	switch r := n.running[j.ID]; {
	case r == nil:
		n.launch(j)
	case j.InGraceTime() && r.end > now:
		if !r.hasReachedLimit {
			r.hasReachedLimit, r.isWarned = true, false
			r.end = now.Add(saveTime)
		}
	case r.end <= now || j.Attempt.Cancel != nil:
		r.end = min(r.end, now)
		for i := range j.Alloc.Nodes {
			n.report(j, i, &state.AttemptReport{Ended: i == 0, Released: true, At: r.end - r.lag, WarnedOfTimeLimit: r.isWarned})
		}
		delete(n.running, j.ID)
		n.ended = append(n.ended, r)
	case j.IsUnconfirmed():
		n.report(j, 0, &state.AttemptReport{Confirms: now, At: now - r.lag})
	case r.name == "service" && r.ready == 0 && now.Sub(r.start) >= replicaStartup:
		r.ready = now
		n.report(j, 0, &state.AttemptReport{Listener: &job.Listener{Port: 8000, IsReady: true}})
	}
}

func (n *nodes) launch(j *job.Job) {
	r := &run{id: j.ID, name: j.Request.Name, start: n.c.Now()}
	duration := workloads[r.name].duration
	if r.name == "training" {
		left := duration - n.trained
		duration = min(left, timeLimit-time.Minute)
		r.isWarned = duration < left
		n.trained += duration
	}
	r.end = r.start.Add(duration)
	n.running[j.ID] = r
}

func (n *nodes) report(j *job.Job, share int, r *state.AttemptReport) {
	r.Job = j.ID
	r.Attempt = j.Attempt.Number
	r.Node = j.Alloc.Nodes[share].Name
	r.BootID = "b"
	results, err := n.c.commit(n.c.t.Context(), r)
	if err != nil || results[0].Code != state.OK {
		n.c.t.Fatalf("report %+v: %+v, %v", r, results, err)
	}
}

// stepClock steps state time forward. No time passes for the jobs, so they appear to have started later.
func (n *nodes) stepClock(step time.Duration) {
	n.c.restart(0, step)
	for _, r := range n.running {
		r.start = r.start.Add(step)
		r.end = r.end.Add(step)
		r.lag = r.lag.Add(step)
	}
}

// runsOf returns the runs of a workload, including the current ones, in the order of their starts.
func (n *nodes) runsOf(name string) []*run {
	runs := slices.AppendSeq(slices.Clone(n.ended), maps.Values(n.running))
	runs = slices.DeleteFunc(runs, func(r *run) bool { return r.name != name })
	slices.SortFunc(runs, func(a, b *run) int { return int(a.start - b.start) })
	return runs
}

// tally returns the CPU-seconds and GPU-seconds of a user's runs in a past period.
func (n *nodes) tally(uid uint32, from, to time.Time) (cpu, gpu int64) {
	for name, w := range workloads {
		if w.uid != uid {
			continue
		}
		for _, r := range n.runsOf(name) {
			seconds := max(0, min(r.end.Unix(), to.Unix())-max(r.start.Unix(), from.Unix()))
			cpu += seconds * w.nodes * w.cpus
			gpu += seconds * w.nodes * w.gpus
		}
	}
	return cpu, gpu
}
