package ctld

import (
	"errors"
	"testing"

	"muster/api/identity"
	"muster/api/pb"
)

// The leader keeps reading a relay stream even if the follower reads nothing. Otherwise two full
// streams would deadlock.
func TestRelay_LeaderReadsWhileSendBlocked(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.start(tc.names...)
	leader, followers := tc.waitLeader()
	stream, err := tc.client(identity.Controller, followers[0].cfg.Name, leader.cfg.Name).Relay(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	send := func(m *pb.FromNode) error { return stream.Send(&pb.RelayRequest{Node: "n1", Message: m}) }
	err = send(&pb.FromNode{Hello: &pb.Hello{Name: "n1", BootId: "boot", JournalId: "journal", StartedMs: 1,
		Inventory: &pb.Inventory{Boards: 1, Sockets: 1, CoresPerSocket: 8, ThreadsPerCore: 1, Cpus: 8, MemoryMb: 1000}}})
	if err != nil {
		t.Fatal(err)
	}
	tc.waitFor("n1 is registered", func() bool { return leader.Snapshot().NodeByName("n1").BootID != "" })
	strays := make([]*pb.Attempt, 1000) // the leader responds to each
	for i := range strays {
		strays[i] = &pb.Attempt{Job: uint32(i + 1), Attempt: 1}
	}
	sent := make(chan error, 1)
	go func() { // exits when the stream ends
		var err error
		for range 100 { // far more than the stream's flow control windows
			err = errors.Join(err, send(&pb.FromNode{Heartbeat: &pb.Heartbeat{HasRunning: true, Running: strays}}))
		}
		sent <- err
	}()
	tc.waitFor("the leader has read all messages", func() bool {
		select {
		case err := <-sent:
			if err != nil {
				t.Fatal(err)
			}
			return true
		default:
			return false
		}
	})
}
