package jobusage

import (
	"maps"
	"math"
	"slices"
	"time"

	"muster/api/pb"
	"muster/gres/gpumon"
	"muster/job"
	"muster/noded/shepherd"
	"muster/noded/telemetry"
)

// Job describes an attempt that holds devices on the node.
type Job struct {
	Key     shepherd.Key
	Devices []*pb.AllocatedGres
	// Running is false before the attempt starts, while it is suspended and after it has ended.
	Running bool
	Since   time.Time // when the attempt started to run, or was adopted
	Script  int       // PID of the batch script; 0 if it does not run on this node
	Tasks   []Task
	// HasUnknownTasks is set after a restart, until all steps have reconnected. No usage is attributed
	// to tasks or the script meanwhile.
	HasUnknownTasks bool
}

// Task describes a running task of a step.
type Task struct {
	Key     shepherd.Key
	PID     int // the task's session leader
	Devices []*pb.AllocatedGres
}

// gpuRecord accumulates the GPU usage of one attempt. It is saved as a savedAttempt.
type gpuRecord struct {
	Devices map[string]*deviceRecord     // by GPU name
	Tasks   map[shepherd.Key]*taskRecord // the batch script has the attempt's key
	// Provisional is set if the record holds only a first sample whose readings may be due to the
	// previous job. The next sample replaces it.
	Provisional bool
}

// deviceRecord accumulates an attempt's use of one GPU.
type deviceRecord struct {
	Measured        time.Duration   `wire:"1"`
	Used            time.Duration   `wire:"2"` // Measured weighted by utilization
	Idle            time.Duration   `wire:"3"`
	Unused          time.Duration   `wire:"4"` // length of the current period without use
	PeakUtilization uint32          `wire:"5"`
	PeakMemoryMB    uint32          `wire:"6"`
	MemoryMB        uint32          `wire:"7"`
	Activity        job.GPUActivity `wire:"8"` // weighted by milliseconds

	usedMemoryMB uint32    `wire:"-"` // at the latest sample, like the next two
	watts        float64   `wire:"-"`
	isThrottled  bool      `wire:"-"`
	sampledAt    time.Time `wire:"-"`
	hadTasks     bool      `wire:"-"` // at the previous sample, a task had this GPU
}

const (
	// utilizationPeriod is the longest period that a utilization covers, whatever the time between samples.
	utilizationPeriod = time.Second
	// maxInterval is the longest time that one sample stands for. A longer gap, for example while the
	// monitor was down, is not measured.
	maxInterval = 3 * gpumon.MaxInterval
	idleTime    = job.GPUIdleTime * time.Millisecond
)

// holds reports whether devices include g, or with exclusively, whether they include all of g. The
// GPU behind shards has a count of 0.
func holds(devices []*pb.AllocatedGres, g *telemetry.GPU, exclusively bool) bool {
	if exclusively && len(g.Indexes) != 1 {
		return false
	}
	for _, d := range devices {
		if d.Name != g.GRES || exclusively && d.Count == 0 {
			continue
		}
		if slices.ContainsFunc(g.Indexes, func(index uint32) bool { return slices.Contains(d.Index, index) }) {
			return true
		}
	}
	return false
}

// exclusiveGPUs returns the GPUs with current readings that belong to devices alone. s may be nil.
func exclusiveGPUs(s *telemetry.Snapshot, devices []*pb.AllocatedGres) []*telemetry.GPU {
	if s == nil || s.MonitorError != "" {
		return nil
	}
	var gpus []*telemetry.GPU
	for i := range s.GPUs {
		if g := &s.GPUs[i]; g.Sample.Failure() == "" && holds(devices, g, true) {
			gpus = append(gpus, g)
		}
	}
	return gpus
}

// RecordGPUs adds the GPU samples of a snapshot to the records of the running jobs, and saves them.
// jobs must list every attempt that holds devices; the records of other attempts are dropped.
func (r *Recorder) RecordGPUs(s *telemetry.Snapshot, jobs []Job) {
	owners := findOwners(s, jobs)
	r.mu.Lock()
	maps.DeleteFunc(r.gpus, func(attempt shepherd.Key, _ *gpuRecord) bool {
		return !slices.ContainsFunc(jobs, func(j Job) bool { return j.Key == attempt })
	})
	for i := range jobs {
		r.recordJobLocked(s, &jobs[i], owners)
	}
	r.previous = s
	r.mu.Unlock()
	r.Save()
}

func (r *Recorder) recordJobLocked(s *telemetry.Snapshot, j *Job, owners map[int]shepherd.Key) {
	if !j.Running {
		r.gpus[j.Key].skip(s.GPUsAt)
		return
	}
	if !s.GPUsAt.After(j.Since) {
		return
	}
	gpus := exclusiveGPUs(s, j.Devices)
	if len(gpus) == 0 {
		return
	}
	record := r.gpus[j.Key]
	if record == nil || record.Provisional {
		isEarly := record == nil && s.GPUsAt.Sub(j.Since) < utilizationPeriod
		record = &gpuRecord{Provisional: isEarly && slices.ContainsFunc(gpus, r.wasBusyLocked)}
		r.gpus[j.Key] = record
	}
	for _, g := range gpus {
		record.device(g.Name).add(g, s.GPUsAt, j.Since)
	}
	if !j.HasUnknownTasks {
		record.attribute(gpus, j, owners)
	}
}

// wasBusyLocked reports whether a GPU was in use at the previous sample.
func (r *Recorder) wasBusyLocked(g *telemetry.GPU) bool {
	return r.previous != nil && slices.ContainsFunc(r.previous.GPUs, func(before telemetry.GPU) bool {
		return before.Name == g.Name && utilization(&before) > 0
	})
}

// skip leaves the time until at unmeasured. r may be nil.
func (r *gpuRecord) skip(at time.Time) {
	if r == nil {
		return
	}
	for _, d := range r.Devices {
		d.sampledAt = at
	}
}

func (r *gpuRecord) device(name string) *deviceRecord {
	if r.Devices == nil {
		r.Devices = map[string]*deviceRecord{}
	}
	if r.Devices[name] == nil {
		r.Devices[name] = &deviceRecord{}
	}
	return r.Devices[name]
}

// add adds a sample that was taken at the given time, for an attempt that has run since start.
func (d *deviceRecord) add(g *telemetry.GPU, at, start time.Time) {
	isFirst := !d.sampledAt.After(start)
	if !isFirst {
		start = d.sampledAt
	}
	d.sampledAt = at
	interval := at.Sub(start)
	if interval > maxInterval {
		interval = utilizationPeriod
	}
	if !isFirst { // activity covers the time since the previous sample, when another job may have had the GPU
		d.Activity.Add(new(activity(&g.Sample, uint64(interval.Milliseconds()))))
	}
	if g.Sample.MemoryUsed != nil && g.Sample.MemoryTotal != nil {
		d.PeakMemoryMB = max(d.PeakMemoryMB, megabytes(g.Sample.MemoryUsed))
		d.MemoryMB = megabytes(g.Sample.MemoryTotal)
		d.usedMemoryMB = megabytes(g.Sample.MemoryUsed)
	}
	d.watts = float64(gpuLoad(g).Watts)
	d.isThrottled = isThrottled(g)
	if g.Sample.Utilization == nil {
		return
	}
	percent := utilization(g)
	d.Measured += interval
	d.Used += interval * time.Duration(percent) / 100
	d.PeakUtilization = max(d.PeakUtilization, percent)
	if percent > 0 {
		d.Unused = 0
		return
	}
	wasIdle := d.isIdle()
	d.Unused += interval
	switch {
	case wasIdle:
		d.Idle += interval
	case d.isIdle():
		d.Idle += d.Unused
	}
}

func (d *deviceRecord) isIdle() bool { return d.Unused >= idleTime }

// utilization returns a GPU's utilization in percent, or 0 if it was not measured.
func utilization(g *telemetry.GPU) uint32 {
	if g.Sample.Utilization == nil {
		return 0
	}
	return uint32(min(*g.Sample.Utilization, 100))
}

// activity returns the readings of a sample, each with the given weight if it was measured.
func activity(s *gpumon.Sample, weight uint64) job.GPUActivity {
	percent := func(reading *uint64) job.Mean {
		if reading == nil {
			return job.Mean{}
		}
		return job.Mean{Sum: min(*reading, 100) * weight, Weight: weight}
	}
	rate := func(reading *uint64) job.Mean {
		if reading == nil {
			return job.Mean{}
		}
		return job.Mean{Sum: uint64(megabytes(reading)) * weight, Weight: weight}
	}
	return job.GPUActivity{
		SM: percent(s.SMActivity), Occupancy: percent(s.SMOccupancy), Tensor: percent(s.TensorActivity),
		PCIeReceived: rate(s.PCIeReceiveRate), PCIeSent: rate(s.PCIeSendRate),
		LinkReceived: rate(s.LinkReceiveRate), LinkSent: rate(s.LinkSendRate),
	}
}

// inSeconds converts weights from milliseconds to whole seconds, and keeps the means.
func inSeconds(a job.GPUActivity) job.GPUActivity {
	for _, m := range a.Means() {
		if m.Weight > 0 {
			seconds := max((m.Weight+500)/1000, 1)
			*m = job.Mean{Sum: uint64(math.Round(float64(m.Sum) / float64(m.Weight) * float64(seconds))), Weight: seconds}
		}
	}
	return a
}

// megabytes converts a reading in bytes. It returns 0 if there is none.
func megabytes(bytes *uint64) uint32 {
	const maxMB = 1 << 24 // keeps the sum over a node's GPUs within 32 bits
	if bytes == nil {
		return 0
	}
	return uint32(min(*bytes>>20, maxMB))
}

// Summary returns the summary of an attempt's GPUs, or nil if none was measured.
func (r *Recorder) Summary(attempt shepherd.Key) *job.GPUUsage {
	r.mu.Lock()
	defer r.mu.Unlock()
	record := r.gpus[attempt]
	if record == nil {
		return nil
	}
	var sum *job.GPUUsage
	for _, d := range record.Devices {
		u := job.GPUUsage{
			MeasuredMS:      uint64(d.Measured.Milliseconds()),
			UsedMS:          uint64(d.Used.Milliseconds()),
			IdleMS:          uint64(d.Idle.Milliseconds()),
			PeakUtilization: d.PeakUtilization,
			PeakMemoryMB:    d.PeakMemoryMB,
			MemoryMB:        d.MemoryMB,
			Activity:        inSeconds(d.Activity),
		}
		if d.Measured > 0 {
			u.GPUs = 1
		}
		if d.Measured > 0 && d.PeakUtilization == 0 {
			u.UnusedGPUs = 1
		}
		if d.isIdle() {
			u.StillIdleGPUs = 1
			u.StillIdleMS = uint64(d.Unused.Milliseconds())
		}
		sum = sum.Plus(&u)
	}
	return sum
}
