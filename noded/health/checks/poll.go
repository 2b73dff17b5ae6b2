package checks

import (
	"fmt"
	"slices"
	"time"

	"muster/health"
	"muster/noded/health/checks/report"
)

const (
	// confirmDelay is how long a fault must persist if its reading can be wrong for a moment. With
	// readings a second apart, that requires two consecutive readings.
	confirmDelay = 750 * time.Millisecond
	// An error counter is rising if it exceeds the site's limit in risingWindows consecutive windows
	// of errorWindow. A single burst, as when a link retrains, does not count.
	errorWindow   = time.Minute
	risingWindows = 2
)

// source runs one probe repeatedly and reports its findings. It is not safe for concurrent use.
type source struct {
	name     string
	reporter *report.Reporter
	last     *poll // nil before the first run
}

// poll is one run of a probe, which adds its findings with the poll's methods.
type poll struct {
	now      time.Time
	config   health.NodeConfig
	reporter *report.Reporter
	previous []health.Finding // findings of the last run, which may have been in the previous daemon
	last     *poll            // nil in the first run of this daemon

	findings []health.Finding
	since    map[health.Key]time.Time // start of each fault that is being timed
	rates    map[health.Key]errorRate
}

// run calls probe and replaces the source's findings with its results.
func (s *source) run(now time.Time, probe func(*poll)) {
	p := &poll{
		now:      now,
		config:   s.reporter.Config(),
		reporter: s.reporter,
		previous: s.reporter.Active(s.name),
		last:     s.last,
		since:    map[health.Key]time.Time{},
		rates:    map[health.Key]errorRate{},
	}
	probe(p)
	s.reporter.Set(s.name, p.findings)
	p.last = nil
	s.last = p
}

// isOlderThan reports whether readings taken at t are new to the source. The zero time means that
// there are none.
func (s *source) isOlderThan(t time.Time) bool {
	return !t.IsZero() && (s.last == nil || t.After(s.last.now))
}

func (p *poll) add(f health.Finding) { p.findings = append(p.findings, f) }

// keep adds the previous findings that match, because the probe cannot determine whether they have
// cleared.
func (p *poll) keep(match func(*health.Finding) bool) {
	for _, f := range p.previous {
		if match(&f) {
			p.add(f)
		}
	}
}

// keepDevice keeps all previous findings of a device, except that it is getting ready, which nothing would time.
func (p *poll) keepDevice(device string) {
	p.keep(func(f *health.Finding) bool { return f.Device == device && f.Response().Basis != health.Expected })
}

func (p *poll) keepAll() { p.findings = append(p.findings, p.previous...) }

// previousSeverity returns the severity with which the last run found f, or 0 if it did not.
func (p *poll) previousSeverity(f *health.Finding) health.Severity {
	at := slices.IndexFunc(p.previous, func(old health.Finding) bool { return old.Key() == f.Key() })
	if at < 0 {
		return 0
	}
	return p.previous[at].Severity
}

// duration records that this run has observed f, and returns for how long consecutive runs have.
func (p *poll) duration(f *health.Finding) time.Duration {
	since := p.now
	if p.last != nil && !p.last.since[f.Key()].IsZero() {
		since = p.last.since[f.Key()]
	}
	p.since[f.Key()] = since
	return p.now.Sub(since)
}

// addAfter adds f if the fault has lasted for delay, or was already reported.
func (p *poll) addAfter(delay time.Duration, f health.Finding) {
	if p.duration(&f) >= delay || p.previousSeverity(&f) != 0 {
		p.add(f)
	}
}

// addConfirmed adds f unless the fault is momentary. The first run does not wait, so that the node
// registers with the finding. It must not be used for a fault that can crash a job, however brief.
func (p *poll) addConfirmed(f health.Finding) {
	if p.last == nil {
		p.addAfter(0, f)
	} else {
		p.addAfter(confirmDelay, f)
	}
}

// errorRate measures how fast a counter rises.
type errorRate struct {
	start  time.Time // of the current window
	base   uint64    // the counter at start
	excess int       // consecutive windows in which the counter rose too fast
}

// addIfRising adds f while counter keeps rising faster than the site allows.
func (p *poll) addIfRising(counter uint64, f health.Finding) {
	var rate errorRate
	if p.last != nil {
		rate = p.last.rates[f.Key()]
	}
	elapsed := p.now.Sub(rate.start)
	limit := p.config.Checks.MaxErrorsPerMinute
	switch {
	case rate.start.IsZero() || counter < rate.base:
		rate = errorRate{start: p.now, base: counter}
		if p.previousSeverity(&f) != 0 { // stays raised until a full window has passed
			rate.excess = risingWindows
		}
	case elapsed < errorWindow:
	case float64(counter-rate.base) > float64(limit)*elapsed.Minutes():
		rate = errorRate{start: p.now, base: counter, excess: rate.excess + 1}
	default:
		rate = errorRate{start: p.now, base: counter}
	}
	p.rates[f.Key()] = rate
	if rate.excess >= risingWindows {
		f.Evidence = fmt.Sprintf("more than %d errors per minute; %d in total", limit, counter)
		p.add(f)
	}
}

// hasHadBurst reports whether, at the last run, the counter of f had risen too fast in the last whole window.
func (p *poll) hasHadBurst(f *health.Finding) bool {
	return p.last != nil && p.last.rates[f.Key()].excess > 0
}

// addLinkErrors is like addIfRising, but also records a single burst of errors, which may have crashed a job.
func (p *poll) addLinkErrors(counter uint64, f health.Finding) {
	p.addIfRising(counter, f)
	rate := p.rates[f.Key()]
	isBurst := rate.excess > 0 || counter-rate.base > uint64(p.config.Checks.MaxErrorsPerMinute)
	if isBurst && rate.excess < risingWindows {
		f.ErrorCode = health.CodeMild
		f.Severity = info
		f.Summary = "burst of link errors"
		f.Evidence = fmt.Sprintf("%d errors in total", counter)
		p.add(f)
	}
}

// highest returns the highest value that has been passed for name, in this or an earlier boot.
func (p *poll) highest(name string, value uint64) uint64 {
	saved, _ := p.reporter.Baseline(name)
	value = max(value, saved)
	p.reporter.SetBaseline(name, report.Baseline{Value: value})
	return value
}

// increase returns how much a counter has risen since it was last passed for name in this boot.
func (p *poll) increase(name string, counter uint64) uint64 {
	saved, ok := p.reporter.Baseline(name)
	p.reporter.SetBaseline(name, report.Baseline{Value: counter, PerBoot: true})
	if !ok || counter < saved {
		return 0
	}
	return counter - saved
}
