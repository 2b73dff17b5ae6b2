package state

import (
	"slices"
	"time"

	"muster/accounting"
	"muster/event"
	"muster/job"
)

const (
	// TickInterval is how long the leader leaves the log idle before it commits a Tick. It bounds
	// the error in the recorded start of an outage.
	TickInterval = 10 * time.Second
	// MaxEntryGap is the longest time between two entries that does not count as an outage.
	MaxEntryGap = 2 * TickInterval

	// StepEndWait is how long, once contact is restored, the end of a job waits for the ends of its
	// steps. They travel separately, and a step that its job's end overtakes counts as cancelled.
	StepEndWait = 5 * time.Second

	// minClockLag is the smallest lag of an attempt clock, in milliseconds, that is not put down to
	// message delays.
	minClockLag = 2000
	// lateEndWindow is how long after an outage, in milliseconds, a client may still report that a
	// step or allocation ended during it.
	lateEndWindow = 5 * 60_000
)

// recordLeaderless records the period without a leader, if any, that ends with entry e. It must be
// called before state time advances to the entry.
func (m *Machine) recordLeaderless(e *Entry) {
	if e.Election == nil && !e.AfterOutage || m.work.now == 0 {
		return
	}
	end := max(m.work.now, e.Now)
	period := &event.Controller{Since: m.work.now}
	eventType := event.ControllerOutage
	if e.Election != nil {
		eventType = event.ControllerElected
		period.Leader = e.Election.Leader
	}
	// Raft also counts a granted vote as contact, so after a long outage the time of the last entry
	// is the safer estimate.
	if !e.AfterOutage {
		period.Since = min(max(period.Since, e.Election.LastContact), end)
	}
	m.recordEvent(&accounting.Event{Kind: accounting.ControllersDown, Name: period.Leader, From: period.Since, To: end})
	m.emitAt(end, &event.Event{Type: eventType, Controller: period})
}

// recordOutage moves state time across an outage that ends at the given time. Only its node knows
// whether an attempt ran, ended or was lost meanwhile, so all attempts become unconfirmed: they
// are not charged and not timed out until the node reports.
func (m *Machine) recordOutage(end job.Time) {
	start := m.work.now
	m.work.now = max(start, end)
	m.work.counters.OutageStart = start
	m.work.counters.OutageEnd = m.work.now
	var active []job.ID
	for j := range m.work.AllocatedJobs() {
		if j.State.IsActive() {
			active = append(active, j.ID)
		}
	}
	if len(active) == 0 {
		return
	}
	m.updateUsage(start)
	for _, id := range active {
		r := m.edit(id)
		if !r.IsUnconfirmed() {
			r.setUnconfirmedSince(start)
		}
		m.put(r) // even if unchanged, so that the dispatcher asks the node again
	}
	m.updateUsage(m.work.now)
}

func (r *jobRow) setUnconfirmedSince(t job.Time) {
	next := *r.Alloc
	next.UnconfirmedSince = t
	r.Alloc = &next
}

// confirmAttempt records that an unconfirmed attempt was running at state time asked, when its
// attempt clock read at. The part of the outage that the attempt clock did not count is cut out of
// the attempt, and the rest is charged. The caller stores the row.
func (m *Machine) confirmAttempt(r *jobRow, asked, at job.Time) {
	if !r.IsUnconfirmed() || asked < m.work.counters.OutageEnd {
		return
	}
	since := r.Alloc.UnconfirmedSince
	chargedUntil := r.ConfirmedUntil(m.work.now)
	r.setUnconfirmedSince(0)
	if lag := min(asked-(at+r.Alloc.ClockLag), m.work.now-since); lag >= minClockLag {
		r.postpone(since, lag)
		if chargedUntil == since {
			chargedUntil += lag
		}
	}
	batch := m.newUsageBatch()
	batch.charge(&r.Job, r.Alloc, chargedUntil, m.work.chargedUntil(&r.Job))
	m.flushUsage(batch)
}

// postpone moves the times of a running attempt and its running steps that are not after until
// forward by lag. The row must own its allocation.
func (r *jobRow) postpone(until, lag job.Time) {
	r.Alloc.ClockLag += lag
	t := &r.Times
	if t.Start > until { // the attempt finished configuring after the outage
		return
	}
	t.Start += lag
	if t.Restarted != 0 && t.Restarted <= until {
		t.Restarted += lag
	}
	if t.Resized != 0 && t.Resized <= until {
		t.Resized += lag
	}
	switch {
	case t.Suspend > until && r.State == job.Suspended:
		t.PreSuspend = max(0, t.PreSuspend-lag)
	case t.Suspend != 0 && t.Suspend <= until:
		t.Suspend += lag
	}
	if t.LimitEnd != 0 {
		t.LimitEnd += lag
		r.capAtReservationEnd()
	}
	r.Attempt.Steps = slices.Clone(r.Attempt.Steps)
	for i := range r.Attempt.Steps {
		if r.Attempt.Steps[i].State != job.Pending && r.Attempt.Steps[i].Start <= until {
			r.Attempt.Steps[i].Start += lag
		}
	}
}

// endedDuringOutage reports whether to accept firstSent, the time at which a client first tried to
// report the end of a step or allocation, as the time of that end. Users can forge it, so it
// counts only if an outage has just kept the report from arriving.
func (m *Machine) endedDuringOutage(firstSent job.Time) bool {
	start, end := m.work.LastOutage()
	return start <= firstSent && firstSent < end && m.work.now <= end+lateEndWindow
}
