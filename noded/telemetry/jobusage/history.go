package jobusage

import (
	"context"
	"errors"
	"io/fs"
	"math"
	"os"
	"slices"
	"time"

	"muster/api/pb"
	"muster/internal/atomicfile"
	"muster/internal/wire"
	"muster/job"
	"muster/noded/shepherd"
	"muster/noded/telemetry"
)

const (
	// maxPeriods bounds the length of a history. It must be even.
	maxPeriods = 240
	// historySaveInterval is how much of a history a crash of noded can lose. Younger histories are not saved
	// until noded stops, so short jobs cost no I/O.
	historySaveInterval = time.Minute
	// maxHistoryAge is how long a history outlasts its last sample. It drops those of attempts that a new process never adopted.
	maxHistoryAge = 48 * time.Hour
)

// history holds an attempt's usage over its whole run time in constant memory: when it is full, it merges
// neighboring periods.
type history struct {
	Periods []Sample `wire:"1"`
	Merges  int      `wire:"2"` // a complete period has 2^Merges samples
	Latest  int      `wire:"3"` // number of samples in the last period
}

func (h *history) add(sample Sample) {
	if last := len(h.Periods) - 1; last >= 0 && h.Latest < 1<<h.Merges {
		h.Periods[last].merge(&sample)
		h.Latest++
		return
	}
	if len(h.Periods) == maxPeriods {
		for i := range maxPeriods / 2 {
			h.Periods[i] = h.Periods[2*i]
			h.Periods[i].merge(&h.Periods[2*i+1])
		}
		h.Periods = h.Periods[:maxPeriods/2]
		h.Merges++
	}
	h.Periods = append(h.Periods, sample)
	h.Latest = 1
}

// measured returns the time that the history covers. h may be nil.
func (h *history) measured() time.Duration {
	var seconds float64
	for i := 0; h != nil && i < len(h.Periods); i++ {
		seconds += h.Periods[i].Seconds
	}
	return time.Duration(seconds * float64(time.Second))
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
	h := r.histories[attempt]
	if h == nil {
		return result
	}
	for _, p := range h.Periods {
		result.Points = append(result.Points, &pb.UsagePoint{
			AgeMs: max(now.Sub(p.End).Milliseconds(), 0), Cpus: float32(p.CPUs), MemoryMb: float32(p.MemoryMB),
			HasGpus: p.GPUSeconds > 0, GpuPercent: float32(p.GPUPercent), GpuMemoryMb: float32(p.GPUMemoryMB),
			ReadKbPerS: float32(p.ReadKB), WrittenKbPerS: float32(p.WrittenKB), NetworkKbPerS: float32(p.ReceivedKB + p.SentKB),
		})
	}
	return result
}

// Profile returns the summary of an attempt's history for its record, or nil if less than minTime was measured. at is
// now on the attempt clock, on which the profiles of all nodes agree.
func (r *Recorder) Profile(attempt shepherd.Key, now time.Time, at, minTime job.Time) (profile *job.Profile) {
	r.mu.Lock()
	defer r.mu.Unlock()
	h := r.histories[attempt]
	if h == nil || h.measured().Milliseconds() < int64(minTime) {
		return nil
	}
	for _, p := range h.Periods {
		seconds := math.Ceil(p.Seconds)
		gpuSeconds := math.Ceil(p.GPUSeconds)
		integral := func(mean, seconds float64) uint64 { return uint64(math.Round(mean * seconds)) }
		age := now.Sub(p.End).Milliseconds() + int64(p.Seconds*1000/2)
		profile = profile.Plus(job.NewProfile(at-job.Time(age), job.ProfilePoint{
			Seconds: uint64(seconds), CPUHundredths: integral(100*p.CPUs, seconds), MemoryMB: integral(p.MemoryMB, seconds),
			ReadKB: integral(p.ReadKB, seconds), WrittenKB: integral(p.WrittenKB, seconds), NetworkKB: integral(p.ReceivedKB+p.SentKB, seconds),
			GPUSeconds: uint64(gpuSeconds), GPUPercent: integral(p.GPUPercent, gpuSeconds), GPUMemoryMB: integral(p.GPUMemoryMB, gpuSeconds),
		}))
	}
	return profile
}

func (r *Recorder) historyFile() string { return r.file + ".history" }

// KeepHistories saves the histories periodically, and a last time when ctx is canceled.
func (r *Recorder) KeepHistories(ctx context.Context) {
	ticker := time.NewTicker(historySaveInterval)
	defer ticker.Stop()
	hasFailed := false
	for minLength := historySaveInterval; minLength > 0; {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			minLength = 0
		}
		err := r.saveHistories(time.Now(), minLength)
		if err != nil && !hasFailed {
			r.log.Warn("failed to save the usage curves of running jobs; after a restart they would start over", "err", err)
		}
		hasFailed = err != nil
	}
}

// saveHistories writes the histories that cover at least minLength, or removes the file if there are none.
func (r *Recorder) saveHistories(now time.Time, minLength time.Duration) error {
	var selected savedUsage
	r.mu.Lock()
	for attempt, h := range r.histories {
		if len(h.Periods) == 0 || r.processes[attempt] == nil && now.Sub(h.Periods[len(h.Periods)-1].End) > maxHistoryAge {
			delete(r.histories, attempt)
		} else if h.measured() >= minLength {
			copied := &history{Periods: slices.Clone(h.Periods), Merges: h.Merges, Latest: h.Latest}
			selected.Attempts = append(selected.Attempts, savedAttempt{Key: attempt, History: copied})
		}
	}
	r.mu.Unlock()
	if len(selected.Attempts) == 0 {
		if err := os.Remove(r.historyFile()); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	}
	return atomicfile.Write(r.historyFile(), wire.Encode(nil, &selected), 0o600)
}
