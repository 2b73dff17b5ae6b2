package progress

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"os/exec"
	"slices"
	"time"

	"muster/internal/retry"
	"muster/noded/telemetry/progress/filewatch"
)

// Bounds of the time between samples of a job's files.
const (
	minSampleInterval = 200 * time.Millisecond
	maxSampleInterval = 5 * time.Second
	// startupSampleInterval applies until the first progress, whose time is recorded in the job's
	// incidents.
	startupSampleInterval = time.Second
)

// sampleInterval returns the time between samples once the job has made progress.
func (w *Watch) sampleInterval() time.Duration {
	return min(max(w.cfg.Timeout/20, minSampleInterval), maxSampleInterval)
}

// AddOutputFile watches a file to which a task is about to write its output, if output is the job's
// sign of progress. At filewatch.MaxFiles, the oldest task output file is dropped.
func (w *Watch) AddOutputFile(path string, truncated bool) {
	if w == nil || !w.cfg.CountsOutput {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if slices.ContainsFunc(w.files, func(f filewatch.File) bool { return bytes.Equal(f.Path, []byte(path)) }) {
		return
	}
	if oldest := len(w.cfg.Files); len(w.files) == filewatch.MaxFiles {
		w.files = slices.Delete(w.files, oldest, oldest+1)
	}
	w.files = append(w.files, filewatch.File{Path: []byte(path), IsOutput: true, Truncated: truncated})
	w.requestSample()
}

func (w *Watch) requestSample() {
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

// watchFiles samples the job's files until ctx is canceled. It starts the helper only once there is a
// file to watch.
func (w *Watch) watchFiles(ctx context.Context) {
	select {
	case <-w.wake:
	case <-ctx.Done():
		return
	}
	for {
		err := w.runHelper(ctx)
		if ctx.Err() != nil {
			return
		}
		w.cfg.Log.Warn("file watcher failed; restarting it", "err", err)
		w.Clock.Tick(time.Now(), true) // the next helper cannot tell what has changed until it starts
		if !retry.Wait(ctx, 1500*time.Millisecond) {
			return
		}
	}
}

// runHelper samples the files through one helper process, until it fails or ctx is canceled.
func (w *Watch) runHelper(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	args, err := w.cfg.Helper(ctx)
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Dir = "/"
	cmd.Env = []string{"GOMAXPROCS=1"}
	in, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	context.AfterFunc(ctx, func() {
		in.Close()
		out.Close()
		cmd.Wait() // returns late if the helper is stuck on a file server
	})
	for {
		if err := w.sample(in, out); err != nil {
			return err
		}
		interval := w.sampleInterval()
		if w.Clock.status(time.Now()).First.IsZero() {
			interval = min(interval, startupSampleInterval)
		}
		select {
		case <-time.After(interval):
		case <-w.wake:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// sample asks the helper whether the files have changed.
func (w *Watch) sample(in io.Writer, out io.Reader) error {
	w.mu.Lock()
	req := filewatch.Request{Files: slices.Clone(w.files)}
	predatesRecovery := w.discardsSample
	w.discardsSample = false
	w.mu.Unlock()
	if err := json.NewEncoder(in).Encode(req); err != nil {
		return err
	}
	var answer [1]byte
	if _, err := io.ReadFull(out, answer[:]); err != nil {
		return err
	}
	if !predatesRecovery {
		w.record(filewatch.Activity(answer[0]), time.Now())
	}
	w.markSampled()
	return nil
}
