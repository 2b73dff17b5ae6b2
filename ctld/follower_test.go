package ctld

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"muster/api/identity"
	"muster/api/pb"
	"muster/ctld/service"
	"muster/internal/clock"
	"muster/test/framework/ports"
)

// skippingClock is the system clock, plus the time that a test has skipped.
type skippingClock struct {
	clock.System
	skipped atomic.Int64
}

func (c *skippingClock) Now() time.Time { return time.Now().Add(time.Duration(c.skipped.Load())) }

// A node that stayed with a controller that has no leader would be set down, although the cluster works.
func TestFollower_ReleasesNodesWithoutLeader(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	for _, name := range tc.names {
		tc.clocks[name] = new(skippingClock)
	}
	tc.start(tc.names...)
	leader, followers := tc.waitLeader()
	removed := followers[0].cfg.Name
	node := tc.connectNode("n1", removed)
	node.await(func(*pb.ToNode) bool { return true })
	if err := leader.ChangeMember(t.Context(), service.MemberChange{Op: service.RemoveMember, Name: removed, Force: true}); err != nil {
		t.Fatal(err)
	}
	tc.waitFor(removed+" has no leader", func() bool { return followers[0].store.Leader() == "" })
	tc.clocks[removed].(*skippingClock).skipped.Add(int64(maxStaleness))
	tc.waitFor("the node's stream is closed", func() bool { return node.streamErr() != nil })
}

// A controller that rejoins with an empty disk may have a cluster file that is older than the leader.
func TestFollower_FollowsLeaderThatItsFileLacks(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 1)
	tc.start("c1")
	leader, _ := tc.waitLeader()
	port := ports.Reserve(t)
	tc.names = append(tc.names, "c2")
	tc.issue(identity.Controller, "c2")
	cfg := tc.config("c2")
	cfg.Bootstrap = false
	cfg.Join = true
	cfg.File = filepath.Join(tc.dir, "old.toml")
	text := fmt.Sprintf("name = \"test\"\n[[controller]]\nname = \"c2\"\naddresses = [\"127.0.0.1\"]\nbind = \"127.0.0.1\"\nport = %d\n", port)
	if err := os.WriteFile(cfg.File, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	c2, listener, err := open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	tc.run(c2, listener)
	add := service.MemberChange{Op: service.AddMember, Name: "c2", Address: net.JoinHostPort("127.0.0.1", strconv.Itoa(port))}
	if err := leader.ChangeMember(t.Context(), add); err != nil {
		t.Fatal(err)
	}
	tc.waitFor("c2 follows c1", c2.isCaughtUp)
}
