package report

import (
	"maps"
	"math"
	"slices"
	"time"

	"muster/health"
	"muster/job"
)

// The first occurrence of an event is reported at once. Repetitions are merged for a delay that
// starts at minRepeatDelay and grows by repeatDelayFactor with each report, up to maxRepeatDelay.
// An event that has not been reported for repeatMemory counts as new again.
const (
	minRepeatDelay    = 2 * time.Second
	repeatDelayFactor = 4
	maxRepeatDelay    = time.Minute
	repeatMemory      = 2 * maxRepeatDelay
)

// maxHeldEvents bounds the distinct events that wait for room in a report.
const maxHeldEvents = 1024

// repeatLimit delays the repetitions of an event that has been reported.
type repeatLimit struct {
	reported health.Finding // most severe so far
	at       time.Time
	delay    time.Duration
}

// Occurrence is one observation of an event.
type Occurrence struct {
	Finding health.Finding
	Reset   bool          // Finding.Device was reset; see health.Event
	Age     time.Duration // how long ago it happened
	// Cursor, if it is not 0, replaces the position in the kernel's log. It is saved together with
	// the event.
	Cursor uint64
}

// Emit reports a finding that is observed once. Its condition stays until the device is reset or
// the node reboots.
func (r *Reporter) Emit(f health.Finding) { r.Add(Occurrence{Finding: f}) }

// Add is the general form of Emit, and also reports resets. A reset that follows another within a
// minute, with no event of the device in between, has nothing to clear and is dropped.
func (r *Reporter) Add(o Occurrence) {
	f := sanitize(o.Finding)
	at := job.NewTime(r.cfg.LeaderNow().Add(-o.Age))
	event := health.Event{Finding: f, First: at, Last: at, Count: 1, Reset: o.Reset, BootID: r.cfg.BootID}
	r.mu.Lock()
	defer r.mu.Unlock()
	if o.Cursor != 0 {
		r.state.Cursor = o.Cursor
	}
	switch {
	case o.Reset:
		r.holdReset(event)
	case !r.state.Config.Checks.Ignores(&f):
		r.holdFinding(event)
	}
	r.markUnsaved()
}

func (r *Reporter) holdReset(event health.Event) {
	device := event.Finding.Device
	if at, ok := r.resetAt[device]; ok && time.Since(at) < maxRepeatDelay {
		return
	}
	r.resetAt[device] = time.Now()
	r.hold(event)
}

// holdFinding merges event into a held event with the same key, or else holds it as a new one.
// Events are not merged across a reset or a reboot, which clear the earlier ones.
func (r *Reporter) holdFinding(event health.Event) {
	f := &event.Finding
	delete(r.resetAt, f.Device)
	for i := len(r.state.Held) - 1; i >= 0; i-- {
		held := &r.state.Held[i]
		if held.BootID != event.BootID || held.Reset && held.Finding.Device == f.Device {
			break
		}
		if held.Finding.Key() != f.Key() {
			continue
		}
		if isWorse(f, &held.Finding) {
			held.Finding = *f
		}
		held.Last = max(held.Last, event.Last)
		held.Count = min(held.Count, math.MaxUint32-1) + 1
		return
	}
	r.hold(event)
}

// hold appends event to the held events. If there are too many, it drops the oldest of the least
// severe.
func (r *Reporter) hold(event health.Event) {
	held := append(r.state.Held, event)
	if len(held) > maxHeldEvents {
		if r.state.Dropped == 0 {
			r.cfg.Log.Error("too many unreported health events; dropping the least severe", "limit", maxHeldEvents)
		}
		r.state.Dropped++
		drop := 0
		for i := range held {
			if dropRank(&held[i]) < dropRank(&held[drop]) {
				drop = i
			}
		}
		held = slices.Delete(held, drop, drop+1)
	}
	r.state.Held = held
}

// dropRank orders events by the harm of losing them. A lost reset only keeps a device out of
// service.
func dropRank(e *health.Event) health.Severity {
	if e.Reset {
		return health.SeverityApplication
	}
	return e.Finding.Severity
}

// isDue reports whether the i'th held event should be reported now.
func (r *Reporter) isDue(i int, now time.Time) bool {
	e := &r.state.Held[i]
	limit := r.limits[e.Finding.Key()]
	if limit == nil || now.Sub(limit.at) >= limit.delay || isWorse(&e.Finding, &limit.reported) {
		return true
	}
	// A reset must not overtake the events that it clears.
	return slices.ContainsFunc(r.state.Held[i:], func(later health.Event) bool {
		return later.Reset && later.Finding.Device == e.Finding.Device
	})
}

func (r *Reporter) hasDueEvent(now time.Time) bool {
	for i := range r.state.Held {
		if r.isDue(i, now) {
			return true
		}
	}
	return false
}

// releaseEvents moves the held events that are due to the report, as far as it has room, and
// reports whether there were any.
func (r *Reporter) releaseEvents(now time.Time) bool {
	maps.DeleteFunc(r.limits, func(_ health.Key, l *repeatLimit) bool { return now.Sub(l.at) > repeatMemory })
	released := false
	for i := 0; i < len(r.state.Held) && len(r.state.Events) < health.MaxFindings; {
		if !r.isDue(i, now) {
			i++
			continue
		}
		event := r.state.Held[i]
		r.state.Held = slices.Delete(r.state.Held, i, i+1)
		r.state.Seq++
		event.Seq = r.state.Seq
		r.state.Events = append(r.state.Events, event)
		r.limitRepeats(&event, now)
		released = true
	}
	if len(r.state.Held) == 0 && r.state.Dropped > 0 {
		r.cfg.Log.Error("health events were dropped", "count", r.state.Dropped)
		r.state.Dropped = 0
	}
	return released
}

// limitRepeats records that event is being reported.
func (r *Reporter) limitRepeats(event *health.Event, now time.Time) {
	f := &event.Finding
	if event.Reset {
		r.cfg.Log.Info("device was reset", "device", f.Device)
		maps.DeleteFunc(r.limits, func(k health.Key, _ *repeatLimit) bool { return k.Device == f.Device })
		return
	}
	if event.BootID != r.cfg.BootID {
		return
	}
	limit := r.limits[f.Key()]
	if limit == nil || isWorse(f, &limit.reported) {
		r.logFinding(f)
		r.limits[f.Key()] = &repeatLimit{reported: *f, at: now, delay: minRepeatDelay}
		return
	}
	limit.at = now
	limit.delay = min(repeatDelayFactor*limit.delay, maxRepeatDelay)
}
