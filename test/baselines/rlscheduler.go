package main

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"muster/sched/sim/measure"
	"muster/sched/sim/trace"
)

// RLPolicies returns the heuristic policies in RLScheduler's tables, which need no training.
func RLPolicies() []string { return []string{"fcfs", "wfp3", "uni", "sjf", "f1"} }

// rlWindow is the number of jobs in one window.
const rlWindow = 1024

// rlWindows holds the first job of each of the ten windows that the paper averages over. Its
// generator draws them from seed 1 for a trace of 10,000 jobs.
var rlWindows = [...]int{1981, 2756, 4299, 8850, 3316, 2714, 5228, 7762, 4022, 7085}

// RLResult holds the metrics of one policy, averaged over the windows.
type RLResult struct {
	Slowdown    float64 // mean bounded slowdown
	Utilization float64 // measured up to the last start
	MaxWait     float64 // mean of each window's longest wait, in seconds
}

// RLJobs filters a trace as RLScheduler does and sorts it by ID. Each job uses the larger of its
// requested and allocated processor counts.
func RLJobs(w *trace.Workload) []trace.Job {
	out := make([]trace.Job, 0, len(w.Jobs))
	for _, j := range w.Jobs {
		if j.Run < 0 {
			j.Run = 10
		}
		if j.Run == 0 || j.Procs > w.Procs {
			continue
		}
		j.Procs = max(j.Procs, j.Held)
		out = append(out, j)
	}
	slices.SortStableFunc(out, func(a, b trace.Job) int { return cmp.Compare(a.ID, b.ID) })
	return out
}

// Windows calls f on each of the ten windows in isolation, two at a time, and averages the
// metrics. It fails if the trace is too short or f fails.
func Windows(w *trace.Workload, f func([]trace.Job) ([]measure.Outcome, error)) (RLResult, error) {
	jobs := RLJobs(w)
	var sum RLResult
	starts := rlWindows
	if last := slices.Max(starts[:]); last+rlWindow > len(jobs) {
		return RLResult{}, fmt.Errorf("the trace has %d jobs that ran, the windows need 10,000", len(jobs))
	}
	sums := make([]measure.Summary, len(starts))
	errs := make([]error, len(starts))
	parallel(len(starts), func(i int) {
		var list []measure.Outcome
		list, errs[i] = f(jobs[starts[i] : starts[i]+rlWindow])
		if errs[i] == nil {
			sums[i] = measure.Summarize(list)
		}
	})
	for i, s := range sums {
		if errs[i] != nil {
			return RLResult{}, errs[i]
		}
		sum.Slowdown += s.MeanSlowdown
		sum.Utilization += s.UtilizationToLastStart(w.Procs)
		sum.MaxWait += float64(s.MaxWait)
	}
	n := float64(len(starts))
	return RLResult{sum.Slowdown / n, sum.Utilization / n, sum.MaxWait / n}, nil
}

// RLScheduler runs one policy from RLScheduler (Zhang et al., SC'20), with or without its
// backfilling. It fails for an unknown policy.
func RLScheduler(w *trace.Workload, policy string, backfill bool) (RLResult, error) {
	score := rlScore(policy)
	if score == nil {
		return RLResult{}, fmt.Errorf("unknown rlscheduler policy %q; want one of %v", policy, RLPolicies())
	}
	return Windows(w, func(jobs []trace.Job) ([]measure.Outcome, error) {
		r := rlRun{jobs: jobs, free: w.Procs, score: score, backfill: backfill, out: make([]measure.Outcome, len(jobs))}
		return r.run(), nil
	})
}

// rlScore returns a policy's scoring function; the lowest score is chosen first. To match the
// published numbers, WFP3 and UNI reproduce a bug: they use the job's start time, which is still
// -1, instead of the current time.
func rlScore(policy string) func(*trace.Job) float64 {
	switch policy {
	case "fcfs":
		return func(j *trace.Job) float64 { return float64(j.Submit) }
	case "sjf":
		return func(j *trace.Job) float64 { return float64(j.Estimate()) }
	case "f1":
		return func(j *trace.Job) float64 {
			return math.Log10(float64(j.Estimate()))*float64(j.Procs) + 870*math.Log10(float64(j.Submit))
		}
	case "wfp3":
		return func(j *trace.Job) float64 {
			return -math.Pow(float64(-1-j.Submit)/float64(j.Estimate()), 3) * float64(j.Procs)
		}
	case "uni":
		return func(j *trace.Job) float64 {
			return -(float64(-1-j.Submit) + 1e-15) / (math.Log2(float64(j.Procs)+1e-15) * float64(j.Estimate()))
		}
	}
	return nil
}

// rlRun is the state of one window's simulation. The paper's scheduler picks the job with the
// lowest score and waits until it fits, regardless of later arrivals.
type rlRun struct {
	jobs     []trace.Job
	out      []measure.Outcome
	score    func(*trace.Job) float64
	backfill bool
	now      int64
	next     int // index of the next job to arrive
	free     int
	queue    []int32 // pending jobs in arrival order
	running  endHeap // simultaneous ends are ordered by start
	started  int32
}

func (r *rlRun) run() []measure.Outcome {
	for r.next < len(r.jobs) || len(r.queue) > 0 {
		if len(r.queue) == 0 {
			r.step()
			continue
		}
		j := r.choose()
		if r.jobs[j].Procs > r.free {
			r.wait(j)
		}
		r.start(j)
	}
	return r.out
}

// choose returns the pending job with the lowest score, breaking ties by submit time.
func (r *rlRun) choose() int32 {
	return slices.MinFunc(r.queue, func(a, b int32) int {
		return cmp.Or(cmp.Compare(r.score(&r.jobs[a]), r.score(&r.jobs[b])), cmp.Compare(r.jobs[a].Submit, r.jobs[b].Submit))
	})
}

// wait advances time until job j fits. With backfilling, it starts other jobs that fit and are
// expected to end before j can start.
func (r *rlRun) wait(j int32) {
	until := r.expectedStart(j)
	for r.jobs[j].Procs > r.free {
		if r.backfill {
			for _, k := range slices.Clone(r.queue) {
				if x := &r.jobs[k]; x.Procs <= r.free && r.now+x.Estimate() < until {
					r.start(k)
				}
			}
		}
		r.step()
	}
}

// expectedStart returns when job j can start, according to the running jobs' estimates.
func (r *rlRun) expectedStart(j int32) int64 {
	list := make([]expectedEnd, 0, len(r.running))
	for _, e := range r.running {
		list = append(list, expectedEnd{r.out[e.job].Start + r.jobs[e.job].Estimate(), e.job, int32(r.jobs[e.job].Procs)})
	}
	slices.SortFunc(list, func(a, b expectedEnd) int { return cmp.Compare(a.end, b.end) })
	free, at := r.free, r.now
	for _, e := range list {
		free += int(e.procs)
		at = e.end
		if free >= r.jobs[j].Procs {
			break
		}
	}
	return at
}

// step processes the next event: one arrival, or one completion if that comes first.
func (r *rlRun) step() {
	if r.next < len(r.jobs) && (len(r.running) == 0 || r.jobs[r.next].Submit <= r.running[0].end) {
		r.now = max(r.now, r.jobs[r.next].Submit)
		r.queue = append(r.queue, int32(r.next))
		r.next++
		return
	}
	r.now = max(r.now, r.running[0].end)
	r.free += r.jobs[r.running.Pop().job].Procs
}

func (r *rlRun) start(j int32) {
	x := &r.jobs[j]
	r.queue = slices.DeleteFunc(r.queue, func(k int32) bool { return k == j })
	r.out[j] = measure.Outcome{Submit: x.Submit, Start: r.now, End: r.now + x.Run, Procs: int64(x.Procs)}
	r.free -= x.Procs
	r.started++
	r.running.Push(endEvent{r.now + x.Run, r.started, j})
}
