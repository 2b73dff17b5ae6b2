package report

import (
	"fmt"
	"slices"
	"strings"

	"muster/accounting"
	"muster/api"
	"muster/api/pages"
)

// gpuUseTexts complete the phrase "GPU hours that were".
var gpuUseTexts = map[accounting.GPUUse]string{
	accounting.GPUUsed:          "used",
	accounting.GPUAllocatedIdle: "allocated but idle",
	accounting.GPUShared:        "allocated as shards",
	accounting.GPUStranded:      "stranded by CPUs or memory",
	accounting.GPUKept:          "kept for a waiting job or a reservation",
	accounting.GPUWithheld:      "withheld by limits",
	accounting.GPUWithoutDemand: "without demand",
	accounting.GPUDown:          "down",
	accounting.GPUUnknown:       "unallocated for an unknown cause",
}

// gpuTotal is the time of all GPUs in one use.
type gpuTotal struct {
	use accounting.GPUUse
	ms  uint64
}

// gpuTotals returns the sum of each use, and of all. It leaves out the unusual uses if they would show as zero.
func gpuTotals(times []accounting.GPUTime) (totals []gpuTotal, all uint64) {
	for _, use := range accounting.GPUUses() {
		total := gpuTotal{use: use}
		for _, t := range times {
			if t.Use == use {
				total.ms += t.MS
			}
		}
		all += total.ms
		totals = append(totals, total)
	}
	return slices.DeleteFunc(totals, func(t gpuTotal) bool {
		roundsToZero := gpuHours(t.ms) == gpuHours(0) && percent(t.ms, all) == percent(0, all)
		return roundsToZero && (t.use == accounting.GPUShared || t.use == accounting.GPUUnknown)
	}), all
}

// gpus divides the time of all GPUs by its use, and lists the largest parties below each.
func (r *Report) gpus(use *api.UsageReply) {
	r.Columns = []string{"use", "due_to", "account", "gpu_hours", "percent"}
	r.Labels, r.Bars = 3, 3
	totals, all := gpuTotals(use.GPUTimes)
	if all == 0 {
		r.Notes = append(r.Notes, "The cluster had no GPUs in this period. For a new cluster, choose the period today.")
		return
	}
	add := func(o Outline, name, party, account string, ms uint64) {
		r.Rows = append(r.Rows, []string{name, party, account, gpuHours(ms), percent(ms, all)})
		r.Outline = append(r.Outline, o)
	}
	for _, total := range totals {
		r.gpuUses = append(r.gpuUses, pages.GPUUse{Use: total.use.String(), Text: gpuUseTexts[total.use]})
		parts := slices.DeleteFunc(slices.Clone(use.GPUTimes), func(t accounting.GPUTime) bool { return t.Use != total.use })
		if len(parts) == 0 || parts[0].By == (accounting.GPUParty{}) {
			add(Outline{}, total.use.String(), "", "", total.ms)
		} else {
			add(Outline{IsTotal: true}, total.use.String(), totalLabel, "", total.ms)
			for _, t := range parts {
				add(Outline{Depth: 1}, t.Use.String(), describeParty(&t.By), t.By.Account, t.MS)
			}
		}
		if total.use == accounting.GPUUnknown {
			r.Notes = append(r.Notes, "The unknown hours were unallocated at a time without samples, as before an upgrade or a leader's crash, or their node was not responding.")
		}
	}
	add(Outline{IsTotal: true}, totalLabel, totalLabel, "", all)
	r.Notes = append(r.Notes, "Allocated hours without readings count as used; the efficiency report shows how many were measured.")
}

func gpuHours(ms uint64) string { return fmt.Sprintf("%.2f", float64(ms)/3600_000) }

func describeParty(p *accounting.GPUParty) string {
	switch {
	case p.Job != 0:
		return fmt.Sprintf("job %d of %s", p.Job, p.User)
	case p.User != "":
		return "user " + p.User
	case p.Node != "":
		return "node " + p.Node
	case p.Reservation != "":
		return "reservation " + p.Reservation
	case p.SparePool != "":
		return "spare pool " + p.SparePool
	case p.Type != "":
		return "type " + p.Type
	}
	return "(others)"
}

// noteGPUTotals adds a sentence with the hours of each use of GPUs, if there were any.
func (r *Report) noteGPUTotals(times []accounting.GPUTime) {
	totals, all := gpuTotals(times)
	if all == 0 {
		return
	}
	var parts []string
	for _, total := range totals {
		parts = append(parts, fmt.Sprintf("%s (%s %%) %s", gpuHours(total.ms), percent(total.ms, all), gpuUseTexts[total.use]))
	}
	r.Notes = append(r.Notes, fmt.Sprintf("The %s GPU hours were: %s. The report gpus names the teams, jobs and nodes behind them.", gpuHours(all), strings.Join(parts, ", ")))
}
