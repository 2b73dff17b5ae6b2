// Package metrics records a controller's activity, both as Prometheus metrics and
// as the resettable counters that sdiag shows.
package metrics

import (
	"maps"
	"net/http"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"muster/api"
	"muster/ctld/service"
	"muster/internal/panics"
	"muster/job"
	"muster/sched"
)

// Recorder holds the metrics of one controller. It is safe for concurrent use.
type Recorder struct {
	registry      *prometheus.Registry
	cycleDuration prometheus.Histogram
	callDuration  *prometheus.HistogramVec
	jobsStarted   prometheus.Counter
	schedulerCPU  prometheus.Counter
	damagedFiles  *prometheus.CounterVec
	callsInFlight atomic.Int32
	guard         *panics.Guard

	mu       sync.Mutex
	counters service.Counters
}

// New returns a recorder with its own Prometheus registry. It exports the panics that guard has
// recovered.
func New(guard *panics.Guard) *Recorder {
	buckets := prometheus.ExponentialBuckets(0.0001, 4, 9)
	r := &Recorder{
		registry: prometheus.NewRegistry(),
		guard:    guard,
		cycleDuration: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name:    "muster_scheduler_cycle_seconds",
			Help:    "Duration of scheduling cycles.",
			Buckets: buckets,
		}),
		callDuration: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name:    "muster_call_seconds",
			Help:    "Duration of client RPCs.",
			Buckets: buckets,
		}, []string{"method"}),
		jobsStarted: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "muster_jobs_started_total",
			Help: "Jobs started by this controller.",
		}),
		schedulerCPU: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "muster_scheduler_cpu_seconds_total",
			Help: "CPU time spent in scheduling cycles.",
		}),
	}
	r.damagedFiles = prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "muster_damaged_files_total",
		Help: "Times that a ledger file, blob pack or snapshot was found damaged, by file name.",
	}, []string{"file"})
	r.registry.MustRegister(r.damagedFiles)
	r.ResetCounters(0)
	r.registry.MustRegister(r.cycleDuration, r.callDuration, r.jobsStarted, r.schedulerCPU)
	r.registry.MustRegister(prometheus.NewCounterFunc(prometheus.CounterOpts{
		Name: "muster_panics_total",
		Help: "Panics that this controller recovered from.",
	}, func() float64 { return float64(guard.Count()) }))
	return r
}

// Handler returns the HTTP handler for /metrics.
func (r *Recorder) Handler() http.Handler {
	return promhttp.HandlerFor(r.registry, promhttp.HandlerOpts{})
}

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
func (r *Recorder) TrackCall(method string) (done func()) {
	if api.IsLongPoll(method) {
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
	r.jobsStarted.Add(float64(started))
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

// ObserveJobEnd records the final state of a job.
func (r *Recorder) ObserveJobEnd(final job.State) {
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
