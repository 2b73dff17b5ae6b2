// Package nodeconn holds the streams of the nodes that are connected to a controller, whoever leads.
package nodeconn

import (
	"errors"
	"slices"
	"sync"

	"muster/api/pb"
	"muster/ctld/leader/dispatch"
)

var errReplaced = errors.New("the node has opened a newer stream")

// Receiver is the leader's end of a node's connection.
type Receiver interface {
	Receive(m *pb.FromNode)
	Close() // the node is gone, or another one leads
}

// Attacher connects a node to the leader.
type Attacher func(hello *pb.Hello, out dispatch.Outbox) Receiver

// Registry holds the streams of the nodes that are connected to this controller. A
// change of leader breaks none of them: the gate introduces the nodes to the
// next leader, with what they run and the reports that are not committed yet.
type Registry struct {
	mu     sync.Mutex
	attach Attacher // nil: no leader is known
	links  map[string]*Link
}

// Link is one node's stream.
type Link struct {
	gate  *Registry
	Box   *dispatch.Mailbox // what the node is to be sent
	up    Receiver          // belongs to the gate's lock; nil: no leader
	mu    sync.Mutex
	hello *pb.Hello
	// reports not yet acknowledged, in the order in which they came
	reports []*pb.Report
}

// New makes a gate without nodes and without a leader.
func New() *Registry { return &Registry{links: map[string]*Link{}} }

// Use connects all nodes to another leader, or to none.
func (g *Registry) Use(a Attacher) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.attach = a
	for _, l := range g.links {
		l.connect()
	}
}

// Open takes a node's stream. An older one of the same node ends.
func (g *Registry) Open(hello *pb.Hello) *Link {
	g.mu.Lock()
	defer g.mu.Unlock()
	if old := g.links[hello.Name]; old != nil {
		old.disconnect()
		old.Box.Close(errReplaced)
	}
	l := &Link{gate: g, Box: dispatch.NewMailbox(), hello: hello}
	g.links[hello.Name] = l
	l.connect()
	return l
}

// Deliver hands a message of the leader to its node.
func (g *Registry) Deliver(m *pb.RelayDown) {
	g.mu.Lock()
	l := g.links[m.Node]
	g.mu.Unlock()
	switch {
	case l == nil:
	case m.Message == nil:
		l.Close(errors.New("the leader ended the node's stream"))
	default:
		l.Send(m.Message)
	}
}

// Shut forgets a stream that has ended.
func (l *Link) Shut() {
	g := l.gate
	g.mu.Lock()
	defer g.mu.Unlock()
	l.disconnect()
	if g.links[l.hello.Name] == l {
		delete(g.links, l.hello.Name)
	}
}

// connect introduces the node to the present leader. The gate's lock is held.
func (l *Link) connect() {
	l.disconnect()
	if l.gate.attach == nil {
		return
	}
	l.mu.Lock()
	hello := l.hello
	reports := slices.Clone(l.reports)
	l.mu.Unlock()
	l.up = l.gate.attach(hello, l)
	for _, r := range reports {
		l.up.Receive(&pb.FromNode{Report: r})
	}
}

func (l *Link) disconnect() {
	if l.up != nil {
		l.up.Close()
		l.up = nil
	}
}

// Receive passes a node's message on and remembers what the next leader needs.
func (l *Link) Receive(m *pb.FromNode) {
	l.mu.Lock()
	if m.Report != nil && len(l.reports) < maxKept {
		l.reports = append(l.reports, m.Report)
	}
	if h := m.Heartbeat; h != nil && (h.HasRunning || h.Config != l.hello.Config) {
		running := l.hello.Running
		if h.HasRunning {
			running = h.Running
		}
		again := &pb.Hello{
			Name: l.hello.Name, BootId: l.hello.BootId, JournalId: l.hello.JournalId, BootTimeMs: l.hello.BootTimeMs,
			StartedMs: l.hello.StartedMs, Addresses: l.hello.Addresses, Port: l.hello.Port, HostName: l.hello.HostName,
			Os: l.hello.Os, Arch: l.hello.Arch, Version: l.hello.Version, Found: l.hello.Found, Running: running,
			Problem: l.hello.Problem, Config: h.Config, Stream: l.hello.Stream,
		}
		l.hello = again
	}
	l.mu.Unlock()
	l.gate.mu.Lock()
	up := l.up
	l.gate.mu.Unlock()
	if up != nil {
		up.Receive(m)
	}
}

// maxKept bounds the reports kept for the next leader: far more than jobs run on a node. The
// node has them all.
const maxKept = 16_384

// Send implements dispatch.Outbox.
func (l *Link) Send(m *pb.ToNode) {
	if len(m.ReportAcks) > 0 {
		l.mu.Lock()
		for _, n := range m.ReportAcks {
			if i := slices.IndexFunc(l.reports, func(r *pb.Report) bool { return r.Number == n }); i >= 0 {
				l.reports = slices.Delete(l.reports, i, i+1)
			}
		}
		l.mu.Unlock()
	}
	l.Box.Send(m)
}

// Close implements dispatch.Outbox.
func (l *Link) Close(err error) { l.Box.Close(err) }
