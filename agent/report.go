package agent

import (
	"context"
	"encoding/hex"
	"errors"
	"os"
	"path/filepath"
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

// report is a call that records the end of a step or allocation on behalf of its user.
type report struct {
	call   api.Call `wire:"1"` // FirstTry is the time of the end
	caller []byte   `wire:"2"` // encoded api.Caller
}

// writeAsCaller reports, on behalf of the connection's user, that a step or allocation ended at the
// given time. If the controllers are unavailable it returns, so that an outage does not prolong the
// job, and the report is retried in the background. The result is the encoded reply, or nil if there was none.
func (c *conn) writeAsCaller(call *api.Call, ended time.Time) []byte {
	lookup, cancel := context.WithTimeout(context.Background(), endReportWait)
	defer cancel()
	caller, _ := c.encodedCaller(lookup, true) // as for a read, which cannot fail: the UID suffices
	call.RequestID = api.NewRequestID()
	call.FirstTry = ended.UnixMilli()
	call.History = c.history
	call.Submitted = c.submitted
	tried := make(chan []byte, 1)
	go c.agent.deliver(c.agentCtx, &report{call: *call, caller: caller}, func(end *api.End, reply []byte) {
		if end != nil && end.Err == nil {
			c.user.recordWrite(end.Index, time.Now())
		}
		select {
		case tried <- reply:
		default: // only the first round is waited for
		}
	})
	select {
	case reply := <-tried:
		return reply
	case <-lookup.Done():
		return nil
	}
}

// deliver sends r until it is answered, or shortly after agentCtx is canceled. It calls onTried with the answer, and with
// nil whenever the controllers are unavailable. It then keeps r in a file for the next agent, because its client may exit.
func (a *Agent) deliver(agentCtx context.Context, r *report, onTried func(end *api.End, reply []byte)) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(agentCtx))
	defer cancel()
	defer context.AfterFunc(agentCtx, func() { time.AfterFunc(shutdownReportTimeout, cancel) })()
	path := filepath.Join(a.config.ReportsDir, hex.EncodeToString(r.call.RequestID[:]))
	save := sync.OnceFunc(func() {
		if a.config.ReportsDir == "" {
			return
		}
		if err := errors.Join(owneddir.Ensure(a.config.ReportsDir), os.WriteFile(path, wire.Encode(nil, r), 0o600)); err != nil {
			a.config.Log.Warn("agent: failed to save a report; it is lost if the agent restarts", "method", r.call.Method, "err", err)
		}
	})
	for backoff := (retry.Backoff{Min: 10 * time.Millisecond, Max: 500 * time.Millisecond}); ; {
		var reply []byte
		r.call.AgeMS = uint64(max(0, time.Now().UnixMilli()-r.call.FirstTry))
		request := &pb.CallRequest{Call: wire.Encode(nil, &r.call), Caller: r.caller}
		end, err := a.upstream.forward(ctx, request, api.LookUpMethod(r.call.Method), toLeader, func(chunk []byte) error {
			reply = append(reply, chunk...)
			return nil
		})
		if err == nil && (end.Err == nil || !end.Err.IsRetryable()) {
			onTried(end, reply)
			os.Remove(path) // there usually is none, and a report may be repeated
			return
		}
		if err != nil || end.Err.Kind == api.ErrUnavailable || ctx.Err() != nil {
			save()
			onTried(nil, nil)
		}
		if ctx.Err() != nil {
			return
		}
		backoff.Wait(ctx)
	}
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
