package nodeconn

import (
	"errors"
	"hash/crc64"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/reflect/protoreflect"

	"muster/api/pb"
)

// maxUnackedReports bounds the reports buffered per node for the next leader. It
// is far above the number of jobs on a node, and the node keeps its own copies.
const maxUnackedReports = 16_384

var (
	errReplaced        = errors.New("the node has opened a newer stream")
	errNoLeader        = errors.New("the controller has lost contact with the leader")
	errTooManyMachines = errors.New("too many machines have this node's certificate")
	errClosedByLeader  = errors.New("the leader closed the node's stream")
)

// maxMachines bounds the streams of one node, each from another machine. The leader soon closes all but one.
const maxMachines = 8

// MachineOf returns a number that tells apart the machines that claim to be one node. A reboot makes a new machine.
func MachineOf(h *pb.Hello) uint64 {
	return crc64.Checksum([]byte(h.BootId+h.JournalId), crc64.MakeTable(crc64.ECMA))
}

// streamID identifies a stream on its controller.
type streamID struct {
	node    string
	machine uint64 // see MachineOf
}

func streamOf(h *pb.Hello) streamID { return streamID{h.Name, MachineOf(h)} }

// Receiver is the leader's end of a node's connection.
type Receiver interface {
	// Receive handles one message from the node.
	Receive(m *pb.FromNode)
	// Close is called when the node disconnects or the leader changes.
	Close()
}

// AttachFunc connects a node to the leader. The leader sends its messages for the
// node to out.
type AttachFunc func(hello *pb.Hello, out Outbox) Receiver

// Registry tracks the nodes connected to this controller. A leader change breaks
// none of their streams: the registry replays each node's hello and unacknowledged
// reports to the new leader. It is safe for concurrent use.
type Registry struct {
	mu      sync.Mutex
	leaders []*AttachFunc               // the nodes are attached to the last
	conns   map[string]map[uint64]*conn // by node name and machine
}

// NewRegistry returns a registry with no nodes and no leader.
func NewRegistry() *Registry { return &Registry{conns: map[string]map[uint64]*conn{}} }

// AddLeader detaches all nodes from the current leader and attaches them with attach, until remove is called. They
// then return to the latest leader that has not been removed, if any. A controller's own term and its relay to another
// leader end and begin concurrently, so the one that ends may add or remove itself after the one that begins.
func (r *Registry) AddLeader(attach AttachFunc) (remove func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.leaders = append(r.leaders, &attach)
	r.attachAllLocked()
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		i := slices.Index(r.leaders, &attach)
		r.leaders = slices.Delete(r.leaders, i, i+1)
		if i == len(r.leaders) {
			r.attachAllLocked()
		}
	}
}

func (r *Registry) attachAllLocked() {
	for c := range r.allLocked {
		c.mu.Lock()
		c.hello = copyHello(c.hello)
		c.hello.Replayed = true
		c.hello.SilentMs = time.Since(c.heardAt).Milliseconds()
		c.mu.Unlock()
		c.attachLocked()
	}
}

// allLocked yields all streams. The caller must hold r.mu.
func (r *Registry) allLocked(yield func(*conn) bool) {
	for _, machines := range r.conns {
		for _, c := range machines {
			if !yield(c) {
				return
			}
		}
	}
}

// Disconnect closes the streams of all nodes, so that they try another controller.
func (r *Registry) Disconnect() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for c := range r.allLocked {
		c.mailbox.Close(errNoLeader)
	}
}

// register adds a node's stream and closes any older stream of the same machine. Which of several machines is the node
// is for the leader to decide.
func (r *Registry) register(hello *pb.Hello) *conn {
	r.mu.Lock()
	defer r.mu.Unlock()
	c := &conn{id: streamOf(hello), registry: r, mailbox: NewMailbox(), hello: hello, heardAt: time.Now()}
	machines := r.conns[hello.Name]
	switch old := machines[c.id.machine]; {
	case old != nil:
		old.detachLocked()
		old.mailbox.Close(errReplaced)
	case len(machines) >= maxMachines:
		c.mailbox.Close(errTooManyMachines)
		return c
	case machines == nil:
		machines = map[uint64]*conn{}
		r.conns[hello.Name] = machines
	}
	machines[c.id.machine] = c
	c.attachLocked()
	return c
}

// deliver passes a relayed message from the leader to its node, if still connected.
func (r *Registry) deliver(m *pb.RelayReply) {
	r.mu.Lock()
	c := r.conns[m.Node][m.Machine]
	r.mu.Unlock()
	switch {
	case c == nil:
	case m.Message == nil:
		c.Close(errClosedByLeader)
	default:
		c.Send(m.Message)
	}
}

// conn is one node's stream.
type conn struct {
	id       streamID
	registry *Registry
	mailbox  *Mailbox // messages to the node
	leader   Receiver // guarded by registry.mu; nil while there is no leader

	mu      sync.Mutex
	hello   *pb.Hello    // kept up to date from heartbeats and health reports
	heardAt time.Time    // of the node's last message
	reports []*pb.Report // not yet acknowledged, in arrival order
}

// unregister removes a stream that has ended.
func (c *conn) unregister() {
	r := c.registry
	r.mu.Lock()
	defer r.mu.Unlock()
	c.detachLocked()
	machines := r.conns[c.id.node]
	if machines[c.id.machine] == c {
		delete(machines, c.id.machine)
	}
	if len(machines) == 0 {
		delete(r.conns, c.id.node)
	}
}

// attachLocked introduces the node to the current leader and resends its
// unacknowledged reports. The caller must hold registry.mu.
func (c *conn) attachLocked() {
	c.detachLocked()
	leaders := c.registry.leaders
	if len(leaders) == 0 {
		return
	}
	attach := *leaders[len(leaders)-1]
	c.mu.Lock()
	hello := c.hello
	reports := slices.Clone(c.reports)
	c.mu.Unlock()
	c.leader = attach(hello, c)
	for _, r := range reports {
		c.leader.Receive(&pb.FromNode{Report: r})
	}
}

func (c *conn) detachLocked() {
	if c.leader != nil {
		c.leader.Close()
		c.leader = nil
	}
}

// receive passes a node's message to the leader, after recording the parts that
// the next leader would need.
func (c *conn) receive(m *pb.FromNode) {
	if m.Heartbeat.GetPing() {
		c.mailbox.Send(new(pb.ToNode))
	}
	c.mu.Lock()
	c.heardAt = time.Now()
	if m.Report != nil && len(c.reports) < maxUnackedReports {
		c.reports = append(c.reports, m.Report)
	}
	if h := m.Heartbeat; h != nil && (h.HasRunning || h.ConfigSerial != c.hello.ConfigSerial) {
		c.hello = copyHello(c.hello)
		c.hello.ConfigSerial = h.ConfigSerial
		if h.HasRunning {
			c.hello.Running = h.Running
		}
	}
	if len(m.Health) > 0 {
		c.hello = copyHello(c.hello)
		c.hello.Health = m.Health
	}
	c.mu.Unlock()

	c.registry.mu.Lock()
	leader := c.leader
	c.registry.mu.Unlock()
	if leader != nil {
		leader.Receive(m)
	}
}

// copyHello returns a shallow copy of old, which the leader may still be reading.
func copyHello(old *pb.Hello) *pb.Hello {
	hello := &pb.Hello{}
	old.ProtoReflect().Range(func(field protoreflect.FieldDescriptor, value protoreflect.Value) bool {
		hello.ProtoReflect().Set(field, value)
		return true
	})
	return hello
}

// Send implements Outbox. It also drops the buffered reports that m acknowledges.
func (c *conn) Send(m *pb.ToNode) {
	if len(m.ReportAcks) > 0 {
		c.mu.Lock()
		for _, n := range m.ReportAcks {
			if i := slices.IndexFunc(c.reports, func(r *pb.Report) bool { return r.Number == n }); i >= 0 {
				c.reports = slices.Delete(c.reports, i, i+1)
			}
		}
		c.mu.Unlock()
	}
	c.mailbox.Send(m)
}

// Close implements Outbox.
func (c *conn) Close(err error) { c.mailbox.Close(err) }
