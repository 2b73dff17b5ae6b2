package metrics

import (
	"maps"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"muster/job"
)

func TestIncidentCounters_CountEachIncidentOnce(t *testing.T) {
	registry := prometheus.NewRegistry()
	counters := newIncidentCounters(promauto.With(registry), 10_000)
	i := job.Incident{Revision: 1, At: 9000, Cause: job.CauseHang, Outcome: job.OutcomeRestartedJob, FaultAt: 1000, DetectedAt: 2000, FencedAt: 4000, ResumedAt: 7000}
	counters.observe(&i) // a replay
	i.At = 10_000
	counters.observe(&i)
	i.Revision++
	i.ProgressAt = 11_000
	counters.observe(&i)

	gathered, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	got := map[string]float64{}
	for _, family := range gathered {
		for _, m := range family.Metric {
			if value := m.GetCounter().GetValue() + m.GetHistogram().GetSampleSum(); value != 0 {
				got[m.Label[0].GetValue()] = value
			}
		}
	}
	if want := map[string]float64{"hang": 1, "detect": 1, "fence": 2, "replace": 3, "first_progress": 4}; !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
