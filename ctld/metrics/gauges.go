package metrics

import (
	"math"

	"github.com/prometheus/client_golang/prometheus"

	"muster/ctld/handler/query"
	"muster/ctld/history"
	"muster/ctld/store"
)

// RegisterGauges adds the gauges that are computed from the controller's state at
// scrape time. stalenessMS returns the maximum age of that state in milliseconds.
// RegisterGauges must be called at most once.
func (r *Recorder) RegisterGauges(s *store.Store, ledger *history.Ledger, stalenessMS func() uint64) {
	gauge := func(name, help string, value func() float64) {
		guarded := func() float64 { // the registry calls it in a goroutine of its own
			result := math.NaN()
			r.guard.Do("metric "+name, func() { result = value() })
			return result
		}
		r.registry.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, guarded))
	}
	gauge("muster_leading", "1 if this controller is the leader, otherwise 0.", func() float64 {
		return float64(min(s.LeaderTerm(), 1))
	})
	gauge("muster_held", "1 while writes are suspended because the controllers' states have diverged.", func() float64 {
		if s.WritesBlocked() {
			return 1
		}
		return 0
	})
	gauge("muster_index", "Raft index of this controller's state.", func() float64 {
		return float64(s.Snapshot().Index())
	})
	gauge("muster_jobs", "Job records in memory.", func() float64 {
		return float64(s.Snapshot().JobCount())
	})
	gauge("muster_outbox", "Finished jobs not yet written to the ledger of every controller.", func() float64 {
		first, next := s.Snapshot().OutboxRange()
		return float64(next - first)
	})
	gauge("muster_ledger_missing", "Finished jobs that this controller's ledger has yet to fetch from other controllers.", func() float64 {
		return float64(ledger.Missing(s.Snapshot()))
	})
	r.registry.MustRegister(prometheus.NewCounterFunc(prometheus.CounterOpts{
		Name: "muster_snapshot_failures_total",
		Help: "Raft snapshots that could not be written or read back.",
	}, func() float64 { return float64(s.SnapshotFailures()) }))
	gauge("muster_gpus_free", "GPUs not allocated to any job.", func() float64 {
		_, free := query.Fragmentation(s.Snapshot())
		return free
	})
	gauge("muster_gpus_fragmented", "Free GPUs that the next job is expected to be unable to use, averaged over pending and running jobs.", func() float64 {
		fragmented, _ := query.Fragmentation(s.Snapshot())
		return fragmented
	})
	gauge("muster_state_age_seconds", "Upper bound on how far this controller's state lags behind the leader's.", func() float64 {
		return float64(stalenessMS()) / 1000
	})
	r.registry.MustRegister(clockCollector{store: s, desc: prometheus.NewDesc("muster_clock_offset_seconds",
		"How far the wall clock of a voting controller is ahead of state time.", []string{"controller"}, nil)})
}

// clockCollector exports one clock offset for each voter that has responded recently.
type clockCollector struct {
	store *store.Store
	desc  *prometheus.Desc
}

// Describe implements prometheus.Collector.
func (c clockCollector) Describe(ch chan<- *prometheus.Desc) { ch <- c.desc }

// Collect implements prometheus.Collector.
func (c clockCollector) Collect(ch chan<- prometheus.Metric) {
	for name, offset := range c.store.ClockOffsets() {
		ch <- prometheus.MustNewConstMetric(c.desc, prometheus.GaugeValue, offset.Seconds(), name)
	}
}
