// Package pmi answers the processes of an MPI program by the process management
// interface: who they are, how many, and what the others have put where all can read
// it. It speaks version 1.1, the wire protocol of MPICH's "simple" client, and version
// 2.0, that of libpmi2. Each process has a connection of its own, so nobody has to say
// who it is.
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

// Bounds of what a process may say, and what get_maxes answers (PMI2_MAX_KEYLEN,
// PMI2_MAX_VALLEN).
const (
	maxName  = 256
	maxKey   = 64
	maxValue = 1024
)

// Fence is what a node has for the others. All nodes come to a meeting of one name; to
// one that is Alone only this node comes, and all hear at once what it has.
type Fence struct {
	Name   string
	Alone  bool
	Pairs  []Pair
	More   bool   // of what all have brought, there is another part
	Number uint64 // of the answer, from 1
}

// Server is the part of one node in a program.
type Server struct {
	Name      string // of the program and its key space
	Size      int    // processes of the whole program
	Ranks     []int  // those of this node
	Component int    // which one the node's processes are of a program that has several, from 0
	// Meet brings something to a meeting. Met answers it.
	Meet func(Fence)
	// Warn tells the user something; nil: nobody hears it.
	Warn func(string)

	mu      sync.Mutex
	known   map[string]string
	size    int // of known, in bytes
	put     []Pair
	putting int             // bytes of put
	waiting []chan struct{} // at the barrier
	barrier int             // its number
	told    int             // meetings of this node alone
	telling map[string]chan struct{}
	node    map[string]string        // attributes of this node
	awaited map[string]chan struct{} // those that a process waits for
}

// MappingKey is where a process finds which ranks share a node.
const MappingKey = "PMI_process_mapping"

// Mapping writes which node each rank is on, as MPICH reads it: blocks of first
// node, nodes and ranks on each.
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

// Met is the answer to a meeting: what all nodes have brought. The processes that wait
// for it go on. One that this node does not wait for, or any more, only tells it something.
func (s *Server) Met(name string, all []Pair) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	err := s.learn(all)
	if ch := s.telling[name]; ch != nil {
		close(ch)
		delete(s.telling, name)
	}
	if name == s.atBarrier() && len(s.waiting) == len(s.Ranks) {
		for _, ch := range s.waiting {
			close(ch)
		}
		s.waiting = nil
		s.barrier++
	}
	return err
}

// atBarrier is the name of the next barrier.
func (s *Server) atBarrier() string { return "barrier " + strconv.Itoa(s.barrier) }

// tell gives pairs to all nodes. Once the channel is closed this node has them, too, and
// all that others have told before.
func (s *Server) tell(pairs ...Pair) <-chan struct{} {
	_, ch := s.bring("", pairs)
	return ch
}

// bring is tell for a meeting whose name begins so.
func (s *Server) bring(prefix string, pairs []Pair) (name string, heard <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.telling == nil {
		s.telling = map[string]chan struct{}{}
	}
	s.told++
	name, ch := fmt.Sprintf("%sof rank %d, %d", prefix, s.Ranks[0], s.told), make(chan struct{})
	s.telling[name] = ch
	go s.Meet(Fence{Name: name, Alone: true, Pairs: pairs})
	return name, ch
}

// Learn takes in pairs before the program begins. A value that no process could read
// is left out.
func (s *Server) Learn(all ...Pair) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range all {
		if len(p.Value) < maxValue {
			s.learn([]Pair{p})
		}
	}
}

// get is what was put under a key; nil is nothing.
func (s *Server) get(key string) *string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if value, ok := s.known[key]; ok {
		return &value
	}
	return nil
}

// enter is a process at a barrier, with pairs that nobody may see before the others are
// there, too.
func (s *Server) enter(late ...Pair) <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.put = append(s.put, late...)
	ch := make(chan struct{})
	s.waiting = append(s.waiting, ch)
	if len(s.waiting) == len(s.Ranks) {
		go s.Meet(Fence{Name: s.atBarrier(), Pairs: s.put})
		s.put = nil
		s.putting = 0
	}
	return ch
}

// ErrAborted is the error of a process that has called for the end of the program.
var ErrAborted = errors.New("it has called for the end of the program")

// process is the connection of one process.
type process struct {
	s      *Server
	rank   int
	in     *bufio.Reader
	out    io.Writer
	closed <-chan struct{}
	spent  int // bytes that it has put
}

// Serve answers one process until it is done; closed ends what it waits for. The first
// line says which version of the protocol the process speaks.
func (s *Server) Serve(rw io.ReadWriter, rank int, closed <-chan struct{}) error {
	p := &process{s: s, rank: rank, in: bufio.NewReaderSize(rw, 4096), out: rw, closed: closed}
	f, err := p.line()
	if errors.Is(err, io.EOF) {
		return nil // no MPI program at all
	}
	if err == nil && f["cmd"] != "init" {
		err = fmt.Errorf("the first word is %q, want init", f["cmd"])
	}
	if err != nil {
		return fmt.Errorf("rank %d: %w", rank, err)
	}
	if f["pmi_version"] == "2" {
		err = p.speak2()
	} else {
		err = p.speak1()
	}
	if err != nil {
		return fmt.Errorf("rank %d: %w", rank, err)
	}
	return nil
}

// afford tells whether a pair is no longer than it may be, and the process has not put too much.
func (p *process) afford(pair Pair) bool {
	size := pair.bytes()
	if pair.Key == "" || len(pair.Key) > maxKey || len(pair.Value) > maxValue || p.spent+size > maxPut {
		return false
	}
	p.spent += size
	return true
}

// keep puts a pair, which the others see after the next barrier; false if it may not.
func (p *process) keep(pair Pair) bool {
	if !p.afford(pair) {
		return false
	}
	s := p.s
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.putting+pair.bytes() > maxBrought || s.learn([]Pair{pair}) != nil {
		return false
	}
	s.put, s.putting = append(s.put, pair), s.putting+pair.bytes()
	return true
}
