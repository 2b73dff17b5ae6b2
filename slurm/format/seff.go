package format

import (
	"fmt"

	"muster/api"
	"muster/job"
	"muster/slurm"
)

// AppendEfficiency appends a job's efficiency report in the format of Slurm's seff. records holds the periods of its latest
// allocation, oldest first.
func AppendEfficiency(dst []byte, records []api.JobRecord, cluster string) []byte {
	r := &records[len(records)-1]
	p := r.Period
	dst = fmt.Appendf(dst, "Job ID: %d\n", r.ID)
	if r.Array.JobID != 0 && r.Array.Pending == "" {
		dst = fmt.Appendf(dst, "Array Job ID: %d_%d\n", r.Array.JobID, r.Array.Task)
	}
	dst = fmt.Appendf(dst, "Cluster: %s\nUser/Group: %s/%s\n", cluster, r.Owner.User, r.Owner.Group)
	state := p.Status.String()
	if p.End != 0 && r.End != nil {
		dst = fmt.Appendf(dst, "State: %s (exit code %d)\n", state, r.End.ExitCode)
	} else {
		dst = fmt.Appendf(dst, "State: %s\n", state)
	}
	cpus := max(1, uint64(p.Allocated.CPUs))
	nodes := max(1, uint64(p.Allocated.Nodes))
	if cpus == 1 {
		dst = append(dst, "Cores: 1\n"...)
	} else {
		dst = fmt.Appendf(dst, "Nodes: %d\nCores per node: %d\n", nodes, cpus/nodes)
	}
	if r.Recovery != nil && r.Recovery.Elastic != nil {
		for _, resize := range r.Recovery.Elastic.Resizes {
			dst = fmt.Appendf(dst, "Resized: %s\n", resize)
		}
	}
	if r.State == job.Pending {
		return append(dst, "Efficiency not available for jobs in the PENDING state.\n"...)
	}
	return appendUtilization(dst, records)
}

// AppendETTR appends the lines about a job's interruptions, which Slurm's seff lacks.
func AppendETTR(dst []byte, u *api.Uptime) []byte {
	dst = fmt.Appendf(dst, "Incidents: %d\n", u.Incidents)
	if ratio, ok := u.ETTR(); ok {
		dst = fmt.Appendf(dst, "ETTR: %.2f%% of %s since the first start (upper bound)\n", 100*ratio, formatDuration(uint64(u.Elapsed+500)/1000))
	}
	return dst
}

// appendUtilization appends the lines that compare a job's use with its allocation; see job.Consumption.
func appendUtilization(dst []byte, records []api.JobRecord) []byte {
	last := &records[len(records)-1]
	fullest := last
	var wall, used, measured, gpuSeconds uint64
	for i := range records {
		r := &records[i]
		p := r.Period
		wall += uint64(p.Elapsed)
		used += p.Used.CPUSeconds()
		measured += p.Used.Of.CPUSeconds
		if memoryPercent(p) > memoryPercent(fullest.Period) {
			fullest = r
		}
		if r.Alloc != nil {
			gpuSeconds += uint64(p.Elapsed) * r.Alloc.GPUs()
		}
		if r != last && p.Status != job.StatusResized { // the GPU figures start over
			gpuSeconds = 0
		}
	}
	hasEnded := last.Period.End != 0
	dst = fmt.Appendf(dst, "CPU Utilized: %s\nCPU Efficiency: ", formatDuration(used))
	if hasEnded && measured > 0 {
		dst = fmt.Appendf(dst, "%.2f%% of %s core-walltime\n", percent(used, measured), formatDuration(measured))
	} else {
		dst = append(dst, "not measured\n"...)
	}
	dst = fmt.Appendf(dst, "Job Wall-clock time: %s\nMemory Utilized: %s\n", formatDuration(wall), formatKilobytes(fullest.Period.Used.PeakMemoryKB))
	if hasEnded && memoryPercent(fullest.Period) > 0 {
		dst = appendMemoryEfficiency(dst, fullest)
	} else {
		dst = append(dst, "Memory Efficiency: not measured\n"...)
	}
	dst = appendGPUEfficiency(dst, last, gpuSeconds)
	if !hasEnded {
		dst = append(dst, "WARNING: Efficiency statistics can only be obtained after the job has ended, when its usage is recorded.\n"...)
	}
	return dst
}

func memoryPercent(p *job.Period) float64 {
	return percent(p.Used.PeakMemoryKB, p.Used.Of.MemoryMB<<10)
}

func appendMemoryEfficiency(dst []byte, r *api.JobRecord) []byte {
	p := r.Period
	count, unit := p.Allocated.Nodes, "node"
	if p.Terms.Memory.Per == job.MemoryPerCPU {
		count, unit = p.Allocated.CPUs, "core"
	}
	dst = fmt.Appendf(dst, "Memory Efficiency: %.2f%% of %s (%s/%s)\n",
		memoryPercent(p), formatKilobytes(p.Used.Of.MemoryMB<<10), formatKilobytes(p.Allocated.MemoryMB<<10/uint64(max(count, 1))), unit)
	for i := range r.Steps {
		use := RecordedStepUsage(r, &r.Steps[i])
		if use.Ranges == nil || use.Ranges[job.MetricRSS].Total != p.Used.PeakMemoryKB {
			continue
		}
		if peak, mean := use.Ranges[job.MetricRSS].Max, use.Mean(job.MetricRSS); peak > mean {
			return fmt.Appendf(dst, "The task which had the largest memory consumption differs by %.2f%% from the average task max memory consumption\n", percent(peak, mean))
		}
	}
	return dst
}

// minGPUCoverage is the percentage of a job's GPU time that must have been sampled for seff to omit
// a warning.
const minGPUCoverage = 90

// appendGPUEfficiency appends the GPU lines, which Slurm's seff lacks, for a job that has held GPUs for
// gpuSeconds.
func appendGPUEfficiency(dst []byte, r *api.JobRecord, gpuSeconds uint64) []byte {
	if r.Alloc == nil || r.Alloc.GPUs() == 0 {
		return dst
	}
	gpus := r.Alloc.GPUs()
	dst = fmt.Appendf(dst, "GPUs: %d\n", gpus)
	u := r.Alloc.GPUUsage
	switch {
	case r.State.IsActive():
		return dst
	case r.Flags&job.Completing != 0:
		return append(dst, "GPU Efficiency: not available until the job has left its nodes\n"...)
	case u == nil || u.MeasuredMS == 0:
		dst = append(dst, "GPU Efficiency: not measured\n"...)
	default:
		dst = fmt.Appendf(dst, "GPU Utilized: %s\nGPU Efficiency: %.2f%% of %s GPU-walltime (peak %d%%)\nGPU Idle time: %s\nGPUs never used: %d\n",
			formatDuration((u.UsedMS+500)/1000), percent(u.UsedMS, u.MeasuredMS), formatDuration((u.MeasuredMS+500)/1000), u.PeakUtilization,
			formatDuration((u.IdleMS+500)/1000), u.UnusedGPUs)
	}
	if u == nil {
		return dst
	}
	if u.MemoryMB > 0 {
		dst = fmt.Appendf(dst, "GPU Memory Utilized: %s\nGPU Memory Efficiency: %.2f%% of %s (fullest GPU)\n",
			formatKilobytes(uint64(u.PeakMemoryMB)<<10), percent(uint64(u.PeakMemoryMB), uint64(u.MemoryMB)), formatKilobytes(uint64(u.MemoryMB)<<10))
	}
	dst = appendGPUActivity(dst, &u.Activity)
	const unsampledSeconds = 3 // before the first sample and after the last, and rounding
	expectedMS := (gpuSeconds - min(gpuSeconds, unsampledSeconds*gpus)) * 1000
	if u.MeasuredMS > 0 && u.MeasuredMS < expectedMS/100*minGPUCoverage {
		dst = fmt.Appendf(dst, "WARNING: The GPU figures cover only %.0f%% of the allocated GPU time.\n", percent(u.MeasuredMS, gpuSeconds*1000))
	}
	return dst
}

// appendGPUActivity appends a line for each value that was measured.
func appendGPUActivity(dst []byte, a *job.GPUActivity) []byte {
	appendPercent := func(name string, m job.Mean) {
		if m.Weight > 0 {
			dst = fmt.Appendf(dst, "GPU %s: %.2f%%\n", name, percent(m.Sum, 100*m.Weight))
		}
	}
	appendRate := func(name string, m job.Mean) {
		if m.Weight > 0 {
			dst = fmt.Appendf(dst, "GPU %s: %s/s per GPU\n", name, formatKilobytes(*m.Value()<<10))
		}
	}
	appendPercent("SM Activity", a.SM)
	appendPercent("SM Occupancy", a.Occupancy)
	appendPercent("Tensor Activity", a.Tensor)
	appendRate("PCIe Received", a.PCIeReceived)
	appendRate("PCIe Sent", a.PCIeSent)
	appendRate("Links Received", a.LinkReceived)
	appendRate("Links Sent", a.LinkSent)
	return dst
}

func formatDuration(seconds uint64) string { return string(slurm.AppendDuration(nil, int64(seconds))) }

// percent returns part as a percentage of whole, or 0 if whole is 0.
func percent(part, whole uint64) float64 {
	if whole == 0 {
		return 0
	}
	return float64(part) / float64(whole) * 100
}

// formatKilobytes formats a size with two decimals, in the largest unit in which it is at least 1.
func formatKilobytes(kb uint64) string {
	if kb == 0 {
		return "0.00 MB"
	}
	size := float64(kb)
	unit := 0
	for size >= 1024 && unit < len("KMGTPE")-1 {
		size /= 1024
		unit++
	}
	return fmt.Sprintf("%.2f %cB", size, "KMGTPE"[unit])
}
