package jobusage

import (
	"slices"
	"time"

	"muster/api"
	"muster/gres/gpumon"
	"muster/job"
	"muster/noded/shepherd"
	"muster/noded/telemetry"
)

// Sample is the mean usage of an attempt on this node during a period.
type Sample struct {
	End     time.Time
	Seconds float64 // length of the period, without gaps

	CPUs, MemoryMB float64
	// IOStall and MemoryStall are the percentages of the time in which some process waited for either.
	IOStall, MemoryStall float64
	// The following are per second. The network is that of the whole node.
	ReadKB, WrittenKB, ReceivedKB, SentKB float64

	// The following are means of the attempt's GPUs, during the GPUSeconds in which these were measured.
	GPUSeconds                        float64
	GPUPercent, GPUMemoryMB, GPUWatts float64
	Throttled                         float64 // percentage of the time in which the hardware slowed any of them down

	GPUActivity job.GPUActivity // weighted by milliseconds
}

// merge extends s by a later period.
func (s *Sample) merge(later *Sample) {
	s.End = later.End
	mix := func(weight, laterWeight float64, means []*float64, laterMeans ...float64) {
		for i := 0; laterWeight > 0 && i < len(means); i++ {
			*means[i] += (laterMeans[i] - *means[i]) * laterWeight / (weight + laterWeight)
		}
	}
	mix(s.Seconds, later.Seconds,
		[]*float64{&s.CPUs, &s.MemoryMB, &s.IOStall, &s.MemoryStall, &s.ReadKB, &s.WrittenKB, &s.ReceivedKB, &s.SentKB},
		later.CPUs, later.MemoryMB, later.IOStall, later.MemoryStall, later.ReadKB, later.WrittenKB, later.ReceivedKB, later.SentKB)
	mix(s.GPUSeconds, later.GPUSeconds,
		[]*float64{&s.GPUPercent, &s.GPUMemoryMB, &s.GPUWatts, &s.Throttled},
		later.GPUPercent, later.GPUMemoryMB, later.GPUWatts, later.Throttled)
	s.GPUActivity.Add(&later.GPUActivity)
	s.Seconds += later.Seconds
	s.GPUSeconds += later.GPUSeconds
}

// Counters is a reading of an attempt's processes. The durations are totals.
type Counters struct {
	CPU                  time.Duration
	RSSKB                uint64
	IOStall, MemoryStall time.Duration // see cgroup.Group.Stalls
}

// totals are the counters whose differences make up a Sample.
type totals struct {
	Counters
	received, sent       uint64 // bytes
	gpuMeasured, gpuUsed time.Duration
	gpuActivity          job.GPUActivity
}

// readTotals adds the node's and the GPUs' counters to c. s and gpus may be nil.
func readTotals(c Counters, s *telemetry.Snapshot, gpus *gpuRecord) totals {
	t := totals{Counters: c}
	for i := 0; s != nil && i < len(s.Ports); i++ {
		if port := &s.Ports[i]; !port.IsBond && port.ReceivedBytes != nil && port.SentBytes != nil {
			t.received += *port.ReceivedBytes
			t.sent += *port.SentBytes
		}
	}
	if gpus != nil {
		for _, d := range gpus.Devices {
			t.gpuMeasured += d.Measured
			t.gpuUsed += d.Used
			t.gpuActivity.Add(&d.Activity)
		}
	}
	return t
}

// newSample returns the usage since the record's previous reading. gpus may be nil.
func (p *processRecord) newSample(now time.Time, t *totals, gpus *gpuRecord) Sample {
	before := &p.totals
	elapsed := now.Sub(p.at)
	percent := func(from, to time.Duration) float64 { return min(100*float64(max(to-from, 0))/float64(elapsed), 100) }
	kbPerSecond := func(from, to uint64) float64 {
		if from == 0 || to < from { // a port has appeared or was reset
			return 0
		}
		return float64(to-from) / 1024 / elapsed.Seconds()
	}
	s := Sample{
		End: now, Seconds: elapsed.Seconds(), CPUs: float64(p.load.CPUHundredths) / 100, MemoryMB: float64(t.RSSKB) / 1024,
		IOStall: percent(before.IOStall, t.IOStall), MemoryStall: percent(before.MemoryStall, t.MemoryStall),
		ReadKB: p.readRate, WrittenKB: p.writeRate,
		ReceivedKB: kbPerSecond(before.received, t.received), SentKB: kbPerSecond(before.sent, t.sent),
	}
	from, to := before.gpuActivity.Means(), t.gpuActivity.Means()
	for i, m := range s.GPUActivity.Means() {
		if to[i].Weight > from[i].Weight && to[i].Sum >= from[i].Sum {
			*m = job.Mean{Sum: to[i].Sum - from[i].Sum, Weight: to[i].Weight - from[i].Weight}
		}
	}
	if t.gpuMeasured <= before.gpuMeasured || t.gpuUsed < before.gpuUsed {
		return s
	}
	s.GPUSeconds = s.Seconds
	s.GPUPercent = min(100*float64(t.gpuUsed-before.gpuUsed)/float64(t.gpuMeasured-before.gpuMeasured), 100)
	for _, d := range gpus.Devices {
		s.GPUMemoryMB += float64(d.usedMemoryMB) / float64(len(gpus.Devices))
		s.GPUWatts += d.watts / float64(len(gpus.Devices))
		if d.isThrottled {
			s.Throttled = 100
		}
	}
	return s
}

// isThrottled reports whether the hardware slows a GPU down. A power cap and the driver's thermal control are normal
// under load.
func isThrottled(g *telemetry.GPU) bool {
	return slices.ContainsFunc(g.Sample.Throttle, func(reason gpumon.ThrottleReason) bool {
		return reason != gpumon.ThrottlePowerCap && reason != gpumon.ThrottleSoftwareThermal
	})
}

// recentTime is the period that Recent covers.
const recentTime = job.GPUIdleTime * time.Millisecond

// addRecent adds a sample, and drops those that Recent no longer needs.
func (p *processRecord) addRecent(s Sample) {
	p.recent = append(slices.DeleteFunc(p.recent, func(old Sample) bool { return s.End.Sub(old.End) >= recentTime }), s)
}

// Recent returns an attempt's mean usage during the last minute, or since it started.
func (r *Recorder) Recent(attempt shepherd.Key) api.RecentUsage {
	r.mu.Lock()
	defer r.mu.Unlock()
	var s Sample
	if p := r.processes[attempt]; p != nil {
		for i := range p.recent {
			s.merge(&p.recent[i])
		}
	}
	round := func(mean float64) uint32 { return uint32(mean + 0.5) }
	return api.RecentUsage{
		Seconds: round(s.Seconds), CPUHundredths: round(100 * s.CPUs), MemoryMB: round(s.MemoryMB),
		IOStall: round(s.IOStall), MemoryStall: round(s.MemoryStall),
		ReadKB: round(s.ReadKB), WrittenKB: round(s.WrittenKB), NetworkKB: round(s.ReceivedKB + s.SentKB),
		GPUSeconds: round(s.GPUSeconds), GPUPercent: round(s.GPUPercent), Throttled: round(s.Throttled),
	}
}
