// Package jobusage turns a node's samples into the usage of its jobs: the current load for heartbeats
// and metrics, the GPU peaks of each task, and the GPU summary of each attempt for accounting.
//
// GPUs are measured as a whole. A GPU therefore counts toward a job only if the job has it to
// itself; jobs with shards or MIG slices are not measured.
package jobusage

import (
	"bytes"
	"cmp"
	"encoding/gob"
	"errors"
	"io/fs"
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
// RecordGPUs and Save wait for I/O.
type Recorder struct {
	file string
	log  *slog.Logger

	mu        sync.Mutex
	processes map[shepherd.Key]*processRecord
	gpus      map[shepherd.Key]*gpuRecord
	previous  *telemetry.Snapshot // the last one passed to RecordGPUs

	saveMu     sync.Mutex // serializes Save
	fileExists bool
	saveFailed bool // the last save failed, and the error has been logged
}

// NewRecorder returns a Recorder that keeps its GPU records in file, and that continues those which
// an earlier process left there.
func NewRecorder(file string, log *slog.Logger) *Recorder {
	r := &Recorder{
		file:      file,
		log:       log,
		processes: map[shepherd.Key]*processRecord{},
		gpus:      map[shepherd.Key]*gpuRecord{},
	}
	saved, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return r
	}
	r.fileExists = true
	if err == nil {
		err = gob.NewDecoder(bytes.NewReader(saved)).Decode(&r.gpus)
	}
	if err != nil {
		log.Warn("failed to restore the GPU usage of running jobs; their summaries will be partial", "file", file, "err", err)
		clear(r.gpus)
	}
	return r
}

// Save writes the GPU records to the file, or removes it if there are none. The file is not synced,
// because jobs do not survive a machine crash.
func (r *Recorder) Save() {
	r.saveMu.Lock()
	defer r.saveMu.Unlock()
	encoded, err := r.encode()
	switch {
	case err != nil:
	case encoded != nil:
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

// encode returns the encoded GPU records, or nil if there are none.
func (r *Recorder) encode() ([]byte, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.gpus) == 0 {
		return nil, nil
	}
	var b bytes.Buffer
	err := gob.NewEncoder(&b).Encode(r.gpus)
	return b.Bytes(), err
}

// Forget drops the records of an attempt that has left the node.
func (r *Recorder) Forget(attempt shepherd.Key) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.processes, attempt)
	delete(r.gpus, attempt)
}

// processRecord holds the latest sample of an attempt's processes.
type processRecord struct {
	load    api.JobLoad
	at      time.Time
	samples int
	history history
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

// RecordProcesses records an attempt's total CPU time and its current memory.
func (r *Recorder) RecordProcesses(attempt shepherd.Key, now time.Time, cpu time.Duration, rssKB uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	p := r.processes[attempt]
	if p == nil {
		p = &processRecord{load: api.JobLoad{Job: job.ID(attempt.Job), Attempt: attempt.Attempt}}
		r.processes[attempt] = p
	}
	total := max(uint64(cpu.Microseconds()), p.load.CPUMicroseconds)
	if elapsed := now.Sub(p.at).Microseconds(); p.samples > 0 && elapsed > 0 {
		p.load.CPUHundredths = 100 * (total - p.load.CPUMicroseconds) / uint64(elapsed)
	}
	p.load.CPUMicroseconds = total
	p.load.RSSKB = rssKB
	if p.samples > 0 {
		p.history.add(now, &p.load, r.gpus[attempt])
	}
	p.at = now
	p.samples++
}

// RecordIO records how much an attempt has read and written, after a call of RecordProcesses. The
// totals never decrease, although the counters of a process are lost if its parent does not wait for it.
func (r *Recorder) RecordIO(attempt shepherd.Key, readKB, writtenKB uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if p := r.processes[attempt]; p != nil {
		p.load.ReadKB = max(p.load.ReadKB, readKB)
		p.load.WrittenKB = max(p.load.WrittenKB, writtenKB)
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
