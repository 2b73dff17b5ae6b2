// Package jobusage turns a node's samples into the usage of its jobs: the current load for heartbeats
// and metrics, the GPU peaks of each task, and the GPU summary and the profile of each attempt for accounting.
//
// GPUs are measured as a whole. A GPU therefore counts toward a job only if the job has it to
// itself; jobs with shards or MIG slices are not measured.
package jobusage

import (
	"cmp"
	"log/slog"
	"os"
	"slices"
	"sync"
	"time"

	"muster/api"
	"muster/internal/atomicfile"
	"muster/job"
	"muster/noded/shepherd"
	"muster/noded/telemetry"
)

// Recorder accumulates the usage of a node's attempts. It is safe for concurrent use, and only
// RecordGPUs, Save and KeepHistories wait for I/O.
type Recorder struct {
	// Telemetry returns the node's latest snapshot, and OnSample receives each sample of an attempt on the
	// goroutine of RecordProcesses. Both are optional, and must be set before the first use.
	Telemetry func() *telemetry.Snapshot
	OnSample  func(shepherd.Key, *Sample)

	file string
	log  *slog.Logger

	mu        sync.Mutex
	processes map[shepherd.Key]*processRecord
	gpus      map[shepherd.Key]*gpuRecord
	histories map[shepherd.Key]*history
	previous  *telemetry.Snapshot // the last one passed to RecordGPUs

	saveMu     sync.Mutex // serializes Save
	fileExists bool
	saveFailed bool // the last save failed, and the error has been logged
}

// NewRecorder returns a Recorder that keeps its records in file and beside it, and that continues those which
// an earlier process left there.
func NewRecorder(file string, log *slog.Logger) *Recorder {
	r := &Recorder{
		file:      file,
		log:       log,
		processes: map[shepherd.Key]*processRecord{},
		gpus:      map[shepherd.Key]*gpuRecord{},
		histories: map[shepherd.Key]*history{},
	}
	r.restore(r.historyFile())
	r.fileExists = r.restore(file)
	return r
}

// Save writes the GPU records to the file, or removes it if there are none. The file is not synced,
// because jobs do not survive a machine crash.
func (r *Recorder) Save() {
	r.saveMu.Lock()
	defer r.saveMu.Unlock()
	var err error
	switch encoded := r.encodeGPUs(); {
	case len(encoded) > 0:
		r.fileExists = true
		err = atomicfile.Write(r.file, encoded, 0o600)
	case r.fileExists:
		r.fileExists = false
		err = os.Remove(r.file)
	}
	if err != nil && !r.saveFailed {
		r.log.Warn("failed to save the GPU usage of running jobs; a restart would leave their summaries partial", "err", err)
	}
	r.saveFailed = err != nil
}

// Forget drops the records of an attempt that has left the node.
func (r *Recorder) Forget(attempt shepherd.Key) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.processes, attempt)
	delete(r.gpus, attempt)
	delete(r.histories, attempt)
}

// processRecord holds the latest sample of an attempt's processes.
type processRecord struct {
	load    api.JobLoad
	at      time.Time
	samples int
	totals  totals // at that time
	recent  []Sample

	// The I/O in kB per second between the last two calls of RecordIO. ioAt is zero if there is no earlier total.
	readRate, writeRate   float64
	ioAt                  time.Time
	ioReadKB, ioWrittenKB uint64 // the totals at ioAt
}

// processInterval is the time between two samples of an attempt's CPU time and memory.
const processInterval = 5 * time.Second

// IsDue reports whether an attempt's processes should be sampled. The first two samples, which
// give the first CPU rate, are due at once.
func (r *Recorder) IsDue(attempt shepherd.Key, now time.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	p := r.processes[attempt]
	return p == nil || p.samples < 2 || now.Sub(p.at) >= processInterval
}

// RecordProcesses records a reading of an attempt's processes.
func (r *Recorder) RecordProcesses(attempt shepherd.Key, now time.Time, c Counters) {
	var snapshot *telemetry.Snapshot
	if r.Telemetry != nil {
		snapshot = r.Telemetry()
	}
	if sample := r.recordProcesses(attempt, now, c, snapshot); sample != nil && r.OnSample != nil {
		r.OnSample(attempt, sample)
	}
}

// recordProcesses returns the usage since the previous reading, or nil if this is the first.
func (r *Recorder) recordProcesses(attempt shepherd.Key, now time.Time, c Counters, s *telemetry.Snapshot) (sample *Sample) {
	r.mu.Lock()
	defer r.mu.Unlock()
	p := r.processes[attempt]
	if p == nil {
		p = &processRecord{load: api.JobLoad{Job: job.ID(attempt.Job), Attempt: attempt.Attempt}}
		if r.histories[attempt] == nil { // otherwise it did I/O before a restart
			p.ioAt = now
		}
		r.processes[attempt] = p
	}
	cpu := max(uint64(c.CPU.Microseconds()), p.load.CPUMicroseconds)
	current := readTotals(c, s, r.gpus[attempt])
	if elapsed := now.Sub(p.at).Microseconds(); p.samples > 0 && elapsed > 0 {
		p.load.CPUHundredths = 100 * (cpu - p.load.CPUMicroseconds) / uint64(elapsed)
		sample = new(p.newSample(now, &current, r.gpus[attempt]))
		if r.histories[attempt] == nil {
			r.histories[attempt] = &history{}
		}
		r.histories[attempt].add(*sample)
		p.addRecent(*sample)
	}
	p.load.CPUMicroseconds = cpu
	p.load.RSSKB = c.RSSKB
	p.totals = current
	p.at = now
	p.samples++
	return sample
}

// RecordIO records how much an attempt has read and written, after a call of RecordProcesses. The
// totals never decrease, although the counters of a process are lost if its parent does not wait for it.
func (r *Recorder) RecordIO(attempt shepherd.Key, readKB, writtenKB uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	p := r.processes[attempt]
	if p == nil {
		return
	}
	p.load.ReadKB = max(p.load.ReadKB, readKB)
	p.load.WrittenKB = max(p.load.WrittenKB, writtenKB)
	if p.at.Equal(p.ioAt) {
		return // the next rate includes it
	}
	if seconds := p.at.Sub(p.ioAt).Seconds(); !p.ioAt.IsZero() {
		read := float64(p.load.ReadKB-p.ioReadKB) / seconds
		written := float64(p.load.WrittenKB-p.ioWrittenKB) / seconds
		// The samples since ioAt have assumed the previous rate.
		p.correctIO(p.recent, read, written)
		if h := r.histories[attempt]; h != nil {
			p.correctIO(h.Periods, read, written)
		}
		p.readRate, p.writeRate = read, written
	}
	p.ioAt, p.ioReadKB, p.ioWrittenKB = p.at, p.load.ReadKB, p.load.WrittenKB
}

// correctIO gives the measured I/O rates to the part of the periods that lies after ioAt.
func (p *processRecord) correctIO(periods []Sample, read, written float64) {
	for i := len(periods) - 1; i >= 0 && periods[i].End.After(p.ioAt); i-- {
		s := &periods[i]
		part := min(s.End.Sub(p.ioAt).Seconds()/s.Seconds, 1)
		s.ReadKB = max(s.ReadKB+part*(read-p.readRate), 0)
		s.WrittenKB = max(s.WrittenKB+part*(written-p.writeRate), 0)
	}
}

// RecordStep records the duration of a training step that a job has reported, after a call of
// RecordProcesses.
func (r *Recorder) RecordStep(attempt shepherd.Key, d time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if p := r.processes[attempt]; p != nil {
		p.load.Pace.Steps++
		p.load.Pace.StepMicroseconds += uint64(d.Microseconds())
	}
}

// Jobs returns the CPU, memory and I/O usage of the attempts, sorted by job ID.
func (r *Recorder) Jobs() []api.JobLoad {
	r.mu.Lock()
	defer r.mu.Unlock()
	jobs := make([]api.JobLoad, 0, len(r.processes))
	for _, p := range r.processes {
		jobs = append(jobs, p.load)
	}
	slices.SortFunc(jobs, func(a, b api.JobLoad) int {
		return cmp.Or(cmp.Compare(a.Job, b.Job), cmp.Compare(b.Attempt, a.Attempt))
	})
	return slices.CompactFunc(jobs, func(a, b api.JobLoad) bool { return a.Job == b.Job }) // keep the latest attempt
}
