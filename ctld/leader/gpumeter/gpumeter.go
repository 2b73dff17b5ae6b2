// Package gpumeter samples what every GPU is doing, and records the sums in the ledger.
package gpumeter

import (
	"context"
	"slices"
	"sync"
	"time"

	"muster/accounting"
	"muster/ctld/leader/task"
	"muster/job"
	"muster/state"
)

const (
	sampleInterval = 5 * time.Second
	// maxSampleAge is how long a sample stands for. After a stall, the rest of the time remains unknown.
	maxSampleAge = 6 * sampleInterval
	// Records end at multiples of recordInterval, so that none crosses the start of an hour in any time zone.
	recordInterval = job.Time(5 * 60 * 1000)
	// recordedParties is how many parties a record names for each use.
	recordedParties = 5
	flushTimeout    = time.Second
)

// Meter runs during one term of leadership. Unless Flush is called, what it has not recorded when the term ends is lost.
type Meter struct {
	Env *task.Env
	// Sample returns the present use of every GPU, as if it lasted for a second.
	Sample func(*state.Snapshot) []accounting.GPUTime

	mu   sync.Mutex
	open interval
}

// interval holds the samples since the last record.
type interval struct {
	from, sampledAt job.Time
	sums            []accounting.GPUTime // until sampledAt
	latest          []accounting.GPUTime
}

// Run samples until ctx is canceled.
func (m *Meter) Run(ctx context.Context) {
	m.Env.Every(ctx, sampleInterval, func(snap, _ *state.Snapshot) {
		sample := m.Sample(snap)
		m.mu.Lock()
		record := m.open.add(sample, m.Env.Core.Now())
		m.mu.Unlock()
		m.propose(ctx, record)
	})
}

// add adds a sample, and returns the record of the interval that has ended before it, if any.
func (v *interval) add(sample []accounting.GPUTime, now job.Time) (record *state.RecordGPUTime) {
	end := now - now%recordInterval
	if v.from < end {
		record = v.record(end)
		if v.from == 0 || now.Sub(v.sampledAt) > maxSampleAge {
			end = now
		}
		v.from, v.sampledAt, v.sums = end, end, nil
	}
	v.sums = v.until(now)
	v.sampledAt, v.latest = now, sample
	return record
}

// until returns the sums if the latest sample has stayed true until a time.
func (v *interval) until(t job.Time) []accounting.GPUTime {
	ms := uint64(min(max(0, t.Sub(v.sampledAt)), maxSampleAge).Milliseconds())
	sums := slices.Clone(v.sums)
	for _, use := range v.latest {
		use.MS = use.MS * ms / 1000
		if !use.Use.IsSampled() {
			use.By = accounting.GPUParty{} // the records of jobs and nodes have the parties
		}
		sums = append(sums, use)
	}
	return accounting.SumGPUTimes(sums)
}

// record returns the record of the interval if it ended at a time, or nil if it has seen no GPUs.
func (v *interval) record(end job.Time) *state.RecordGPUTime {
	times := accounting.LargestGPUTimes(v.until(end), recordedParties)
	if len(times) == 0 {
		return nil
	}
	return &state.RecordGPUTime{From: v.from, To: min(end, v.sampledAt.Add(maxSampleAge)), Times: times}
}

// Flush records the samples so far, for a leader that is about to step down. It waits for at most flushTimeout.
func (m *Meter) Flush(ctx context.Context) {
	now := m.Env.Core.Now()
	m.mu.Lock()
	record := m.open.record(now)
	if record != nil {
		m.open.from, m.open.sampledAt, m.open.sums = now, now, nil
	}
	m.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, flushTimeout)
	defer cancel()
	m.propose(ctx, record)
}

// propose commits a record, which may be nil. It is not retried, because it must not count twice.
func (m *Meter) propose(ctx context.Context, record *state.RecordGPUTime) {
	if record != nil && m.Env.Core.Snapshot().Version() >= 2 {
		m.Env.Propose(ctx, "time of GPUs", record)
	}
}

// Unrecorded returns the event for the time since the last record, or nil if there is none.
func (m *Meter) Unrecorded(now job.Time) *accounting.Event {
	m.mu.Lock()
	defer m.mu.Unlock()
	if record := m.open.record(now); record != nil {
		return record.Event()
	}
	return nil
}

// Latest returns the latest sample, which the caller must not change.
func (m *Meter) Latest() []accounting.GPUTime {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.open.latest
}
