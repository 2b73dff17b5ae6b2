package store

import (
	"context"
	"maps"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"muster/internal/clock"
)

// Controllers probe each other over Raft's transport, because that is the path on which commits depend. A probe has the
// shape of a heartbeat, so the receiver answers it without Raft's main loop, and Raft never sees it. The answer's LastLog
// holds the receiver's fitness.
//
// A path that drops large packets passes all of Raft's heartbeats. Each controller therefore also sends padded probes,
// on a connection of their own, which such a path blocks for good.
const (
	probeInterval = time.Second
	// probeID replaces the sender's ID. It is not a valid name of a controller.
	probeID = "(probe)"
	// probePadding exceeds a jumbo frame.
	probePadding = 9216
	// paddedProbeTimeout leaves time for a second try, on a new connection, within stallTimeout.
	paddedProbeTimeout = stallTimeout / 2
)

// fitness is a controller's answer to whether the cluster could do without the one that asks.
type fitness uint64

const (
	unfit     fitness = iota
	fitAlone          // it could vote and follow a leader
	fitQuorum         // so could a quorum that it reaches, itself included, without the one that asks
)

// peerContact is the result of the probes of another controller.
type peerContact struct {
	answered       time.Time // the last probe; at first, when probing began
	answeredPadded time.Time // likewise
	fitness        fitness   // the last answer
}

// prober probes the other members. It is safe for concurrent use.
type prober struct {
	self          string
	plain, padded *raft.NetworkTransport

	mu    sync.Mutex
	peers map[string]peerContact // by name
}

func newProber(s *Store, log raftLogger) *prober {
	padded := raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream: dialOnlyLayer{s.cfg.Stream, make(chan struct{})}, MaxPool: 1, Timeout: paddedProbeTimeout, Logger: log,
		ServerAddressProvider: addressProvider{s}, MsgpackUseNewTimeFormat: true,
	})
	return &prober{self: s.cfg.Name, plain: s.trans, padded: padded, peers: map[string]peerContact{}}
}

// run probes the current members until ctx is done. Probes that are under way then end with their timeout.
func (p *prober) run(ctx context.Context, members func() []Member) {
	defer p.padded.Close()
	defer p.padded.CloseStreams()
	stops := map[string]context.CancelFunc{}
	for range clock.Every(ctx, probeInterval) {
		current := members()
		p.mu.Lock()
		for _, m := range current {
			if m.Name != p.self && stops[m.Name] == nil {
				p.peers[m.Name] = peerContact{answered: time.Now(), answeredPadded: time.Now()}
				stops[m.Name] = p.start(ctx, m)
			}
		}
		for name, stop := range stops {
			if memberIndex(current, name) < 0 {
				stop()
				delete(stops, name)
				delete(p.peers, name)
			}
		}
		p.mu.Unlock()
	}
}

func (p *prober) start(ctx context.Context, m Member) (stop context.CancelFunc) {
	ctx, stop = context.WithCancel(ctx)
	go p.repeat(ctx, m, p.plain, nil)
	go p.repeat(ctx, m, p.padded, make([]byte, probePadding))
	return stop
}

func (p *prober) repeat(ctx context.Context, m Member, trans raft.Transport, padding []byte) {
	//lint:ignore SA1019 No other field can carry the padding of a request that Raft takes for a heartbeat.
	request := &raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{ID: []byte(probeID), Addr: []byte(p.self)}, Term: 1, Leader: padding}
	for range clock.Every(ctx, probeInterval) {
		var response raft.AppendEntriesResponse
		if trans.AppendEntries(raft.ServerID(m.Name), raft.ServerAddress(m.Address), request, &response) == nil {
			p.record(m.Name, padding != nil, fitness(response.LastLog))
		}
	}
}

func (p *prober) record(name string, isPadded bool, answer fitness) {
	p.mu.Lock()
	defer p.mu.Unlock()
	contact, isMember := p.peers[name]
	if !isMember {
		return
	}
	now := time.Now()
	if isPadded || now.Sub(contact.answered) > contactTimeout { // after a silence, padded probes get time to resume too
		contact.answeredPadded = now
	}
	contact.answered = now
	contact.fitness = answer
	p.peers[name] = contact
}

func (p *prober) contacts() map[string]peerContact {
	p.mu.Lock()
	defer p.mu.Unlock()
	return maps.Clone(p.peers)
}

// answerProbe responds to rpc if it is a probe, and reports whether it is one.
func answerProbe(rpc raft.RPC, fitnessWithout func(sender string) fitness) bool {
	request, ok := rpc.Command.(*raft.AppendEntriesRequest)
	if !ok || string(request.ID) != probeID {
		return false
	}
	//lint:ignore SA1019 The field carries the padding; see prober.repeat.
	padding := raft.RPCHeader{Addr: request.Leader}
	rpc.Respond(&raft.AppendEntriesResponse{RPCHeader: padding, LastLog: uint64(fitnessWithout(string(request.Addr)))}, nil)
	return true
}

// dialOnlyLayer dials with another transport's stream layer, and leaves the incoming connections to that transport.
type dialOnlyLayer struct {
	raft.StreamLayer
	closed chan struct{}
}

// Accept implements raft.StreamLayer. It blocks until the layer is closed.
func (l dialOnlyLayer) Accept() (net.Conn, error) {
	<-l.closed
	return nil, net.ErrClosed
}

// Close implements raft.StreamLayer.
func (l dialOnlyLayer) Close() error {
	close(l.closed)
	return nil
}
