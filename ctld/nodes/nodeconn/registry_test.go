package nodeconn

import (
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"muster/api/pb"
)

// fakeLeader records the numbers of the reports that it receives.
type fakeLeader struct{ reports []uint64 }

func (l *fakeLeader) Receive(m *pb.FromNode) { l.reports = append(l.reports, m.Report.GetNumber()) }
func (l *fakeLeader) Close()                 {}

// A new leader receives exactly the reports that the previous one did not acknowledge.
func TestRegistry_ResendsUnackedReports(t *testing.T) {
	registry := NewRegistry()
	c := registry.register(&pb.Hello{Name: "n1"})
	defer c.unregister()
	elect := func() *fakeLeader {
		l := &fakeLeader{}
		registry.AddLeader(func(*pb.Hello, Outbox) Receiver { return l })
		return l
	}
	first := elect()
	for n := range uint64(3) {
		c.receive(&pb.FromNode{Report: &pb.Report{Number: n + 1}})
	}
	registry.deliver(&pb.RelayReply{Node: "n1", Message: &pb.ToNode{ReportAcks: []uint64{2}}})
	second := elect()
	if !slices.Equal(first.reports, []uint64{1, 2, 3}) || !slices.Equal(second.reports, []uint64{1, 3}) {
		t.Errorf("the first leader got reports %v and the second %v, want [1 2 3] and [1 3]", first.reports, second.reports)
	}
}

// A controller's term and its relay to another leader can overlap in either order.
func TestRegistry_KeepsLiveLeaderWhenAnotherEnds(t *testing.T) {
	for live := range 2 {
		registry := NewRegistry()
		c := registry.register(&pb.Hello{Name: "n1"})
		var leaders [2]fakeLeader
		var remove [2]func()
		for i := range leaders {
			remove[i] = registry.AddLeader(func(*pb.Hello, Outbox) Receiver { return &leaders[i] })
		}
		remove[1-live]()
		c.receive(&pb.FromNode{Report: &pb.Report{Number: 1}})
		remove[live]()
		c.receive(&pb.FromNode{Report: &pb.Report{Number: 2}})
		if !slices.Equal(leaders[live].reports, []uint64{1}) || len(leaders[1-live].reports) > 0 {
			t.Errorf("the leaders got the reports %v, want only leader %d to get report 1", leaders, live)
		}
	}
}

func TestRegistry_ReplaysUpdatedHello(t *testing.T) {
	registry := NewRegistry()
	c := registry.register(&pb.Hello{Name: "n1", BootId: "v1"})
	defer c.unregister()
	c.receive(&pb.FromNode{Heartbeat: &pb.Heartbeat{ConfigSerial: 2}})
	c.receive(&pb.FromNode{Health: []byte("latest")})
	var hello *pb.Hello
	registry.AddLeader(func(h *pb.Hello, _ Outbox) Receiver {
		hello = h
		return &fakeLeader{}
	})
	if hello.GetBootId() != "v1" || hello.GetConfigSerial() != 2 || string(hello.GetHealth()) != "latest" {
		t.Errorf("got hello %v, want the original version, configuration serial 2 and the latest health report", hello)
	}
}

// A stream's last message may still be handled while it ends. This test needs the race detector to see most faults.
func TestRegistry_UnregistersWhileReceiving(t *testing.T) {
	r := NewRegistry()
	c := r.register(&pb.Hello{Name: "n1"})
	received := make(chan struct{})
	go func() {
		defer close(received)
		c.receive(&pb.FromNode{Heartbeat: &pb.Heartbeat{HasRunning: true}})
	}()
	c.unregister()
	<-received
	if len(r.conns) != 0 {
		t.Errorf("the registry still has %v", r.conns)
	}
}

// A new leader registers the node from this copy, so a lost field would change the node's record.
func TestCopyHello(t *testing.T) {
	old := &pb.Hello{Name: "n1", RunsPreflight: true, Running: []*pb.Attempt{{Job: 7}}, Inventory: &pb.Inventory{}, Health: []byte{1}}
	got := copyHello(old)
	if got == old || !proto.Equal(got, old) {
		t.Errorf("copyHello(%v) = %v, want an equal copy", old, got)
	}
}

func TestRegistry_KeepsStreamsOfTwoMachinesApart(t *testing.T) {
	r := NewRegistry()
	original := r.register(&pb.Hello{Name: "n1", BootId: "a"})
	clone := r.register(&pb.Hello{Name: "n1", BootId: "b"})
	r.deliver(&pb.RelayReply{Node: "n1", Machine: MachineOf(clone.hello)})
	if _, err := clone.mailbox.Take(); err == nil {
		t.Error("the stream that the leader has closed is open")
	}
	clone.unregister()
	r.deliver(&pb.RelayReply{Node: "n1", Machine: MachineOf(original.hello), Message: &pb.ToNode{}})
	if list, err := original.mailbox.Take(); len(list) != 1 || err != nil {
		t.Errorf("the other stream got %v, %v", list, err)
	}
}
