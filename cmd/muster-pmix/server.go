//go:build pmix

package main

import (
	"crypto/sha256"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"

	"muster/api"
	"muster/internal/resend"
)

// server is the part of one node in a program: it turns what the library asks into
// meetings of the nodes.
type server struct {
	api.PMIxStart
	nodeOf map[uint32]int // by rank

	line resend.Conn // to the daemon

	mu      sync.Mutex          // of what follows
	fences  map[string]int      // how many each set of processes has begun
	asked   int                 // for processes of other nodes
	waiting map[string]answerer // by the name of the meeting
	parts   map[string][]string // of meetings that come in several messages
	names   names
}

// maxBrought is how much a node may bring to a meeting, in bytes: it goes in one message.
const maxBrought = api.MaxFrame / 2

// answerer takes what was brought to a meeting: values alone, in no order; ok is false if
// it can't take place.
type answerer func(values []string, ok bool)

func newServer(start *api.PMIxStart) *server {
	s := &server{PMIxStart: *start, nodeOf: map[uint32]int{}, fences: map[string]int{}, waiting: map[string]answerer{}, parts: map[string][]string{},
		names: names{known: map[string]published{}}}
	for i, n := range s.World.Nodes {
		for _, rank := range n.Ranks {
			s.nodeOf[rank] = i
		}
	}
	return s
}

// space is the library's name of the program. Who wants to join it has to know it: that is all
// that keeps other users of the node away, who can reach the library's port and say that they
// are this one.
func (s *server) space() string { return s.World.Name + "." + s.World.Secret }

// ranks are those of this node.
func (s *server) ranks() []uint32 { return s.World.Nodes[s.Here].Ranks }

// tell has the daemon bring something to a meeting. All nodes hear of each, this one too.
func (s *server) tell(m api.Meeting) { s.line.Send(m.Name, saying(m)) }

// saying writes down what is for a meeting.
func saying(m api.Meeting) func(had uint64) []byte {
	return func(had uint64) []byte {
		m.Had = had
		b, err := api.AppendMessage(nil, api.FrameChunk, &m)
		if err != nil { // it is never as long: maxBrought
			fmt.Fprintln(os.Stderr, "muster-pmix:", err)
		}
		return b
	}
}

// meet goes to a meeting of so many nodes (api.Meeting) and has then called with what all have brought.
// The library's thread must not wait for the daemon.
func (s *server) meet(name string, nodes int, of []uint32, value string, then answerer) {
	if len(value) > maxBrought {
		fmt.Fprintf(os.Stderr, "muster-pmix: the processes of node %s have put %d bytes where others read it, more than %d\n", s.World.Nodes[s.Here].Name, len(value), maxBrought)
		value = "" // who looks for it does not find it, and does not wait either
	}
	if then != nil {
		s.mu.Lock()
		s.waiting[name] = then
		s.mu.Unlock()
	}
	go s.tell(api.Meeting{Name: name, Nodes: uint32(nodes), Of: of, Pairs: []string{"", value}})
}

// fence brings what the processes of this node have put to those of a set: all, or some.
func (s *server) fence(ranks []uint32, data string, then answerer) {
	var of []uint32
	for _, rank := range ranks {
		if node := uint32(s.nodeOf[rank]); !slices.Contains(of, node) {
			of = append(of, node)
		}
	}
	count := len(of)
	if len(ranks) == 0 {
		count = len(s.World.Nodes)
	}
	ranks = slices.Clone(ranks)
	slices.Sort(ranks)
	set := fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, ranks)))
	s.mu.Lock()
	s.fences[set]++
	name := fmt.Sprintf("fence %s %d", set, s.fences[set])
	s.mu.Unlock()
	s.meet(name, count, of, data, then)
}

// get asks the node of a process for what that has put. All nodes hear the question and
// the answer; programs ask rarely, since a fence gives all to all.
func (s *server) get(rank uint32, then answerer) {
	node, ok := s.nodeOf[rank]
	if !ok {
		then(nil, false)
		return
	}
	s.mu.Lock()
	s.asked++
	question := fmt.Sprintf("%d.%d", s.Here, s.asked)
	s.waiting["got "+question] = then
	s.mu.Unlock()
	s.meet(fmt.Sprintf("get %d %s", rank, question), 1, []uint32{uint32(node)}, "", nil)
}

// met takes what was brought to a meeting.
func (s *server) met(m *api.Meeting) {
	name, size := m.Name, 0
	if m.More {
		name = ""
	}
	for _, text := range m.Pairs {
		size += len(text)
	}
	take, confirm := s.line.Accept(m.Number, name, size)
	if confirm {
		defer s.line.Confirm(saying(api.Meeting{}))
	}
	if take {
		s.take(m)
	}
}

func (s *server) take(m *api.Meeting) {
	s.hearNames(m)
	if rest, ok := strings.CutPrefix(m.Name, "get "); ok {
		word, question, _ := strings.Cut(rest, " ")
		rank, err := strconv.ParseUint(word, 10, 32)
		if node, ok := s.nodeOf[uint32(rank)]; err == nil && ok && node == int(s.Here) {
			s.request(uint32(rank), func(values []string, ok bool) {
				s.meet("got "+question, 1, nil, strings.Join(values, ""), nil)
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
