package lifecycle

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"muster/job"
)

const start, second job.Time = 1_000_000, 1000

func TestDecide_BackoffIsBoundedAndEndsWithStableRun(t *testing.T) {
	j := &job.Job{Request: &job.Request{Recovery: job.RecoveryOptions{OnNodeFail: job.NodeFailRestartJob}}, Alloc: &job.Allocation{}}
	j.Times.Start = start
	j.Enter(job.PhaseRunning)
	var got []int
	for _, now := range append(slices.Repeat([]job.Time{start}, 10), start.Add(StableTime)) {
		d := Decide(j, For(job.CauseNodeFault), Policy{MaxRestarts: 20, MaxBackoff: time.Minute}, now)
		j.Past = Remember(j.Past, &d.Ending, now)
		got = append(got, int(d.Backoff.Seconds()))
	}
	if want := []int{0, 1, 2, 4, 8, 16, 32, 60, 60, 60, 0}; !slices.Equal(got, want) {
		t.Errorf("backoffs = %v s, want %v", got, want)
	}
}

func reject(j *job.Job, node string, now job.Time) *job.Rejections {
	j.Past = Remember(j.Past, &job.Ending{Cause: job.CauseRejection, At: now}, now)
	j.Rejections = AfterRejection(j, node, now)
	return j.Rejections
}

func TestRejections_BackOffWithTheOutage(t *testing.T) {
	j := &job.Job{}
	tries := 0
	for now := start; now < start+3600*second; now = j.Rejections.AvoidUntil {
		tries++
		r := reject(j, "n1", now)
		wait := r.AvoidUntil - now
		if r.RetryAt != now || wait < 10*second || wait > max(10*second, (now-start)/2) || wait > 600*second {
			t.Fatalf("after %d s: got %+v", (now-start)/second, r)
		}
	}
	if tries > 30 {
		t.Errorf("%d tries in an hour", tries)
	}
}

func TestRejections_WaitOnlyIfManyNodesReject(t *testing.T) {
	j := &job.Job{}
	for i := range quickRetries {
		if r := reject(j, fmt.Sprint("n", i), start); r.RetryAt != start {
			t.Errorf("got %+v, want a retry at once", r)
		}
	}
	const later = start + 86_400*second // spent in the queue
	if r := reject(j, "another", later); r.RetryAt != later+minRejectionWait<<quickRetries || r.AvoidUntil <= r.RetryAt {
		t.Errorf("got %+v, want a short wait, and then time to find another node", r)
	}
}
