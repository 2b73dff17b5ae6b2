package agent

import (
	"bufio"
	"context"
	"errors"
	"net"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"

	"muster/api"
	"muster/api/pb"
	"muster/internal/wire"
	"muster/test/framework/poll"
)

// fakeTrio is an agent with three controllers, c1 to c3.
type fakeTrio struct {
	*testCluster
	controllers [3]*fakeController
	calls       [3]atomic.Int32
	silent      [3]atomic.Bool // the controller keeps its connections but does not respond
	leaderless  atomic.Bool    // otherwise c1 is the leader
}

func newFakeTrio(t *testing.T) *fakeTrio {
	f := &fakeTrio{testCluster: newTestCluster(t)}
	names := []string{"c1", "c2", "c3"}
	var addrs []string
	for i, name := range names {
		f.controllerName = name
		f.controllers[i] = f.startController("", func(call *api.Call, _ *api.Caller, s grpc.ServerStreamingServer[pb.CallReply]) *api.End {
			if call.Method != api.MethodPing.Name { // the agent sends these itself while a request waits
				f.calls[i].Add(1)
			}
			if f.silent[i].Load() {
				<-s.Context().Done()
				return nil
			}
			if call.Method != api.MethodPing.Name && f.leaderless.Load() {
				return &api.End{Err: api.Errorf(api.ErrUnavailable, "no leader")}
			}
			var view api.PingReply
			for _, name := range names {
				view.Controllers = append(view.Controllers, api.ControllerRecord{Name: name, Up: true, Voter: true, Leader: name == "c1" && !f.leaderless.Load()})
			}
			s.Send(&pb.CallReply{Chunk: wire.Encode(nil, &view)})
			return endAt(1)
		})
		addrs = append(addrs, f.controllers[i].addr)
	}
	f.startAgent(addrs...)
	f.agent.upstream.setLeader(addrs[0])
	for _, c := range f.agent.upstream.controllers() {
		waitForState(t, c.conn, connectivity.Ready, false)
	}
	return f
}

// read makes count reads and returns how many of them each controller has received.
func (f *fakeTrio) read(level api.ReadLevel, count int) (calls [3]int32) {
	f.t.Helper()
	client := f.client()
	for range count {
		if _, _, err := client.ReadAll(&api.Call{Method: api.MethodJobs.Name, Read: level}); err != nil {
			f.t.Fatal(err)
		}
	}
	for i := range calls {
		calls[i] = f.calls[i].Swap(0)
	}
	return calls
}

func TestAgent_SpreadsReads(t *testing.T) {
	t.Parallel()
	f := newFakeTrio(t)
	f.agent.upstream.spreadTimeout = responseTimeout // a stall of this host must not look like a silent controller
	if got, want := f.read(api.ReadLinearizable, 9), [3]int32{3, 3, 3}; got != want {
		t.Errorf("linearizable reads by controller = %v, want %v", got, want)
	}
	if got, want := f.read(api.ReadLive, 9), [3]int32{9, 0, 0}; got != want {
		t.Errorf("live reads by controller = %v, want %v", got, want)
	}
	f.silent[2].Store(true)
	if got := f.read(api.ReadLinearizable, 9); got[1] < 3 || got[2] != 1 {
		t.Errorf("reads by controller = %v, want several for c2 and one for the silent c3", got)
	}
}

// overdueContext is past its deadline, but is done only when the context within it is.
type overdueContext struct{ context.Context }

func (overdueContext) Deadline() (time.Time, bool) { return time.Unix(1, 0), true }

func TestForwardOnce_DoesNotBlameTheControllerForTheCallersDeadline(t *testing.T) {
	t.Parallel()
	c := newFakeTrio(t).agent.upstream.controllers()[0]
	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	end, _, err := forwardOnce(overdueContext{ctx}, c, &pb.CallRequest{}, api.MethodPing.Info(), responseTimeout, nil)
	if !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %+v and error %v, want the context's error", end, err)
	}
}

func TestAgent_Ping(t *testing.T) {
	t.Parallel()
	for summary, tt := range map[string]struct {
		stopped, silent []int
		leaderless      bool
	}{
		"3 of 3 controllers are up":                             {},
		"2 of 3 controllers are up":                             {silent: []int{1}},
		"2 of 3 controllers are up; no leader has been elected": {stopped: []int{0}, leaderless: true},
		"1 of 3 controllers are up; no quorum":                  {stopped: []int{0}, silent: []int{1}, leaderless: true},
		"0 of 3 controllers are up; no quorum":                  {stopped: []int{0, 1, 2}},
	} {
		t.Run(summary, func(t *testing.T) {
			t.Parallel()
			f := newFakeTrio(t)
			poll.Until(t, "connections to all controllers", func() bool { // on a busy host, handshakes outlast a ping
				var status api.PingReply
				return api.MethodPing.Invoke(f.client(), nil, &status) == nil && status.Summary() == "3 of 3 controllers are up"
			})
			f.leaderless.Store(tt.leaderless)
			for _, i := range tt.stopped {
				f.controllers[i].stop()
			}
			for _, i := range tt.silent {
				f.silent[i].Store(true)
			}
			var status api.PingReply
			if err := api.MethodPing.Invoke(f.client(), nil, &status); err != nil || status.Summary() != summary {
				t.Fatalf("got %q and error %v", status.Summary(), err)
			}
			for i, c := range status.Controllers {
				wantUp := !slices.Contains(tt.stopped, i) && !slices.Contains(tt.silent, i)
				if c.Up != wantUp || c.Name != "c"+strconv.Itoa(i+1) {
					t.Errorf("controller %d is %+v, want its name and Up = %t", i+1, c, wantUp)
				}
			}
		})
	}
}

// A request that is stuck on a silent controller is told of the outage before that attempt ends.
func TestAgent_ReportsOutage(t *testing.T) {
	t.Parallel()
	f := newFakeTrio(t)
	f.leaderless.Store(true)
	f.silent[0].Store(true)
	f.silent[1].Store(true)
	raw, err := net.Dial("unix", f.path)
	if err != nil {
		t.Fatal(err)
	}
	defer raw.Close()
	if err := api.WriteFrame(raw, api.FrameCall, wire.Encode(nil, &api.Call{Method: api.MethodCancel.Name})); err != nil {
		t.Fatal(err)
	}
	kind, payload, err := api.ReadFrame(bufio.NewReader(raw), nil)
	if want := "1 of 3 controllers are up; no quorum"; err != nil || kind != api.FrameKeepalive || string(payload) != want {
		t.Errorf("got frame %d with %q and error %v, want a keepalive with %q", kind, payload, err, want)
	}
}

func TestAgent_MovesAWaitAwayFromASilentController(t *testing.T) {
	t.Parallel()
	f := newFakeTrio(t)
	first := slices.Index(f.agent.upstream.controllers(), f.agent.upstream.pick(false, nil))
	f.silent[first].Store(true)
	start := time.Now()
	if _, _, err := f.client().ReadAll(api.MethodWaitJob.NewCall(&api.WaitRequest{Job: 1})); err != nil {
		t.Fatal(err)
	}
	if elapsed := time.Since(start); elapsed < longPollSilence {
		t.Errorf("the wait left after %s, before two keepalives were due", elapsed)
	}

	// The others still name it as the leader.
	f.agent.upstream.setLeader(f.controllers[first].addr)
	f.calls[first].Store(0)
	if got := f.read(api.ReadLive, 3); got[first] != 0 {
		t.Errorf("reads by controller = %v, want none for the silent c%d", got, first+1)
	}
}

func TestAgent_RetriesSilentControllersInsteadOfOneThatRefuses(t *testing.T) {
	t.Parallel()
	u := newFakeTrio(t).agent.upstream
	all := u.controllers()
	all[1].silentAt.Store(new(time.Now()))
	all[2].silentAt.Store(new(time.Now().Add(-time.Second)))
	if got := u.pick(true, all[0]); got != all[2] {
		t.Errorf("picked %s, want %s, whose silence is the longest ago", got.addr, all[2].addr)
	}
}

func TestForwardOnce_RelaysOneKeepaliveOfALongPoll(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t)
	controller := tc.startController("", func(_ *api.Call, _ *api.Caller, s grpc.ServerStreamingServer[pb.CallReply]) *api.End {
		for range 3 {
			s.Send(&pb.CallReply{})
		}
		return endAt(1)
	})
	tc.startAgent(controller.addr)
	c := tc.agent.upstream.controllers()[0]
	waitForState(t, c.conn, connectivity.Ready, false)
	request := &pb.CallRequest{Call: wire.Encode(nil, api.MethodWaitJob.NewCall(&api.WaitRequest{Job: 1}))}
	keepalives := 0
	end, _, err := forwardOnce(t.Context(), c, request, api.MethodWaitJob.Info(), responseTimeout, func([]byte) error {
		keepalives++
		return nil
	})
	if err != nil || end.Err != nil || keepalives != 1 {
		t.Errorf("got %d keepalives, %+v and error %v, want one keepalive", keepalives, end, err)
	}
}
