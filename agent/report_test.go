package agent

import (
	"context"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"

	"muster/api"
	"muster/api/pb"
	"muster/internal/wire"
)

func TestDeliver_LeavesReportForTheNextAgent(t *testing.T) {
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
	a.deliver(stopped, &report{call: *call, caller: wire.Encode(nil, &api.Caller{})}, func(*api.End, []byte) {})

	saved := a.loadReports()
	if len(saved) != 1 || string(saved[0].call.Body) != string(call.Body) {
		t.Fatalf("saved reports: %+v", saved)
	}
	isUp.Store(true)
	a.deliver(t.Context(), saved[0], func(*api.End, []byte) {})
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
