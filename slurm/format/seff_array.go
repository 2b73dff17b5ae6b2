package format

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"muster/api"
	"muster/job"
	"muster/slurm"
)

// taskValue is one task's value of a measure.
type taskValue struct {
	value uint64
	task  *api.JobRecord
}

// AppendArrayEfficiency appends a summary of an array, given the latest record of each task. Slurm's seff reports only
// one task. These lines follow that report, and repeat none of its labels, for which scripts search.
func AppendArrayEfficiency(dst []byte, tasks []api.JobRecord) []byte {
	states := map[job.State]int{}
	var cpu, wall, memory, gpu []taskValue
	for i := range tasks {
		r := &tasks[i]
		states[r.State] += countTasks(r)
		p := r.Period
		if p.End == 0 || r.Alloc == nil {
			continue
		}
		wall = append(wall, taskValue{uint64(p.Elapsed), r})
		if p.Used.Of.CPUSeconds > 0 && p.Used.CPUTime() > 0 {
			cpu = append(cpu, taskValue{10_000 * p.Used.CPUSeconds() / p.Used.Of.CPUSeconds, r})
		}
		if p.Used.PeakMemoryKB > 0 {
			memory = append(memory, taskValue{p.Used.PeakMemoryKB, r})
		}
		if u := r.Alloc.GPUUsage; u != nil && u.MeasuredMS > 0 {
			gpu = append(gpu, taskValue{10_000 * u.UsedMS / u.MeasuredMS, r})
		}
	}
	var counts []string
	for _, state := range slices.Sorted(maps.Keys(states)) {
		counts = append(counts, fmt.Sprint(states[state], " ", state))
	}
	dst = fmt.Appendf(dst, "\nThe report above is for one task. The whole array has %s.\n", strings.Join(counts, ", "))
	formatHundredths := func(n uint64) string { return fmt.Sprintf("%d.%02d%%", n/100, n%100) }
	dst = appendSpread(dst, "Run time", wall, formatDuration)
	dst = appendSpread(dst, "CPU use", cpu, formatHundredths)
	dst = appendSpread(dst, "Peak memory", memory, formatKilobytes)
	return appendSpread(dst, "GPU use", gpu, formatHundredths)
}

// appendSpread appends the range of a measure over the tasks that have ended, if any has a value.
func appendSpread(dst []byte, label string, values []taskValue, format func(uint64) string) []byte {
	if len(values) == 0 {
		return dst
	}
	slices.SortStableFunc(values, func(a, b taskValue) int { return cmp.Compare(a.value, b.value) })
	least, most := values[0], values[len(values)-1]
	return fmt.Appendf(dst, "%s of ended tasks: min %s (%s), median %s, max %s (%s)\n", label, format(least.value), AppendJobID(nil, least.task),
		format(values[len(values)/2].value), format(most.value), AppendJobID(nil, most.task))
}

// countTasks returns the number of tasks for which a record stands.
func countTasks(r *api.JobRecord) int {
	if r.Array.AllPending != nil {
		return r.Array.AllPending.Len()
	}
	if pending, err := slurm.ParseArray(r.Array.Pending, slurm.MaxArrayIndex+1); err == nil {
		return pending.Tasks.Len()
	}
	return 1 // it lists no pending tasks
}
