package metrics

import (
	"slices"

	"muster/accounting"
	"muster/api"
	"muster/gres"
)

// collectGPUUses adds the leader's latest sample of all GPUs. It has no series if live is nil.
func collectGPUUses(f *families, live *api.LiveMetrics) {
	uses := f.gauge("muster_gpus_by_use", "GPUs by their use and the account behind it. Each has exactly one use.")
	if live == nil || len(live.GPUUses) == 0 {
		return
	}
	for _, t := range live.GPUUses {
		uses.add(float64(t.MS)/gres.WholeDevice, label("use", t.Use.String()), label("account", t.By.Account))
	}
	for _, use := range accounting.GPUUses() { // a stacked graph needs every series
		if !slices.ContainsFunc(live.GPUUses, func(t accounting.GPUTime) bool { return t.Use == use }) {
			uses.add(0, label("use", use.String()), label("account", ""))
		}
	}
}
