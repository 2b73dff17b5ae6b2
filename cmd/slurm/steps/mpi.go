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

// mpiTypes returns the output of --mpi=list. PMIx needs muster-pmix on the nodes, so it is omitted
// if this host looks like a node (it has muster-shepherd) but lacks that program.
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

// application is the program that one srun runs, as one step or as one step per heterogeneous job
// component. For an MPI program, srun is the rendezvous point of the PMI fences between its nodes.
type program struct {
	count    int // number of steps
	nodes    uint32
	mu       sync.Mutex          // guards the fields below
	steps    []*stepIO           // steps that have been launched
	meetings map[string]*meeting // incomplete fences, by name
	answers  []*api.StepInput    // results not yet acknowledged by all nodes, for resending
	number   uint64              // sequence number of the last result
	had      map[uint32]uint64   // last result acknowledged, by node
	met      bool                // a fence was seen, so this is an MPI program
	aborted  bool
	spawns   map[string]bool // names of the spawn requests seen
	children []*exec.Cmd     // srun processes of spawned programs
	living   int             // number of children still running
	code     int             // highest exit code of the children
	waiting  sync.WaitGroup  // waits for the children

	status    int       // highest exit status of a task, ignoring signals
	countdown sync.Once // starts the --wait timer
}

// pendingFence collects the contributions to one PMI fence.
type meeting struct {
	merged *api.Meeting // the first node's message, with the key-value pairs of all nodes
	come   []uint32     // nodes that have reached the fence
}

// isComplete reports whether all expected nodes have reached the fence.
func (p *program) full(g *meeting) bool {
	want := int(g.merged.Nodes)
	if want == 0 {
		want = int(p.nodes)
	}
	return len(g.come) >= want
}

// newApplication combines the steps, one per component, into an application.
func newProgram(steps ...*stepIO) *program {
	p := &program{count: len(steps), meetings: map[string]*meeting{}, had: map[uint32]uint64{}, spawns: map[string]bool{}}
	for _, s := range steps {
		s.program = p
		p.nodes += uint32(len(s.grant.Nodes))
	}
	return p
}

// isSingleStep reports whether the application consists of one step. It is true for a nil
// application.
func (p *program) single() bool { return p == nil || p.count == 1 }

// addStep registers a step that has been launched, and aborts it if the application was already
// aborted.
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

// resendResults sends the unacknowledged fence results to a step again. Nodes ignore duplicates.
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

// handleFence records a node's contribution to a fence and, once the fence is complete, sends the
// merged result to all nodes. All nodes receive results in the same order. Duplicate
// contributions, which a restarted noded sends, are ignored. Abort and spawn requests arrive the
// same way.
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
			g = &meeting{merged: m}
			p.meetings[m.Name] = g
		case slices.Contains(g.come, node):
			return
		default:
			g.merged.Pairs = append(g.merged.Pairs, m.Pairs...)
		}
		g.come = append(g.come, node)
		if p.full(g) {
			p.answer(g.merged)
		}
	}
}

// nodeDone records that all processes on a node have exited, so that it needs no more fence
// results.
func (p *program) left(node uint32) {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.has(node, math.MaxUint64)
}

// acknowledge records the last result that a node has received and discards the results that all
// nodes have. The caller must hold the lock.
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

// hasPendingResult reports whether the named fence is complete but not yet acknowledged by all
// nodes.
func (p *program) answered(name string) bool {
	return slices.ContainsFunc(p.answers, func(a *api.StepInput) bool { return a.Meeting.Name == name })
}

// abort prints reason and terminates the application. The caller must hold the lock.
func (p *program) abort(why string) {
	if !p.aborted {
		p.steps[0].c.In.Errorf("%s", why)
	}
	p.terminate((*stepIO).abort)
}

// broadcastResult sends the result of a fence to all nodes, in several messages if necessary. The
// caller must hold the lock.
func (p *program) answer(g *api.Meeting) {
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

// cutPairs splits off as many key-value pairs as fit in one message, and at least one.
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

// mpiType returns the step's MPI plugin type, from --mpi or the cluster's default, or "" for none.
func (s *stepIO) mpi() string {
	if mpi := cmp.Or(s.c.o.Step.MPI, s.grant.MPI); mpi != "none" {
		return mpi
	}
	return ""
}

// shareMPI applies the MPI type of the last component that has one to all components, and reports
// whether there is one.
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

// buildWorld returns the layout of all steps' tasks, with ranks numbered across the steps.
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
