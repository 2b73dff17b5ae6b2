package ctld

import (
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"muster/api"
	"muster/ctld/service"
	"muster/job"
	"muster/sched"
)

// stats counts what this controller does, for sdiag and for /metrics.
type stats struct {
	mu       sync.Mutex
	counts   service.Counters
	registry *prometheus.Registry
	cycles   prometheus.Histogram
	calls    *prometheus.HistogramVec
	starts   prometheus.Counter
	planning prometheus.Counter
	working  atomic.Int32 // calls that are being answered now
}

func newStats() *stats {
	s := &stats{registry: prometheus.NewRegistry()}
	s.reset(0)
	s.cycles = prometheus.NewHistogram(prometheus.HistogramOpts{Name: "muster_scheduler_cycle_seconds",
		Help: "Time that one cycle of the scheduler took.", Buckets: prometheus.ExponentialBuckets(0.0001, 4, 9)})
	s.calls = prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: "muster_call_seconds",
		Help: "Time to answer a client's call.", Buckets: prometheus.ExponentialBuckets(0.0001, 4, 9)}, []string{"method"})
	s.starts = prometheus.NewCounter(prometheus.CounterOpts{Name: "muster_jobs_started_total", Help: "Jobs started by this controller."})
	s.planning = prometheus.NewCounter(prometheus.CounterOpts{Name: "muster_scheduler_cpu_seconds_total", Help: "CPU time of the scheduler's cycles."})
	s.registry.MustRegister(s.cycles, s.calls, s.starts, s.planning)
	return s
}

// reset begins the counters of sdiag anew. Those of /metrics only ever grow.
func (s *stats) reset(now job.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.counts = service.Counters{Since: now, Calls: map[string]service.CallCount{}, Users: map[uint32]service.UserCount{}}
}

// answering counts a call until done, unless it only waits for a job.
func (s *stats) answering(method string) (done func()) {
	if api.Lasts(method) {
		return func() {}
	}
	s.working.Add(1)
	return func() { s.working.Add(-1) }
}

// called notes one call. Names that no handler has are counted as one.
func (s *stats) called(method string, by *api.Caller, d time.Duration) {
	s.calls.WithLabelValues(method).Observe(d.Seconds())
	s.mu.Lock()
	defer s.mu.Unlock()
	n := s.counts.Calls[method]
	n.Count++
	n.SumUS += uint64(d.Microseconds())
	s.counts.Calls[method] = n
	u := s.counts.Users[by.UID]
	u.User = by.User
	u.Count++
	u.SumUS += uint64(d.Microseconds())
	s.counts.Users[by.UID] = u
}

// planned notes the CPU time of a cycle. Unlike its length it does not depend on what else
// the machine does.
func (s *stats) planned(cpu time.Duration) { s.planning.Add(cpu.Seconds()) }

// cycle notes one cycle of the scheduler. What quick ones cost is in the metrics alone:
// they say nothing of the queue.
func (s *stats) cycle(end time.Time, d time.Duration, plan *sched.Plan) {
	started := len(plan.Starts)
	s.cycles.Observe(d.Seconds())
	s.starts.Add(float64(started))
	us := uint64(d.Microseconds())
	s.mu.Lock()
	defer s.mu.Unlock()
	c := &s.counts
	c.JobsStarted += uint64(started)
	c.Backfilled += uint64(plan.Backfilled)
	if plan.Quick {
		return
	}
	waiting := uint64(len(plan.Diagnoses) + started)
	c.Cycles++
	c.LastCycle = job.TimeOf(end)
	c.CyclesLastUS = us
	c.CyclesSumUS = c.CyclesSumUS + us
	c.CyclesMaxUS = max(c.CyclesMaxUS, us)
	c.QueueLen = waiting
	c.LastDepth = waiting
	c.DepthSum += waiting
}

// submitted notes jobs that were taken.
func (s *stats) submitted(jobs int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.counts.Submitted += uint64(jobs)
}

// ended notes a job whose record is final.
func (s *stats) ended(in job.State) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch in {
	case job.Completed:
		s.counts.Completed++
	case job.Cancelled:
		s.counts.Cancelled++
	default:
		s.counts.Failed++
	}
}

func (s *stats) counters() service.Counters {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.counts
	c.Calls = maps.Clone(c.Calls)
	c.Users = maps.Clone(c.Users)
	c.Threads = int(s.working.Load())
	return c
}
