package state

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"muster/job"
)

// The bounds that docs/reference/interruptions.md states.
const (
	maxNodeFaults      = 5
	maxNodeLosses      = 20
	maxBootFailures    = 20
	maxSuspectedFaults = 3
	suspicionMemory    = time.Hour
)

// inRow returns how many of the job's latest endings have had one of the causes.
func inRow(j *job.Job, causes ...job.Cause) (n uint32) {
	for _, t := range j.Past.Tallies {
		if slices.Contains(causes, t.Cause) {
			n += t.InRow
		}
	}
	return n
}

// survives applies events to the current attempt, and reports whether the job then runs again.
func (r *outcomeRun) survives(events string) bool {
	for event := range strings.FieldsSeq(events) {
		r.happen(event)
	}
	r.settle(nil)
	checkInvariants(r.t, r.m.Snapshot())
	if j := r.job(r.id); j.IsTerminal() || j.Hold.IsHeld() {
		return false
	}
	r.resume()
	return true
}

func TestJob_SurvivesMonthOfFaults(t *testing.T) {
	const faults, month = 200, 30 * 24 * time.Hour
	for _, mode := range strings.Fields("plain signal restart-job restart-step continue signal+elastic") {
		r := newOutcomeRun(t, mode, "new")
		random := rand.New(rand.NewPCG(1, 2))
		for i := range faults {
			r.now = r.now.Add(time.Duration(random.ExpFloat64() * float64(month) / faults))
			if !r.survives("node-fault") {
				t.Fatalf("%s: stopped at fault %d: %s", mode, i+1, r.job(r.id).Attempt.Result.SystemComment)
			}
		}
		r.survives("exit-0")
		if j := r.job(r.id); j.State != job.Completed || j.Attempt.Number != faults {
			t.Errorf("%s: %s in attempt %d", mode, j.State, j.Attempt.Number)
		}
	}
}

func TestRetries_StopWithinTheirBound(t *testing.T) {
	const unbounded = 60
	tests := []struct {
		name, mode string
		runs       time.Duration
		cycle      string // the events of successive attempts, separated by commas
		attempts   int
		want       string // in the state, reason and comment
	}{
		{"no warning", "signal", time.Hour, "exit-0", 1, "COMPLETED"},
		{"no warning, status 75", "signal+restart-job", time.Hour, "exit-75", 1, "FAILED"},
		{"finished during a warning", "signal", 0, "preempt exit-0,exit-0", 2, "COMPLETED"},
		{"crash loop", "restart-job+on-failure", time.Minute, "exit-1", 4, "crash loop"},
		{"slow crashes", "restart-job+on-failure", time.Hour, "exit-1", 21, "limit of 20 restarts"},
		{"hangs", "plain", time.Hour, "hang", 21, "limit of 20 restarts"},
		{"endless", "file", 0, "limit", 21, "TIMEOUT TimeLimit not restarted: the limit of 20 restarts"},
		{"endless, saving", "signal", 0, "limit-warning exit-0", 21, "limit of 20 restarts"},
		{"endless, requeuing itself", "signal", 0, "limit-warning requeue requeue", 21, "limit of 20 restarts"},
		{"breaks its nodes", "plain", time.Minute, "node-fault", 5, "JobHoldMaxRequeue not restarted: nodes failed under 5 attempts"},
		{"breaks its nodes in place", "restart-job", time.Minute, "node-fault", 21, "less than 10 minutes between the faults"},
		{"breaks nodes that then reject it", "plain", time.Minute, "node-fault,rejected", 9, "JobHoldMaxRequeue"},
		{"breaks nodes and crashes", "restart-job+on-failure", time.Minute, "node-fault,exit-1", 42, "limit of 20 restarts"},
		{"faults that are not in a row", "plain", time.Minute, "node-fault,requeue", unbounded, "RUNNING"},
		{"launch failures that are not in a row", "plain", time.Minute, "launch-fails,preempt", unbounded, "RUNNING"},
		{"preemptions", "signal+max0", time.Minute, "preempt exit-0,preempt-cancel requeue", unbounded, "RUNNING"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			r := newOutcomeRun(t, tt.mode, "new")
			cycle := strings.Split(tt.cycle, ",")
			attempts := 0
			for isRunning := true; isRunning && attempts < unbounded; attempts++ {
				r.now = r.now.Add(tt.runs)
				isRunning = r.survives(cycle[attempts%len(cycle)])
			}
			j := r.job(r.id)
			if got := j.State.String() + " " + j.Reason.String() + " " + j.Attempt.Result.SystemComment; attempts != tt.attempts || !strings.Contains(got, tt.want) {
				t.Errorf("got %q after %d attempts, want %q after %d", got, attempts, tt.want, tt.attempts)
			}
		})
	}
}

// The next run of a cron entry is such a requeue.
func TestRequeue_OfEndedJobRestoresBudgets(t *testing.T) {
	r := newOutcomeRun(t, "file", "new")
	for r.survives("limit") {
	}
	if !r.survives("requeue") || !r.survives("limit") {
		t.Errorf("got %s", r)
	}
}

func TestInterruptions_LeaveRequestAlone(t *testing.T) {
	r := newOutcomeRun(t, "plain", "new")
	r.happen("requeue")
	r.settle(nil)
	request := *r.job(r.id).Request
	request.Partitions = append([]string{"other"}, request.Partitions...)
	r.must(&Update{Target: Target{Job: r.id}, Request: &request})
	want := r.job(r.id).Request
	r.resume()
	for _, event := range strings.Fields("preempt requeue rejected hang hang node-fault launch-fails") {
		if !r.survives(event) || r.job(r.id).Request != want {
			t.Fatalf("after %s: %s with the request %+v", event, r, r.job(r.id).Request)
		}
	}
}

func TestRejectedRestart_IsNoFault(t *testing.T) {
	r := newOutcomeRun(t, "restart-job", "new")
	r.survives("hang")
	for range 25 {
		if !r.survives("rejected") {
			t.Fatalf("got %s", r)
		}
	}
	if j := r.job(r.id); j.Restarts() != 1 || j.Incidents.Count != 1 {
		t.Errorf("got %d restarts and %d incidents, want only those of the hang", j.Restarts(), j.Incidents.Count)
	}
}

func TestTimeLimit_ChangeOutlastsRequeue(t *testing.T) {
	for limit, isKept := range map[job.Minutes]bool{50: true, 1: false} {
		r := newOutcomeRun(t, "signal", "new")
		r.must(&Update{Target: Target{Job: r.id}, Limit: &limit})
		r.survives("preempt")
		if got := r.job(r.id).Request.Timing.Limit; (got == limit) != isKept {
			t.Errorf("after a change to %d minutes, the job requests %d", limit, got)
		}
	}
}

func TestStageOut_OfJobThatFinishesDuringWarning(t *testing.T) {
	missing := AttemptReport{Released: true, Unsaved: &job.UnsavedResults{Missing: []uint32{0}}}
	failed := AttemptReport{Released: true, Unsaved: &job.UnsavedResults{Cause: "disk full"}}
	for _, tt := range []struct {
		warning string
		release AttemptReport
		want    job.State
	}{
		{"limit-warning", AttemptReport{Released: true}, job.Completed},
		{"limit-warning", failed, job.Pending}, // and held
		{"preempt", failed, job.Failed},
	} {
		r := newOutcomeRun(t, "signal", "with-stage-out")
		r.happen(tt.warning)
		r.happen("exit-0")
		r.report("n1", tt.release)
		if r.survives("") { // with nothing left to do
			r.exit.MissingResults = []uint32{0}
			r.happen("exit-0")
			r.report("n1", missing)
			r.report("n2", missing)
		}
		if r.job(r.id).State != tt.want {
			t.Errorf("%s with %v: got %s, want %s", tt.warning, tt.release.Unsaved, r, tt.want)
		}
	}
}
