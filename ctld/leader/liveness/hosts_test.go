package liveness

import (
	"context"
	"log/slog"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"muster/api"
	"muster/api/pb"
	"muster/conf/settings"
	"muster/ctld/leader/task"
	"muster/internal/clock"
	"muster/internal/wire"
	"muster/job"
	"muster/state"
	"muster/test/framework/statetest"
)

// nodesHeardAt were all last heard at the same time.
type nodesHeardAt struct {
	Nodes
	at time.Time
}

func (n nodesHeardAt) LastHeard(string) time.Time { return n.at }

func TestHostMonitor_EndsOnlyTheAllocationsOfDeadHosts(t *testing.T) {
	const timeout = 300 * time.Second
	login := job.Host{Role: "login", Name: "l1", BootID: "first"}
	rebooted := job.Host{Role: "login", Name: "l1", BootID: "second"}
	tests := []struct {
		name       string
		massOutage bool
		later      *job.Host // sends heartbeats after the silence
		silence    time.Duration
		want       job.State
	}{
		{"short outage", false, &login, timeout - 20*time.Second, job.Pending},
		{"long outage", false, nil, timeout, job.Cancelled},
		{"reboot", false, &rebooted, 10 * time.Second, job.Cancelled},
		{"mass outage", true, &login, 5 * timeout, job.Pending},
		{"endless mass outage", true, nil, massOutageFactor * timeout, job.Cancelled},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := statetest.NewCluster(t, 4, func(c *settings.Cluster) { c.Timers.NodeTimeout = 300 })
				held := c.Submit(job.Request{Interactive: true, Holder: &login})[0]
				noShell := c.Submit(job.Request{Interactive: true})[0]
				env := &task.Env{Core: c, Clock: clock.System{}, Log: slog.New(slog.DiscardHandler), Commit: c.Commit}
				m := NewHostMonitor(env, nodesHeardAt{at: time.Now()}, func() bool { return false })
				heartbeat := &api.HostHeartbeat{Allocations: []job.ID{held}}
				m.RecordHeartbeat(login, heartbeat)
				if tt.massOutage {
					c.MustApply(&state.NodeUnresponsive{Nodes: []job.NodeID{1, 2, 3}})
				}
				go m.Run(t.Context())
				time.Sleep(tt.silence)
				if tt.later == &login { // the nodes are a little faster
					c.MustApply(&state.NodeUnresponsive{Nodes: []job.NodeID{1, 2, 3}, Responding: true})
					time.Sleep(10 * time.Second)
				}
				for range time.Minute / api.HostHeartbeatInterval {
					if tt.later != nil {
						m.RecordHeartbeat(*tt.later, heartbeat)
					}
					time.Sleep(api.HostHeartbeatInterval)
				}
				if got, other := c.Snapshot().Job(held).State, c.Snapshot().Job(noShell).State; got != tt.want || other != job.Pending {
					t.Errorf("the allocation is %s and that of --no-shell %s, want %s and PENDING", got, other, tt.want)
				}
			})
		})
	}
}

// loginFixture is a running monitor, and a login host with one allocation. It must be used in a synctest bubble.
type loginFixture struct {
	cluster    *statetest.Cluster
	monitor    *HostMonitor
	host       job.Host
	id         job.ID
	agentStart time.Time
	pause      atomic.Int64 // by which the monitor's next sleep is longer
	isStalled  atomic.Bool
	start      time.Time
	epoch      job.Time
}

func newLoginFixture(t *testing.T) *loginFixture {
	f := &loginFixture{host: job.Host{Role: "login", Name: "l1", BootID: "first"}, agentStart: time.Now().Add(-time.Minute), start: time.Now()}
	f.cluster = statetest.NewCluster(t, 4, func(c *settings.Cluster) { c.Timers.NodeTimeout = 300 })
	f.id = f.cluster.Submit(job.Request{Interactive: true, Holder: new(f.host)})[0]
	f.epoch = f.cluster.Snapshot().Job(f.id).Times.Submit
	env := &task.Env{Core: runningCore{f.cluster, f}, Clock: pausingClock{pause: &f.pause}, Log: slog.New(slog.DiscardHandler), Commit: f.cluster.Commit}
	f.monitor = NewHostMonitor(env, nodesHeardAt{at: time.Now()}, f.isStalled.Load)
	go f.monitor.Run(t.Context())
	return f
}

// runningCore has a state time that follows the clock.
type runningCore struct {
	task.Core
	f *loginFixture
}

func (c runningCore) Now() job.Time { return c.f.epoch.Add(time.Since(c.f.start)) }

type pausingClock struct {
	clock.System
	pause *atomic.Int64
}

func (c pausingClock) After(d time.Duration) <-chan time.Time {
	return time.After(d + time.Duration(c.pause.Swap(0)))
}

// send sends heartbeats for d.
func (f *loginFixture) send(d time.Duration, heartbeat api.HostHeartbeat) {
	for range d / api.HostHeartbeatInterval {
		heartbeat.UptimeMS = uint64(time.Since(f.agentStart).Milliseconds())
		f.monitor.RecordHeartbeat(f.host, &heartbeat)
		time.Sleep(api.HostHeartbeatInterval)
	}
}

func (f *loginFixture) hold(d time.Duration) {
	f.send(d, api.HostHeartbeat{Allocations: []job.ID{f.id}})
}
func (f *loginFixture) omit(d time.Duration) { f.send(d, api.HostHeartbeat{}) }

func TestHostMonitor_EndsOnlyAbandonedAllocations(t *testing.T) {
	tests := []struct {
		name string
		run  func(*loginFixture)
		want job.State
	}{
		{"held", func(f *loginFixture) { f.hold(time.Hour) }, job.Pending},
		{"never listed", func(f *loginFixture) { f.omit(75 * time.Second) }, job.Cancelled},
		{"no longer listed", func(f *loginFixture) { f.hold(time.Minute); f.omit(75 * time.Second) }, job.Cancelled},
		{"listed in between", func(f *loginFixture) {
			f.omit(50 * time.Second)
			f.hold(5 * time.Second)
			f.omit(50 * time.Second)
		}, job.Pending},
		{"a gap in the heartbeats", func(f *loginFixture) {
			f.omit(30 * time.Second)
			time.Sleep(2 * time.Minute)
			f.omit(30 * time.Second)
		}, job.Pending},
		{"its user is listed", func(f *loginFixture) {
			f.send(time.Hour, api.HostHeartbeat{Users: []uint32{1 << 30, f.cluster.Snapshot().Job(f.id).Owner.UID}})
		}, job.Pending},
		{"another user is listed", func(f *loginFixture) {
			f.send(75*time.Second, api.HostHeartbeat{Users: []uint32{1 << 30}})
		}, job.Cancelled},
		{"the host's other agent omits it", func(f *loginFixture) {
			f.hold(5 * time.Second)
			f.host = job.Host{Role: "controller", Name: "l1", BootID: "first"}
			f.omit(2 * time.Minute)
		}, job.Pending},
		{"its command returns late to a restarted agent", func(f *loginFixture) {
			f.hold(10 * time.Second)
			f.agentStart = time.Now()
			f.omit(290 * time.Second)
			f.hold(time.Hour)
		}, job.Pending},
		{"its command does not return", func(f *loginFixture) {
			f.hold(10 * time.Second)
			f.agentStart = time.Now()
			f.omit(310 * time.Second)
		}, job.Cancelled},
		{"the leader is paused", func(f *loginFixture) {
			f.pause.Store(int64(10 * time.Minute))
			f.hold(10 * time.Second)
			time.Sleep(10*time.Minute + 5*time.Second)
			f.hold(time.Minute)
		}, job.Pending},
		{"the leader is stalled", func(f *loginFixture) {
			f.hold(10 * time.Second)
			f.isStalled.Store(true)
			time.Sleep(time.Hour)
			f.isStalled.Store(false)
			time.Sleep(10 * time.Second)
			f.hold(time.Minute)
		}, job.Pending},
		{"the host dies while the leader is paused", func(f *loginFixture) {
			f.pause.Store(int64(10 * time.Minute))
			f.hold(10 * time.Second)
			time.Sleep(16 * time.Minute)
		}, job.Cancelled},
		{"invented boots are no mass outage", func(f *loginFixture) {
			f.hold(10 * time.Second)
			for i := range 100 {
				f.monitor.Presence(f.cluster.Snapshot(), job.Host{Role: "login", Name: "l1", BootID: strconv.Itoa(i)})
			}
			time.Sleep(310 * time.Second)
		}, job.Cancelled},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newLoginFixture(t)
				tt.run(f)
				synctest.Wait()
				if j := f.cluster.Snapshot().Job(f.id); j.State != tt.want {
					t.Errorf("the allocation is %s (%s), want %s", j.State, j.Detail, tt.want)
				}
			})
		})
	}
}

func TestHostMonitor_BoundsTheBootsOfAHost(t *testing.T) {
	m := NewHostMonitor(&task.Env{Clock: clock.System{}}, nil, nil)
	for i := range 10 * maxBootsPerHost {
		m.Presence(nil, job.Host{Role: "login", Name: "l1", BootID: strconv.Itoa(i)})
		m.RecordHeartbeat(job.Host{Role: "login", Name: "l1", BootID: strconv.Itoa(-i)}, &api.HostHeartbeat{})
	}
	if n := len(m.hosts[hostName{"login", "l1"}]); n != maxBootsPerHost {
		t.Errorf("the monitor remembers %d boots, want %d", n, maxBootsPerHost)
	}
}

// holdingNode answers for an agent that started at a given time.
type holdingNode struct {
	nodesHeardAt
	agentStart time.Time
	held       []job.ID
}

func (n holdingNode) SendCommand(context.Context, string, *pb.NodeCommand) (*pb.NodeCommandResult, error) {
	holds := &api.HostHeartbeat{Allocations: n.held, UptimeMS: uint64(time.Since(n.agentStart).Milliseconds())}
	return &pb.NodeCommandResult{Result: &pb.NodeCommandResult_Holds{Holds: wire.Encode(nil, holds)}}, nil
}

func TestHostMonitor_ReleasesAllocationWhoseCommandDiedOnAComputeNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &loginFixture{start: time.Now()}
		c := statetest.NewCluster(t, 4, func(c *settings.Cluster) { c.Timers.NodeTimeout = 300 })
		request := job.Request{Interactive: true, Holder: &job.Host{Role: "compute", Name: "n2", BootID: "b"}}
		ids := append(c.Submit(request), c.Submit(request)...)
		f.epoch = c.Snapshot().Job(ids[0]).Times.Submit
		env := &task.Env{Core: runningCore{c, f}, Clock: clock.System{}, Log: slog.New(slog.DiscardHandler), Commit: c.Commit}
		go NewHostMonitor(env, holdingNode{agentStart: time.Now(), held: ids[1:]}, func() bool { return false }).Run(t.Context())
		time.Sleep(290 * time.Second)
		if got := c.Snapshot().Job(ids[0]).State; got != job.Pending {
			t.Errorf("the allocation is %s while its command may still return to the restarted agent", got)
		}
		time.Sleep(25 * time.Second)
		if lost, held := c.Snapshot().Job(ids[0]).State, c.Snapshot().Job(ids[1]).State; lost != job.Cancelled || held != job.Pending {
			t.Errorf("the lost allocation is %s, and the held one %s", lost, held)
		}
	})
}
