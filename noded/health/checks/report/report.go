// Package report maintains the [health.Report] of a node and delivers it to the leader.
//
// Each report may become a Raft entry, so the [Reporter] limits how often the report changes:
// repeated events are merged, a flapping polled finding stays raised, and a change of evidence
// alone is not reported. Its state is kept in a file, so that a restart of the daemon neither
// loses nor repeats a finding.
package report

import (
	"context"
	"crypto/rand"
	"log/slog"
	"slices"
	"sync"
	"time"

	"muster/health"
	"muster/internal/english"
	"muster/internal/retry"
)

const (
	// An unacknowledged report is sent again at intervals that double between these bounds.
	minResendInterval = time.Second
	maxResendInterval = 8 * time.Second
	// Whatever the probes find, the report changes at most once per reportInterval, after a burst
	// of reportBurst changes.
	reportInterval = time.Second
	reportBurst    = 30
	// tickInterval is the time between updates while any work is pending.
	tickInterval = 250 * time.Millisecond
)

// Config configures a Reporter.
type Config struct {
	Path   string // file that holds the Reporter's state
	BootID string
	// LeaderNow returns the time on the leader's clock, with which events are dated.
	LeaderNow func() time.Time
	Log       *slog.Logger
}

// Reporter collects the findings of a node. Its methods are safe for concurrent use and, except
// for Run and Flush, do not block.
type Reporter struct {
	cfg   Config
	file  *stateFile
	wake  chan struct{}
	start Start

	mu         sync.Mutex
	state      state
	unsaved    bool // state differs from the file
	active     activeSet
	limits     map[health.Key]*repeatLimit
	resetAt    map[string]time.Time // time of each device's reset, unless an event has followed it
	report     *health.Report       // latest report; immutable
	changed    bool                 // the findings differ from report
	refilledAt time.Time            // when the rate limit on reports has recovered fully
	sent       uint64               // number of the last report that was sent
	acked      uint64
	updated    chan struct{} // closed and replaced after each update and acknowledgment
}

// Start describes the relation of this daemon to the previous one on the node.
type Start uint8

// Kinds of starts.
const (
	FirstStart  Start = iota // no state was saved, or it was unreadable
	AfterReboot              // the state is from an earlier boot
	Restart                  // the state is from this boot
)

// Open returns a Reporter with the state saved in cfg.Path. If the file is damaged, Open logs that
// and starts a new stream.
func Open(cfg Config) *Reporter {
	r := &Reporter{
		cfg:     cfg,
		file:    &stateFile{path: cfg.Path, log: cfg.Log, writing: make(chan struct{}, 1)},
		wake:    make(chan struct{}, 1),
		start:   Restart,
		unsaved: true,
		limits:  map[health.Key]*repeatLimit{},
		resetAt: map[string]time.Time{},
		updated: make(chan struct{}),
	}
	r.state = r.file.load()
	switch {
	case r.state.Stream == "":
		r.start = FirstStart
		r.state.Stream = rand.Text()
		r.state.Config.Checks = health.DefaultCheckConfig()
	case r.state.BootID != cfg.BootID:
		r.start = AfterReboot
		r.state.forgetBoot()
	}
	r.state.BootID = cfg.BootID
	// The previous daemon may have sent reports that it could not save, as when the disk was full.
	// It used far fewer than one number per millisecond.
	r.state.Seq = max(r.state.Seq, uint64(time.Now().UnixMilli()))
	r.active = restoreActive(r.state.Active)
	r.buildReport()
	r.sent = r.report.Seq // goes out with the hello
	return r
}

// Start returns how this daemon relates to the one that saved the state.
func (r *Reporter) Start() Start { return r.start }

// Configure replaces the configuration, which is saved for the next daemon. Findings that it
// disables are cleared, and dropped from now on.
func (r *Reporter) Configure(c health.NodeConfig) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if c.Checks.MountTimeoutMS == 0 { // only a configuration that was not built from a file lacks it
		c.Checks = health.DefaultCheckConfig()
	}
	r.state.Config = c
	if r.active.remove(c.Checks.Ignores) {
		r.changed = true
	}
	r.markUnsaved()
}

// Config returns the latest configuration, which the caller must not modify.
func (r *Reporter) Config() health.NodeConfig {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.state.Config
}

// Findings returns the polled findings, followed by the events that the leader has not
// acknowledged.
func (r *Reporter) Findings() []health.Finding {
	r.mu.Lock()
	defer r.mu.Unlock()
	findings := r.active.worst()
	for _, e := range slices.Concat(r.state.Events, r.state.Held) {
		if !e.Reset {
			findings = append(findings, e.Finding)
		}
	}
	return findings
}

// Report returns the current report for a hello message. The caller must not modify it.
func (r *Reporter) Report() *health.Report {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.update(time.Now())
	return r.report
}

// TakeUnsent stops merging the events that are held back, and returns the report if it has not been
// sent yet, or else nil. A node sends the result ahead of the end of a job, so that the leader can
// attribute the events to that job.
func (r *Reporter) TakeUnsent() *health.Report {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := range r.state.Held {
		delete(r.limits, r.state.Held[i].Finding.Key())
	}
	r.update(time.Now())
	if r.sent == r.report.Seq {
		return nil
	}
	r.sent = r.report.Seq
	return r.report
}

// Acknowledge records that the replicated state reflects the report with the number seq.
func (r *Reporter) Acknowledge(seq uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if seq <= r.acked || seq > r.report.Seq {
		return // a larger number belongs to a previous stream
	}
	r.acked = seq
	// Events and reports share one counter, so a report contains all events with lower numbers.
	pending := slices.DeleteFunc(slices.Clone(r.state.Events), func(e health.Event) bool { return e.Seq < seq })
	if len(pending) != len(r.state.Events) {
		r.state.Events = pending
		trimmed := *r.report
		trimmed.Events = pending
		r.report = &trimmed
		r.markUnsaved()
	}
	r.notifyWaiters()
}

// Flush waits until the leader has acknowledged all findings, except repetitions of an event that
// are being merged. It returns an error only if ctx ends first.
func (r *Reporter) Flush(ctx context.Context) error {
	for {
		r.mu.Lock()
		r.update(time.Now())
		done := r.acked == r.report.Seq && !r.changed && !r.hasDueEvent(time.Now())
		updated := r.updated
		r.mu.Unlock()
		if done {
			return nil
		}
		select {
		case <-updated:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Run saves the state and calls send with each new report, and again until it is acknowledged. send
// must not block, and may drop the report. Run returns when ctx is canceled.
func (r *Reporter) Run(ctx context.Context, send func(*health.Report)) {
	defer r.save(finalSaveTimeout)
	var savedAt, resendAt time.Time
	var interval time.Duration
	var current uint64 // number of the report that interval and resendAt belong to
	for {
		now := time.Now()
		r.mu.Lock()
		r.update(now)
		report := r.report
		isUnsent := r.sent != report.Seq
		isUnacked := r.acked != report.Seq
		isUnsaved := r.unsaved
		isBusy := isUnacked || isUnsaved || r.changed || len(r.state.Held) > 0 || r.active.isClearing()
		r.mu.Unlock()

		if report.Seq != current {
			current = report.Seq
			savedAt = time.Time{}
			interval = minResendInterval
			resendAt = now.Add(interval)
		}
		if isUnsaved && now.Sub(savedAt) >= saveInterval {
			r.save(saveTimeout)
			savedAt = now
		}
		if isUnacked && (isUnsent || now.After(resendAt)) {
			send(report)
			r.markSent(report.Seq)
			resendAt = now.Add(interval + retry.Jitter(interval/4))
			interval = min(2*interval, maxResendInterval)
		}

		var tick <-chan time.Time
		if isBusy {
			tick = time.After(tickInterval)
		}
		select {
		case <-tick:
		case <-r.wake:
		case <-ctx.Done():
			return
		}
	}
}

func (r *Reporter) markSent(seq uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.sent = max(r.sent, seq)
}

// update applies the changes that are due and, if the rate limit allows, builds a new report. The
// caller must hold r.mu.
func (r *Reporter) update(now time.Time) {
	for _, f := range r.active.expire(now) {
		r.cfg.Log.Info("health finding cleared", "check", f.Check, "device", f.Device)
		r.changed = true
	}
	if r.refilledAt.Sub(now) >= reportBurst*reportInterval {
		return
	}
	if !r.releaseEvents(now) && !r.changed {
		return
	}
	if r.refilledAt.Before(now) {
		r.refilledAt = now
	}
	r.refilledAt = r.refilledAt.Add(reportInterval)
	r.buildReport()
	r.markUnsaved()
	r.notifyWaiters()
}

// buildReport replaces the report with one that has the current findings and a new number.
func (r *Reporter) buildReport() {
	active := r.active.worst()
	if len(active) > health.MaxFindings {
		r.cfg.Log.Warn("too many health findings; reporting the most severe", "found", len(active), "limit", health.MaxFindings)
		active = active[:health.MaxFindings]
	}
	r.state.Seq++
	r.report = &health.Report{Stream: r.state.Stream, Seq: r.state.Seq, Active: active, Events: slices.Clone(r.state.Events), Facts: r.state.Facts}
	r.changed = false
}

// markUnsaved schedules a save and an update. The caller must hold r.mu.
func (r *Reporter) markUnsaved() {
	r.unsaved = true
	r.wakeRun()
}

func (r *Reporter) wakeRun() {
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

func (r *Reporter) notifyWaiters() {
	close(r.updated)
	r.updated = make(chan struct{})
}

// save writes the state to the file, if it has changed.
func (r *Reporter) save(timeout time.Duration) {
	r.mu.Lock()
	if !r.unsaved {
		r.mu.Unlock()
		return
	}
	r.state.Active = r.active.bySource()
	data := r.state.encode()
	r.unsaved = false
	r.mu.Unlock()
	if !r.file.write(data, timeout) {
		r.mu.Lock()
		r.unsaved = true
		r.mu.Unlock()
	}
}

// logFinding writes a newly reported finding to the daemon's log.
func (r *Reporter) logFinding(f *health.Finding) {
	level := slog.LevelInfo
	if f.Severity >= health.SeverityDegraded {
		level = slog.LevelWarn
	}
	r.cfg.Log.Log(context.Background(), level, "health finding", "check", f.Check, "device", f.Device,
		"severity", f.Severity.String(), "summary", f.Summary, "evidence", f.Evidence)
}

// sanitize returns f with texts that are printable and within the bounds of a report.
func sanitize(f health.Finding) health.Finding {
	f.Device = sanitizeText(f.Device)
	f.Serial = sanitizeText(f.Serial)
	f.Summary = sanitizeText(f.Summary)
	f.Evidence = sanitizeText(f.Evidence)
	return f
}

func sanitizeText(text string) string { return english.Clip(english.Printable(text), health.MaxText) }
