// Package healthcheck runs the site's HealthCheckProgram (slurm.conf(5)) on a node.
//
// The leader decides when it runs. The program acts by itself, usually with scontrol, so its exit
// status is only logged. A program that hangs becomes a health finding.
package healthcheck

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"muster/health"
)

// probeName names the program in findings.
const probeName = "health-check-program"

// Runner runs the HealthCheckProgram, never more than once at a time. It is safe for concurrent
// use.
type Runner struct {
	Host Host
	Log  *slog.Logger
	// Report replaces the runner's findings. It must not block.
	Report func([]health.Finding)

	mu      sync.Mutex
	path    string
	timeout time.Duration
	current chan struct{} // closed when the run in progress ends or times out; nil if there is none
}

// Configure sets the program and its timeout. An empty path disables it.
func (r *Runner) Configure(path string, timeout time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if path != r.path {
		r.Report(nil)
	}
	r.path = path
	r.timeout = timeout
}

// Run runs the program and returns when it has exited or timed out. If an earlier run is still in
// progress, Run waits for that run instead.
func (r *Runner) Run(ctx context.Context) {
	r.mu.Lock()
	if r.current == nil && r.path != "" {
		r.current = make(chan struct{})
		go r.execute(ctx, r.path, r.timeout, r.current) // ends with the program
	}
	done := r.current
	r.mu.Unlock()
	if done != nil {
		<-done
	}
}

func (r *Runner) execute(ctx context.Context, path string, timeout time.Duration, done chan struct{}) {
	exited, err := r.Host.Run(ctx, path, timeout, nil)
	if ctx.Err() == nil {
		r.record(path, err)
	}
	select {
	case <-exited:
		defer close(done)
	default: // killed, but possibly stuck in the kernel
		close(done)
		<-exited
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.current = nil
}

// record logs and reports the result of a run.
func (r *Runner) record(path string, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if path != r.path {
		return
	}
	if err != nil {
		r.Log.Warn("health check program failed", "program", path, "err", err)
	}
	if !errors.Is(err, ErrTimeout) {
		r.Report(nil)
		return
	}
	r.Report([]health.Finding{{
		Check:    health.CheckProbeHang,
		Device:   probeName,
		Severity: health.SeverityDegraded,
		Summary:  "the health check program hangs",
		Evidence: fmt.Sprintf("%s: %v", path, err),
	}})
}
