// Package metrics provides a controller's Prometheus metrics, under Muster's and under Slurm's
// names, and the resettable counters that sdiag shows.
//
// A [Recorder] counts events as they happen. An [Exporter] computes gauges from a snapshot of the
// state when they are scraped.
package metrics

import (
	"maps"
	"path/filepath"
	"regexp"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"muster/accounting"
	"muster/api"
	"muster/api/viewrpc"
	"muster/ctld/service"
	"muster/internal/panics"
	"muster/job"
	"muster/sched"
)

// Recorder holds the counters and histograms of one controller. It is safe for concurrent use.
type Recorder struct {
	registry       *prometheus.Registry
	cycleDuration  prometheus.Histogram
	callDuration   *prometheus.HistogramVec
	commitDuration prometheus.Histogram
	schedulerCPU   prometheus.Counter
	damagedFiles   *prometheus.CounterVec
	taskDuration   *prometheus.SummaryVec
	taskErrors     *prometheus.CounterVec
	taskSuccess    *prometheus.GaugeVec
	jobs           *jobCounters
	health         *healthCounters
	incidents      *incidentCounters
	callsInFlight  atomic.Int32

	mu       sync.Mutex
	counters service.Counters
}

// New returns a recorder with its own Prometheus registry. It exports the panics that guard has
// recovered, and counts the events of the cluster from the time since.
func New(guard *panics.Guard, since job.Time) *Recorder {
	registry := prometheus.NewRegistry()
	liveHeap := collectors.GoRuntimeMetricsRule{Matcher: regexp.MustCompile(`^/gc/heap/live:bytes$`)}
	registry.MustRegister(collectors.NewGoCollector(collectors.WithGoCollectorRuntimeMetrics(liveHeap)))
	registry.MustRegister(collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	factory := promauto.With(registry)
	buckets := prometheus.ExponentialBuckets(0.0001, 4, 9)
	r := &Recorder{
		registry:  registry,
		jobs:      newJobCounters(factory, since),
		health:    newHealthCounters(factory, since),
		incidents: newIncidentCounters(factory, since),
		cycleDuration: factory.NewHistogram(prometheus.HistogramOpts{
			Name:    "muster_scheduler_cycle_seconds",
			Help:    "Duration of scheduling cycles.",
			Buckets: buckets,
		}),
		callDuration: factory.NewHistogramVec(prometheus.HistogramOpts{
			Name:    "muster_call_seconds",
			Help:    "Duration of client RPCs.",
			Buckets: buckets,
		}, []string{"method"}),
		commitDuration: factory.NewHistogram(prometheus.HistogramOpts{
			Name:    "muster_raft_commit_seconds",
			Help:    "Time to commit and apply a Raft entry that this controller proposed.",
			Buckets: prometheus.ExponentialBuckets(0.0005, 2, 14),
		}),
		schedulerCPU: factory.NewCounter(prometheus.CounterOpts{
			Name: "muster_scheduler_cpu_seconds_total",
			Help: "CPU time spent in scheduling cycles.",
		}),
		damagedFiles: factory.NewCounterVec(prometheus.CounterOpts{
			Name: "muster_damaged_files_total",
			Help: "Times that a ledger file, blob pack or snapshot was found damaged, by file name.",
		}, []string{"file"}),
		taskDuration: factory.NewSummaryVec(prometheus.SummaryOpts{
			Name: "muster_leader_task_seconds",
			Help: "Duration of the passes of the leader's tasks.",
		}, []string{"task"}),
		taskErrors: factory.NewCounterVec(prometheus.CounterOpts{
			Name: "muster_leader_task_errors_total",
			Help: "Errors of the leader's tasks, such as failed commits and panics.",
		}, []string{"task"}),
		taskSuccess: factory.NewGaugeVec(prometheus.GaugeOpts{
			Name: "muster_leader_task_last_success_timestamp_seconds",
			Help: "When a task last finished a pass without an error while this controller was the leader.",
		}, []string{"task"}),
	}
	factory.NewCounterFunc(prometheus.CounterOpts{
		Name: "muster_panics_total",
		Help: "Panics that this controller recovered from.",
	}, func() float64 { return float64(guard.Count()) })
	r.ResetCounters(0)
	return r
}

// CountSnapshotFailures exports the result of count as a counter. It must be called at most once.
func (r *Recorder) CountSnapshotFailures(count func() uint64) {
	promauto.With(r.registry).NewCounterFunc(prometheus.CounterOpts{
		Name: "muster_snapshot_failures_total",
		Help: "Raft snapshots that could not be written or read back.",
	}, func() float64 { return float64(count()) })
}

// ObserveTaskPass implements task.Metrics.
func (r *Recorder) ObserveTaskPass(task string, elapsed time.Duration, succeeded bool) {
	r.taskDuration.WithLabelValues(task).Observe(elapsed.Seconds())
	if succeeded {
		r.taskSuccess.WithLabelValues(task).SetToCurrentTime()
	}
}

// CountTaskError implements task.Metrics.
func (r *Recorder) CountTaskError(task string) { r.taskErrors.WithLabelValues(task).Inc() }

// Counters returns a copy of the sdiag counters.
func (r *Recorder) Counters() service.Counters {
	r.mu.Lock()
	defer r.mu.Unlock()
	c := r.counters
	c.Calls = maps.Clone(c.Calls)
	c.Users = maps.Clone(c.Users)
	c.Threads = int(r.callsInFlight.Load())
	return c
}

// ResetCounters zeroes the sdiag counters. Prometheus metrics are never reset.
func (r *Recorder) ResetCounters(now job.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.counters = service.Counters{Since: now, Calls: map[string]service.CallCount{}, Users: map[uint32]service.UserCount{}}
}

// TrackCall counts an RPC as in flight until done is called. Long-lived RPCs, which
// only wait for a job, are not counted.
func (r *Recorder) TrackCall(method api.MethodInfo) (done func()) {
	if method.LongPoll {
		return func() {}
	}
	r.callsInFlight.Add(1)
	return func() { r.callsInFlight.Add(-1) }
}

// ObserveCall records a completed RPC. method must be a registered method, because
// each distinct name gets its own counter.
func (r *Recorder) ObserveCall(method string, caller *api.Caller, elapsed time.Duration) {
	r.callDuration.WithLabelValues(method).Observe(elapsed.Seconds())
	us := uint64(elapsed.Microseconds())
	r.mu.Lock()
	defer r.mu.Unlock()

	byMethod := r.counters.Calls[method]
	byMethod.Count++
	byMethod.SumUS += us
	r.counters.Calls[method] = byMethod

	if method == viewrpc.MethodLoad.Name || method == api.MethodLocalLoadHistory.Name {
		return // the controllers make these calls for themselves
	}
	byUser := r.counters.Users[caller.UID]
	byUser.User = caller.User
	byUser.Count++
	byUser.SumUS += us
	r.counters.Users[caller.UID] = byUser
}

// ObserveCycleCPU records the CPU time of a scheduling cycle. Unlike its duration,
// this does not depend on other load on the machine.
func (r *Recorder) ObserveCycleCPU(cpu time.Duration) { r.schedulerCPU.Add(cpu.Seconds()) }

// ObserveCycle records a completed scheduling cycle. Quick cycles do not examine the
// whole queue, so they are left out of sdiag's cycle statistics.
func (r *Recorder) ObserveCycle(end time.Time, elapsed time.Duration, plan *sched.Plan) {
	started := len(plan.Starts)
	r.cycleDuration.Observe(elapsed.Seconds())
	r.mu.Lock()
	defer r.mu.Unlock()
	c := &r.counters
	c.JobsStarted += uint64(started)
	c.Backfilled += uint64(plan.Backfilled)
	if plan.Quick {
		return
	}
	us := uint64(elapsed.Microseconds())
	c.Cycles++
	c.LastCycle = job.NewTime(end)
	c.CyclesLastUS = us
	c.CyclesSumUS += us
	c.CyclesMaxUS = max(c.CyclesMaxUS, us)

	depth := uint64(len(plan.Diagnoses) + started)
	c.QueueLen = depth
	c.LastDepth = depth
	c.DepthSum += depth
}

// ObserveDamage records that a file in the data directory was found damaged.
func (r *Recorder) ObserveDamage(path string) {
	r.damagedFiles.WithLabelValues(filepath.Base(path)).Inc()
}

// ObserveSubmit records the number of jobs in an accepted submission.
func (r *Recorder) ObserveSubmit(jobs int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.counters.Submitted += uint64(jobs)
}

// ObserveCommit records how long the leader took to commit and apply a Raft entry.
func (r *Recorder) ObserveCommit(elapsed time.Duration) { r.commitDuration.Observe(elapsed.Seconds()) }

// ObserveRecord counts the job, health transition or incident in a record that was written to the ledger.
func (r *Recorder) ObserveRecord(record *accounting.Record) {
	if record.Health != nil {
		r.health.observe(record.Health)
	}
	if record.Incident != nil {
		r.incidents.observe(record.Incident)
	}
	if j := record.Job; j != nil && !j.Imported && j.Period(0).Status != job.StatusResized {
		r.jobs.observeEnd(j)
		if !j.Period(0).Continues {
			r.countJobEnd(j.State)
		}
	}
}

// countJobEnd adds a finished job to the sdiag counters.
func (r *Recorder) countJobEnd(final job.State) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch final {
	case job.Completed:
		r.counters.Completed++
	case job.Cancelled:
		r.counters.Cancelled++
	default:
		r.counters.Failed++
	}
}
