package jobusage

import (
	"time"

	"muster/api"
	"muster/api/pb"
	"muster/noded/shepherd"
	"muster/noded/telemetry"
)

// maxPeriods bounds the length of a history. It must be even.
const maxPeriods = 240

// history holds an attempt's usage over its whole run time in constant memory: when it is full, it merges
// neighboring periods. It is not saved.
type history struct {
	periods []period
	merges  int // a complete period has 2^merges samples

	// The totals of the attempt's GPUs at the previous sample.
	gpuMeasured time.Duration
	gpuUsed     time.Duration
}

// period sums consecutive samples.
type period struct {
	end      time.Time
	samples  int
	cpus     float64
	memoryMB float64

	gpuSamples  int
	gpuPercent  float64
	gpuMemoryMB float64
}

func (p *period) merge(later period) {
	p.end = later.end
	p.samples += later.samples
	p.cpus += later.cpus
	p.memoryMB += later.memoryMB
	p.gpuSamples += later.gpuSamples
	p.gpuPercent += later.gpuPercent
	p.gpuMemoryMB += later.gpuMemoryMB
}

// add records a sample of the processes, and the use of the GPUs since the previous sample. gpus may be nil.
func (h *history) add(now time.Time, load *api.JobLoad, gpus *gpuRecord) {
	sample := period{end: now, samples: 1, cpus: float64(load.CPUHundredths) / 100, memoryMB: float64(load.RSSKB) / 1024}
	if gpus != nil {
		h.sampleGPUs(&sample, gpus)
	}
	if last := len(h.periods) - 1; last >= 0 && h.periods[last].samples < 1<<h.merges {
		h.periods[last].merge(sample)
		return
	}
	if len(h.periods) == maxPeriods {
		for i := range maxPeriods / 2 {
			h.periods[i] = h.periods[2*i]
			h.periods[i].merge(h.periods[2*i+1])
		}
		h.periods = h.periods[:maxPeriods/2]
		h.merges++
	}
	h.periods = append(h.periods, sample)
}

func (h *history) sampleGPUs(sample *period, gpus *gpuRecord) {
	var measured, used time.Duration
	var memoryMB float64
	for _, d := range gpus.Devices {
		measured += d.Measured
		used += d.Used
		memoryMB += float64(d.usedMemoryMB)
	}
	if measured > h.gpuMeasured && used >= h.gpuUsed {
		sample.gpuSamples = 1
		sample.gpuPercent = min(100*float64(used-h.gpuUsed)/float64(measured-h.gpuMeasured), 100)
		sample.gpuMemoryMB = memoryMB / float64(len(gpus.Devices))
	}
	h.gpuMeasured = measured
	h.gpuUsed = used
}

// History returns an attempt's usage over time, and the latest sample of its GPUs. s may be nil.
func (r *Recorder) History(attempt shepherd.Key, s *telemetry.Snapshot, devices []*pb.AllocatedGres, now time.Time) *pb.UsageHistory {
	result := &pb.UsageHistory{}
	for _, g := range exclusiveGPUs(s, devices) {
		if g.Sample.Utilization != nil {
			result.Gpus = append(result.Gpus, &pb.DeviceUsage{
				Gres: g.GRES, Index: g.Indexes[0], Percent: utilization(g),
				MemoryMb: megabytes(g.Sample.MemoryUsed), TotalMemoryMb: megabytes(g.Sample.MemoryTotal),
			})
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	record := r.processes[attempt]
	if record == nil {
		return result
	}
	for _, p := range record.history.periods {
		point := &pb.UsagePoint{
			AgeMs:    now.Sub(p.end).Milliseconds(),
			Cpus:     float32(p.cpus / float64(p.samples)),
			MemoryMb: float32(p.memoryMB / float64(p.samples)),
			HasGpus:  p.gpuSamples > 0,
		}
		if point.HasGpus {
			point.GpuPercent = float32(p.gpuPercent / float64(p.gpuSamples))
			point.GpuMemoryMb = float32(p.gpuMemoryMB / float64(p.gpuSamples))
		}
		result.Points = append(result.Points, point)
	}
	return result
}
