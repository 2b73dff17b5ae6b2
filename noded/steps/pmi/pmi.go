// Package pmi implements the server side of the Process Management Interface, through which MPI
// processes learn their rank and size and exchange key-value pairs. It speaks PMI 1.1 (the wire
// protocol of MPICH's "simple" client) and PMI 2.0 (libpmi2). Each process has its own connection,
// which identifies it.
//
// A Server handles the processes of one program on one node and exchanges data with the other
// nodes through Fence messages. Host runs a Server in a separate process that survives restarts of
// noded.
package pmi

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"sync"
)

// Length limits for requests, also reported by get_maxes (PMI2_MAX_KEYLEN, PMI2_MAX_VALLEN).
const (
	maxName  = 256
	maxKey   = 64
	maxValue = 1024
)

// Fence is one node's contribution to a collective exchange, or the gathered result. A fence
// completes when all nodes have contributed under the same name. A Broadcast fence has a single
// contributor and is delivered to all nodes at once.
type Fence struct {
	Name      string `wire:"1"`
	Broadcast bool   `wire:"2"`
	Pairs     []Pair `wire:"3"`
	More      bool   `wire:"4"` // further parts of the result follow
	Number    uint64 `wire:"5"` // sequence number of the result, starting at 1
}

// Server serves the processes of one MPI program on one node.
type Server struct {
	Name      string // name of the program and its key-value space
	Size      int    // number of processes in the whole program
	Ranks     []int  // ranks on this node
	Component int    // zero-based heterogeneous component of this node's processes
	// SendFence sends this node's contribution to a fence. The result is delivered through
	// CompleteFence.
	SendFence func(Fence)
	// Warn shows a message to the user. It may be nil.
	Warn func(string)
	// ReportClient is called before a process gets the answer to its init or finalize request. It may be nil.
	ReportClient func(Client)

	mu               sync.Mutex
	kvs              map[string]string
	kvsBytes         int // bytes in kvs
	pendingPuts      []Pair
	pendingBytes     int             // bytes in pendingPuts
	barrierWaiters   []chan struct{} // processes waiting at the barrier
	barrier          int             // number of the current barrier
	broadcasts       int             // broadcasts sent so far
	broadcastWaiters map[string]chan struct{}
	nodeAttrs        map[string]string        // node attributes
	attrWaiters      map[string]chan struct{} // node attributes that processes are waiting for
}

// MappingKey is the key under which processes find the mapping of ranks to nodes.
const MappingKey = "PMI_process_mapping"

// Mapping formats the node of each rank as MPICH expects it: blocks of (first node, node count,
// ranks per node).
func Mapping(nodeOf []int) string {
	type block struct{ node, nodes, ranks int }
	var blocks []block
	for i := 0; i < len(nodeOf); {
		k := i
		for k < len(nodeOf) && nodeOf[k] == nodeOf[i] {
			k++
		}
		one := block{nodeOf[i], 1, k - i}
		if n := len(blocks); n > 0 && blocks[n-1].ranks == one.ranks && blocks[n-1].node+blocks[n-1].nodes == one.node {
			blocks[n-1].nodes++
		} else {
			blocks = append(blocks, one)
		}
		i = k
	}
	var b strings.Builder
	b.WriteString("(vector")
	for _, x := range blocks {
		fmt.Fprintf(&b, ",(%d,%d,%d)", x.node, x.nodes, x.ranks)
	}
	b.WriteString(")")
	return b.String()
}

// CompleteFence stores the pairs gathered by a fence and releases the processes that wait for it.
// If none does, it only stores the pairs.
func (s *Server) CompleteFence(name string, pairs []Pair) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	err := s.storeLocked(pairs)
	if ch := s.broadcastWaiters[name]; ch != nil {
		close(ch)
		delete(s.broadcastWaiters, name)
	}
	if name == s.barrierName() && len(s.barrierWaiters) == len(s.Ranks) {
		for _, ch := range s.barrierWaiters {
			close(ch)
		}
		s.barrierWaiters = nil
		s.barrier++
	}
	return err
}

// barrierName returns the fence name of the current barrier.
func (s *Server) barrierName() string { return "barrier " + strconv.Itoa(s.barrier) }

// broadcast sends pairs to all nodes. Once the returned channel is closed, this node has stored
// them and all earlier broadcasts of other nodes.
func (s *Server) broadcast(pairs ...Pair) <-chan struct{} {
	_, ch := s.broadcastNamed("", pairs)
	return ch
}

// broadcastNamed is broadcast with a prefix for the fence name, which it returns.
func (s *Server) broadcastNamed(prefix string, pairs []Pair) (name string, done <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.broadcastWaiters == nil {
		s.broadcastWaiters = map[string]chan struct{}{}
	}
	s.broadcasts++
	name = fmt.Sprintf("%sof rank %d, %d", prefix, s.Ranks[0], s.broadcasts)
	ch := make(chan struct{})
	s.broadcastWaiters[name] = ch
	go s.SendFence(Fence{Name: name, Broadcast: true, Pairs: pairs})
	return name, ch
}

// Preload stores pairs before the program starts. It skips values that are too long for a process
// to read.
func (s *Server) Preload(pairs ...Pair) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range pairs {
		if len(p.Value) < maxValue {
			s.storeLocked([]Pair{p})
		}
	}
}

// get returns the value for key, or nil if it is absent.
func (s *Server) get(key string) *string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if value, ok := s.kvs[key]; ok {
		return &value
	}
	return nil
}

// enterBarrier registers a process at the barrier and returns a channel that is closed when the
// barrier completes. The extra pairs become visible only then.
func (s *Server) enterBarrier(extra ...Pair) <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pendingPuts = append(s.pendingPuts, extra...)
	ch := make(chan struct{})
	s.barrierWaiters = append(s.barrierWaiters, ch)
	if len(s.barrierWaiters) == len(s.Ranks) {
		go s.SendFence(Fence{Name: s.barrierName(), Pairs: s.pendingPuts})
		s.pendingPuts = nil
		s.pendingBytes = 0
	}
	return ch
}

// ErrAborted is returned by Serve when a process asks to abort the program.
var ErrAborted = errors.New("process aborted the MPI program")

// process is the connection of one MPI process.
type process struct {
	server    *Server
	rank      int
	in        *bufio.Reader
	out       io.Writer
	closed    <-chan struct{}
	usedBytes int // bytes stored by this process so far
}

// Serve handles one process until it finalizes or disconnects. Closing closed cancels any wait.
// The process's first line selects the protocol version.
func (s *Server) Serve(rw io.ReadWriter, rank int, closed <-chan struct{}) error {
	p := &process{server: s, rank: rank, in: bufio.NewReaderSize(rw, 4096), out: rw, closed: closed}
	f, err := p.readFields()
	if errors.Is(err, io.EOF) {
		return nil // not an MPI program
	}
	if err == nil && f["cmd"] != "init" {
		err = fmt.Errorf("first command is %q, want init", f["cmd"])
	}
	if err != nil {
		return fmt.Errorf("rank %d: %w", rank, err)
	}
	p.report(false)
	if f["pmi_version"] == "2" {
		err = p.serveV2()
	} else {
		err = p.serveV1()
	}
	if err != nil {
		return fmt.Errorf("rank %d: %w", rank, err)
	}
	return nil
}

func (p *process) report(finalized bool) {
	if p.server.ReportClient != nil {
		p.server.ReportClient(Client{Rank: uint32(p.rank), Finalized: finalized})
	}
}

// chargeQuota charges pair to the process's quota. It returns false if the pair is too long or the
// quota is exhausted.
func (p *process) chargeQuota(pair Pair) bool {
	size := pair.size()
	wellFormed := pair.Key != "" && len(pair.Key) <= maxKey && len(pair.Value) <= maxValue
	if !wellFormed || p.usedBytes+size > maxProcessBytes {
		return false
	}
	p.usedBytes += size
	return true
}

// put stores a pair, which other nodes see after the next barrier. It returns false if a limit is
// exceeded.
func (p *process) put(pair Pair) bool {
	if !p.chargeQuota(pair) {
		return false
	}
	s := p.server
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.pendingBytes+pair.size() > maxFenceBytes || s.storeLocked([]Pair{pair}) != nil {
		return false
	}
	s.pendingPuts = append(s.pendingPuts, pair)
	s.pendingBytes += pair.size()
	return true
}
