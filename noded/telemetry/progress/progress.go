// Package progress observes a job's signs of progress on one node: its output, a file, or the
// messages on its notification socket. It only measures. The leader compares the nodes of a job and
// decides whether it hangs (package ctld/leader/hang).
package progress

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"muster/noded/telemetry/progress/filewatch"
)

// Config describes what to observe for one attempt.
type Config struct {
	Timeout    time.Duration // --hang-timeout, which determines how often files are sampled
	Generation uint32        // job.Allocation.Generation at the launch
	// Files lists the files whose changes are progress, and Helper returns the command line that runs
	// filewatch.Serve as the job's user.
	Files  []filewatch.File
	Helper func(context.Context) ([]string, error)
	// CountsOutput means that the output of tasks is progress.
	CountsOutput bool
	// Socket is the path of the job's notification socket, or "" if it has none. Start creates its
	// directory, which must follow the rule of package owneddir. CountsMessages means that its messages
	// are progress.
	Socket         string
	CountsMessages bool
	// OnStepTime, if set, receives the value of each STEP_SECONDS message. It is called from one goroutine
	// of the Watch and must not block.
	OnStepTime func(time.Duration)
	Log        *slog.Logger
}

// Watch observes one attempt. It is safe for concurrent use. A nil Watch ignores the output of tasks.
type Watch struct {
	Clock Clock

	cfg         Config
	stop        context.CancelFunc
	wake        chan struct{} // requests a sample of the files
	sampled     chan struct{} // closed after the first sample
	markSampled func()

	mu             sync.Mutex
	files          []filewatch.File
	discardsSample bool // the next sample may include changes from before a recovery
}

// Start starts a watch, which runs until ctx is canceled or Close is called.
func Start(ctx context.Context, cfg Config) (*Watch, error) {
	w := &Watch{cfg: cfg, wake: make(chan struct{}, 1), sampled: make(chan struct{}), files: slices.Clone(cfg.Files)}
	w.markSampled = sync.OnceFunc(func() { close(w.sampled) })
	w.Clock.generation = cfg.Generation
	ctx, w.stop = context.WithCancel(ctx)
	if cfg.Socket != "" {
		conn, err := w.listen()
		if err != nil {
			w.stop()
			return nil, fmt.Errorf("create notification socket: %w", err)
		}
		context.AfterFunc(ctx, func() { conn.Close() })
		go w.receive(conn)
	}
	if len(cfg.Files) > 0 {
		w.requestSample()
	} else {
		w.markSampled()
	}
	go w.watchFiles(ctx)
	return w, nil
}

// baselineTimeout bounds the delay of a launch by a stalled file server.
const baselineTimeout = 2 * time.Second

// AwaitBaseline waits for the first sample of the files, after which the job's first change of them
// is noticed.
func (w *Watch) AwaitBaseline(ctx context.Context) {
	select {
	case <-w.sampled:
	case <-time.After(baselineTimeout):
	case <-ctx.Done():
	}
}

// RecordOutput records that a task has written text.
func (w *Watch) RecordOutput(text []byte) {
	if w != nil && w.cfg.CountsOutput {
		w.record(filewatch.ClassifyOutput(text), time.Now())
	}
}

func (w *Watch) record(activity filewatch.Activity, now time.Time) {
	switch activity {
	case filewatch.Preparing:
		w.Clock.resetIdle(now)
	case filewatch.Progressing:
		w.Clock.Record(now)
	}
}

// Status returns the progress since the recovery that led to the given generation.
func (w *Watch) Status(now time.Time, generation uint32) Status {
	w.mu.Lock()
	defer w.mu.Unlock()
	hasFiles := len(w.files) > 0
	if w.Clock.advance(now, generation) && hasFiles {
		w.discardsSample = true
		w.requestSample()
	}
	s := w.Clock.status(now)
	if hasFiles { // a change since the last sample has not been seen yet
		s.Idle = max(s.Idle-w.sampleInterval(), 0)
	}
	return s
}

// Close stops the watch of an attempt that has ended, and removes its files.
func (w *Watch) Close() {
	w.stop()
	if w.cfg.Socket == "" {
		return
	}
	if dir, err := w.openDir(); err == nil {
		defer dir.Close()
		dir.Remove(filepath.Base(RelayPath(w.cfg.Socket)))
		dir.Remove(w.extensionName())
	}
}
