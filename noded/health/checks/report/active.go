package report

import (
	"cmp"
	"slices"
	"time"

	"muster/health"
)

// A polled finding clears once it has been absent for minClearDelay. After it has returned more
// than toleratedReturns times, each within flapMemory of clearing, the delay starts at
// flapClearDelay and doubles up to maxClearDelay. That is short, because a file server that pauses for every
// checkpoint must not keep the whole cluster out of service.
const (
	minClearDelay    = time.Second
	toleratedReturns = 2
	flapClearDelay   = 10 * time.Second
	maxClearDelay    = 40 * time.Second
	flapMemory       = 10 * time.Minute
)

// reviseInterval is the shortest time between two changes of a finding that does not get worse.
const reviseInterval = time.Minute

// Set replaces the polled findings of one source, such as a probe. A new finding is reported at
// once, and a missing one clears after a delay that grows if it keeps returning. Findings restored
// from the previous daemon stay until Set is called for their source.
func (r *Reporter) Set(source string, findings []health.Finding) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	present := map[health.Key]bool{}
	for _, f := range findings {
		f = sanitize(f)
		if r.state.Config.Checks.Ignores(&f) || present[f.Key()] {
			continue
		}
		present[f.Key()] = true
		if r.active.raise(source, f, now) {
			r.logFinding(&f)
			r.changed = true
			r.markUnsaved()
		}
	}
	if r.active.markAbsent(source, present, now) {
		r.wakeRun()
	}
}

// SkipClearDelays makes the findings that their probes no longer find clear with the next report.
func (r *Reporter) SkipClearDelays() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, e := range r.active {
		if !e.clearAt.IsZero() {
			e.clearAt = time.Now()
		}
	}
}

// Active returns the findings of the last call of Set for source, which may have been made by the
// previous daemon.
func (r *Reporter) Active(source string) []health.Finding {
	r.mu.Lock()
	defer r.mu.Unlock()
	var findings []health.Finding
	for id, e := range r.active {
		if id.source == source && e.raised && e.clearAt.IsZero() {
			findings = append(findings, e.finding)
		}
	}
	return findings
}

// activeSet holds the polled findings that are raised or have cleared recently.
type activeSet map[activeID]*activeEntry

type activeID struct {
	source string
	key    health.Key
}

type activeEntry struct {
	finding   health.Finding
	raised    bool
	restored  bool      // saved by the previous daemon, and not seen since
	changedAt time.Time // when it was last raised, revised or cleared
	clearAt   time.Time // when it clears; zero while the probe finds it
	returns   int       // times that it was raised again soon after clearing
}

func restoreActive(saved map[string][]health.Finding) activeSet {
	s := activeSet{}
	for source, findings := range saved {
		for _, f := range findings {
			s[activeID{source, f.Key()}] = &activeEntry{finding: f, raised: true, restored: true}
		}
	}
	return s
}

// raise records that source finds f, and reports whether that changes the report.
func (s activeSet) raise(source string, f health.Finding, now time.Time) bool {
	id := activeID{source, f.Key()}
	e := s[id]
	if e == nil {
		s[id] = &activeEntry{finding: f, raised: true, changedAt: now}
		return true
	}
	e.clearAt = time.Time{}
	e.restored = false
	if e.raised && !e.isRevisedBy(&f, now) {
		return false
	}
	switch {
	case e.raised:
	case now.Sub(e.changedAt) > flapMemory:
		e.returns = 0
	default:
		e.returns++
	}
	e.finding = f
	e.raised = true
	e.changedAt = now
	return true
}

// isRevisedBy reports whether f differs enough from the raised finding to replace it. A difference
// in the evidence does only if SameEffect says so.
func (e *activeEntry) isRevisedBy(f *health.Finding, now time.Time) bool {
	old := &e.finding
	moved := f.GRES != old.GRES || !slices.Equal(f.Indexes, old.Indexes)
	if moved || isWorse(f, old) {
		return true
	}
	differs := !f.SameEffect(old) || f.Summary != old.Summary
	return differs && now.Sub(e.changedAt) >= reviseInterval
}

// isWorse reports whether a is more severe than b or, if they are equally severe, harder to repair.
func isWorse(a, b *health.Finding) bool {
	if a.Severity != b.Severity {
		return a.Severity > b.Severity
	}
	return a.NeedsReboot && !b.NeedsReboot
}

// markAbsent starts the clear delay of the findings of source that are not present, and reports
// whether there are any.
func (s activeSet) markAbsent(source string, present map[health.Key]bool, now time.Time) bool {
	marked := false
	for id, e := range s {
		if id.source == source && e.raised && e.clearAt.IsZero() && !present[id.key] {
			e.clearAt = now.Add(e.clearDelay())
			marked = true
		}
	}
	return marked
}

func (e *activeEntry) clearDelay() time.Duration {
	switch {
	case e.restored:
		return 0 // so that the hello after a reboot is up to date
	case e.returns <= toleratedReturns:
		return minClearDelay
	}
	doublings := min(e.returns-toleratedReturns-1, 10)
	return min(flapClearDelay<<doublings, maxClearDelay)
}

// expire clears and returns the findings whose delay has passed, and forgets old ones.
func (s activeSet) expire(now time.Time) []health.Finding {
	var cleared []health.Finding
	for id, e := range s {
		switch {
		case !e.raised && now.Sub(e.changedAt) > flapMemory:
			delete(s, id)
		case !e.clearAt.IsZero() && !now.Before(e.clearAt):
			e.raised = false
			e.clearAt = time.Time{}
			e.changedAt = now
			cleared = append(cleared, e.finding)
		}
	}
	return cleared
}

// remove forgets the findings that match, and reports whether any of them was raised.
func (s activeSet) remove(match func(*health.Finding) bool) bool {
	removed := false
	for id, e := range s {
		if match(&e.finding) {
			removed = removed || e.raised
			delete(s, id)
		}
	}
	return removed
}

// isClearing reports whether a finding is waiting for its clear delay to pass.
func (s activeSet) isClearing() bool {
	for _, e := range s {
		if !e.clearAt.IsZero() {
			return true
		}
	}
	return false
}

// bySource returns the raised findings of each source.
func (s activeSet) bySource() map[string][]health.Finding {
	findings := map[string][]health.Finding{}
	for id, e := range s {
		if e.raised {
			findings[id.source] = append(findings[id.source], e.finding)
		}
	}
	return findings
}

// worst returns the most severe raised finding of each key, in descending order of severity.
func (s activeSet) worst() []health.Finding {
	var findings []health.Finding
	for _, e := range s {
		if e.raised {
			findings = append(findings, e.finding)
		}
	}
	slices.SortFunc(findings, func(a, b health.Finding) int {
		return cmp.Or(cmp.Compare(b.Severity, a.Severity), cmp.Compare(a.Check, b.Check),
			cmp.Compare(a.Device, b.Device), cmp.Compare(a.ErrorCode, b.ErrorCode))
	})
	seen := map[health.Key]bool{}
	return slices.DeleteFunc(findings, func(f health.Finding) bool {
		duplicate := seen[f.Key()]
		seen[f.Key()] = true
		return duplicate
	})
}
