package steps

import (
	"cmp"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"muster/api"
)

// mpiTypes is what --mpi=list prints. PMIx needs the program muster-pmix on the nodes; it is
// left out on a host that is one, by its other programs, and lacks that.
func mpiTypes() string {
	text := "MPI plugin types are...\n\tnone\n\tpmi2\n"
	self, err := os.Executable()
	if err == nil {
		dir := filepath.Dir(self)
		_, node := os.Stat(filepath.Join(dir, "muster-shepherd"))
		_, lacks := os.Stat(filepath.Join(dir, "muster-pmix"))
		if node == nil && lacks != nil {
			return text
		}
	}
	return text + "\tpmix\n"
}

// program is an MPI program, of one step or several. Its nodes meet through srun.
type program struct {
	count    int // steps
	nodes    uint32
	mu       sync.Mutex          // of what follows
	steps    []*stepIO           // that run
	meetings map[string]*meeting // to which not all have come
	answers  []*api.StepInput    // those that not all nodes have, for when a connection is lost
	number   uint64              // of the last answer
	had      map[uint32]uint64   // by node, the last answer that it has
	met      bool                // its processes have spoken: it is one of MPI indeed
	aborted  bool
	spawns   map[string]bool // meetings with programs that are being started
	children []*exec.Cmd     // the sruns of those
	living   int             // of them
	code     int             // the highest exit code of them
	waiting  sync.WaitGroup  // for them

	status    int       // the highest exit status of a task, signals aside
	countdown sync.Once // of --wait
}

// meeting is what has been brought to one so far.
type meeting struct {
	*api.Meeting          // as the first has said it, with the pairs of all
	come         []uint32 // nodes that were there
}

// full tells whether nobody is waited for any more.
func (p *program) full(g *meeting) bool {
	want := int(g.Nodes)
	if want == 0 {
		want = int(p.nodes)
	}
	return len(g.come) >= want
}

// newProgram joins steps, one for each component, to one program.
func newProgram(steps ...*stepIO) *program {
	p := &program{count: len(steps), meetings: map[string]*meeting{}, had: map[uint32]uint64{}, spawns: map[string]bool{}}
	for _, s := range steps {
		s.program = p
		p.nodes += uint32(len(s.grant.Nodes))
	}
	return p
}

// single tells whether the program is one step.
func (p *program) single() bool { return p == nil || p.count == 1 }

// join adds a step that runs now.
func (p *program) join(s *stepIO) {
	if p == nil {
		return
	}
	p.mu.Lock()
	p.steps = append(p.steps, s)
	aborted := p.aborted
	p.mu.Unlock()
	p.repeat(s)
	if aborted {
		s.abort()
	}
}

// repeat gives a step the answers again that a node may lack: one that has them takes no notice.
func (p *program) repeat(s *stepIO) {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, a := range p.answers {
		s.send(a)
	}
}

// meet takes what a node brings to a meeting, and when enough have come gives all of it to
// all nodes. All hear of meetings in the same order. What comes a second time is from a node
// whose daemon was started anew.
func (p *program) meet(node uint32, m *api.Meeting) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.has(node, m.Had)
	switch {
	case m.Abort != "":
		p.abort(m.Abort)
	case m.Name == "", p.answered(m.Name), p.spawns[m.Name]:
	case strings.HasPrefix(m.Name, spawnName):
		p.spawns[m.Name] = true
		go p.spawn(m)
	default:
		p.met = true
		g := p.meetings[m.Name]
		switch {
		case g == nil:
			g = &meeting{Meeting: m}
			p.meetings[m.Name] = g
		case slices.Contains(g.come, node):
			return
		default:
			g.Pairs = append(g.Pairs, m.Pairs...)
		}
		g.come = append(g.come, node)
		if p.full(g) {
			p.answer(g)
		}
	}
}

// left notes that all processes of a node have ended: it needs no answers any more.
func (p *program) left(node uint32) {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.has(node, math.MaxUint64)
}

// has notes the last answer that a node has, and forgets those that all have; the caller
// holds the lock.
func (p *program) has(node uint32, number uint64) {
	if number <= p.had[node] {
		return
	}
	p.had[node] = number
	if len(p.had) < int(p.nodes) {
		return
	}
	least := p.number
	for _, n := range p.had {
		least = min(least, n)
	}
	p.answers = slices.Clone(p.answers[max(0, len(p.answers)-int(p.number-least)):])
}

// answered tells whether a meeting is over that not all nodes have heard of.
func (p *program) answered(name string) bool {
	return slices.ContainsFunc(p.answers, func(a *api.StepInput) bool { return a.Meeting.Name == name })
}

// abort ends the program and says why; the caller holds the lock.
func (p *program) abort(why string) {
	if !p.aborted {
		p.steps[0].c.In.Errorf("%s", why)
	}
	p.terminate((*stepIO).abort)
}

// answer gives all nodes what was brought to a meeting.
func (p *program) answer(g *meeting) {
	delete(p.meetings, g.Name)
	for more := true; more; {
		var part []string
		part, g.Pairs = cutPairs(g.Pairs)
		more = len(g.Pairs) > 0
		p.number++
		answer := &api.StepInput{Meeting: &api.Meeting{Name: g.Name, Pairs: part, More: more, Number: p.number}}
		for _, s := range p.steps {
			s.send(answer)
		}
		p.answers = append(p.answers, answer)
	}
}

// cutPairs cuts off as many pairs as go into one message, at least one.
func cutPairs(pairs []string) (part, rest []string) {
	size := 0
	for i := 0; i+1 < len(pairs); i += 2 {
		size += len(pairs[i]) + len(pairs[i+1]) + 16
		if i > 0 && size > api.MaxFrame/2 {
			return pairs[:i], pairs[i:]
		}
	}
	return pairs, nil
}

// mpi is how the tasks find each other: by --mpi, or as the site has it; "" for not at all.
func (s *stepIO) mpi() string {
	if mpi := cmp.Or(s.c.o.Step.MPI, s.grant.MPI); mpi != "none" {
		return mpi
	}
	return ""
}

// shareMPI: the --mpi of one component, the last that has it, is that of all. It tells
// whether one has.
func shareMPI(steps []*stepIO) bool {
	mpi, kill := "", ""
	for _, s := range steps {
		if one := s.mpi(); one != "" {
			mpi = one
			kill = s.c.o.Step.KillOnBad
		}
	}
	if mpi == "" {
		return false
	}
	for _, s := range steps {
		o := *s.c.o
		o.Step.MPI = mpi
		o.Step.KillOnBad = cmp.Or(o.Step.KillOnBad, kill)
		s.c.o = &o
	}
	return true
}

// world says where the processes of several steps are, numbered through.
func world(steps []*stepIO) *api.World {
	w := &api.World{Name: steps[0].id()[len("StepId="):], Secret: steps[0].start.Secret()}
	for i, s := range steps {
		for _, n := range s.grant.Nodes {
			one := api.WorldNode{Name: n.Name, Component: uint32(i)}
			for _, rank := range n.Tasks {
				one.Ranks = append(one.Ranks, s.start.Before+rank)
			}
			w.Nodes = append(w.Nodes, one)
		}
	}
	return w
}
