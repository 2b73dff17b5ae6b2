package store

import (
	"context"
	"fmt"
	"net"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"muster/api"
	"muster/internal/network"
	"muster/state"
	"muster/test/framework/simnet"
)

// slowDisk is a Disk whose writes take a time that the test sets. A change also applies to writes that are waiting.
type slowDisk struct{ latency atomic.Int64 }

const forever = 24 * time.Hour

func (d *slowDisk) set(latency time.Duration) { d.latency.Store(int64(latency)) }

func (d *slowDisk) Wait() {
	for start := time.Now(); time.Since(start) < time.Duration(d.latency.Load()); {
		time.Sleep(20 * time.Millisecond)
	}
}

type simulatedLayer struct {
	net.Listener
	network    *network.Network
	cannotDial *atomic.Bool
}

func (l simulatedLayer) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	if l.cannotDial.Load() {
		return nil, net.ErrClosed
	}
	return l.network.DialTimeout(context.Background(), string(address), timeout)
}

type simulatedReplica struct {
	*Store
	disk *slowDisk
}

// simulatedCluster runs stores in virtual time.
type simulatedCluster struct {
	t         *testing.T
	net       *simnet.Network
	hosts     []*simnet.Host
	leader    simulatedReplica // the first one
	followers []simulatedReplica
	all       []simulatedReplica
}

// simulate runs a test on a new cluster. Such tests are not parallel: each store allocates its log's reserve, so four
// clusters would fill a small tmpfs, and a leader whose disk is full hands over.
func simulate(t *testing.T, size int, test func(*testing.T, *simulatedCluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := &simulatedCluster{t: t, net: simnet.New()}
		var members []Member
		for i := range size {
			name := fmt.Sprint("c", i+1)
			c.net.Declare(name)
			members = append(members, Member{Name: name, Address: name + ":6817", Votes: true})
		}
		for _, m := range members {
			c.start(m.Name, members)
		}
		defer c.stop()
		time.Sleep(2 * stallTimeout)
		for _, r := range c.all {
			if r.LeaderTerm() != 0 {
				c.leader = r
			} else {
				c.followers = append(c.followers, r)
			}
		}
		if c.leader.Store == nil {
			t.Fatal("no leader was elected")
		}
		test(t, c)
	})
}

func (c *simulatedCluster) start(name string, members []Member) {
	c.hosts = append(c.hosts, c.net.Boot(name))
	host := network.New(c.hosts[len(c.hosts)-1])
	listener, err := host.Listen(":6817")
	if err != nil {
		c.t.Fatal(err)
	}
	disk := new(slowDisk)
	s, err := Open(Config{Cluster: "test", Name: name, Dir: filepath.Join(c.t.TempDir(), name), Members: members,
		Stream: simulatedLayer{listener, host, new(atomic.Bool)}, Disk: disk, Log: discardLogger()})
	if err != nil {
		c.t.Fatal(err)
	}
	c.all = append(c.all, simulatedReplica{s, disk})
}

func (c *simulatedCluster) stop() {
	c.net.Set(simnet.Conditions{})
	for _, r := range c.all {
		r.disk.set(0)
	}
	for _, r := range c.all {
		// Close hands the leadership on. Raft would never answer the successor's barrier if that were shut down at once.
		synctest.Wait()
		if err := r.Close(); err != nil {
			c.t.Error(err)
		}
	}
	for _, host := range c.hosts {
		host.Kill()
	}
	time.Sleep(time.Minute) // for the requests that are under way
}

func tick(ctx context.Context, s *Store) error {
	_, _, err := s.Propose(ctx, state.NewEnvelope(&state.Tick{}, state.Actor{}, state.RequestID{}))
	return err
}

// expectSuccessor fails unless one of the first followers commits within limit.
func (c *simulatedCluster) expectSuccessor(limit time.Duration) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), limit)
	defer cancel()
	for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
		for _, r := range c.followers {
			if tick(ctx, r.Store) == nil {
				return
			}
		}
	}
	c.t.Fatalf("no other controller has committed within %s", limit)
}

// expectSameLeader commits for a minute, and fails if that does not work or there is an election.
func (c *simulatedCluster) expectSameLeader() {
	c.t.Helper()
	term := c.leader.LeaderTerm()
	for start := time.Now(); time.Since(start) < time.Minute; time.Sleep(100 * time.Millisecond) {
		ctx, cancel := context.WithTimeout(c.t.Context(), 5*time.Minute)
		err := tick(ctx, c.leader.Store)
		cancel()
		if err != nil {
			c.t.Fatal(err)
		}
	}
	if got := c.leader.LeaderTerm(); got != term || got == 0 {
		c.t.Errorf("the leader's term changed from %d to %d", term, got)
	}
}

func TestLeader_GivesWayWhenItsDiskHangs(t *testing.T) {
	simulate(t, 3, func(t *testing.T, c *simulatedCluster) {
		c.leader.disk.set(forever)
		failures := make(chan error, 3)
		go func() { failures <- tick(t.Context(), c.leader.Store) }()
		time.Sleep(time.Second)
		go func() { failures <- c.leader.Verify(t.Context()) }()
		go func() { failures <- c.leader.TransferLeadership("") }()
		c.expectSuccessor(8 * time.Second)
		if len(failures) != cap(failures) {
			t.Fatalf("%d of %d requests to the old leader have returned", len(failures), cap(failures))
		}
		for range cap(failures) {
			if err := <-failures; err == nil {
				t.Error("a request to the old leader has succeeded")
			}
		}
		if stall := c.leader.Health().Stall; stall != StallDisk || c.leader.Leader() == c.leader.cfg.Name {
			t.Errorf("the old leader reports the stall %q and the leader %q", stall, c.leader.Leader())
		}

		c.leader.disk.set(0)
		time.Sleep(30 * time.Second)
		if got, want := c.leader.Snapshot().Hash(), c.followers[0].Snapshot().Hash(); got != want || c.leader.Health().Stall != NoStall {
			t.Error("the old leader has not caught up after its disk returned")
		}
	})
}

func TestLeader_GivesWayToAQuorumThatItReachesOnlyInPart(t *testing.T) {
	simulate(t, 3, func(t *testing.T, c *simulatedCluster) {
		c.net.Set(simnet.Conditions{Blocked: map[simnet.Route]bool{{From: c.leader.cfg.Name, To: c.followers[0].cfg.Name}: true}})
		c.leader.disk.set(forever)
		c.expectSuccessor(9 * time.Second)
	})
}

func TestLeader_GivesWayWhenOnlyItsPipelinesWork(t *testing.T) {
	simulate(t, 3, func(t *testing.T, c *simulatedCluster) {
		synctest.Wait() // a probe that is under way would return its connection to the pool afterwards
		c.leader.cfg.Stream.(simulatedLayer).cannotDial.Store(true)
		c.leader.trans.CloseStreams() // the pooled connections
		c.leader.prober.padded.CloseStreams()
		c.expectSuccessor(20 * time.Second)
	})
}

func TestLeader_GivesWayWhileIdle(t *testing.T) {
	simulate(t, 5, func(t *testing.T, c *simulatedCluster) {
		c.leader.disk.set(forever)
		c.expectSuccessor(9 * time.Second)
	})
}

func TestLeader_GivesWayWhenLargePacketsAreLost(t *testing.T) {
	simulate(t, 3, func(t *testing.T, c *simulatedCluster) {
		c.net.Set(simnet.Conditions{Narrow: map[string]bool{c.leader.cfg.Name: true}})
		c.expectSuccessor(9 * time.Second)
		for range 60 {
			time.Sleep(time.Second)
			if c.leader.LeaderTerm() != 0 {
				t.Fatal("the old leader leads again")
			}
		}
		if got := c.leader.Health().Stall; got != StallNetwork {
			t.Errorf("the old leader reports the stall %q", got)
		}
		if h := c.followers[0].Health(); h.Stall != NoStall || len(h.SmallOnly) != 1 || h.SmallOnly[0] != c.leader.cfg.Name {
			t.Errorf("a follower reports %+v, want only the path to the old leader", h)
		}
	})
}

func TestLeader_StaysWhileWritesTakeThreeSeconds(t *testing.T) {
	simulate(t, 3, func(t *testing.T, c *simulatedCluster) {
		c.leader.disk.set(3 * time.Second)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go func() { // keeps a second entry in flight
			for tick(ctx, c.leader.Store) == nil {
			}
		}()
		c.expectSameLeader()
	})
}

func TestLeader_StaysIfAllDisksAreSlow(t *testing.T) {
	for _, latency := range []time.Duration{8 * time.Second, 20 * time.Second} {
		t.Run(latency.String(), func(t *testing.T) {
			simulate(t, 3, func(t *testing.T, c *simulatedCluster) {
				for _, r := range c.all {
					r.disk.set(latency)
				}
				c.expectSameLeader()
			})
		})
	}
}

func TestElection_SucceedsOnSlowDisks(t *testing.T) {
	for _, latencies := range [][2]time.Duration{{200 * time.Millisecond, 200 * time.Millisecond}, {900 * time.Millisecond, 900 * time.Millisecond}, {0, 900 * time.Millisecond}} {
		t.Run(fmt.Sprint(latencies), func(t *testing.T) {
			simulate(t, 3, func(t *testing.T, c *simulatedCluster) {
				for i, r := range c.followers {
					r.disk.set(latencies[i])
				}
				time.Sleep(stallTimeout)
				c.leader.disk.set(forever)
				c.expectSuccessor(2 * time.Minute)
			})
		})
	}
}

func TestLeader_StaysIfTheOthersCannotReplaceIt(t *testing.T) {
	for name, test := range map[string]struct {
		size  int
		fault func(*simulatedCluster)
	}{
		"sole controller": {1, func(*simulatedCluster) {}},
		"two voters":      {2, func(*simulatedCluster) {}},
		"hung follower":   {3, func(c *simulatedCluster) { c.followers[0].disk.set(forever) }},
		"followers apart": {3, func(c *simulatedCluster) {
			c.net.Set(simnet.Conditions{Blocked: map[simnet.Route]bool{{From: c.followers[0].cfg.Name, To: c.followers[1].cfg.Name}: true}})
		}},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, test.size, func(t *testing.T, c *simulatedCluster) {
				test.fault(c)
				c.leader.disk.set(forever)
				time.Sleep(time.Minute)
				if err, _ := c.leader.TransferLeadership("").(*api.Error); err == nil || err.Kind != api.ErrState {
					t.Errorf("transfer: got %v, want a prompt refusal", err)
				}
				c.leader.disk.set(0)
				c.expectSameLeader()
			})
		})
	}
}

func TestLeader_StaysIfOnlyTheFollowersDisksHang(t *testing.T) {
	simulate(t, 3, func(t *testing.T, c *simulatedCluster) {
		for _, r := range c.followers {
			r.disk.set(forever)
		}
		go tick(t.Context(), c.leader.Store)
		time.Sleep(time.Minute)
		if err := c.leader.Verify(t.Context()); err != nil || c.leader.Health().Stall != StallCommit {
			t.Errorf("Verify, which renews leases, returns %v, and the leader reports the stall %q", err, c.leader.Health().Stall)
		}
	})
}

func TestLeader_WaitsLongerBeforeItGivesWayAgain(t *testing.T) {
	simulate(t, 3, func(t *testing.T, c *simulatedCluster) {
		c.leader.disk.set(forever)
		c.expectSuccessor(9 * time.Second)
		c.leader.disk.set(0)
		time.Sleep(15 * time.Second)
		for _, r := range c.followers {
			if r.LeaderTerm() != 0 {
				if err := r.TransferLeadership(c.leader.cfg.Name); err != nil {
					t.Fatal(err)
				}
			}
		}
		time.Sleep(time.Second)
		c.leader.disk.set(forever)
		time.Sleep(9 * time.Second)
		if c.leader.LeaderTerm() == 0 {
			t.Fatal("the leader has given way as quickly as the first time")
		}
		c.expectSuccessor(5 * time.Second)
	})
}
