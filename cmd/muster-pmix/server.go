//go:build pmix

package main

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"

	"muster/api"
	"muster/internal/resend"
)

// server serves one program on one node. It turns the library's callbacks into fences between the
// nodes.
type server struct {
	api.PMIxStart
	nodeOf map[uint32]int // rank to node index

	conn resend.Conn // connection to noded

	mu       sync.Mutex            // guards the fields below
	fences   map[string]int        // fences started, per set of processes
	requests int                   // counter for unique request names
	waiting  map[string]resultFunc // by fence name
	parts    map[string][]string   // partial results of multi-message fences
	names    nameService
}

// maxFenceBytes is the most that a node may contribute to a fence. It must fit in one message.
const maxFenceBytes = api.MaxFrame / 2

// resultFunc receives the values gathered by a fence, in no particular order. ok is false if the
// exchange failed.
type resultFunc func(values []string, ok bool)

func newServer(start *api.PMIxStart) *server {
	s := &server{
		PMIxStart: *start,
		nodeOf:    map[uint32]int{},
		fences:    map[string]int{},
		waiting:   map[string]resultFunc{},
		parts:     map[string][]string{},
		names:     nameService{known: map[string]published{}},
	}
	for i, n := range s.World.Nodes {
		for _, rank := range n.Ranks {
			s.nodeOf[rank] = i
		}
	}
	return s
}

// namespace returns the program's PMIx namespace. It includes a secret, which is the only
// protection against other users on the node: they can reach the library's port and claim any
// identity.
func (s *server) namespace() string { return s.World.Name + "." + s.World.Secret }

// ranks returns the ranks on this node.
func (s *server) ranks() []uint32 { return s.World.Nodes[s.NodeIndex].Ranks }

// send passes a fence contribution to noded.
func (s *server) send(m api.Fence) { s.conn.Send(m.Name, encodeMessage(m)) }

// encodeMessage returns a function that encodes m with the current acknowledgment number.
func encodeMessage(m api.Fence) func(acked uint64) []byte {
	return func(acked uint64) []byte {
		m.Ack = acked
		b, err := api.AppendMessage(nil, api.FrameChunk, &m)
		if err != nil { // cannot happen: the size is bounded by maxFenceBytes
			fmt.Fprintln(os.Stderr, "muster-pmix:", err)
		}
		return b
	}
}

// contribute sends value to a fence of the given number of nodes, and registers then for the
// result. It does not block, because it runs on the library's thread.
func (s *server) contribute(name string, nodes int, recipients []uint32, value string, then resultFunc) {
	if len(value) > maxFenceBytes {
		fmt.Fprintf(os.Stderr, "muster-pmix: processes on node %s published %d bytes of PMIx data, more than the limit of %d\n", s.World.Nodes[s.NodeIndex].Name, len(value), maxFenceBytes)
		value = "" // readers then fail to find the data instead of hanging
	}
	if then != nil {
		s.mu.Lock()
		s.waiting[name] = then
		s.mu.Unlock()
	}
	go s.send(api.Fence{Name: name, Nodes: uint32(nodes), Recipients: recipients, Pairs: []string{"", value}})
}

// fence exchanges this node's data with the nodes of the given ranks, or with all nodes if ranks
// is empty.
func (s *server) fence(ranks []uint32, data string, then resultFunc) {
	var members []uint32
	for _, rank := range ranks {
		members = append(members, uint32(s.nodeOf[rank]))
	}
	slices.Sort(members)
	members = slices.Compact(members)
	count := cmp.Or(len(members), len(s.World.Nodes))
	if count == len(s.World.Nodes) {
		members = nil
	}
	ranks = slices.Clone(ranks)
	slices.Sort(ranks)
	set := fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, ranks)))
	s.mu.Lock()
	s.fences[set]++
	name := fmt.Sprintf("fence %s %d", set, s.fences[set])
	s.mu.Unlock()
	s.contribute(name, count, members, data, then)
}

// fetchRemoteData requests the data of one process from its node.
func (s *server) fetchRemoteData(rank uint32, then resultFunc) {
	node, ok := s.nodeOf[rank]
	if !ok {
		then(nil, false)
		return
	}
	s.mu.Lock()
	s.requests++
	requestID := fmt.Sprintf("%d.%d", s.NodeIndex, s.requests)
	s.waiting["got "+requestID] = then
	s.mu.Unlock()
	s.contribute(fmt.Sprintf("get %d %s", rank, requestID), 1, []uint32{uint32(node)}, "", nil)
}

// handleFenceResult deduplicates, processes and acknowledges a message from noded.
func (s *server) handleFenceResult(m *api.Fence) {
	name := m.Name
	if m.More {
		name = ""
	}
	isNew := s.conn.Accept(m.Seq, name)
	s.conn.Acknowledge(encodeMessage(api.Fence{}))
	if isNew {
		s.dispatch(m)
	}
}

func (s *server) dispatch(m *api.Fence) {
	s.applyNameUpdate(m)
	var rank, asker uint32
	var request int
	if _, err := fmt.Sscanf(m.Name, "get %d %d.%d", &rank, &asker, &request); err == nil {
		if node, ok := s.nodeOf[rank]; ok && node == int(s.NodeIndex) {
			s.requestLocalData(rank, func(values []string, ok bool) {
				s.contribute(fmt.Sprintf("got %d.%d", asker, request), 1, []uint32{asker}, strings.Join(values, ""), nil)
			})
		}
		return
	}
	s.mu.Lock()
	then := s.waiting[m.Name]
	if then == nil {
		s.mu.Unlock()
		return
	}
	values := s.parts[m.Name]
	for i := 1; i < len(m.Pairs); i += 2 {
		values = append(values, m.Pairs[i])
	}
	if m.More {
		s.parts[m.Name] = values
		s.mu.Unlock()
		return
	}
	delete(s.parts, m.Name)
	delete(s.waiting, m.Name)
	s.mu.Unlock()
	then(values, true)
}
