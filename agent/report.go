package agent

import (
	"context"
	"encoding/hex"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"muster/api"
	"muster/api/pb"
	"muster/internal/owneddir"
	"muster/internal/retry"
	"muster/internal/wire"
)

// shutdownReportTimeout is how much longer the agent tries to report the end of a step or
// allocation once it is stopping.
const shutdownReportTimeout = time.Second

// endReportWait is the longest that a client waits for a slow controller to record the end of its
// step.
const endReportWait = 2 * time.Minute

// Limits on a user's undelivered reports.
const (
	// maxUserClaimedReports is the number beyond which the agent keeps no end of an allocation that it has not seen granted.
	maxUserClaimedReports = maxUserConnections
	// maxUserReports also has room for every step and allocation that the user can have when an outage begins.
	maxUserReports = maxUserClaimedReports + maxStepConnections + maxUserConnections
	// maxUserReportSenders is how many are retried at a time.
	maxUserReportSenders = 16
)

// report is a call that records the end of a step or allocation on behalf of its user.
type report struct {
	call   api.Call `wire:"1"` // FirstTry is the time of the end
	caller []byte   `wire:"2"` // encoded api.Caller
	uid    uint32   `wire:"3"`
}

// reportQueues holds the reports that the controllers have not answered. The zero value is ready for concurrent use.
type reportQueues struct {
	senders sync.WaitGroup

	mu     sync.Mutex
	byUser map[uint32]*reportQueue // only users who have some
}

type reportQueue struct {
	waiting []*report
	senders int // goroutines, each of which has one further report
	dropped int
}

// writeAsCaller reports, on behalf of the connection's user, that a step or allocation ended at the
// given time. If the controllers are unavailable it returns, so that an outage does not prolong the
// job, and the report is retried in the background unless the user has limit such reports. The result
// is the encoded reply, or nil if there was none.
func (c *conn) writeAsCaller(call *api.Call, ended time.Time, limit int) []byte {
	ctx, cancel := context.WithTimeout(context.Background(), endReportWait)
	defer cancel()
	caller, _ := c.encodedCaller(ctx, true) // as for a read, which cannot fail: the UID suffices
	defer context.AfterFunc(c.agentCtx, func() { time.AfterFunc(shutdownReportTimeout, cancel) })()
	call.RequestID = api.NewRequestID()
	call.FirstTry = ended.UnixMilli()
	call.History = c.history
	call.Submitted = c.submitted
	r := &report{call: *call, caller: caller, uid: c.caller.UID}
	end, reply := c.agent.send(ctx, r)
	switch {
	case end == nil:
		c.agent.keep(c.agentCtx, r, limit)
	case end.Err == nil:
		c.user.recordWrite(end.Index, time.Now())
	}
	return reply
}

// send returns the answer to r, or nil if the controllers are unavailable or ctx is canceled.
func (a *Agent) send(ctx context.Context, r *report) (*api.End, []byte) {
	for backoff := (retry.Backoff{Min: 10 * time.Millisecond, Max: 500 * time.Millisecond}); ; {
		var reply []byte
		r.call.AgeMS = uint64(max(0, time.Now().UnixMilli()-r.call.FirstTry))
		request := &pb.CallRequest{Call: wire.Encode(nil, &r.call), Caller: r.caller}
		end, err := a.upstream.forward(ctx, request, api.LookUpMethod(r.call.Method), toLeader, func(chunk []byte) error {
			reply = append(reply, chunk...)
			return nil
		})
		if err == nil && (end.Err == nil || !end.Err.IsRetryable()) {
			return end, reply
		}
		if err != nil || end.Err.Kind == api.ErrUnavailable || !backoff.Wait(ctx) {
			return nil, nil
		}
	}
}

// keep saves r for the next agent, because its client may exit, and retries it. It drops r if the user has limit reports.
// Concurrent calls can exceed that by one for each of the user's connections.
func (a *Agent) keep(ctx context.Context, r *report, limit int) {
	if a.dropIfFull(r.uid, r.call.Method, limit) {
		return
	}
	if a.config.ReportsDir != "" {
		if err := errors.Join(owneddir.Ensure(a.config.ReportsDir), os.WriteFile(a.reportPath(r), wire.Encode(nil, r), 0o600)); err != nil {
			a.config.Log.Warn("agent: failed to save a report; it is lost if the agent restarts", "method", r.call.Method, "err", err)
		}
	}
	a.deliverLater(ctx, r)
}

// dropIfFull reports whether a further report of the user must be dropped, and logs that.
func (a *Agent) dropIfFull(uid uint32, method string, limit int) bool {
	dropped := a.reports.dropIfFull(uid, limit)
	if dropped > 0 && dropped&(dropped-1) == 0 { // at powers of two, so that the user cannot flood the log
		a.config.Log.Error("agent: dropping the end of a step or allocation, because its user has too many undelivered reports",
			"uid", uid, "method", method, "limit", limit, "dropped", dropped)
	}
	return dropped > 0
}

func (a *Agent) reportPath(r *report) string {
	return filepath.Join(a.config.ReportsDir, hex.EncodeToString(r.call.RequestID[:]))
}

// deliverLater retries a saved report in the background until it is answered or ctx is canceled.
func (a *Agent) deliverLater(ctx context.Context, r *report) {
	if !a.reports.add(r) {
		return
	}
	a.reports.senders.Go(func() {
		for r != nil && ctx.Err() == nil {
			end, _ := a.send(ctx, r)
			if end == nil {
				retry.Wait(ctx, 500*time.Millisecond)
			} else if a.config.ReportsDir != "" {
				os.Remove(a.reportPath(r)) // a report may be repeated
			}
			r = a.reports.next(r, end != nil)
		}
	})
}

// dropIfFull returns 0 if the user has fewer than limit reports, and otherwise the number that were dropped, with this one.
func (t *reportQueues) dropIfFull(uid uint32, limit int) int {
	t.mu.Lock()
	defer t.mu.Unlock()
	q := t.byUser[uid]
	if q == nil || len(q.waiting)+q.senders < limit {
		return 0
	}
	q.dropped++
	return q.dropped
}

// add queues r, or returns true if the caller is to start a sender with it.
func (t *reportQueues) add(r *report) (needsSender bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.byUser == nil {
		t.byUser = map[uint32]*reportQueue{}
	}
	if t.byUser[r.uid] == nil {
		t.byUser[r.uid] = new(reportQueue)
	}
	q := t.byUser[r.uid]
	if q.senders < maxUserReportSenders {
		q.senders++
		return true
	}
	q.waiting = append(q.waiting, r)
	return false
}

// next returns the report that a sender tries after the given one, or nil if it is done. Steps come first, because after
// an outage the controllers hold back the end of an allocation until its steps have reported.
func (t *reportQueues) next(tried *report, isAnswered bool) *report {
	t.mu.Lock()
	defer t.mu.Unlock()
	q := t.byUser[tried.uid]
	if !isAnswered {
		q.waiting = append(q.waiting, tried)
	}
	if len(q.waiting) == 0 {
		if q.senders--; q.senders == 0 {
			delete(t.byUser, tried.uid)
		}
		return nil
	}
	i := max(0, slices.IndexFunc(q.waiting, func(r *report) bool { return r.call.Method == api.MethodStepEnd.Name }))
	r := q.waiting[i]
	q.waiting = slices.Delete(q.waiting, i, i+1)
	return r
}

// users returns the UIDs that have undelivered reports.
func (t *reportQueues) users() []uint32 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Collect(maps.Keys(t.byUser))
}

// loadReports returns the reports that an earlier agent could not deliver.
func (a *Agent) loadReports() []*report {
	var reports []*report
	entries, err := os.ReadDir(a.config.ReportsDir)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	for _, e := range entries {
		r := new(report)
		data, readErr := os.ReadFile(filepath.Join(a.config.ReportsDir, e.Name()))
		if readErr == nil {
			readErr = wire.DecodeStrict(data, r)
		}
		if readErr == nil {
			reports = append(reports, r)
		}
		err = errors.Join(err, readErr)
	}
	if err != nil {
		a.config.Log.Error("agent: failed to read the saved ends of steps", "dir", a.config.ReportsDir, "err", err)
	}
	return reports
}
