package metrics

import (
	"context"
	"log/slog"
	"strings"
	"testing"

	dto "github.com/prometheus/client_model/go"

	"muster/accounting"
	"muster/health"
	"muster/internal/panics"
	"muster/internal/taskset"
	"muster/job"
)

// startTime is when the recorders of these tests begin to count.
const startTime = job.Time(100_000)

func newTestRecorder() *Recorder {
	return New(panics.NewGuard(slog.New(slog.DiscardHandler)), startTime)
}

// wantSeries fails the test unless r exports each of the given lines.
func wantSeries(t *testing.T, r *Recorder, lines ...string) {
	t.Helper()
	endpoint := Endpoint{Gather: func(context.Context) ([]*dto.MetricFamily, error) { return r.registry.Gather() }}
	var text strings.Builder
	if err := endpoint.Write(t.Context(), &text, nil); err != nil {
		t.Fatal(err)
	}
	for _, line := range lines {
		if !strings.Contains(text.String(), "\n"+line+"\n") {
			t.Errorf("missing series: %s", line)
		}
	}
}

func TestJobCounters(t *testing.T) {
	alloc := &job.Allocation{Partition: "p"}
	times := job.Times{Submit: startTime, Eligible: startTime + 5000, Start: startTime + 7000}
	pending := &job.Job{ID: 1, State: job.Pending, Times: job.Times{Submit: startTime}}
	running := &job.Job{ID: 1, State: job.Running, Times: times, Alloc: alloc}
	ended := &job.Job{ID: 1, State: job.Completed, Times: times, Alloc: alloc}
	array := job.Array{JobID: 1, Task: job.NoTask, Pending: taskset.Range(0, 9), Bounds: &job.ArrayBounds{Count: 10}}
	for _, c := range []struct {
		name               string
		old, new           *job.Job
		submitted, started string
	}{
		{"submitted", nil, pending, "1", "0"},
		{"updated", pending, pending, "0", "0"},
		{"started", pending, running, "0", "1"},
		{"ended", running, ended, "0", "0"},
		{"whole life between two snapshots", nil, ended, "1", "1"},
		{"canceled while pending", pending, &job.Job{State: job.Cancelled, Times: times}, "0", "0"},
		{"requeued and restarted", running, &job.Job{State: job.Running, Attempt: job.Attempt{Number: 1}, Times: times, Alloc: alloc}, "0", "1"},
		{"array", nil, &job.Job{ID: 1, Array: array, State: job.Pending, Times: pending.Times}, "10", "0"},
		{"array task split off", nil, &job.Job{ID: 2, Array: job.Array{JobID: 1}, State: job.Running, Times: times, Alloc: alloc}, "0", "1"},
		{"replayed at startup", nil, &job.Job{State: job.Running, Times: job.Times{Submit: 1, Start: 2}, Alloc: alloc}, "0", "0"},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newTestRecorder()
			r.jobs.observeChange(c.old, c.new)
			wantSeries(t, r, "muster_jobs_submitted_total "+c.submitted, "muster_jobs_started_total "+c.started)
			if c.started == "1" {
				wantSeries(t, r, `muster_job_wait_seconds_sum{partition="p"} 2`)
			}
		})
	}
}

func TestHealthCounters(t *testing.T) {
	broken := &health.Condition{
		Finding: health.Finding{Check: health.CheckXid, Severity: health.SeverityBroken},
		Action:  health.ActionFail,
		First:   startTime,
	}
	harmless := &health.Condition{
		Finding: health.Finding{Check: health.CheckXid, Severity: health.SeverityInfo},
		Action:  health.ActionRecord,
		First:   startTime,
	}
	r := newTestRecorder()
	for _, transition := range []health.Transition{
		{Kind: health.Raised, At: startTime - 1, Condition: broken}, // replayed at startup
		{Kind: health.Raised, At: startTime, Condition: broken},
		{Kind: health.Raised, At: startTime, Condition: harmless},
		{Kind: health.BreakerOpened, At: startTime},
		{Kind: health.Cleared, At: startTime + 90_000, Condition: broken},
		{Kind: health.Cleared, At: startTime + 600_000, Condition: harmless},
	} {
		r.ObserveRecord(&accounting.Record{Health: &transition})
	}
	wantSeries(t, r,
		`muster_faults_total{check="xid",severity="broken"} 1`,
		`muster_faults_total{check="xid",severity="info"} 1`,
		`muster_faults_total{check="ecc",severity="broken"} 0`,
		`muster_health_transitions_total{kind="breaker-opened"} 1`,
		`muster_health_transitions_total{kind="cleared"} 2`,
		`muster_fault_recovery_seconds_count 1`,
		`muster_fault_recovery_seconds_sum 90`,
	)
}
