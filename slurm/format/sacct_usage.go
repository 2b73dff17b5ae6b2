package format

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"muster/api"
	"muster/job"
	"muster/slurm"
)

// TaskUsage is a running task's resource usage and the name of its node.
type TaskUsage struct {
	Node string
	api.TaskUsage
}

// StepUsage is the resource usage of a step's tasks. Like in job.Step, Ranges has one entry per
// metric.
type StepUsage struct {
	Ranges []job.UsageRange // nil if the usage is unknown
	Tasks  uint32
	Nodes  []string // names for the node indexes in Ranges
}

// RecordedStepUsage returns the recorded usage of a step that has ended.
func RecordedStepUsage(r *api.JobRecord, s *job.Step) StepUsage {
	if (s.End == 0 || s.State.IsActive()) && s.Usage == (job.Usage{}) {
		return StepUsage{}
	}
	return StepUsage{Ranges: s.UsageRanges(), Tasks: max(1, s.Tasks), Nodes: StepNodes(r, s)}
}

// liveStepUsage aggregates the current usage of running tasks.
func liveStepUsage(tasks []TaskUsage) StepUsage {
	u := StepUsage{Tasks: uint32(len(tasks))}
	for i := range tasks {
		t := &tasks[i]
		at := slices.Index(u.Nodes, t.Node)
		if at < 0 {
			at = len(u.Nodes)
			u.Nodes = append(u.Nodes, t.Node)
		}
		u.Ranges = job.AddTaskUsage(u.Ranges, uint32(at), t.Task, &t.Usage)
	}
	if len(u.Ranges) == job.NumMetrics { // as in Slurm, only the extremes of running tasks are peaks
		utilization := &u.Ranges[job.MetricGPUUtilization]
		memory := &u.Ranges[job.MetricGPUMemory]
		utilization.Total = 0
		memory.Total = 0
		for i := range tasks {
			utilization.Total += uint64(tasks[i].CurrentGPU.Utilization)
			memory.Total += uint64(tasks[i].CurrentGPU.MemoryMB) << 10
		}
	}
	return u
}

// Node returns the name of the step's node with the given index, or "" if it is unknown.
func (u *StepUsage) Node(index uint32) string {
	if int(index) >= len(u.Nodes) {
		return ""
	}
	return u.Nodes[index]
}

// Mean returns a metric's average over the tasks for which it was measured.
func (u *StepUsage) Mean(metric int) uint64 {
	r := &u.Ranges[metric]
	return r.Total / uint64(cmp.Or(r.MeasuredTasks, u.Tasks, 1))
}

// stepUsage returns the usage of the row's step. It is empty for a job's own row.
func (a *AcctRow) stepUsage() StepUsage {
	switch {
	case a.Step == nil:
		return StepUsage{}
	case len(a.Tasks) > 0:
		return liveStepUsage(a.Tasks)
	}
	return RecordedStepUsage(a.Job, a.Step)
}

// metric is a per-task quantity of which sacct shows the maximum, minimum or average.
type metric struct {
	name   string // as it appears in field names
	index  int    // index into job.Step.Ranges; -1 for energy, which steps lack
	widths [4]int // of the Ave, Max, MaxNode and MaxTask columns
	format func(dst []byte, x *Context, n uint64) []byte
}

func taskMetrics() []metric {
	return []metric{
		{"CPU", job.MetricCPU, [4]int{10, 10, 10, 10}, func(dst []byte, _ *Context, n uint64) []byte { return slurm.AppendDuration(dst, int64(n/1e6)) }},
		{"RSS", job.MetricRSS, [4]int{10, 10, 10, 10}, appendMemoryUsage},
		{"VMSize", job.MetricVMSize, [4]int{10, 10, 14, 14}, appendMemoryUsage},
		{"Pages", job.MetricPages, [4]int{10, 8, 12, 14}, func(dst []byte, x *Context, n uint64) []byte { return slurm.AppendSize(dst, n, slurm.NoUnit, x.Unit) }},
		{"DiskRead", job.MetricRead, [4]int{14, 12, 15, 15}, appendDisk},
		{"DiskWrite", job.MetricWritten, [4]int{14, 12, 16, 16}, appendDisk},
	}
}

// appendMemoryUsage appends an amount of memory, given in kilobytes. With --noconvert it is shown
// in bytes.
func appendMemoryUsage(dst []byte, x *Context, kb uint64) []byte {
	if x.Unit == slurm.KeepUnit {
		return appendUint(dst, kb<<10)
	}
	return slurm.AppendSize(dst, kb, slurm.Kilo, x.Unit)
}

// appendDisk appends an amount of disk I/O, given in kilobytes. sacct shows it in megabytes by
// default, and in bytes with --noconvert.
func appendDisk(dst []byte, x *Context, kb uint64) []byte {
	switch {
	case kb == 0, x.Unit == slurm.KeepUnit:
		return appendUint(dst, kb<<10)
	case kb <= 1024:
		return append(appendHundredths(dst, (kb*100+512)/1024), 'M')
	case x.Unit < slurm.NoUnit:
		return slurm.AppendSize(dst, kb, slurm.Kilo, slurm.Mega)
	}
	return slurm.AppendSize(dst, kb, slurm.Kilo, x.Unit)
}

// IsMeasured reports whether a metric has a value. Virtual memory is known only for tasks that
// were running when the node took a sample.
func (u *StepUsage) IsMeasured(metric int) bool {
	switch {
	case metric >= len(u.Ranges):
		return false
	case metric == job.MetricVMSize:
		return u.Ranges[metric].Max > 0
	case metric == job.MetricGPUUtilization, metric == job.MetricGPUMemory:
		return u.Ranges[metric].MeasuredTasks > 0
	}
	return true
}

// acctTaskFields returns the sacct fields that show a metric's average or its extreme task.
func acctTaskFields() []AcctField {
	var out []AcctField
	for _, m := range taskMetrics() {
		field := func(name string, width int, put func(dst []byte, x *Context, u *StepUsage, r *job.UsageRange) []byte) {
			out = append(out, AcctField{name, width, true, func(dst []byte, x *Context, a *AcctRow) []byte {
				u := a.stepUsage()
				if !u.IsMeasured(m.index) {
					return dst
				}
				return put(dst, x, &u, &u.Ranges[m.index])
			}})
		}
		field("Ave"+m.name, m.widths[0], func(dst []byte, x *Context, u *StepUsage, _ *job.UsageRange) []byte {
			return m.format(dst, x, u.Mean(m.index))
		})
		extremeName := "Max" + m.name
		useMin := false
		if m.index == job.MetricCPU { // the only metric for which sacct shows the minimum
			extremeName = "Min" + m.name
			useMin = true
		}
		field(extremeName, m.widths[1], func(dst []byte, x *Context, _ *StepUsage, r *job.UsageRange) []byte {
			value, _, _ := extreme(r, useMin)
			return m.format(dst, x, value)
		})
		field(extremeName+"Node", m.widths[2], func(dst []byte, _ *Context, u *StepUsage, r *job.UsageRange) []byte {
			_, _, node := extreme(r, useMin)
			return append(dst, u.Node(node)...)
		})
		field(extremeName+"Task", m.widths[3], func(dst []byte, _ *Context, _ *StepUsage, r *job.UsageRange) []byte {
			_, task, _ := extreme(r, useMin)
			return appendUint(dst, task)
		})
	}
	return out
}

// extreme returns the minimum or maximum of a range, with the task and node that reached it.
func extreme(r *job.UsageRange, useMin bool) (value uint64, task, node uint32) {
	if useMin {
		return r.Min, r.MinTask, r.MinNode
	}
	return r.Max, r.MaxTask, r.MaxNode
}

// acctTRESUsageFields returns the TRESUsageIn fields (CPU time, memory, disk reads and GPUs) and
// the TRESUsageOut fields (disk writes).
func acctTRESUsageFields() []AcctField {
	var out []AcctField
	for _, direction := range []string{"In", "Out"} {
		for _, stat := range []string{"Ave", "Max", "MaxNode", "MaxTask", "Min", "MinNode", "MinTask", "Tot"} {
			width := 14
			if len(stat) > 3 {
				width = 18
			}
			if direction == "Out" {
				width++
			}
			out = append(out, AcctField{"TRESUsage" + direction + stat, width, true, func(dst []byte, x *Context, a *AcctRow) []byte {
				u := a.stepUsage()
				if u.Ranges == nil {
					return dst
				}
				return appendTRESUsage(dst, x, &u, direction == "Out", stat)
			}})
		}
	}
	return out
}

// tresMetrics returns the metrics of TRESUsageIn or, if written is set, of TRESUsageOut, in output
// order.
func tresMetrics(written bool) []metric {
	bytes := func(dst []byte, x *Context, kb uint64) []byte {
		return slurm.AppendSize(dst, kb<<10, slurm.NoUnit, x.Unit)
	}
	count := func(dst []byte, _ *Context, n uint64) []byte { return appendUint(dst, n) }
	all := taskMetrics()
	if written {
		return []metric{{"energy", -1, [4]int{}, nil}, {"fs/disk", job.MetricWritten, [4]int{}, bytes}}
	}
	return []metric{{"cpu", job.MetricCPU, [4]int{}, all[job.MetricCPU].format}, {"energy", -1, [4]int{}, nil}, {"fs/disk", job.MetricRead, [4]int{}, bytes},
		{"gres/gpumem", job.MetricGPUMemory, [4]int{}, bytes}, {"gres/gpuutil", job.MetricGPUUtilization, [4]int{}, count},
		{"mem", job.MetricRSS, [4]int{}, bytes}, {"pages", job.MetricPages, [4]int{}, all[job.MetricPages].format}, {"vmem", job.MetricVMSize, [4]int{}, bytes}}
}

func appendTRESUsage(dst []byte, x *Context, u *StepUsage, written bool, stat string) []byte {
	useMin := strings.HasPrefix(stat, "Min")
	start := len(dst)
	for _, m := range tresMetrics(written) {
		isEnergy := m.index < 0
		if isEnergy && len(stat) > 3 { // energy has no Node or Task fields
			continue
		}
		if !isEnergy && !u.IsMeasured(m.index) {
			continue
		}
		if len(dst) > start {
			dst = append(dst, ',')
		}
		dst = append(append(dst, m.name...), '=')
		if isEnergy {
			dst = append(dst, '0')
			continue
		}
		r := &u.Ranges[m.index]
		value, task, node := extreme(r, useMin)
		switch {
		case strings.HasSuffix(stat, "Node"):
			dst = append(dst, cmp.Or(u.Node(node), "NONE")...)
		case strings.HasSuffix(stat, "Task"):
			dst = appendUint(dst, task)
		case stat == "Ave":
			dst = m.format(dst, x, u.Mean(m.index))
		case stat == "Tot":
			dst = m.format(dst, x, r.Total)
		default:
			dst = m.format(dst, x, value)
		}
	}
	return dst
}

// appendPIDs appends the process IDs of a running step.
func appendPIDs(dst []byte, _ *Context, a *AcctRow) []byte {
	var pids []string
	for _, t := range a.Tasks {
		for _, pid := range t.PIDs {
			pids = append(pids, strconv.FormatUint(uint64(pid), 10))
		}
	}
	return append(dst, strings.Join(pids, ",")...)
}

// ShowsUsage reports whether any column shows measured resource usage.
func (t *AcctTable) ShowsUsage() bool {
	usageFields := slices.Concat(acctCPUFields(), acctTaskFields(), acctTRESUsageFields())
	return slices.ContainsFunc(t.Columns, func(column AcctField) bool {
		isColumn := func(f AcctField) bool { return f.Name == column.Name }
		return strings.HasPrefix(column.Name, "ConsumedEnergy") || slices.ContainsFunc(usageFields, isColumn)
	})
}
