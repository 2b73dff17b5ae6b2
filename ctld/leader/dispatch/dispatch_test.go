package dispatch

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"muster/api/pb"
	"muster/conf/settings"
	"muster/ctld/nodes/nodeconn"
	"muster/ctld/service"
	"muster/internal/bitset"
	"muster/internal/clock"
	"muster/internal/panics"
	"muster/job"
	"muster/partition"
	"muster/state"
)

// fakeCluster implements Core with a real state machine but without Raft: commands are applied as
// soon as they are submitted.
type fakeCluster struct {
	t           *testing.T
	mu          sync.Mutex
	m           *state.Machine
	index       uint64
	now         job.Time
	changes     chan struct{}
	submitErr   error // returned by Submit
	verifyErr   error // returned by Verify
	verifyCalls int   // number of Verify calls
	clock       *clock.Fake
}

var script = []byte("#!/bin/sh\ntrue\n")

func newFakeCluster(t *testing.T) *fakeCluster {
	c := &fakeCluster{t: t, m: state.New(), now: 1_800_000_000_000, changes: make(chan struct{}), clock: clock.NewFake(time.Unix(1_800_000_000, 0))}
	conf := settings.Cluster{Name: "test", TimeZone: "UTC",
		Partitions: []partition.Partition{{Name: "debug", NodeList: "n[1-2]", Default: true, Nodes: []job.NodeID{1, 2}}},
		Timers:     settings.Timers{KillWait: 5, HeartbeatInterval: 1000, NodeTimeout: 300, NotRespondingTimeout: 30, MinJobAge: 300},
		Policy:     partition.Policy{Requeueing: partition.RequeuePolicy{Requeue: true, HoldOnPrologFail: true}}}
	for _, name := range []string{"n1", "n2"} {
		conf.Nodes = append(conf.Nodes, partition.Node{Name: name,
			Declared: partition.Hardware{Boards: 1, Sockets: 1, CoresPerSocket: 8, ThreadsPerCore: 1, CPUs: 8, MemoryMB: 1000}})
	}
	c.mustApply(&state.Configure{Cluster: conf})
	return c
}

// apply commits one command and returns its result.
func (c *fakeCluster) apply(e state.Envelope) state.Result {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.index++
	c.now += 10
	r, err := c.m.Apply(c.index, &state.Entry{Now: c.now, Commands: []state.Envelope{e}})
	if err != nil {
		c.t.Fatal(err)
	}
	close(c.changes)
	c.changes = make(chan struct{})
	return r[0]
}

func (c *fakeCluster) mustApply(cmd state.Command) state.Result {
	c.t.Helper()
	r := c.apply(state.NewEnvelope(cmd, state.Actor{User: "root"}, state.RequestID{}))
	if r.Code != state.OK {
		c.t.Fatalf("%T was rejected: %+v", cmd, r)
	}
	return r
}

// Snapshot implements Core.
func (c *fakeCluster) Snapshot() *state.Snapshot { return c.m.Snapshot() }

// Changed implements Core.
func (c *fakeCluster) Changed(r *state.Snapshot) <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.m.Snapshot() != r {
		ch := make(chan struct{})
		close(ch)
		return ch
	}
	return c.changes
}

// Now implements Core.
func (c *fakeCluster) Now() job.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.now
}

// Verify implements Core.
func (c *fakeCluster) Verify(context.Context) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.verifyCalls++
	return c.verifyErr
}

// Submit implements Core.
func (c *fakeCluster) Submit(e state.Envelope, done func(state.Result, uint64, error)) error {
	c.mu.Lock()
	err := c.submitErr
	c.mu.Unlock()
	if err != nil {
		return err
	}
	r := c.apply(e)
	c.mu.Lock()
	index := c.index
	c.mu.Unlock()
	done(r, index, nil)
	return nil
}

// LocalBlob implements Core.
func (c *fakeCluster) LocalBlob(job.Hash) ([]byte, error) { return script, nil }

// startDispatcher runs a dispatcher for the given term until the test ends.
func (c *fakeCluster) startDispatcher(term uint64) *Dispatcher {
	ctx, cancel := context.WithCancel(context.Background())
	log := slog.New(slog.DiscardHandler)
	d := New(Config{Term: term, Core: c, Log: log, Guard: panics.NewGuard(log), Clock: c.clock, Controllers: []string{"c1:1"}})
	done := make(chan struct{})
	go func() {
		defer close(done)
		d.Run(ctx)
	}()
	c.t.Cleanup(func() {
		cancel()
		<-done
	})
	return d
}

func (c *fakeCluster) job(id job.ID) *job.Job { return c.m.Snapshot().Job(id) }

// startJob submits a job and starts it on the given nodes.
func (c *fakeCluster) startJob(nodes ...string) job.ID {
	c.t.Helper()
	r := c.mustApply(&state.Submit{Jobs: []state.NewJob{{
		Owner:    job.Owner{UID: 1000, GID: 100, User: "user", Group: "users"},
		Request:  job.Request{Name: "j", Partitions: []string{"debug"}, Requeue: true, Batch: job.Batch{Script: job.Hash{1}, WorkDir: "/"}},
		Priority: 1,
	}}})
	c.allocate(r.Jobs[0], nodes...)
	return r.Jobs[0]
}

// allocate starts a pending job on the given nodes.
func (c *fakeCluster) allocate(id job.ID, nodes ...string) {
	c.t.Helper()
	a := job.Allocation{Partition: "debug"}
	for _, name := range nodes {
		n := c.m.Snapshot().NodeByName(name)
		a.Nodes = append(a.Nodes, job.Share{Node: n.ID, Name: name, CPUs: 1, Cores: bitset.Of(int(id) % 8), MemoryMB: 10, Tasks: 1})
		a.CPUs++
		a.MemoryMB += 10
	}
	a.BatchNode = a.Nodes[0].Node
	c.mustApply(&state.Start{Job: id, Task: job.NoTask, Alloc: a, Limit: 5})
}

// fakeNode is the node's end of a session.
type fakeNode struct {
	c          *fakeCluster
	name       string
	boot       string
	mailbox    *nodeconn.Mailbox
	session    *Session
	lastReport uint64
	received   []*pb.ToNode
}

func (c *fakeCluster) hello(name, boot string, running ...*pb.Attempt) *pb.Hello {
	return &pb.Hello{Name: name, BootId: boot, JournalId: "j-" + name, StartedMs: int64(len(boot)), Running: running,
		Inventory: &pb.Inventory{Boards: 1, Sockets: 1, CoresPerSocket: 8, ThreadsPerCore: 1, Cpus: 8, MemoryMb: 1000}}
}

// connect attaches a node and returns it together with its initial sync message.
func (c *fakeCluster) connect(d *Dispatcher, name, boot string, running ...*pb.Attempt) (*fakeNode, *pb.ToNode) {
	c.t.Helper()
	n := &fakeNode{c: c, name: name, boot: boot, mailbox: nodeconn.NewMailbox()}
	old := c.Snapshot().NodeByName(name)
	n.session = d.Attach(c.hello(name, boot, running...), n.mailbox)
	if hasRebooted := old != nil && old.BootID != "" && old.BootID != boot; hasRebooted {
		c.clock.Advance(takeoverSilence)
		d.reviewClaims()
	}
	m := n.waitFor(func(m *pb.ToNode) bool { return m.Config != nil })
	if m.Desired == nil || !m.Desired.Full {
		c.t.Fatalf("node %s: the first message lacks the full desired state: %v", name, m)
	}
	return n, m
}

// waitFor returns the first message, past or future, that satisfies ok.
func (n *fakeNode) waitFor(ok func(*pb.ToNode) bool) *pb.ToNode {
	n.c.t.Helper()
	deadline := time.After(20 * time.Second)
	for {
		for _, m := range n.received {
			if ok(m) {
				return m
			}
		}
		select {
		case <-n.mailbox.Ready():
		case <-deadline:
			n.c.t.Fatalf("node %s: timed out waiting for a matching message; got %v", n.name, n.received)
		}
		list, err := n.mailbox.Take()
		n.received = append(n.received, list...)
		if err != nil {
			n.c.t.Fatalf("node %s: stream ended: %v", n.name, err)
		}
	}
}

func (n *fakeNode) waitLaunch(id job.ID) *pb.Launch {
	n.c.t.Helper()
	var found *pb.Launch
	n.waitFor(func(m *pb.ToNode) bool {
		for _, l := range m.GetDesired().GetLaunch() {
			if l.Attempt.Job == uint32(id) {
				found = l
			}
		}
		return found != nil
	})
	return found
}

func selectAttempts(d *pb.DesiredState, match func(*pb.DesiredAttempt) bool) []*pb.DesiredAttempt {
	return slices.DeleteFunc(slices.Clone(d.GetAttempts()), func(a *pb.DesiredAttempt) bool { return !match(a) })
}

func terminated(d *pb.DesiredState) []*pb.DesiredAttempt {
	return selectAttempts(d, func(a *pb.DesiredAttempt) bool { return a.Termination != nil })
}

// running returns the attempts that the node is to keep, without those that d launches.
func running(d *pb.DesiredState) []*pb.DesiredAttempt {
	return selectAttempts(d, func(a *pb.DesiredAttempt) bool {
		return a.Termination == nil && !slices.ContainsFunc(d.Launch, func(l *pb.Launch) bool { return l.Attempt.Job == a.Attempt.Job })
	})
}

func suspended(d *pb.DesiredState) []*pb.DesiredAttempt {
	return selectAttempts(d, (*pb.DesiredAttempt).GetSuspended)
}

func resumed(d *pb.DesiredState) []*pb.DesiredAttempt {
	return selectAttempts(d, (*pb.DesiredAttempt).GetResumed)
}

func (n *fakeNode) waitTermination(id job.ID) *pb.DesiredAttempt {
	n.c.t.Helper()
	var found *pb.DesiredAttempt
	n.waitFor(func(m *pb.ToNode) bool {
		for _, e := range terminated(m.Desired) {
			if e.Attempt.Job == uint32(id) {
				found = e
			}
		}
		return found != nil
	})
	return found
}

// report sends a report and waits for its acknowledgment.
func (n *fakeNode) report(r *pb.Report) {
	n.c.t.Helper()
	n.lastReport++
	r.Number = n.lastReport
	n.session.Receive(&pb.FromNode{Report: r})
	n.waitFor(func(m *pb.ToNode) bool {
		for _, a := range m.ReportAcks {
			if a == r.Number {
				return true
			}
		}
		return false
	})
}

// expectNoUpdate checks that reconciling the latest snapshot sends the node nothing.
func (n *fakeNode) expectNoUpdate(when string) {
	n.c.t.Helper()
	n.c.t.Log(when)
	n.session.d.advance(n.c.Snapshot())
	list, _ := n.mailbox.Take()
	for _, m := range list {
		if m.Desired != nil {
			n.c.t.Errorf("%s: node %s got unexpected update %v", when, n.name, m.Desired)
		}
	}
}

func attempt(id job.ID, n uint32) *pb.Attempt { return &pb.Attempt{Job: uint32(id), Attempt: n} }

func TestDispatcher_JobLifecycle(t *testing.T) {
	c := newFakeCluster(t)
	d := c.startDispatcher(3)
	n1, m := c.connect(d, "n1", "boot1")
	if m.Term != 3 || nodeSettings(t, m).Timers.KillWait != 5 || len(m.Desired.Launch) != 0 {
		t.Errorf("unexpected initial message: %v", m)
	}
	id := c.startJob("n1")
	l := n1.waitLaunch(id)
	if !l.Batch || l.BootId != "boot1" || l.JournalId != "j-n1" || l.Uid != 1000 {
		t.Errorf("launch has the wrong node or user: %v", l)
	}
	if string(l.Script.ScriptData) != string(script) {
		t.Errorf("launch has script %q, want %q", l.Script.ScriptData, script)
	}
	if l.EndMs != int64(c.job(id).Times.LimitEnd) || len(l.Nodes) != 1 || l.Info.ArrayTask != job.NoTask {
		t.Errorf("launch has the wrong time limit, nodes or array task: %v", l)
	}
	n1.report(&pb.Report{Attempt: attempt(id, 0), Ended: true, ExitCode: 3, Released: true})
	if j := c.job(id); j.State != job.Failed || j.Attempt.Result.ExitCode != 3 || !j.IsTerminal() {
		t.Errorf("after the report: got state %v, flags %v, exit code %d; want failed with code 3", j.State, j.Flags, j.Attempt.Result.ExitCode)
	}
	n1.expectNoUpdate("after the job ended")
	// The node has cached the script, so a second launch carries only its hash.
	if l := n1.waitLaunch(c.startJob("n1")); len(l.Script.ScriptData) != 0 || len(l.Script.ScriptHash) == 0 {
		t.Errorf("the second launch should carry the script's hash but not its content")
	}
}

func TestDispatcher_CancelMultiNodeJob(t *testing.T) {
	c := newFakeCluster(t)
	d := c.startDispatcher(1)
	n1, _ := c.connect(d, "n1", "b1")
	n2, _ := c.connect(d, "n2", "b2")
	id := c.startJob("n1", "n2")
	if l := n1.waitLaunch(id); !l.Batch || l.NodeIndex != 0 {
		t.Errorf("unexpected launch on the first node: %v", l)
	}
	if l := n2.waitLaunch(id); l.Batch || l.NodeIndex != 1 || l.Script != nil {
		t.Errorf("unexpected launch on the second node: %v", l)
	}
	c.mustApply(&state.Terminate{Targets: []state.Target{{Job: id}}, FinalState: job.Cancelled})
	for _, n := range []*fakeNode{n1, n2} {
		if e := n.waitTermination(id); e.Termination.State != uint32(job.Cancelled) || e.Termination.Immediate {
			t.Errorf("node %s: got %v, want a graceful cancellation", n.name, e)
		}
	}
	n1.report(&pb.Report{Attempt: attempt(id, 0), Ended: true, ExitSignal: 15})
	n2.report(&pb.Report{Attempt: attempt(id, 0), Released: true})
	if j := c.job(id); j.Flags&job.Completing == 0 {
		t.Errorf("got %v with flags %v, want completing while a node is still cleaning up", j.State, j.Flags)
	}
	n1.report(&pb.Report{Attempt: attempt(id, 0), Released: true})
	if j := c.job(id); j.State != job.Cancelled || !j.IsTerminal() {
		t.Errorf("got %v with flags %v, want cancelled and terminal", j.State, j.Flags)
	}
}

func TestDispatcher_ScriptExitTerminatesOtherNodes(t *testing.T) {
	c := newFakeCluster(t)
	d := c.startDispatcher(1)
	n1, _ := c.connect(d, "n1", "b1")
	n2, _ := c.connect(d, "n2", "b2")
	id := c.startJob("n1", "n2")
	n1.waitLaunch(id)
	n2.waitLaunch(id)
	n1.report(&pb.Report{Attempt: attempt(id, 0), Ended: true})
	if e := n2.waitTermination(id); e.Termination.State != 0 {
		t.Errorf("second node: got %v, want a termination without a reason", e)
	}
	n1.expectNoUpdate("the batch node cleans up on its own")
}

func TestSync_Reconnect(t *testing.T) {
	c := newFakeCluster(t)
	d := c.startDispatcher(1)
	n1, _ := c.connect(d, "n1", "b1")
	kept := c.startJob("n1")
	lost := c.startJob("n1")
	ended := c.startJob("n1")
	for _, id := range []job.ID{kept, lost, ended} {
		n1.waitLaunch(id)
	}
	n1.session.Close()
	c.mustApply(&state.Terminate{Targets: []state.Target{{Job: ended}}, FinalState: job.Cancelled})
	_, m := c.connect(d, "n1", "b1", attempt(kept, 0), attempt(ended, 0))
	full := m.Desired
	if len(running(full)) != 1 || running(full)[0].Attempt.Job != uint32(kept) {
		t.Errorf("keep %v, want job %d", running(full), kept)
	}
	if len(full.Launch) != 1 || full.Launch[0].Attempt.Job != uint32(lost) {
		t.Errorf("launch %v, want job %d", full.Launch, lost)
	}
	if len(terminated(full)) != 1 || terminated(full)[0].Attempt.Job != uint32(ended) {
		t.Errorf("terminate %v, want job %d", terminated(full), ended)
	}
}

func TestSync_NewLeaderRebuildsFromState(t *testing.T) {
	c := newFakeCluster(t)
	n1, _ := c.connect(c.startDispatcher(1), "n1", "b1")
	id := c.startJob("n1")
	n1.waitLaunch(id)
	before := c.Snapshot().Index()
	_, m := c.connect(c.startDispatcher(2), "n1", "b1", attempt(id, 0))
	if m.Term != 2 || len(running(m.Desired)) != 1 || len(m.Desired.Launch) != 0 {
		t.Errorf("the new leader sent %v, want one kept attempt and no launch", m)
	}
	if got := c.Snapshot().Index(); got != before {
		t.Errorf("a known node registered again: index %d, want %d", got, before)
	}
	if c.job(id).State != job.Running {
		t.Errorf("job state = %v, want running", c.job(id).State)
	}
}

func TestSync_RebootedNodeGetsNoOldAttempt(t *testing.T) {
	c := newFakeCluster(t)
	d := c.startDispatcher(1)
	n1, _ := c.connect(d, "n1", "b1")
	id := c.startJob("n1")
	n1.waitLaunch(id)
	_, m := c.connect(d, "n1", "boot2")
	if len(m.Desired.Launch) != 0 || len(running(m.Desired)) != 0 {
		t.Errorf("after a reboot: got %v, want no attempts", m.Desired)
	}
	if j := c.job(id); j.State == job.Running || j.Attempt.Number == 0 && !j.State.HasEnded() {
		t.Errorf("job from before the reboot: got %v, attempt %d; want it ended or requeued", j.State, j.Attempt.Number)
	}
}

func TestDispatcher_TimedOutNodeKillsJobs(t *testing.T) {
	c := newFakeCluster(t)
	d := c.startDispatcher(1)
	n1, _ := c.connect(d, "n1", "b1")
	id := c.startJob("n1")
	n1.waitLaunch(id)
	c.mustApply(&state.NodeUnresponsive{Nodes: []job.NodeID{c.Snapshot().NodeByName("n1").ID}, Down: true})
	if e := n1.waitTermination(id); !e.Termination.Immediate || e.Attempt.Attempt != 0 {
		t.Errorf("got %v, want an immediate termination of attempt 0", e)
	}

	// If the stream has survived the silence, the node must be made to register again.
	n1.session.Receive(&pb.FromNode{Heartbeat: &pb.Heartbeat{}})
	if _, err := n1.mailbox.Take(); !errors.Is(err, errTimedOut) {
		t.Fatalf("after a heartbeat, the stream has the error %v, want %v", err, errTimedOut)
	}
	c.connect(d, "n1", "b1")
	if n := c.Snapshot().NodeByName("n1"); !n.Available() {
		t.Errorf("node is still out of service after it registered: %q", n.Reason)
	}
}

// A node that an administrator sets down is still alive: it terminates its jobs, and their
// resources are freed only when it reports that.
func TestDispatcher_AdminDownNodeTerminatesJobs(t *testing.T) {
	c := newFakeCluster(t)
	d := c.startDispatcher(1)
	n1, _ := c.connect(d, "n1", "b1")
	id := c.startJob("n1")
	n1.waitLaunch(id)
	c.mustApply(&state.UpdateNodes{Names: []string{"n1"}, State: "DOWN"})
	if e := n1.waitTermination(id); e.Termination.Immediate || e.Termination.State != uint32(job.NodeFail) {
		t.Errorf("got %v, want a graceful termination with reason NODE_FAIL", e)
	}
	if j := c.job(id); j.IsTerminal() || j.State != job.NodeFail {
		t.Errorf("before the report: got %v with flags %v, want NODE_FAIL and not terminal", j.State, j.Flags)
	}
	n1.report(&pb.Report{Attempt: attempt(id, 0), Ended: true, ExitSignal: 15, Released: true})
	if j := c.job(id); j.Flags&job.Completing != 0 {
		t.Errorf("after the report: got %v with flags %v, want it no longer completing", j.State, j.Flags)
	}
}

func TestDispatcher_TimeLimitSuspendAndStrays(t *testing.T) {
	c := newFakeCluster(t)
	d := c.startDispatcher(1)
	n1, _ := c.connect(d, "n1", "b1")
	id := c.startJob("n1")
	n1.waitLaunch(id)
	limit := job.Minutes(60)
	c.mustApply(&state.Update{Target: state.Target{Job: id}, Limit: &limit, ByOperator: true})
	m := n1.waitFor(func(m *pb.ToNode) bool { return len(running(m.Desired)) > 0 })
	if got, want := m.Desired.Attempts[0].EndMs, int64(c.job(id).Times.Start)+3_600_000; got != want {
		t.Errorf("end time = %d, want %d", got, want)
	}
	c.mustApply(&state.Suspend{Targets: []state.Target{{Job: id}}})
	n1.waitFor(func(m *pb.ToNode) bool { return len(suspended(m.Desired)) == 1 })
	c.mustApply(&state.Suspend{Targets: []state.Target{{Job: id}}, Resume: true})
	n1.waitFor(func(m *pb.ToNode) bool { return len(resumed(m.Desired)) == 1 })
	n1.session.Receive(&pb.FromNode{Heartbeat: &pb.Heartbeat{HasRunning: true, Running: []*pb.Attempt{attempt(id, 0), attempt(999, 2)}}})
	if e := n1.waitTermination(999); !e.Termination.Immediate || e.Attempt.Attempt != 2 {
		t.Errorf("stray attempt: got %v, want an immediate termination of attempt 2", e)
	}
}

func TestDispatcher_OnlyOperatorSuspensionLiftsTimeLimit(t *testing.T) {
	for _, byUser := range []bool{false, true} {
		c := newFakeCluster(t)
		n1, _ := c.connect(c.startDispatcher(1), "n1", "b1")
		id := c.startJob("n1")
		n1.waitLaunch(id)
		c.mustApply(&state.Suspend{Targets: []state.Target{{Job: id}}, ByUser: byUser})
		limits := n1.waitFor(func(m *pb.ToNode) bool { return len(suspended(m.Desired)) == 1 }).Desired.Attempts
		if isLifted := len(limits) == 1 && limits[0].EndMs == 0; isLifted == byUser {
			t.Errorf("ByUser=%t: got the time limits %v", byUser, limits)
		}
	}
}

// A job that is suspended before its launch is launched suspended, both in an incremental update
// and in a full sync.
func TestDispatcher_SuspendBeforeLaunch(t *testing.T) {
	c := newFakeCluster(t)
	d := c.startDispatcher(1)
	c.connect(d, "n1", "b1")
	c.connect(d, "n2", "b1")
	id := c.mustApply(&state.Submit{Jobs: []state.NewJob{{Owner: job.Owner{UID: 1000}, Priority: 1, Request: job.Request{Partitions: []string{"debug"}, Reboot: true}}}}).Jobs[0]
	c.allocate(id, "n1", "n2")
	c.mustApply(&state.Suspend{Targets: []state.Target{{Job: id}}})
	n1, _ := c.connect(d, "n1", "b2")
	_, full := c.connect(d, "n2", "b2")
	incremental := n1.waitFor(func(m *pb.ToNode) bool { return len(m.GetDesired().GetLaunch()) > 0 })
	for _, m := range []*pb.ToNode{incremental, full} {
		if len(m.Desired.Launch) != 1 || len(suspended(m.Desired)) != 1 || suspended(m.Desired)[0].Attempt.Job != uint32(id) {
			t.Errorf("got %v, want one launch and its suspension", m.Desired)
		}
	}
}

// A job that was resumed while its node was disconnected is resumed on reconnect.
func TestSync_ResumeWhileDisconnected(t *testing.T) {
	c := newFakeCluster(t)
	n1, _ := c.connect(c.startDispatcher(1), "n1", "b1")
	id := c.startJob("n1")
	n1.waitLaunch(id)
	c.mustApply(&state.Suspend{Targets: []state.Target{{Job: id}}})
	n1.waitFor(func(m *pb.ToNode) bool { return len(suspended(m.Desired)) == 1 })
	n1.session.Close()
	c.mustApply(&state.Suspend{Targets: []state.Target{{Job: id}}, Resume: true})
	if _, m := c.connect(c.startDispatcher(2), "n1", "b1", attempt(id, 0)); len(running(m.Desired)) != 1 || len(resumed(m.Desired)) != 1 || resumed(m.Desired)[0].Attempt.Job != uint32(id) {
		t.Errorf("got %v, want the attempt kept and resumed", m.Desired)
	}
}

func TestReport_RetriedAfterCommitFailure(t *testing.T) {
	c := newFakeCluster(t)
	d := c.startDispatcher(1)
	n1, _ := c.connect(d, "n1", "b1")
	id := c.startJob("n1")
	n1.waitLaunch(id)
	c.mu.Lock()
	c.submitErr = fmt.Errorf("queue full")
	c.mu.Unlock()
	n1.session.Receive(&pb.FromNode{Report: &pb.Report{Number: 7, Attempt: attempt(id, 0), Ended: true, Released: true}})
	if list, _ := n1.mailbox.Take(); len(list) != 0 {
		t.Fatalf("the report was acknowledged before it was committed: %v", list)
	}
	c.mu.Lock()
	c.submitErr = nil
	c.mu.Unlock()
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for acked := false; !acked; {
		<-tick.C // poll: the test cannot tell when the dispatcher starts its timer
		c.clock.Advance(time.Second)
		list, _ := n1.mailbox.Take()
		for _, m := range list {
			acked = acked || len(m.ReportAcks) == 1 && m.ReportAcks[0] == 7
		}
	}
	if !c.job(id).IsTerminal() {
		t.Errorf("the report was acknowledged, but the job is %v", c.job(id).State)
	}
}

func TestDispatcher_Signal(t *testing.T) {
	c := newFakeCluster(t)
	d := c.startDispatcher(1)
	n1, _ := c.connect(d, "n1", "b1")
	id := c.startJob("n1")
	n1.waitLaunch(id)
	done := make(chan error, 1)
	go func() { done <- d.Signal(context.Background(), service.Signal{Job: id, Number: 10, Batch: true})[0] }()
	m := n1.waitFor(func(m *pb.ToNode) bool { return m.Signal != nil })
	if s := m.Signal; s.Number != 10 || !s.BatchOnly || s.Attempt.Job != uint32(id) {
		t.Errorf("unexpected signal message: %v", s)
	}
	n1.session.Receive(&pb.FromNode{SignalResult: &pb.SignalResult{Id: m.Signal.Id}})
	if err := <-done; err != nil {
		t.Error(err)
	}
	if err := d.Signal(context.Background(), service.Signal{Job: 4242, Number: 10})[0]; err == nil {
		t.Error("signaling an unknown job succeeded")
	}
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	if err := d.Signal(ctx, service.Signal{Job: id, Number: 10})[0]; err == nil {
		t.Error("Signal succeeded although no node confirmed it")
	}
}

// A compromised node cannot forge responses or usage for another node.
func TestSession_CannotSpeakForOtherNodes(t *testing.T) {
	c := newFakeCluster(t)
	d := c.startDispatcher(1)
	n1, _ := c.connect(d, "n1", "b1")
	n2, _ := c.connect(d, "n2", "b2")
	id := c.startJob("n1")
	n1.waitLaunch(id)
	signalled := make(chan error, 1)
	logs := make(chan string, 1)
	go func() { signalled <- d.Signal(t.Context(), service.Signal{Job: id, Number: 10, Batch: true})[0] }()
	signal := n1.waitFor(func(m *pb.ToNode) bool { return m.Signal != nil }).Signal.Id
	go func() {
		a, err := d.SendCommand(t.Context(), "n1", &pb.NodeCommand{Command: &pb.NodeCommand_LogJob{LogJob: uint32(id)}})
		logs <- fmt.Sprint(a.GetLog().GetLines(), err)
	}()
	commandID := n1.waitFor(func(m *pb.ToNode) bool { return m.Command != nil }).Command.Id
	for i, n := range []*fakeNode{n2, n1} {
		n.session.Receive(&pb.FromNode{SignalResult: &pb.SignalResult{Id: signal, Error: []string{"forged", ""}[i]}})
		n.session.Receive(&pb.FromNode{CommandResult: &pb.NodeCommandResult{Id: commandID, Result: &pb.NodeCommandResult_Log{Log: &pb.LogLines{Lines: []*pb.LogLine{{Text: []string{"forged", "true"}[i]}}}}}})
		use := &pb.AttemptUsage{Attempt: attempt(id, 0), Usage: &pb.Usage{MaxRssKb: []uint64{1 << 40, 7}[i]}}
		n.session.Receive(&pb.FromNode{Heartbeat: &pb.Heartbeat{Usage: []*pb.AttemptUsage{use}}})
	}
	if err := <-signalled; err != nil {
		t.Errorf("signal to n1 failed: %v", err)
	}
	if text := <-logs; strings.Contains(text, "forged") || !strings.Contains(text, "true") {
		t.Errorf("got log lines %s, want only those from n1", text)
	}
	if u, _ := d.Usage(id); u.MaxRSSKB != 7 {
		t.Errorf("MaxRSSKB = %d, want 7", u.MaxRSSKB)
	}
}

// A node's old controller may introduce it to the leader after its new controller has.
func TestAttach_IgnoresSupersededStream(t *testing.T) {
	c := newFakeCluster(t)
	d := c.startDispatcher(1)
	hello := func(stream uint64) *pb.Hello {
		h := c.hello("n1", "b1")
		h.StreamSeq = stream
		return h
	}
	n1 := &fakeNode{c: c, name: "n1", boot: "b1", mailbox: nodeconn.NewMailbox()}
	n1.session = d.Attach(hello(2), n1.mailbox)
	n1.waitFor(func(m *pb.ToNode) bool { return m.Config != nil })
	abandoned := nodeconn.NewMailbox()
	old := d.Attach(hello(1), abandoned)
	<-abandoned.Ready()
	if _, err := abandoned.Take(); err == nil {
		t.Error("the abandoned stream was not closed")
	}
	old.Close()
	id := c.startJob("n1")
	n1.waitLaunch(id)
	later := nodeconn.NewMailbox()
	d.Attach(hello(3), later)
	<-later.Ready()
	if list, err := later.Take(); err != nil || len(list) == 0 {
		t.Errorf("newer stream: got %v, %v; want the initial sync", list, err)
	}
}

// After packet loss, the hello on a dead relay may arrive after that on the live one. A node whose stream
// stayed open would never be heard again.
func TestReceive_ClosesStreamReplacedByDeadOne(t *testing.T) {
	for name, tt := range map[string]struct {
		isOtherDaemon, hasEnded, wantClosed bool
	}{
		"same stream on a relay that has ended":    {hasEnded: true, wantClosed: true},
		"same stream on a relay that hangs":        {wantClosed: true},
		"previous daemon on a stream that ended":   {isOtherDaemon: true, hasEnded: true, wantClosed: true},
		"second daemon that is still in its place": {isOtherDaemon: true},
	} {
		t.Run(name, func(t *testing.T) {
			c := newFakeCluster(t)
			d := c.startDispatcher(1)
			n1 := &fakeNode{c: c, name: "n1", boot: "b1", mailbox: nodeconn.NewMailbox()}
			n1.session = d.Attach(c.hello("n1", "b1"), n1.mailbox)
			n1.waitFor(func(m *pb.ToNode) bool { return m.Config != nil })
			hello := c.hello("n1", "b1")
			if tt.isOtherDaemon {
				hello.StartedMs--
			}
			if delayed := d.Attach(hello, nodeconn.NewMailbox()); tt.hasEnded {
				delayed.Close()
			}
			n1.session.Receive(&pb.FromNode{Heartbeat: &pb.Heartbeat{}})
			if _, err := n1.mailbox.Take(); (err != nil) != tt.wantClosed {
				t.Errorf("the live stream was closed with %v, want closed: %t", err, tt.wantClosed)
			}
		})
	}
}

func TestAttach_RejectsUnknownNode(t *testing.T) {
	c := newFakeCluster(t)
	d := c.startDispatcher(1)
	mailbox := nodeconn.NewMailbox()
	d.Attach(c.hello("n9", "b"), mailbox)
	<-mailbox.Ready()
	if _, err := mailbox.Take(); err == nil {
		t.Error("a node missing from the configuration was accepted")
	}
}

// A reboot request is repeated, even by the next leader, until the node has rebooted.
func TestReboot_RepeatedUntilRebooted(t *testing.T) {
	c := newFakeCluster(t)
	cluster := *c.Snapshot().Cluster()
	cluster.Programs.Reboot = "/sbin/reboot"
	c.mustApply(&state.Configure{Cluster: cluster})
	n1, _ := c.connect(c.startDispatcher(1), "n1", "b1")
	c.mustApply(&state.Reboot{Names: []string{"n1"}})
	c.mustApply(&state.Reboot{Issue: []job.NodeID{c.Snapshot().NodeByName("n1").ID}})
	first := n1.waitFor(func(m *pb.ToNode) bool { return m.Desired.GetReboot() != nil }).Desired.Reboot
	d := c.startDispatcher(2)
	_, m := c.connect(d, "n1", "b1")
	if r := m.Desired.Reboot; r == nil || r.Program != "/sbin/reboot" || r.RequestedMs != first.RequestedMs {
		t.Errorf("the next leader sent %v, want the same reboot as the first: %v", m.Desired, first)
	}
	_, m = c.connect(d, "n1", "boot2")
	if m.Desired.Reboot != nil {
		t.Errorf("after the reboot: got %v, want no reboot request", m.Desired)
	}
}
