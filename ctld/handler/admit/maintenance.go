package admit

import (
	"context"
	"slices"
	"sync"
	"time"

	"muster/api"
	"muster/api/why"
	"muster/ctld/service"
	"muster/job"
	"muster/sched/explain"
	"muster/state"
)

const (
	// maintenanceMargin is how long a job may wait in the queue and still be examined for running into a maintenance.
	// Without a bound, a recurring reservation would make every submission pay for an analysis.
	maintenanceMargin = 24 * time.Hour
	// A user gets at most maxExaminations per examinationWindow, so that a loop of submissions stays fast.
	maxExaminations   = 10
	examinationWindow = time.Minute
)

// maintenanceNotices tells submitters of the maintenance that delays their jobs. It is safe for concurrent use.
type maintenanceNotices struct {
	mu          sync.Mutex
	windowStart job.Time
	examined    map[uint32]int // by UID, in the current window
}

// submit is like the function submit, and adds the notice to the reply.
func (m *maintenanceNotices) submit(ctx context.Context, core service.Core, r *service.Request, req *api.SubmitRequest) (*api.SubmitReply, error) {
	reply, err := submit(ctx, core, r, req)
	if err != nil || len(reply.Jobs) == 0 || req.Immediate {
		return reply, err
	}
	snap := core.Snapshot()
	j := snap.Job(reply.Jobs[0])
	if j == nil || !mayMeetMaintenance(snap, j, core.Now()) || !m.mayExamine(r.Caller.UID, core.Now()) {
		return reply, nil
	}
	// The job is in the queue, so an analysis that fails or is late only costs the notice.
	if x, ok, err := core.Explain(ctx, r.Caller.UID, j.ID); err == nil && ok {
		reply.Messages = append(reply.Messages, describeMaintenance(snap, r, j.ID, x)...)
	}
	return reply, nil
}

// mayMeetMaintenance cheaply rules out most of the jobs that no maintenance delays.
func mayMeetMaintenance(snap *state.Snapshot, j *job.Job, now job.Time) bool {
	if j.State != job.Pending || j.Hold.IsHeld() {
		return false
	}
	start := max(now, j.Begin())
	end := j.Request.Timing.Limit.EndAfter(start.Add(maintenanceMargin))
	for resv := range snap.Reservations() {
		if resv.IsMaintenance() && resv.Name != j.Request.Reservation && resv.At(now).Overlaps(start, end) {
			return true
		}
	}
	return false
}

// mayExamine counts an analysis for a user, and reports whether it is within the user's allowance.
func (m *maintenanceNotices) mayExamine(uid uint32, now job.Time) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.examined == nil || now.Sub(m.windowStart) >= examinationWindow {
		m.windowStart = now
		m.examined = map[uint32]int{}
	}
	m.examined[uid]++
	return m.examined[uid] <= maxExaminations
}

// describeMaintenance returns the message about the first maintenance that an explanation blames and the caller may see,
// or nil if there is none.
func describeMaintenance(snap *state.Snapshot, r *service.Request, id job.ID, x *explain.Explanation) []string {
	var first *explain.Reservation
	for i, resv := range x.Reservations {
		if resv.IsMaintenance && !r.HidesReservation(snap, resv.Name) && (first == nil || resv.Start < first.Start) {
			first = &x.Reservations[i]
		}
	}
	if first == nil {
		return nil
	}
	var shorterLimit string
	if i := slices.IndexFunc(x.Suggestions, func(s explain.Suggestion) bool { return s.IsShorter && s.Start < first.Start }); i >= 0 {
		shorterLimit = x.Suggestions[i].Change
	}
	return []string{why.MaintenanceNotice(id.String(), (*api.WhyReservation)(first), shorterLimit, snap.Cluster().TimeZone)}
}
