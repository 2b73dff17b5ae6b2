package ctld

import (
	"errors"
	"testing"

	"muster/api/identity"
	"muster/api/pb"
)

// A leader goes on hearing of the nodes behind a follower while that follower takes
// nothing of what it has to say: else two full streams would wait for each other.
func TestALeaderHearsWhoDoesNotListen(t *testing.T) {
	cs := newControllers(t, 3)
	cs.start(cs.names...)
	leader, followers := cs.leader()
	stream, err := cs.client(identity.Controller, followers[0].cfg.Name, leader.cfg.Name).Relay(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	say := func(m *pb.FromNode) error { return stream.Send(&pb.RelayUp{Node: "n1", Message: m}) }
	err = say(&pb.FromNode{Hello: &pb.Hello{Name: "n1", BootId: "boot", JournalId: "journal", StartedMs: 1,
		Found: &pb.Inventory{Boards: 1, Sockets: 1, CoresPerSocket: 8, ThreadsPerCore: 1, Cpus: 8, MemoryMb: 1000}}})
	if err != nil {
		t.Fatal(err)
	}
	cs.wait("n1 is registered", func() bool { return leader.Snapshot().NodeNamed("n1").BootID != "" })
	strays := make([]*pb.Attempt, 1000) // each is answered
	for i := range strays {
		strays[i] = &pb.Attempt{Job: uint32(i + 1), Attempt: 1}
	}
	said := make(chan error, 1)
	go func() { // ends with the stream
		var err error
		for range 100 { // far more than the windows of a stream
			err = errors.Join(err, say(&pb.FromNode{Heartbeat: &pb.Heartbeat{HasRunning: true, Running: strays}}))
		}
		said <- err
	}()
	cs.wait("the leader has taken all", func() bool {
		select {
		case err := <-said:
			if err != nil {
				t.Fatal(err)
			}
			return true
		default:
			return false
		}
	})
}
