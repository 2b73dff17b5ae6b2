package dispatch

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"golang.org/x/time/rate"

	"muster/api/pb"
	"muster/health"
	"muster/internal/wire"
	"muster/job"
	"muster/state"
)

const (
	// maxHealthBytes bounds an encoded health report before it is decoded.
	maxHealthBytes = 512 << 10
	// Condition changes are limited to one per changeInterval and node, with a burst of healthBurst.
	healthBurst    = 32
	changeInterval = time.Second
	// repeatInterval is the minimum time between reports that only repeat known events.
	repeatInterval = 10 * time.Second
	// faultResendWindow is the age up to which a job's faults are sent again when its node
	// reconnects, in case the previous stream lost them.
	faultResendWindow = 5 * time.Minute
)

// healthTracker limits the health reports that are proposed for one node. It outlives the node's
// sessions, and is guarded by the dispatcher's mutex.
type healthTracker struct {
	stream string // stream and seq identify the newest report received
	seq    uint64
	// inFlight counts the uncommitted commands. While there are any, a snapshot does not show whether a
	// report changes the state.
	inFlight         int
	changes, repeats *rate.Limiter
	warned           bool // an invalid report has been logged
}

// healthTracker returns the tracker of the session's node. The caller must hold the dispatcher's
// mutex.
func (s *Session) healthTracker() *healthTracker {
	t := s.d.health[s.name]
	if t == nil {
		t = &healthTracker{
			changes: rate.NewLimiter(rate.Every(changeInterval), healthBurst),
			repeats: rate.NewLimiter(rate.Every(repeatInterval), 1),
		}
		s.d.health[s.name] = t
	}
	return t
}

// decodeHealth decodes and sanitizes a node's health report.
func decodeHealth(data []byte) (*health.Report, error) {
	if len(data) > maxHealthBytes {
		return nil, fmt.Errorf("the report has %d bytes, which exceeds the limit of %d", len(data), maxHealthBytes)
	}
	r := &health.Report{}
	if err := wire.DecodeUntrusted(data, r); err != nil {
		return nil, err
	}
	r.Sanitize()
	return r, nil
}

// acceptHealth returns the health report in data, or nil if there is none or it is invalid or
// obsolete.
func (s *Session) acceptHealth(data []byte) *health.Report {
	if len(data) == 0 {
		return nil
	}
	r, err := decodeHealth(data)
	s.d.mu.Lock()
	defer s.d.mu.Unlock()
	if s.d.sessions[s.name] != s {
		return nil
	}
	t := s.healthTracker()
	if err != nil {
		if !t.warned {
			s.d.cfg.Log.Warn("ignoring invalid health report", "node", s.name, "err", err)
		}
		t.warned = true
		return nil
	}
	if r.Stream == t.stream && r.Seq < t.seq {
		return nil
	}
	t.stream = r.Stream
	t.seq = r.Seq
	return r
}

// registrationHealth returns the hello's health report, or nil. The caller must propose it with the
// registration and then call healthDone.
func (s *Session) registrationHealth() *health.Report {
	r := s.acceptHealth(s.hello.Health)
	if r != nil {
		s.d.mu.Lock()
		defer s.d.mu.Unlock()
		s.healthTracker().inFlight++
	}
	return r
}

// handleHealth processes an encoded health report, which replaces any that is still deferred.
func (s *Session) handleHealth(data []byte) {
	r := s.acceptHealth(data)
	if r == nil {
		return
	}
	s.d.mu.Lock()
	s.deferredHealth = r
	s.d.mu.Unlock()
	if !s.proposeHealth(false) {
		s.d.mu.Lock()
		s.retryLater()
		s.d.mu.Unlock()
	}
}

// proposeHealth proposes the deferred health report, or merely acknowledges it if it changes
// nothing. It returns false if the report must wait for the rate limit, which urgent overrides.
func (s *Session) proposeHealth(urgent bool) bool {
	r, done := s.takeHealth(urgent)
	if r == nil {
		return done
	}
	command := &state.HealthReport{Node: s.name, BootID: sanitize(s.hello.BootId), Report: *r}
	err := s.submit(command, func(res state.Result, _ uint64, err error) { s.healthDone(r, res, err) })
	if err != nil {
		s.healthDone(r, state.Result{}, err)
	}
	return true
}

// takeHealth returns the deferred health report if it is to be proposed now. done is false if it
// stays deferred.
func (s *Session) takeHealth(urgent bool) (r *health.Report, done bool) {
	d := s.d
	d.mu.Lock()
	defer d.mu.Unlock()
	r = s.deferredHealth
	snap := d.cfg.Core.Snapshot()
	n := snap.NodeByName(s.name)
	if r == nil || n == nil {
		s.deferredHealth = nil
		return nil, true
	}
	t := s.healthTracker()
	now := d.cfg.Clock.Now()
	change := snap.HealthChange(n, r)
	switch {
	case change == state.HealthUnchanged && t.inFlight == 0:
		s.deferredHealth = nil
		s.ackHealth(r)
		return nil, true
	case change == state.HealthUnchanged:
		return nil, false
	case urgent:
	case change == state.HealthRepeated && !t.repeats.AllowN(now, 1):
		return nil, false
	case change == state.HealthChanged && (t.inFlight > 0 || !t.changes.AllowN(now, 1)):
		return nil, false
	}
	s.deferredHealth = nil
	t.inFlight++
	return r, true
}

// healthDone handles the outcome of proposing r, which may be nil: it acknowledges the report, or
// defers it again if the commit failed.
func (s *Session) healthDone(r *health.Report, res state.Result, err error) {
	if r == nil {
		return
	}
	s.d.mu.Lock()
	defer s.d.mu.Unlock()
	t := s.healthTracker()
	t.inFlight = max(t.inFlight-1, 0) // the tracker is new if the node was removed meanwhile
	switch {
	case err == nil && res.Code == state.OK:
		s.ackHealth(r)
	case err != nil && s.deferredHealth == nil && r.Seq == t.seq:
		s.deferredHealth = r
		s.retryLater()
	}
}

func (s *Session) ackHealth(r *health.Report) {
	s.out.Send(&pb.ToNode{Term: s.d.cfg.Term, LeaderTimeMs: int64(s.d.cfg.Core.Now()), HealthAck: r.Seq})
}

// retryHealth proposes the deferred health reports that need not wait any longer.
func (d *Dispatcher) retryHealth() {
	var waiting []*Session
	d.mu.Lock()
	for s := range d.retrying {
		if d.sessions[s.name] == s && s.deferredHealth != nil {
			waiting = append(waiting, s)
		}
	}
	d.mu.Unlock()
	for _, s := range waiting {
		s.proposeHealth(false)
	}
}

// recentFaultNotices returns the notices that a node which has just connected may have missed.
func recentFaultNotices(j *job.Job, now job.Time) []*pb.Notice {
	var notices []*pb.Notice
	for _, f := range j.FaultsAfter(0) {
		if now.Sub(f.At) < faultResendWindow {
			notices = append(notices, faultNotice(j, &f))
		}
	}
	return notices
}

// earlierFaultNotices returns the faults of a batch job's earlier attempts as notices to its current
// attempt, unless that attempt keeps the output that reported them.
func earlierFaultNotices(snap *state.Snapshot, j *job.Job) []*pb.Notice {
	if keepsOutput(snap, j) {
		return nil
	}
	var notices []*pb.Notice
	for _, f := range j.Faults {
		if f.Attempt != j.Attempt.Number {
			notice := faultNotice(j, &f)
			notice.Text = "earlier attempt: " + notice.Text
			notices = append(notices, notice)
		}
	}
	return notices
}

func faultNotice(j *job.Job, f *job.Fault) *pb.Notice {
	notice := newNotice(j, f.Message())
	notice.Fault = f.Number
	return notice
}

// logTransitions logs the health transitions between d.snap and snap.
func (d *Dispatcher) logTransitions(snap *state.Snapshot) {
	_, from := d.snap.OutboxRange()
	for _, record := range snap.Outbox(from) {
		if record.Health != nil {
			logTransition(d.cfg.Log, record.Health)
		}
	}
}

// logTransition logs t, and a line for each affected job so that `muster logs --daemons` finds it.
func logTransition(log *slog.Logger, t *health.Transition) {
	level := slog.LevelInfo
	if t.Kind == health.BreakerOpened {
		level = slog.LevelWarn
	}
	attrs := []any{"change", t.Kind.String()}
	add := func(key, value string) {
		if value != "" {
			attrs = append(attrs, key, value)
		}
	}
	add("node", t.Node)
	if c := t.Condition; c != nil {
		add("finding", c.Finding.String())
		add("action", c.Action.String())
		add("withheld", c.Withheld.String())
		if c.Action != health.ActionRecord && t.Kind != health.Cleared {
			level = slog.LevelWarn
		}
	}
	add("detail", t.Detail)
	add("user", t.User)
	log.Log(context.Background(), level, "health changed", attrs...)
	for _, id := range t.Jobs {
		log.Log(context.Background(), level, "health condition affects job", append([]any{"job", id}, attrs...)...)
	}
}
