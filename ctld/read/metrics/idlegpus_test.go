package metrics

import (
	"slices"
	"testing"

	"muster/api"
	"muster/job"
)

func TestIdleTimes_HaveFixedSeriesAndNoneWithoutTheLeader(t *testing.T) {
	values := func(live *api.LiveMetrics) (all []float64) {
		var f families
		collectIdleTimes(&f, live)
		for _, family := range f.list {
			for _, m := range family.Metric {
				all = append(all, m.GetGauge().GetValue())
			}
		}
		return all
	}
	got := values(&api.LiveMetrics{GPUs: api.GPULoad{Measured: 4}, IdleSeconds: job.IdleTimes{60, 600, 3600, 30_000}})
	if want := []float64{3, 2, 1, 0, 30_000}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if got := values(&api.LiveMetrics{}); got != nil {
		t.Errorf("got %v without readings", got)
	}
	if got := values(nil); got != nil {
		t.Errorf("got %v without the leader", got)
	}
}
