package metrics

import (
	"cmp"
	"context"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"muster/job"
	"muster/state"
)

// diffInterval is the minimum time between two comparisons of snapshots. It bounds their cost on a
// busy controller.
const diffInterval = 200 * time.Millisecond

// waitBuckets covers the wait of a job on an idle cluster as well as on a full one, in seconds.
var waitBuckets = []float64{0.01, 0.03, 0.1, 0.3, 1, 3, 10, 30, 60, 300, 900, 3600, 4 * 3600, 12 * 3600, 86400, 3 * 86400, 7 * 86400}

// jobCounters counts submissions, starts and ends from the replicated state, so that every
// controller reports them for the whole cluster and a failover does not interrupt the counts.
type jobCounters struct {
	since     job.Time // earlier events are replays of the Raft log
	submitted prometheus.Counter
	started   prometheus.Counter
	finished  *prometheus.CounterVec
	wait      *prometheus.HistogramVec

	mu   sync.Mutex
	last *state.Snapshot // its jobs have been counted; nil at first
}

func newJobCounters(factory promauto.Factory, since job.Time) *jobCounters {
	c := &jobCounters{
		since: since,
		submitted: factory.NewCounter(prometheus.CounterOpts{
			Name: "muster_jobs_submitted_total",
			Help: "Jobs submitted. Each array task counts as a job.",
		}),
		started: factory.NewCounter(prometheus.CounterOpts{
			Name: "muster_jobs_started_total",
			Help: "Jobs started, including restarts after a requeue.",
		}),
		finished: factory.NewCounterVec(prometheus.CounterOpts{
			Name: "muster_jobs_finished_total",
			Help: "Attempts that ended, by the state that sacct shows.",
		}, []string{"state"}),
		wait: factory.NewHistogramVec(prometheus.HistogramOpts{
			Name:    "muster_job_wait_seconds",
			Help:    "Time from when a job became eligible until it started.",
			Buckets: waitBuckets,
		}, []string{"partition"}),
	}
	// Prometheus' increase() misses the first event of a series that does not begin at 0.
	for s := job.Completed; s <= job.OutOfMemory; s++ {
		c.finished.WithLabelValues(strings.ToLower(s.String()))
	}
	c.finished.WithLabelValues(strings.ToLower(job.StatusRequeued.String()))
	return c
}

// advance counts the submissions and starts up to the latest snapshot.
func (c *jobCounters) advance(latest func() *state.Snapshot) *state.Snapshot {
	c.mu.Lock()
	defer c.mu.Unlock()
	snap := latest() // under the lock, so that c.last never goes back
	previous := c.last
	c.last = snap
	for p := range snap.Partitions() {
		c.wait.WithLabelValues(p.Name)
	}
	for id := range snap.DiffJobs(previous) {
		j := snap.Job(id)
		if j == nil {
			continue
		}
		var old *job.Job
		if previous != nil {
			old = previous.Job(id)
		}
		c.observeChange(old, j)
	}
	return snap
}

// observeChange counts the change of a job's record from old, which is nil for a new record, to j.
func (c *jobCounters) observeChange(old, j *job.Job) {
	if old == nil && j.Times.Submit >= c.since {
		switch j.Array.JobID {
		case 0:
			c.submitted.Inc()
		case j.ID: // other records of the array were split off from this one
			c.submitted.Add(float64(cmp.Or(j.Array.Bounds.Submitted, j.Array.Bounds.Count)))
		}
	}
	hasStarted := j.State != job.Pending && j.Alloc != nil && j.Times.Start >= c.since
	wasRequeued := old != nil && old.Attempt.Number != j.Attempt.Number && j.Times.Restarted == 0 // not restarted in place
	if hasStarted && (old == nil || old.State == job.Pending || wasRequeued) {
		c.started.Inc()
		wait := j.Times.Start.Sub(max(j.Times.Eligible, j.Times.Submit))
		c.wait.WithLabelValues(j.Alloc.Partition).Observe(max(wait, 0).Seconds())
	}
}

// observeEnd counts a job record that was written to the ledger.
func (c *jobCounters) observeEnd(j *job.Job) {
	if j.Times.End >= c.since {
		c.finished.WithLabelValues(strings.ToLower(j.Period(0).Status.String())).Add(taskCount(j))
	}
}

// Run keeps the job counters current until ctx is canceled.
func (e *Exporter) Run(ctx context.Context) {
	for {
		snap := e.Recorder.jobs.advance(e.Core.Snapshot)
		select {
		case <-ctx.Done():
			return
		case <-e.Core.Changed(snap):
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(diffInterval):
		}
	}
}
