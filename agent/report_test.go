package agent

import (
	"bytes"
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"

	"muster/api"
	"muster/api/pb"
	"muster/internal/wire"
)

func TestKeep_LeavesReportForTheNextAgent(t *testing.T) {
	s := newTestCluster(t)
	var isUp atomic.Bool
	f := s.startController("", func(*api.Call, *api.Caller, grpc.ServerStreamingServer[pb.CallReply]) *api.End {
		if !isUp.Load() {
			return &api.End{Err: api.Errorf(api.ErrUnavailable, "no leader")}
		}
		return endAt(1)
	})
	s.startAgent(f.addr)
	a := &Agent{config: s.agent.config, upstream: s.agent.upstream}
	a.config.ReportsDir = filepath.Join(t.TempDir(), "reports")
	call := api.MethodStepEnd.NewCall(&api.StepEndRequest{Job: 7, ExitCode: 3})
	call.RequestID = api.NewRequestID()
	stopped, stop := context.WithCancel(t.Context())
	stop()
	a.keep(stopped, &report{call: *call, caller: wire.Encode(nil, &api.Caller{})}, maxUserReports)
	a.reports.senders.Wait()

	saved := a.loadReports()
	if len(saved) != 1 || string(saved[0].call.Body) != string(call.Body) {
		t.Fatalf("saved reports: %+v", saved)
	}
	isUp.Store(true)
	a.deliverLater(t.Context(), saved[0])
	a.reports.senders.Wait()
	if left, err := os.ReadDir(a.config.ReportsDir); len(left) != 0 || err != nil {
		t.Errorf("after the delivery, the directory holds %v (%v)", left, err)
	}
}

// The agent's own retries must not hide that a write may have been applied.
func TestForward_RemembersUnknownOutcome(t *testing.T) {
	s := newTestCluster(t)
	var tries atomic.Int32
	f := s.startController("", func(*api.Call, *api.Caller, grpc.ServerStreamingServer[pb.CallReply]) *api.End {
		if tries.Add(1) == 1 {
			return &api.End{Err: api.Errorf(api.ErrUnavailable, "could not commit"), MayBeApplied: true}
		}
		return &api.End{Err: api.Errorf(api.ErrDenied, "revoked")}
	})
	s.startAgent(f.addr)
	if end, _ := s.client().Do(api.MethodSubmit.NewCall(&api.SubmitRequest{}), nil); end == nil || !end.MayBeApplied {
		t.Errorf("got %+v, want MayBeApplied", end)
	}
}

func TestKeep_BoundsTheReportsOfEachUser(t *testing.T) {
	const limit = 2 * maxUserReportSenders
	var log bytes.Buffer
	a := &Agent{config: Config{ReportsDir: filepath.Join(t.TempDir(), "reports"), Log: slog.New(slog.NewTextHandler(&log, nil))}}
	stopped, stop := context.WithCancel(t.Context()) // nothing is delivered
	stop()
	keep := func(uid uint32, limit int) {
		a.keep(stopped, &report{call: api.Call{RequestID: api.NewRequestID()}, uid: uid}, limit)
	}
	for range limit + 100 {
		keep(1, limit)
	}
	keep(1, limit+1)
	keep(2, limit)
	if saved, senders := len(a.loadReports()), a.reports.byUser[1].senders; saved != limit+2 || senders != maxUserReportSenders {
		t.Errorf("got %d reports and %d senders, want %d and %d", saved, senders, limit+2, maxUserReportSenders)
	}
	if n := strings.Count(log.String(), "dropping"); n != 7 {
		t.Errorf("100 dropped reports caused %d log lines, want 7", n)
	}
}

func TestReportQueues_StepsComeFirst(t *testing.T) {
	var queues reportQueues
	allocation := &report{call: api.Call{Method: api.MethodComplete.Name}, uid: 1}
	step := &report{call: api.Call{Method: api.MethodStepEnd.Name}, uid: 1}
	for queues.add(allocation) {
	}
	queues.add(step)
	if got := queues.next(allocation, false); got != step || !slices.Equal(queues.users(), []uint32{1}) {
		t.Errorf("the next report is %+v and the users are %v, want the step of user 1", got, queues.users())
	}
	answered := 0
	for senders := maxUserReportSenders; senders > 0; answered++ {
		if queues.next(allocation, true) == nil {
			senders--
		}
	}
	if answered != maxUserReportSenders+2 || len(queues.users()) != 0 {
		t.Errorf("%d reports were answered and users %v are left, want %d and none", answered, queues.users(), maxUserReportSenders+2)
	}
}
