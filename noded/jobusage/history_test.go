package jobusage

import (
	"log/slog"
	"path/filepath"
	"testing"
	"time"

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
