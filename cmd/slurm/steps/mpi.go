package steps

import (
	"cmp"
	"iter"
	"maps"
	"math"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"muster/api"
	"muster/internal/setof"
)

// mpiTypes returns the output of --mpi=list. PMIx needs muster-pmix on the nodes, so it is omitted
// if this host looks like a node (it has muster-shepherd) but lacks that program.
func mpiTypes() string {
	text := "MPI plugin types are...\n\tnone\n\tpmi2\n"
	self, err := os.Executable()
	if err == nil {
		dir := filepath.Dir(self)
		_, shepherdErr := os.Stat(filepath.Join(dir, "muster-shepherd"))
		_, pmixErr := os.Stat(filepath.Join(dir, "muster-pmix"))
		if shepherdErr == nil && pmixErr != nil {
			return text
		}
	}
	return text + "\tpmix\n"
}

// application is the program that one srun runs, as one step or as one step per heterogeneous job
// component. For an MPI program, srun is the rendezvous point of the PMI fences between its nodes.
type application struct {
	isInterrupted atomic.Bool // the user has aborted it with Ctrl-C

	numSteps      int // number of steps
	nodes         uint32
	mu            sync.Mutex               // guards the fields below
	steps         []*stepRunner            // steps that have been launched
	fences        map[string]*pendingFence // incomplete fences, by name
	results       map[uint32]*resultQueue  // by index in the api.World; a node that is done has none
	unacked       map[string]int           // number of entries in results, by the name of their fence
	launched      map[uint32]bool          // see nodeLaunched
	clients       pmiClients
	aborted       bool
	spawns        map[string]bool       // names of the spawn requests seen
	children      map[*application]bool // spawned programs that are running
	spawnSlots    chan struct{}         // see maxSpawned; shared with the children
	childExitCode int                   // highest exit code of the children
	childrenDone  sync.WaitGroup        // waits for the children

	maxStatus int         // highest exit status of a task, ignoring signals
	waitTimer sync.Once   // starts the --wait timer
	initTimer *time.Timer // runs during mpiInitGrace; guarded by mu
}

// pendingFence collects the contributions to one PMI fence.
type pendingFence struct {
	merged  *api.Fence      // the first node's message, with the key-value pairs of all nodes
	arrived map[uint32]bool // nodes that have reached the fence
	began   time.Time
}

// resultQueue holds the fence results that a node has not acknowledged, for resending.
type resultQueue struct {
	acked   uint64       // sequence number of the result before pending[0]
	pending []*api.Fence // shared with other nodes
}

// isComplete reports whether all expected nodes have reached the fence.
func (app *application) isComplete(f *pendingFence) bool {
	want := int(f.merged.Nodes)
	if want == 0 {
		want = int(app.nodes)
	}
	return len(f.arrived) >= want
}

// newApplication combines the steps, one per component, into an application.
func newApplication(steps ...*stepRunner) *application {
	app := &application{numSteps: len(steps), fences: map[string]*pendingFence{}, results: map[uint32]*resultQueue{},
		unacked: map[string]int{}, launched: map[uint32]bool{}, spawns: map[string]bool{},
		children: map[*application]bool{}, spawnSlots: make(chan struct{}, maxSpawned)}
	for _, s := range steps {
		s.app = app
		app.nodes += uint32(len(s.grant.Nodes))
	}
	for node := range app.nodes {
		app.results[node] = new(resultQueue)
	}
	return app
}

// isSingleStep reports whether the application consists of one step. It is true for a nil
// application.
func (app *application) isSingleStep() bool { return app == nil || app.numSteps == 1 }

// launch starts a step and registers it, and aborts it if the application was already aborted. Both happen under the
// lock: a failure elsewhere in between would kill running tasks without the SIGTERM that they are due.
func (app *application) launch(s *stepRunner) (err error) {
	if app == nil {
		s.stream, err = s.cmd.Client.Run(s.start)
		return err
	}
	app.mu.Lock()
	if s.stream, err = s.cmd.Client.Run(s.start); err != nil {
		app.mu.Unlock()
		return err
	}
	app.steps = append(app.steps, s)
	aborted := app.aborted
	app.mu.Unlock()
	for node := range s.grant.Nodes {
		app.resendResults(s, uint32(node))
	}
	if aborted {
		s.abort()
	}
	return nil
}

// resendResults sends the unacknowledged fence results to one node of a step again. Nodes ignore duplicates.
func (app *application) resendResults(s *stepRunner, node uint32) {
	if app == nil {
		return
	}
	app.mu.Lock()
	defer app.mu.Unlock()
	if q := app.results[s.start.NodeOffset+node]; q != nil {
		for i, result := range q.pending {
			s.send(&api.StepInput{Fence: result}, api.Destination{Node: node, FenceSeq: q.acked + uint64(i) + 1})
		}
	}
}

// handleFence records a node's contribution to a fence and, once the fence is complete, sends the
// merged result to its recipients. All nodes receive results in the same order. Duplicate
// contributions, which a restarted noded sends, are ignored. Abort and spawn requests arrive the
// same way.
func (app *application) handleFence(node uint32, m *api.Fence) {
	app.mu.Lock()
	defer app.mu.Unlock()
	app.acknowledge(node, m.Ack)
	switch {
	case m.Abort != "":
		app.abort(m.Abort)
	case m.Client != nil:
		app.clients.update(m.Client)
		app.terminateIfMPIFailed()
	case m.Name == "", app.unacked[m.Name] > 0, app.spawns[m.Name]:
	case strings.HasPrefix(m.Name, spawnPrefix):
		app.spawns[m.Name] = true
		app.spawn(node, m)
	default:
		f := app.fences[m.Name]
		switch {
		case f == nil:
			f = &pendingFence{merged: m, began: time.Now(), arrived: map[uint32]bool{}}
			app.fences[m.Name] = f
		case f.arrived[node]:
			return
		default:
			f.merged.Pairs = append(f.merged.Pairs, m.Pairs...)
		}
		f.arrived[node] = true
		if app.isComplete(f) {
			app.complete(f)
		}
	}
}

// nodeDone records that all processes on a node have exited, so that it needs no more fence
// results.
func (app *application) nodeDone(node uint32) {
	if app == nil {
		return
	}
	app.mu.Lock()
	defer app.mu.Unlock()
	app.acknowledge(node, math.MaxUint64)
	delete(app.results, node)
}

// acknowledge discards a node's results up to sequence number seq. The caller must hold the lock.
func (app *application) acknowledge(node uint32, seq uint64) {
	for q := app.results[node]; q != nil && q.acked < seq && len(q.pending) > 0; q.acked++ {
		name := q.pending[0].Name
		q.pending[0] = nil
		q.pending = q.pending[1:]
		app.unacked[name]--
		if app.unacked[name] == 0 {
			delete(app.unacked, name)
		}
	}
}

// abort prints reason and terminates the application. The caller must hold the lock.
func (app *application) abort(reason string) {
	if !app.aborted {
		app.steps[0].cmd.In.Errorf("%s", reason)
	}
	app.terminate((*stepRunner).abort)
}

// complete sends the result of a fence. The caller must hold the lock.
func (app *application) complete(f *pendingFence) {
	m := f.merged
	delete(app.fences, m.Name)
	if len(m.Recipients) == 0 {
		app.sendResult(m.Name, m.Pairs, maps.Keys(app.results))
		return
	}
	app.sendResult(m.Name, m.Pairs, maps.Keys(setof.List(m.Recipients)))
	for _, node := range m.Recipients {
		delete(f.arrived, node)
	}
	app.sendResult(m.Name, nil, maps.Keys(f.arrived)) // or they would repeat their contributions after a restart
}

// sendResult sends pairs to nodes of the api.World, in several messages if necessary. The caller must hold the lock.
func (app *application) sendResult(name string, pairs []string, nodes iter.Seq[uint32]) {
	for more := true; more; {
		var part []string
		part, pairs = cutPairs(pairs)
		more = len(pairs) > 0
		result := &api.Fence{Name: name, Pairs: part, More: more}
		destinations := map[*stepRunner][]api.Destination{}
		for node := range nodes {
			q := app.results[node]
			if q == nil {
				continue
			}
			q.pending = append(q.pending, result)
			app.unacked[name]++
			if s := app.stepOf(node); s != nil {
				destinations[s] = append(destinations[s], api.Destination{Node: node - s.start.NodeOffset, FenceSeq: q.acked + uint64(len(q.pending))})
			}
		}
		for s, to := range destinations {
			s.send(&api.StepInput{Fence: result}, to...)
		}
	}
}

// stepOf returns the step of a node of the api.World, or nil if it has not been launched. The caller must hold the lock.
func (app *application) stepOf(node uint32) *stepRunner {
	for _, s := range app.steps {
		if first := s.start.NodeOffset; first <= node && node < first+uint32(len(s.grant.Nodes)) {
			return s
		}
	}
	return nil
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
func (s *stepRunner) mpiType() string {
	if mpi := cmp.Or(s.cmd.opts.Step.MPI, s.grant.MPI); mpi != "none" {
		return mpi
	}
	return ""
}

// shareMPI applies the MPI type of the last component that has one to all components, and reports
// whether there is one.
func shareMPI(steps []*stepRunner) bool {
	mpi := ""
	for _, s := range steps {
		if stepMPI := s.mpiType(); stepMPI != "" {
			mpi = stepMPI
		}
	}
	if mpi == "" {
		return false
	}
	for _, s := range steps {
		o := *s.cmd.opts
		o.Step.MPI = mpi
		s.cmd.opts = &o
	}
	return true
}

// buildWorld returns the layout of all steps' tasks, with ranks numbered across the steps.
func buildWorld(steps []*stepRunner) *api.World {
	w := &api.World{Name: steps[0].label()[len("StepId="):], Secret: steps[0].start.Secret()}
	for i, s := range steps {
		for _, n := range s.grant.Nodes {
			node := api.WorldNode{Name: n.Name, Component: uint32(i)}
			for _, rank := range n.Tasks {
				node.Ranks = append(node.Ranks, s.start.TaskOffset+rank)
			}
			w.Nodes = append(w.Nodes, node)
		}
	}
	return w
}
