package metrics

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"muster/health"
	"muster/job"
)

// recoveryBuckets covers a link that comes back as well as the replacement of a GPU, in seconds.
var recoveryBuckets = []float64{10, 30, 60, 300, 900, 3600, 4 * 3600, 12 * 3600, 86400, 3 * 86400, 7 * 86400}

// healthCounters counts the health transitions that are written to the ledger.
type healthCounters struct {
	since       job.Time // earlier transitions are replays of the Raft log
	transitions *prometheus.CounterVec
	faults      *prometheus.CounterVec
	recovery    prometheus.Histogram
}

func newHealthCounters(factory promauto.Factory, since job.Time) *healthCounters {
	c := &healthCounters{
		since: since,
		transitions: factory.NewCounterVec(prometheus.CounterOpts{
			Name: "muster_health_transitions_total",
			Help: "Entries in the health history: conditions raised and cleared, repairs, tests and breaker changes.",
		}, []string{"kind"}),
		faults: factory.NewCounterVec(prometheus.CounterOpts{
			Name: "muster_faults_total",
			Help: "Health conditions raised.",
		}, []string{"check", "severity"}),
		recovery: factory.NewHistogram(prometheus.HistogramOpts{
			Name:    "muster_fault_recovery_seconds",
			Help:    "Time from the first occurrence of a fault that took hardware out of service until its condition cleared.",
			Buckets: recoveryBuckets,
		}),
	}
	// Prometheus' increase() misses the first event of a series that does not begin at 0.
	for kind := health.Raised; kind.String() != ""; kind++ {
		c.transitions.WithLabelValues(kind.String())
	}
	for _, check := range health.Checks() {
		for _, severity := range health.Severities() {
			c.faults.WithLabelValues(string(check), severity.String())
		}
	}
	return c
}

func (c *healthCounters) observe(t *health.Transition) {
	if t.At < c.since {
		return
	}
	c.transitions.WithLabelValues(t.Kind.String()).Inc()
	switch condition := t.Condition; {
	case condition == nil:
	case t.Kind == health.Raised:
		c.faults.WithLabelValues(string(condition.Finding.Check), condition.Finding.Severity.String()).Inc()
	case t.Kind == health.Cleared && condition.Blocks() && !condition.AwaitsDevice():
		c.recovery.Observe(max(t.At.Sub(condition.First), 0).Seconds())
	}
}
