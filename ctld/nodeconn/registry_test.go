package nodeconn

import (
	"slices"
	"testing"

	"muster/api/pb"
)

// leader notes the reports that it hears.
type leader struct{ heard []uint64 }

func (l *leader) Receive(m *pb.FromNode) { l.heard = append(l.heard, m.Report.GetNumber()) }
func (l *leader) Close()                 {}

// The next leader hears of the reports that the last one did not acknowledge, and of no others.
func TestTheNextLeaderHearsWhatIsNotCommitted(t *testing.T) {
	g := NewRegistry()
	link := g.register(&pb.Hello{Name: "n1"})
	defer link.unregister()
	follow := func() *leader {
		l := &leader{}
		g.SetLeader(func(*pb.Hello, Outbox) Receiver { return l })
		return l
	}
	first := follow()
	for n := range uint64(3) {
		link.receive(&pb.FromNode{Report: &pb.Report{Number: n + 1}})
	}
	g.deliver(&pb.RelayDown{Node: "n1", Message: &pb.ToNode{ReportAcks: []uint64{2}}})
	second := follow()
	if !slices.Equal(first.heard, []uint64{1, 2, 3}) || !slices.Equal(second.heard, []uint64{1, 3}) {
		t.Errorf("the first leader heard of reports %v, the next one of %v; want 1 2 3 and 1 3", first.heard, second.heard)
	}
}

func TestTheNextLeaderHearsWhatADaemonKnows(t *testing.T) {
	g := NewRegistry()
	link := g.register(&pb.Hello{Name: "n1", Version: "v1"})
	defer link.unregister()
	link.receive(&pb.FromNode{Heartbeat: &pb.Heartbeat{Config: 2}})
	var hello *pb.Hello
	g.SetLeader(func(h *pb.Hello, _ Outbox) Receiver {
		hello = h
		return &leader{}
	})
	if hello.GetVersion() != "v1" || hello.GetConfig() != 2 {
		t.Errorf("the node is introduced with %v", hello)
	}
}
