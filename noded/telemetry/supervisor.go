package telemetry

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"muster/gres"
	"muster/gres/gpumon"
	"muster/internal/refresh"
	"muster/internal/retry"
	"muster/internal/siteprogram"
	"muster/noded/host/hostio"
	"muster/noded/telemetry/builtin"
)

const (
	// stableRun is how long a monitor must have worked for its exit to be treated as transient.
	// It is then restarted without setting Snapshot.MonitorError.
	stableRun = time.Minute
	// recoverySamples is the number of sample lines that a monitor must print after a failure before
	// the error is cleared. It keeps a monitor that crashes after its first line from flapping.
	recoverySamples = 3
	// resetTimeout bounds a reset whose context has no earlier deadline.
	resetTimeout = 5 * time.Minute
)

// timing holds the supervisor's delays, which tests shorten.
type timing struct {
	silence    time.Duration // how long a monitor may go without printing samples
	minBackoff time.Duration // first delay before a restart
	maxBackoff time.Duration
	minPublish time.Duration // samples that arrive faster than this are coalesced
}

// supervisor keeps one GPU monitor running and passes its output to a Sampler.
type supervisor struct {
	sampler  *Sampler
	log      *slog.Logger
	timing   timing
	resets   chan resetRequest
	host     hostio.Host
	readings refresh.Loop // of a built-in monitor

	mu       sync.Mutex
	source   source
	interval time.Duration // between samples
	changed  chan struct{} // closed when the monitor must stop or start again

	// Owned by run.
	failure    string // the current Snapshot.MonitorError
	hasWarning bool   // invalid output has been logged since the last stable run
}

type resetRequest struct {
	services []string
	ctx      context.Context
	index    int
	result   chan error // buffered
}

// outcome describes how one run of a monitor ended.
type outcome struct {
	err   error         // nil if the run was interrupted
	reset *resetRequest // the request that interrupted it, if any
}

func newSupervisor(sampler *Sampler, log *slog.Logger) *supervisor {
	return &supervisor{
		sampler:  sampler,
		log:      log,
		timing:   timing{silence: 10 * time.Second, minBackoff: time.Second, maxBackoff: 30 * time.Second, minPublish: 200 * time.Millisecond},
		resets:   make(chan resetRequest),
		host:     hostio.Local(sampler.cfg.HostRoot),
		interval: pollInterval,
		changed:  make(chan struct{}),
	}
}

// setSource switches to another monitor. It reports whether next differs from the current one.
func (s *supervisor) setSource(next source) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.source.equal(next) {
		return false
	}
	s.source = next
	s.announceChange()
	return true
}

// setInterval restarts the monitor if the time between its samples differs.
func (s *supervisor) setInterval(interval time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if interval != s.interval {
		s.interval = interval
		s.announceChange()
	}
}

// announceChange interrupts the current run. s.mu must be held.
func (s *supervisor) announceChange() {
	close(s.changed)
	s.changed = make(chan struct{})
}

// current returns the source, the time between samples, and a channel that is closed when either is replaced.
func (s *supervisor) current() (source, time.Duration, <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.source, s.interval, s.changed
}

// run runs the monitor, and restarts it with backoff whenever it fails, until ctx is canceled.
func (s *supervisor) run(ctx context.Context) {
	backoff := retry.Backoff{Min: s.timing.minBackoff, Max: s.timing.maxBackoff}
	var previous source
	for ctx.Err() == nil {
		src, interval, changed := s.current()
		if !src.equal(previous) {
			previous = src
			s.failure = ""
			backoff.Reset()
		}
		if src.isNone() {
			s.sampler.handleMonitorError("")
			s.pause(ctx, src, changed, nil)
			continue
		}
		if s.sampler.isPaused.Load() {
			previous = source{} // its failures are forgotten
			s.pause(ctx, src, changed, nil)
			continue
		}
		started := time.Now()
		monitor := s.startMonitor(src, interval)
		result := s.consume(ctx, monitor, src, changed)
		wasStable := s.failure == "" && time.Since(started) > stableRun && monitor.sampleLines > 0
		monitor.stop()
		switch {
		case result.reset != nil:
			s.runReset(ctx, src, result.reset)
		case result.err != nil && wasStable:
			s.log.Warn("GPU monitor failed; restarting it", "monitor", src.String(), "err", result.err)
			s.hasWarning = false
			backoff.Reset()
		case result.err != nil:
			s.fail(src, result.err)
			s.pause(ctx, src, changed, time.After(backoff.Next()))
		}
		// A process that is stuck in the driver survives SIGKILL, and so would its successors.
		if !monitor.hasExited() && ctx.Err() == nil {
			s.fail(src, errors.New("does not exit after SIGKILL"))
			s.awaitExit(ctx, monitor)
		}
	}
}

// fail publishes a failure of the monitor. Only the first of a series is logged and published, so
// that a varying message does not change the node's condition.
func (s *supervisor) fail(src source, err error) {
	if s.failure != "" {
		s.log.Debug("GPU monitor failed again", "monitor", src.String(), "err", err)
		return
	}
	s.log.Error("GPU monitor failed; retrying", "monitor", src.String(), "err", err)
	s.failure = fmt.Sprintf("%s: %v", src, err)
	s.sampler.handleMonitorError(s.failure)
}

// pause waits for timeout, a reset request, a new source or the end of ctx.
func (s *supervisor) pause(ctx context.Context, src source, changed <-chan struct{}, timeout <-chan time.Time) {
	select {
	case <-timeout:
	case request := <-s.resets:
		s.runReset(ctx, src, &request)
	case <-changed:
	case <-ctx.Done():
	}
}

// awaitExit waits until a stuck monitor exits, and refuses resets meanwhile.
func (s *supervisor) awaitExit(ctx context.Context, monitor *monitorRun) {
	for {
		select {
		case request := <-s.resets:
			request.result <- errors.New("cannot reset the GPU: its monitor is stuck in the driver")
		case <-monitor.exited:
			return
		case <-ctx.Done():
			return
		}
	}
}

// consume handles the output of a running monitor until it fails or has to be stopped.
func (s *supervisor) consume(ctx context.Context, monitor *monitorRun, src source, changed <-chan struct{}) outcome {
	maxSilence := s.timing.silence
	if src.isBuiltIn() && builtin.RunsTool(src.vendor) { // the monitor itself reports a tool that hangs
		maxSilence += builtin.MaxToolTime
	}
	timeout := maxSilence
	if src.vendor == gres.NVIDIA {
		timeout = gpumon.ProbeTimeout
	}
	// Silence is counted in ticks, so that time during which noded itself was stopped does not count.
	tickInterval := s.timing.silence / 5
	tick := time.NewTicker(tickInterval)
	defer tick.Stop()
	var (
		silence     time.Duration
		invalid     error            // the last invalid line since the last samples
		held        []gpumon.Sample  // samples that arrived too soon after the previous ones
		release     <-chan time.Time // fires when held is due
		publishedAt time.Time
	)
	for {
		select {
		case line := <-monitor.lines:
			if line.err != nil {
				invalid = line.err
				s.warnInvalid(src, line.err)
				continue
			}
			message := line.message
			if message.Inventory != nil && (monitor.sampleLines == 0 || src.isBuiltIn()) {
				s.sampler.handleInventory(ctx, message.Inventory)
			}
			if message.Samples != nil {
				invalid = nil
				timeout = maxSilence
				silence = 0
				tick.Reset(tickInterval)
				monitor.sampleLines++
				held = message.Samples
				if wait := s.timing.minPublish - time.Since(publishedAt); wait > 0 && !src.isBuiltIn() {
					release = time.After(wait)
				} else {
					s.publishSamples(src, held, monitor.sampleLines)
					publishedAt = time.Now()
					release = nil
				}
			}
			if message.Event != nil {
				s.sampler.handleEvent(*message.Event)
			}
		case <-release:
			s.publishSamples(src, held, monitor.sampleLines)
			publishedAt = time.Now()
		case <-tick.C:
			silence += tickInterval
			if silence >= timeout {
				return outcome{err: withInvalidLine(fmt.Errorf("no samples for %v", timeout), invalid)}
			}
		case err := <-monitor.failed:
			return outcome{err: withInvalidLine(err, invalid)}
		case request := <-s.resets:
			return outcome{reset: &request}
		case <-changed:
			return outcome{}
		case <-ctx.Done():
			return outcome{}
		}
	}
}

func withInvalidLine(err, invalid error) error {
	if invalid == nil {
		return err
	}
	return fmt.Errorf("%w; %w", err, invalid)
}

func (s *supervisor) warnInvalid(src source, err error) {
	if !s.hasWarning {
		s.hasWarning = true
		s.log.Warn("ignoring invalid output of the GPU monitor", "monitor", src.String(), "err", err)
	}
}

// publishSamples publishes samples. count is the number of sample lines in the current run.
func (s *supervisor) publishSamples(src source, samples []gpumon.Sample, count int) {
	if s.failure != "" && count >= recoverySamples {
		s.failure = ""
		s.log.Info("GPU monitor has recovered", "monitor", src.String())
	}
	s.sampler.handleSamples(samples, s.failure)
}

// reset asks the supervisor's goroutine to reset the GPU with the given monitor index, and waits
// for the result.
func (s *supervisor) reset(ctx context.Context, index int, services []string) error {
	if src, _, _ := s.current(); src.isNone() {
		return errNoReset
	}
	request := resetRequest{ctx: ctx, index: index, services: services, result: make(chan error, 1)}
	select {
	case s.resets <- request:
		return <-request.result
	case <-ctx.Done():
		return ctx.Err()
	}
}

var errNoReset = errors.New("cannot reset the GPU: it has no GPU monitor; set gpu_monitor in cluster.toml")

// runReset resets a GPU through its monitor, which must not be running.
func (s *supervisor) runReset(ctx context.Context, src source, request *resetRequest) {
	resetCtx, cancel := context.WithCancel(request.ctx)
	defer cancel()
	defer context.AfterFunc(ctx, cancel)()
	err := errNoReset
	switch {
	case src.isBuiltIn():
		resetCtx, cancel := context.WithTimeout(resetCtx, resetTimeout)
		defer cancel()
		err = builtin.New(s.host, src.vendor, src.gpus).Reset(resetCtx, request.index)
	case !src.isNone():
		args := slices.Concat(src.command, []string{"reset", strconv.Itoa(request.index)})
		err = siteprogram.Run(resetCtx, resetTimeout, args, func(cmd *exec.Cmd) {
			inheritEnvironment(cmd)
			cmd.Env = append(cmd.Env, gpumon.ResetServicesVariable+"="+strings.Join(request.services, " "))
			cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGTERM) }
			cmd.WaitDelay = gpumon.ResetCleanupSeconds * time.Second
		})
	}
	if err == nil {
		s.sampler.handleReset(request.index)
	}
	request.result <- err
}
