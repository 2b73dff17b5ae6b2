package ctld

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"muster/accounting"
	"muster/api"
	"muster/api/identity"
	"muster/api/pb"
	"muster/api/rpc"
	"muster/ctld/leader/task"
	"muster/ctld/nodes/nodeconn"
	"muster/ctld/store"
	"muster/internal/clock"
	"muster/internal/version"
	"muster/internal/wire"
	"muster/job"
	"muster/state"
	"muster/test/framework/poll"
	"muster/test/framework/ports"
)

// testCluster runs real controllers in this process, with real Raft, files and TLS on loopback.
// The tests play the nodes over real streams.
type testCluster struct {
	t         testing.TB
	dir       string
	file      string
	names     []string
	addrs     map[string]string
	ca        *identity.Authority
	running   map[string]*runningController
	clocks    map[string]clock.Clock // by controller; the default is the system clock
	trustRoot bool                   // sets Config.RootFromAnywhere
}

type runningController struct {
	*Controller
	stop context.CancelFunc
	done chan error
}

const testTimeout = 30 * time.Second

// newTestCluster writes the certificates and cluster.toml for n controllers and the nodes n1 and
// n2. It starts nothing.
func newTestCluster(t testing.TB, n int) *testCluster {
	t.Helper()
	auth, err := identity.NewAuthority("test", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	tc := &testCluster{t: t, dir: t.TempDir(), addrs: map[string]string{}, clocks: map[string]clock.Clock{}, ca: auth, running: map[string]*runningController{}}
	var text strings.Builder
	fmt.Fprintln(&text, `name = "test"`)
	firstPort := ports.Reserve(t)
	for i := range n {
		name := fmt.Sprintf("c%d", i+1)
		port := firstPort + i
		tc.names = append(tc.names, name)
		tc.addrs[name] = fmt.Sprint("127.0.0.1:", port)
		tc.issue(identity.Controller, name)
		fmt.Fprintf(&text, "[[controller]]\nname = %q\naddresses = [\"127.0.0.1\"]\nbind = \"127.0.0.1\"\nport = %d\n", name, port)
	}
	fmt.Fprintln(&text, "[[node]]\nnames = \"n[1-2]\"\ncpus = 8\nmemory = \"1000M\"\n[[partition]]\nname = \"debug\"\nnodes = \"n[1-2]\"\ndefault = true")
	fmt.Fprintln(&text, "[timers]\nunresponsive_timeout = \"1h\"\nnode_timeout = \"1h\"") // the fake nodes send no heartbeats
	tc.file = filepath.Join(tc.dir, "cluster.toml")
	if err := os.WriteFile(tc.file, []byte(text.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		for _, name := range tc.names {
			tc.stop(name)
		}
	})
	return tc
}

// appendConfig appends text to cluster.toml. Call it before starting the controllers.
func (tc *testCluster) appendConfig(text string) {
	tc.t.Helper()
	f, err := os.OpenFile(tc.file, os.O_APPEND|os.O_WRONLY, 0)
	if err == nil {
		_, err = f.WriteString(text)
		err = errors.Join(err, f.Close())
	}
	if err != nil {
		tc.t.Fatal(err)
	}
}

func (tc *testCluster) issue(role identity.Role, name string) *identity.Identity {
	tc.t.Helper()
	dir := filepath.Join(tc.dir, string(role)+"-"+name)
	if _, err := os.Stat(dir); err != nil {
		if err := tc.ca.Issue(dir, role, name, time.Now()); err != nil {
			tc.t.Fatal(err)
		}
	}
	id, err := identity.Load(dir)
	if err != nil {
		tc.t.Fatal(err)
	}
	return id
}

// timing returns Raft's timeouts. The controllers of several parallel tests share this process, and on a busy host they wait
// for a processor longer than the default lease. The tests in test/robustness run real daemons with the defaults.
func (tc *testCluster) timing() store.Timing {
	if len(tc.names) == 1 {
		return store.Timing{}
	}
	const patience = 2 * time.Second
	return store.Timing{Heartbeat: patience, Election: patience, Lease: patience}
}

func (tc *testCluster) config(name string) Config {
	return Config{Name: name, Bootstrap: true, Data: filepath.Join(tc.dir, name), Certs: filepath.Join(tc.dir, "controller-"+name),
		Clock: tc.clocks[name], Timing: tc.timing(), File: tc.file, RootFromAnywhere: tc.trustRoot, NameService: newTestDirectory(), Log: slog.New(slog.DiscardHandler)}
}

func (tc *testCluster) start(names ...string) {
	tc.t.Helper()
	for _, name := range names {
		c, port, err := open(tc.config(name))
		if err != nil {
			tc.t.Fatal(err)
		}
		tc.run(c, port)
	}
}

// run runs a controller that has been opened.
func (tc *testCluster) run(c *Controller, port *rpc.Listener) {
	ctx, cancel := context.WithCancel(context.Background())
	r := &runningController{Controller: c, stop: cancel, done: make(chan error, 1)}
	go func() { r.done <- c.run(ctx, port) }()
	tc.running[c.cfg.Name] = r
}

func (tc *testCluster) stop(name string) {
	r := tc.running[name]
	if r == nil {
		return
	}
	delete(tc.running, name)
	r.stop()
	if err := <-r.done; err != nil {
		tc.t.Errorf("controller %s: %v", name, err)
	}
}

// waitFor polls until ok returns true, and fails the test after testTimeout.
func (tc *testCluster) waitFor(condition string, ok func() bool) {
	tc.t.Helper()
	poll.UntilWithin(tc.t, testTimeout, condition, ok)
}

// waitLeader waits until there is a leader and all other running controllers have caught up with
// it.
func (tc *testCluster) waitLeader() (leader *runningController, followers []*runningController) {
	tc.t.Helper()
	tc.waitFor("a leader is elected and the followers have caught up", func() bool {
		leader = nil
		followers = nil
		for _, name := range tc.names {
			switch r := tc.running[name]; {
			case r == nil:
			case r.leader.Load() != nil:
				leader = r
			case r.isCaughtUp():
				followers = append(followers, r)
			}
		}
		return leader != nil && len(followers) == len(tc.running)-1
	})
	return leader, followers
}

func (tc *testCluster) client(role identity.Role, host, controller string) pb.ControllerClient {
	tc.t.Helper()
	conn, err := rpc.NewTransport(tc.issue(role, host)).Dial(tc.addrs[controller])
	if err != nil {
		tc.t.Fatal(err)
	}
	tc.t.Cleanup(func() { conn.Close() })
	return pb.NewControllerClient(conn)
}

var alice = api.Caller{UID: 1001, GID: 1001, User: "alice", Group: "alice"}

// call makes a client RPC and returns the response's chunks and its end.
func call(t testing.TB, c pb.ControllerClient, caller api.Caller, r api.Call, body wire.Message) ([][]byte, *api.End) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
	defer cancel()
	if body != nil {
		r.Body = wire.Encode(nil, body)
	}
	r.Version = version.Newest
	stream, err := c.Call(ctx, &pb.CallRequest{Call: wire.Encode(nil, &r), Caller: wire.Encode(nil, &caller)})
	var chunks [][]byte
	for err == nil {
		var m *pb.CallReply
		if m, err = stream.Recv(); err != nil {
			break
		}
		if m.End != nil {
			end := new(api.End)
			if err := wire.Decode(m.End, end); err != nil {
				t.Fatal(err)
			}
			return chunks, end
		}
		chunks = append(chunks, m.Chunk)
	}
	t.Fatalf("call %s: %v", r.Method, err)
	return nil, nil
}

// newSubmit returns a submit RPC whose request ID is derived from n.
func newSubmit(n byte) (api.Call, *api.SubmitRequest) {
	return api.Call{Method: api.MethodSubmit.Name, RequestID: [16]byte{1, n}, FirstTry: time.Now().UnixMilli()},
		&api.SubmitRequest{Jobs: []api.SubmitJob{{Request: job.Request{Name: "j",
			Batch: job.Batch{WorkDir: "/", Umask: 0o22}, Memory: job.Memory{Per: job.MemoryPerNode, MB: 10}}}},
			Script: []byte("#!/bin/sh\ntrue\n"), Environment: []byte("A=1\x00")}
}

// fakeNode is a node daemon played by the test.
type fakeNode struct {
	t      testing.TB
	name   string
	stream interface {
		Send(*pb.FromNode) error
		Recv() (*pb.ToNode, error)
	}
	mu         sync.Mutex
	received   []*pb.ToNode
	arrived    chan struct{} // signaled when received has grown
	awaited    int           // messages that await has consumed
	recvErr    error
	lastReport uint64
}

// connectNode opens a node's stream to a controller.
func (tc *testCluster) connectNode(name, controller string) *fakeNode {
	tc.t.Helper()
	return tc.connectNodeWith(name, controller, func(*pb.Hello) {})
}

// connectNodeWith is like connectNode, but lets change modify the node's hello.
func (tc *testCluster) connectNodeWith(name, controller string, change func(*pb.Hello)) *fakeNode {
	tc.t.Helper()
	stream, err := tc.client(identity.Compute, name, controller).Sync(tc.t.Context())
	if err != nil {
		tc.t.Fatal(err)
	}
	n := &fakeNode{t: tc.t, name: name, stream: stream, arrived: make(chan struct{}, 1)}
	hello := &pb.Hello{Name: name, BootId: "boot", JournalId: "journal", StartedMs: 1,
		Inventory: &pb.Inventory{Boards: 1, Sockets: 1, CoresPerSocket: 8, ThreadsPerCore: 1, Cpus: 8, MemoryMb: 1000}}
	change(hello)
	n.send(&pb.FromNode{Hello: hello})
	go func() { // exits when the stream ends
		for {
			m, err := stream.Recv()
			n.mu.Lock()
			if err != nil {
				n.recvErr = err
				n.mu.Unlock()
				return
			}
			n.received = append(n.received, m)
			n.mu.Unlock()
			select {
			case n.arrived <- struct{}{}:
			default:
			}
		}
	}()
	return n
}

func (n *fakeNode) send(m *pb.FromNode) {
	n.t.Helper()
	if err := n.stream.Send(m); err != nil && !errors.Is(err, io.EOF) {
		n.t.Fatal(err)
	}
}

// ackConfig waits for the configuration and acknowledges it. A node that does not gets no more
// jobs after a few seconds.
func (n *fakeNode) ackConfig(tc *testCluster) {
	n.t.Helper()
	var serial uint64
	tc.waitFor("the node has the configuration", func() bool {
		return n.hasReceived(func(m *pb.ToNode) bool {
			serial = max(serial, m.GetConfig().GetSerial())
			return serial > 0
		})
	})
	n.send(&pb.FromNode{Heartbeat: &pb.Heartbeat{ConfigSerial: serial}})
}

// hasReceived reports whether any message received so far satisfies ok.
func (n *fakeNode) hasReceived(ok func(*pb.ToNode) bool) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, m := range n.received {
		if ok(m) {
			return true
		}
	}
	return false
}

// await waits for a message that satisfies ok and follows the one that it last waited for.
func (n *fakeNode) await(ok func(*pb.ToNode) bool) {
	n.t.Helper()
	for timeout := time.After(testTimeout); ; {
		n.mu.Lock()
		i := slices.IndexFunc(n.received[n.awaited:], ok)
		n.mu.Unlock()
		if i >= 0 {
			n.awaited += i + 1
			return
		}
		select {
		case <-n.arrived:
		case <-timeout:
			n.t.Fatalf("node %s timed out waiting for a message", n.name)
		}
	}
}

func (n *fakeNode) streamErr() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.recvErr
}

func isLaunchOf(id job.ID) func(*pb.ToNode) bool {
	return func(m *pb.ToNode) bool {
		for _, l := range m.GetDesired().GetLaunch() {
			if l.Attempt.Job == uint32(id) {
				return true
			}
		}
		return false
	}
}

// finish reports that a job has ended and waits for the acknowledgment.
func (n *fakeNode) finish(tc *testCluster, id job.ID, code uint32) {
	n.t.Helper()
	n.lastReport++
	num := n.lastReport
	n.send(&pb.FromNode{Report: &pb.Report{Number: num, Attempt: &pb.Attempt{Job: uint32(id)}, Ended: true, ExitCode: code, Released: true}})
	tc.waitFor("the report is acknowledged", func() bool {
		return n.hasReceived(func(m *pb.ToNode) bool {
			for _, a := range m.ReportAcks {
				if a == num {
					return true
				}
			}
			return false
		})
	})
}

// submit submits a job via a controller, and returns its ID and the Raft index of the response.
func (tc *testCluster) submit(n byte, via string) (job.ID, uint64) {
	tc.t.Helper()
	r, body := newSubmit(n)
	c := tc.client(identity.Login, "login", via)
	var end *api.End
	var chunks [][]byte
	tc.waitFor("the submit is accepted", func() bool {
		chunks, end = call(tc.t, c, alice, r, body)
		return end.Err == nil || !end.Err.IsRetryable()
	})
	if end.Err != nil {
		tc.t.Fatalf("submit through %s: %+v", via, end.Err)
	}
	var reply api.SubmitReply
	if err := wire.Decode(chunks[0], &reply); err != nil {
		tc.t.Fatal(err)
	}
	return reply.Jobs[0], end.Index
}

func TestController_RunsJobViaFollowers(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.start(tc.names...)
	leader, followers := tc.waitLeader()
	n1 := tc.connectNode("n1", followers[0].cfg.Name)
	id, index := tc.submit(1, followers[1].cfg.Name)
	tc.waitFor("the node behind a follower gets the job", func() bool { return n1.hasReceived(isLaunchOf(id)) })

	// A client reads its own write on every controller.
	for _, name := range tc.names {
		chunks, end := call(t, tc.client(identity.Login, "login", name), alice,
			api.Call{Method: api.MethodJobs.Name, MinIndex: index}, &api.JobQuery{})
		if end.Err != nil || end.Index < index || len(chunks) == 0 {
			t.Errorf("job list at %s: index %d (want %d), %d chunks, %+v", name, end.Index, index, len(chunks), end.Err)
		}
	}
	n1.finish(tc, id, 3)
	if j := leader.Snapshot().Job(id); j == nil || j.State != job.Failed || j.Attempt.Result.ExitCode != 3 {
		t.Errorf("got job %+v, want it failed with exit code 3", j)
	}
	for _, name := range tc.names {
		c := tc.running[name]
		tc.waitFor("the record has moved from the outbox to the ledger", func() bool {
			first, next := c.Snapshot().OutboxRange()
			return c.ledger.Last() >= 1 && first == next
		})
		found := 0
		err := c.ledger.Jobs(t.Context(), accounting.Lookup{IDs: []job.ID{id}}, func(j *job.Job) bool {
			found++
			return true
		})
		if err != nil || found != 1 {
			t.Errorf("%s: %d records of job %d (%v), want 1", name, found, id, err)
		}
	}
}

func TestFailover_KeepsStreamsAndJobs(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.start(tc.names...)
	leader, followers := tc.waitLeader()
	n1 := tc.connectNode("n1", followers[0].cfg.Name)
	before, _ := tc.submit(1, leader.cfg.Name)
	tc.waitFor("the first job is launched", func() bool { return n1.hasReceived(isLaunchOf(before)) })
	term := leader.leader.Load().term
	tc.stop(leader.cfg.Name)
	leader, _ = tc.waitLeader()
	tc.waitFor("the new leader sends a full sync on the same stream", func() bool {
		return n1.hasReceived(func(m *pb.ToNode) bool { return m.Term > term && m.Desired.GetFull() })
	})
	if j := leader.Snapshot().Job(before); j == nil || j.State != job.Running {
		t.Errorf("got job %+v, want it still running", j)
	}
	after, _ := tc.submit(2, followers[0].cfg.Name)
	tc.waitFor("the next job is launched", func() bool { return n1.hasReceived(isLaunchOf(after)) })
	n1.finish(tc, before, 0)
	n1.finish(tc, after, 0)
	for _, id := range []job.ID{before, after} {
		if j := leader.Snapshot().Job(id); j == nil || j.State != job.Completed {
			t.Errorf("job %d: got %+v, want it completed", id, j)
		}
	}
	if err := n1.streamErr(); err != nil {
		t.Errorf("the node's stream broke: %v", err)
	}
	// Retrying a request returns the same job, even from a new leader.
	if again, _ := tc.submit(1, followers[0].cfg.Name); again != before {
		t.Errorf("the retried submit returned job %d, want %d", again, before)
	}
}

func TestController_FullRestartKeepsJobs(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.start(tc.names...)
	leader, _ := tc.waitLeader()
	id, _ := tc.submit(1, leader.cfg.Name)
	for _, name := range tc.names {
		tc.stop(name)
	}
	tc.start(tc.names...)
	leader, _ = tc.waitLeader()
	if leader.Snapshot().Job(id) == nil {
		t.Errorf("job %d was lost", id)
	}
	n1 := tc.connectNode("n1", leader.cfg.Name)
	tc.waitFor("the job is launched", func() bool { return n1.hasReceived(isLaunchOf(id)) })
}

func TestAuthz_ByHostRole(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 1)
	tc.start("c1")
	leader, _ := tc.waitLeader()
	n1 := tc.connectNode("n1", "c1")
	id, _ := tc.submit(1, "c1")
	tc.waitFor("the job is launched", func() bool { return n1.hasReceived(isLaunchOf(id)) })
	root := api.Caller{User: "root"}
	bob := api.Caller{UID: 1002, GID: 1002, User: "bob"}
	for i, c := range []struct {
		role   identity.Role
		host   string
		caller api.Caller
		ok     bool
	}{
		{identity.Login, "login", alice, true},
		{identity.Login, "login", root, false},
		{identity.Controller, "c1", root, true},
		{identity.Compute, "n1", alice, true}, // alice has a job on n1
		{identity.Compute, "n1", bob, false},
		{identity.Compute, "n2", alice, false},
		{identity.Compute, "n1", root, false},
	} {
		client := tc.client(c.role, c.host, "c1")
		r, body := newSubmit(byte(10 + i))
		_, end := call(t, client, c.caller, r, body)
		if ok := end.Err == nil; ok != c.ok || !ok && end.Err.Kind != api.ErrDenied {
			t.Errorf("%s as %q from %s %s: %+v", r.Method, c.caller.User, c.role, c.host, end.Err)
		}
		if _, end := call(t, client, c.caller, api.Call{Method: api.MethodJobs.Name}, &api.JobQuery{}); end.Err != nil {
			t.Errorf("a read as %q from %s %s: %+v", c.caller.User, c.role, c.host, end.Err)
		}
	}
	if _, end := call(t, tc.client(identity.Login, "login", "c1"), alice, api.Call{Method: "no.such"}, nil); end.Err == nil || end.Err.Kind != api.ErrUnknownCall {
		t.Errorf("unknown RPC: got %+v, want ErrUnknownCall", end.Err)
	}
	if n := leader.metrics.Counters().Calls["no.such"].Count; n != 0 {
		t.Error("an unknown method got a counter")
	}
}

func TestServer_StreamsRequireRole(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 1)
	tc.start("c1")
	tc.waitLeader()
	ctx := t.Context()
	refused := func(desc string, open func() (interface{ RecvMsg(any) error }, error), into any) {
		t.Helper()
		s, err := open()
		if err == nil {
			err = s.RecvMsg(into)
		}
		if status.Code(err) != codes.PermissionDenied {
			t.Errorf("%s: got %v, want PermissionDenied", desc, err)
		}
	}
	compute := tc.client(identity.Compute, "n1", "c1")
	refused("Relay from a compute node", func() (interface{ RecvMsg(any) error }, error) { return compute.Relay(ctx) }, new(pb.RelayReply))
	refused("Plans from a compute node", func() (interface{ RecvMsg(any) error }, error) {
		return compute.Plans(ctx, &pb.PlansRequest{})
	}, new(pb.PlansReply))
	refused("Ledger from a compute node", func() (interface{ RecvMsg(any) error }, error) {
		return compute.Ledger(ctx, &pb.LedgerRequest{First: 1, Last: 1})
	}, new(pb.LedgerChunk))
	login := tc.client(identity.Login, "login", "c1")
	refused("Sync from a login host", func() (interface{ RecvMsg(any) error }, error) { return login.Sync(ctx) }, new(pb.ToNode))
	refused("Sync with another node's name", func() (interface{ RecvMsg(any) error }, error) {
		s, err := compute.Sync(ctx)
		if err == nil {
			err = s.Send(&pb.FromNode{Hello: &pb.Hello{Name: "n2"}})
		}
		return s, err
	}, new(pb.ToNode))
}

// Controllers buffer and relay a node's messages, so oversized ones from a compromised node could
// exhaust memory or break the relay stream that other nodes share.
func TestSync_RejectsOversizedMessages(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 1)
	tc.start("c1")
	tc.waitLeader()
	for desc, more := range map[string][]*pb.FromNode{
		"oversized hello":   {{Hello: &pb.Hello{Name: "n1", HostName: strings.Repeat("x", nodeconn.MaxHelloBytes)}}},
		"oversized report":  {{Hello: &pb.Hello{Name: "n1"}}, {Report: &pb.Report{Attempt: &pb.Attempt{Job: 1}, Detail: strings.Repeat("x", nodeconn.MaxReportBytes)}}},
		"oversized message": {{Hello: &pb.Hello{Name: "n1"}}, {SignalResult: &pb.SignalResult{Error: strings.Repeat("x", nodeconn.MaxMessageBytes)}}},
	} {
		s, err := tc.client(identity.Compute, "n1", "c1").Sync(t.Context())
		for _, m := range more {
			if err == nil {
				err = s.Send(m)
			}
		}
		for err == nil { // skip the messages that precede the error
			_, err = s.Recv()
		}
		if status.Code(err) != codes.InvalidArgument {
			t.Errorf("%s: got %v, want InvalidArgument", desc, err)
		}
	}
}

// A follower that restarts while nothing is committed takes the state time from the leader. If it
// resumed from its last entry, running jobs would appear to have run for less time.
func TestFollower_TakesTimeFromLeader(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.start("c1", "c2", "c3")
	leader, followers := tc.waitLeader()
	name := followers[0].cfg.Name
	tc.stop(name)
	const away = 3000 // ms
	tc.waitFor("time has passed since the last entry", func() bool { return leader.store.Now()-leader.store.Snapshot().Now() > away })
	tc.start(name)
	tc.waitFor("the follower has the leader's time", func() bool {
		now := leader.store.Now()
		return tc.running[name].store.Now() > now-away/2
	})
}

func TestRun_RejectsInvalidConfig(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 1)
	tc.start("c1")
	tc.waitLeader()
	tc.stop("c1")
	for want, change := range map[string]func(*Config){
		"does not list controller": func(c *Config) { c.Name = "c9" },
		"cluster CA":               func(c *Config) { c.Certs = filepath.Join(tc.dir, "nowhere") },
		"cluster file":             func(c *Config) { c.File = filepath.Join(tc.dir, "nowhere") },
	} {
		cfg := tc.config("c1")
		change(&cfg)
		if err := Run(t.Context(), cfg); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error containing %q", err, want)
		}
	}
	tc.start("c1")
	if _, _, err := open(tc.config("c1")); err == nil {
		t.Error("two controllers opened the same data directory")
	}
}

func TestLeader_BootstrapsConfig(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 1)
	tc.start("c1")
	leader, _ := tc.waitLeader()
	if c := leader.Snapshot().Cluster(); c == nil || c.Name != "test" {
		t.Fatalf("got configuration %+v, want the one from the cluster file", c)
	}
	if leader.taskEnv().Propose(t.Context(), "a test", &state.Tick{}) != task.Applied {
		t.Error("the leader failed to commit a command")
	}
}
