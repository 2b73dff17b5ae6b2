package jobusage

import (
	"context"
	"log/slog"
	"path/filepath"
	"testing"
	"time"

	"muster/job"
	"muster/noded/shepherd"
)

// A day of samples fits in maxPeriods points that still cover the whole day.
func TestHistory(t *testing.T) {
	r := NewRecorder(filepath.Join(t.TempDir(), "usage"), slog.Default())
	key := shepherd.Key{Job: 1}
	gpu := &deviceRecord{usedMemoryMB: 700}
	r.gpus[key] = &gpuRecord{Devices: map[string]*deviceRecord{"gpu0": gpu}}
	const day = 24 * time.Hour
	start := time.Unix(1e9, 0)
	for elapsed := time.Duration(0); elapsed <= day; elapsed += processInterval {
		gpu.Measured = elapsed
		gpu.Used = min(elapsed, day/2) // idle in the second half
		r.RecordProcesses(key, start.Add(elapsed), Counters{CPU: 2 * elapsed, RSSKB: 3 << 10})
	}
	points := r.History(key, nil, nil, start.Add(day)).Points
	if len(points) < maxPeriods/2 || len(points) > maxPeriods {
		t.Fatalf("got %d points, want %d to %d", len(points), maxPeriods/2, maxPeriods)
	}
	first := points[0]
	if first.AgeMs < (day-time.Hour).Milliseconds() || first.Cpus != 2 || first.MemoryMb != 3 || first.GpuPercent != 100 || first.GpuMemoryMb != 700 {
		t.Errorf("first point: %v", first)
	}
	if last := points[len(points)-1]; last.AgeMs != 0 || !last.HasGpus || last.GpuPercent != 0 {
		t.Errorf("last point: %v", last)
	}
}

func TestProfile_SurvivesRestartAndSkipsShortJobs(t *testing.T) {
	file := filepath.Join(t.TempDir(), "usage")
	key := shepherd.Key{Job: 1}
	start := time.Now()
	now := start
	run := func(r *Recorder) {
		for range 24 { // two minutes with two busy CPUs, reading 100 kB/s
			now = now.Add(processInterval)
			r.RecordProcesses(key, now, Counters{CPU: 2 * now.Sub(start), IOStall: now.Sub(start) / 4})
			r.RecordIO(key, 100*uint64(now.Sub(start).Seconds()), 0)
		}
	}
	before := NewRecorder(file, slog.Default())
	run(before)
	if before.Profile(key, now, job.Time(now.UnixMilli()), job.MinProfileTime) != nil {
		t.Error("a job of two minutes has a profile")
	}
	if got := before.Recent(key); got.Seconds != 60 || got.CPUHundredths != 200 || got.IOStall != 25 || got.ReadKB != 100 {
		t.Errorf("recent usage: %+v", got)
	}
	stopped, cancel := context.WithCancel(t.Context())
	cancel()
	before.KeepHistories(stopped)

	after := NewRecorder(file, slog.Default())
	run(after)
	profile := after.Profile(key, now, job.Time(now.UnixMilli()), job.MinProfileTime)
	if profile == nil || !profile.IsValid() {
		t.Fatalf("got profile %v", profile)
	}
	var total job.ProfilePoint
	for _, p := range profile.Points() {
		total.Seconds += p.Seconds
		total.CPUHundredths += p.CPUHundredths
		total.ReadKB += p.ReadKB
	}
	if total.Seconds != 230 || total.CPUHundredths != 200*230 || total.ReadKB < 100*230 || total.ReadKB > 100*235 {
		t.Errorf("the profile sums to %+v, want 230 seconds of the same usage", total)
	}
}
