package metrics

import "muster/api"

// idleThresholds lists the values of the label at_least. No label names a job, so the number of series is fixed.
var idleThresholds = []struct {
	label   string
	seconds uint32
}{{"10m", 600}, {"1h", 3600}, {"6h", 6 * 3600}, {"24h", 24 * 3600}}

// collectIdleTimes adds for how long GPUs have been idle. live is nil if the leader has not responded.
func collectIdleTimes(f *families, live *api.LiveMetrics) {
	counts := f.gauge("muster_gpus_idle_for", "GPUs that a running job, other than a service, has not used for at least some time.")
	longest := f.gauge("muster_gpus_longest_idle_seconds", "Longest time for which a running job, other than a service, has not used a GPU.")
	if live == nil || live.GPUs.Measured == 0 {
		return
	}
	for _, t := range idleThresholds {
		counts.add(float64(live.IdleSeconds.AtLeast(t.seconds).Count), label("at_least", t.label))
	}
	longest.add(float64(live.IdleSeconds.AtLeast(0).LongestSeconds))
}
