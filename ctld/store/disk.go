package store

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"muster/internal/clock"
)

// Disk lets a test stall a replica's disk.
type Disk interface {
	// Wait blocks while the disk is stalled. It is called before each write of Raft's log, its term and vote, and the
	// blobs of an entry, and once a second in any case. Calls may be concurrent, and hold no mutex. They must return
	// before the store can close.
	Wait()
}

// stopwatch times an operation that one goroutine repeats. Others may read it while the operation hangs.
type stopwatch struct {
	mu      sync.Mutex
	started time.Time // zero between operations
	ended   time.Time
	took    time.Duration // of the last operation that ended
}

func (w *stopwatch) start() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.started = time.Now()
}

func (w *stopwatch) stop() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.ended = time.Now()
	w.took = w.ended.Sub(w.started)
	w.started = time.Time{}
}

// running returns for how long the current operation has run, or 0 if there is none.
func (w *stopwatch) running(now time.Time) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.started.IsZero() {
		return 0
	}
	return now.Sub(w.started)
}

// last returns when the last operation ended, and how long it took.
func (w *stopwatch) last() (ended time.Time, took time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.ended, w.took
}

// diskMonitor measures the writes to the data directory. A disk that hangs returns no error, so only time tells.
type diskMonitor struct {
	disk       Disk      // may be nil
	raftWrite  stopwatch // of Raft's main loop
	probeWrite stopwatch
}

func (m *diskMonitor) wait() {
	if m.disk != nil {
		m.disk.Wait()
	}
}

func (m *diskMonitor) timeRaftWrite(write func() error) error {
	m.raftWrite.start()
	defer m.raftWrite.stop()
	m.wait()
	return write()
}

// stalledFor returns for how long the disk has left a write unanswered. The probe counts only while Raft's writes do not
// get through either, because it may be queued behind a large snapshot.
func (m *diskMonitor) stalledFor(now time.Time) time.Duration {
	lastWrite, _ := m.raftWrite.last()
	return max(m.raftWrite.running(now), min(m.probeWrite.running(now), now.Sub(lastWrite)))
}

// createProbeFile returns a file in dir that has no name.
func createProbeFile(dir string) (*os.File, error) {
	file, err := os.OpenFile(filepath.Join(dir, "probe"), os.O_WRONLY|os.O_CREATE|syscall.O_DSYNC, 0o600)
	if err != nil {
		return nil, err
	}
	if err := os.Remove(file.Name()); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}

// probe overwrites a byte of file every probeInterval until ctx is done, and then closes it. Raft alone would not show
// the state of an idle controller's disk, or of a follower's whose leader has stalled.
func (m *diskMonitor) probe(ctx context.Context, file *os.File) {
	defer file.Close()
	for range clock.Every(ctx, probeInterval) {
		m.probeWrite.start()
		m.wait()
		_, _ = file.WriteAt([]byte{0}, 0) // a disk that fails does not hang, and Raft's own writes report it
		m.probeWrite.stop()
	}
}

// monitoredLog is a raft.LogStore whose writes a diskMonitor measures.
type monitoredLog struct {
	raft.LogStore
	monitor *diskMonitor
}

// StoreLog implements raft.LogStore.
func (l monitoredLog) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

// StoreLogs implements raft.LogStore.
func (l monitoredLog) StoreLogs(entries []*raft.Log) error {
	return l.monitor.timeRaftWrite(func() error { return l.LogStore.StoreLogs(entries) })
}

// DeleteRange implements raft.LogStore. It is not timed, because compaction runs in the background and may be long.
func (l monitoredLog) DeleteRange(first, last uint64) error {
	l.monitor.wait()
	return l.LogStore.DeleteRange(first, last)
}

// monitoredStable is a raft.StableStore whose writes a diskMonitor measures.
type monitoredStable struct {
	raft.StableStore
	monitor *diskMonitor
}

// Set implements raft.StableStore.
func (s monitoredStable) Set(key, value []byte) error {
	return s.monitor.timeRaftWrite(func() error { return s.StableStore.Set(key, value) })
}

// SetUint64 implements raft.StableStore.
func (s monitoredStable) SetUint64(key []byte, value uint64) error {
	return s.monitor.timeRaftWrite(func() error { return s.StableStore.SetUint64(key, value) })
}
