package jobusage

import (
	"math"
	"slices"
	"time"

	"muster/api"
	"muster/internal/english"
	"muster/job"
	"muster/noded/shepherd"
	"muster/noded/telemetry"
)

// Load returns the current load of the node and its attempts. s is the latest snapshot, or nil, and
// jobs are the attempts that hold devices.
func (r *Recorder) Load(s *telemetry.Snapshot, jobs []Job) *api.NodeLoad {
	load := &api.NodeLoad{Jobs: r.Jobs()}
	load.Jobs = load.Jobs[:min(len(load.Jobs), api.MaxLoadJobs)]
	for i := range load.Jobs {
		l := &load.Jobs[i]
		l.GPUUsage = r.Summary(shepherd.Key{Job: uint32(l.Job), Attempt: l.Attempt})
	}
	if s == nil || s.MonitorError != "" {
		return load
	}
	for i := range s.GPUs {
		load.GPUs.Add(gpuLoad(&s.GPUs[i]))
	}
	for i := range jobs {
		j := &jobs[i]
		at := slices.IndexFunc(load.Jobs, func(l api.JobLoad) bool { return uint32(l.Job) == j.Key.Job && l.Attempt == j.Key.Attempt })
		if at < 0 {
			continue
		}
		gpus := exclusiveGPUs(s, j.Devices)
		pace := &load.Jobs[at].Pace
		pace.GPUModel, pace.ClockMHz = slowestClock(gpus)
		for _, g := range gpus {
			l := gpuLoad(g)
			if unused := r.unusedTime(j.Key, g.Name); l.Measured > l.Busy && unused >= idleTime {
				l.Idle = 1
				load.Jobs[at].IdleSeconds = append(load.Jobs[at].IdleSeconds, uint32(unused/time.Second))
			}
			load.Jobs[at].GPUs.Add(l)
		}
	}
	return load
}

// busyUtilization is the utilization in percent from which a GPU's clock says something about its
// speed. A GPU with less work may lower its clock to save power.
const busyUtilization = 50

// slowestClock returns the values of api.Pace.GPUModel and ClockMHz for a job's GPUs.
func slowestClock(gpus []*telemetry.GPU) (model string, mhz uint32) {
	for i, g := range gpus {
		if i > 0 && g.Sample.Model != model {
			return "mixed", 0
		}
		model = g.Sample.Model
		clock := divide(g.Sample.SMClock, 1)
		if clock != nil && utilization(g) >= busyUtilization && (mhz == 0 || *clock < mhz) {
			mhz = *clock
		}
	}
	return shorten(model), mhz
}

// unusedTime returns how long an attempt has not used one of its GPUs.
func (r *Recorder) unusedTime(attempt shepherd.Key, gpu string) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	record := r.gpus[attempt]
	if record == nil || record.Devices[gpu] == nil {
		return 0
	}
	return record.Devices[gpu].Unused
}

// gpuLoad returns the load of a single GPU, without Idle.
func gpuLoad(g *telemetry.GPU) *api.GPULoad {
	l := &api.GPULoad{}
	sample := &g.Sample
	if sample.Failure() != "" {
		return l
	}
	l.Activity = activity(sample, 1)
	if sample.Utilization != nil {
		l.Measured = 1
		l.UtilizationSum = uint64(utilization(g))
		l.Busy = min(utilization(g), 1)
	}
	if sample.MemoryUsed != nil && sample.MemoryTotal != nil {
		l.MemoryUsedMB = uint64(megabytes(sample.MemoryUsed))
		l.MemoryTotalMB = uint64(megabytes(sample.MemoryTotal))
	}
	if sample.Temperature != nil {
		l.MaxCelsius = uint32(*sample.Temperature)
	}
	if sample.Power != nil {
		l.Watts = *sample.Power / 1000
	}
	return l
}

// Readings returns the latest sample of each GPU in s, which may be nil, with the jobs that hold it.
func (r *Recorder) Readings(s *telemetry.Snapshot, jobs []Job) []api.GPUReading {
	if s == nil {
		return nil
	}
	var readings []api.GPUReading
	for i := range s.GPUs {
		g := &s.GPUs[i]
		reading := api.GPUReading{Name: g.Name, Model: shorten(g.Sample.Model), Error: shorten(s.Failure(g)), GRES: g.GRES, Indexes: g.Indexes}
		for k := range jobs {
			if holds(jobs[k].Devices, g, false) {
				reading.Jobs = append(reading.Jobs, job.ID(jobs[k].Key.Job))
				reading.UnusedSeconds = uint64(r.unusedTime(jobs[k].Key, g.Name).Seconds())
			}
		}
		slices.Sort(reading.Jobs)
		if reading.Error == "" {
			reading.Utilization = divide(g.Sample.Utilization, 1)
			reading.MemoryUsedMB = divide(g.Sample.MemoryUsed, 1<<20)
			reading.MemoryTotalMB = divide(g.Sample.MemoryTotal, 1<<20)
			reading.Celsius = divide(g.Sample.Temperature, 1)
			reading.Watts = divide(g.Sample.Power, 1000)
			reading.Activity = activity(&g.Sample, 1)
		} else {
			reading.UnusedSeconds = 0
		}
		readings = append(readings, reading)
	}
	return readings
}

// shorten bounds a text from the monitor to what fits in a table.
func shorten(text string) string {
	const maxBytes = 120
	return english.Clip(text, maxBytes)
}

// divide converts a reading, which may be nil, to the given unit.
func divide(reading *uint64, unit uint64) *uint32 {
	if reading == nil {
		return nil
	}
	return new(uint32(min(*reading/unit, math.MaxUint32)))
}
