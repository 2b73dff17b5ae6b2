package report

import (
	"cmp"
	"fmt"
	"slices"

	"muster/api"
)

// notMeasured is the cell of a value that was not measured. JSON omits it.
const notMeasured = ""

// ifMeasured returns a cell that was derived from readings, unless resources were held but there are no readings.
func ifMeasured(cell string, measured, held uint64) string {
	if held > 0 && measured == 0 {
		return notMeasured
	}
	return cell
}

// measuredMembers returns the members who held GPUs or whose jobs ended in the period, and whether any held
// GPUs. It notes which jobs the columns cover.
func (r *Report) measuredMembers(use *api.UsageReply) (members group, withGPUs bool) {
	members = slices.DeleteFunc(membersOf(use), func(m member) bool {
		g := group{m}
		return g.finished() == api.UsageTotals{} && g.gpus().isZero()
	})
	withGPUs = !members.gpus().isZero()
	note := "The figures cover the jobs that ended in the period."
	if withGPUs {
		note = "The GPU columns include running jobs. The others cover the jobs that ended in the period."
	}
	r.Notes = append(r.Notes, note)
	return members, withGPUs
}

// efficiency compares the allocated and the consumed resources of each user's jobs. Percentages are relative to the
// measured time, because failed nodes and some GPUs, such as MIG slices, have no readings.
func (r *Report) efficiency(use *api.UsageReply) {
	members, withGPUs := r.measuredMembers(use)
	r.Columns = []string{
		"account", "user", "jobs", "failed",
		"cpu_hours_held", "cpu_hours_used", "cpu_percent",
		"gib_hours_held", "gib_hours_used", "memory_percent",
	}
	r.Bars = slices.Index(r.Columns, "cpu_hours_held")
	if withGPUs {
		r.Bars = len(r.Columns)
		r.Columns = append(r.Columns, "gpu_hours_held", "gpu_hours_used", "gpu_percent", "gpu_hours_idle", "gpu_hours_measured")
	}
	r.Parts = []int{r.Bars + 1}
	r.addTree(members, func(g group) []string {
		d := g.finished()
		cells := []string{
			fmt.Sprint(d.Jobs), fmt.Sprint(d.Failed),
			hours(d.CPUHeld), ifMeasured(hours(d.CPUUsed), d.CPUMeasured, d.CPUHeld), percent(d.CPUUsed, d.CPUMeasured),
			gibHours(d.MemHeld), ifMeasured(gibHours(d.MemUsed), d.MemMeasured, d.MemHeld), percent(d.MemUsed, d.MemMeasured),
		}
		if !withGPUs {
			return cells
		}
		gpus := g.gpus()
		return append(cells, hours(gpus.held), gpus.hours(gpus.used), percent(gpus.used, gpus.measured), gpus.hours(gpus.idle), hours(gpus.measured))
	}, nil)
}

// waste ranks accounts, and the users in each, by the GPU time that they left unused or, without GPU
// readings, by CPU time.
func (r *Report) waste(use *api.UsageReply) {
	members, withGPUs := r.measuredMembers(use)
	r.Columns = []string{"account", "user", "jobs", "cpu_hours_unused", "gib_hours_unused"}
	if withGPUs {
		r.Columns = append(r.Columns, "gpu_hours_unused", "gpu_hours_idle")
	}
	cpuColumn := slices.Index(r.Columns, "cpu_hours_unused")
	r.Bars = cpuColumn
	if members.gpus().measured > 0 {
		r.Bars = slices.Index(r.Columns, "gpu_hours_unused")
	}
	r.addTree(members, func(g group) []string {
		d := g.finished()
		cells := []string{
			fmt.Sprint(d.Jobs),
			ifMeasured(hours(unused(d.CPUMeasured, d.CPUUsed)), d.CPUMeasured, d.CPUHeld),
			ifMeasured(gibHours(unused(d.MemMeasured, d.MemUsed)), d.MemMeasured, d.MemHeld),
		}
		if !withGPUs {
			return cells
		}
		gpus := g.gpus()
		return append(cells, gpus.hours(unused(gpus.measured, gpus.used)), gpus.hours(gpus.idle))
	}, func(a, b []string) int {
		return cmp.Or(compareNumbers(b[r.Bars], a[r.Bars]), compareNumbers(b[cpuColumn], a[cpuColumn]))
	})
}

func unused(held, used uint64) uint64 { return held - min(held, used) }
