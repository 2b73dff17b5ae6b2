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
	"time"

	"muster/api"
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
	numSteps      int // number of steps
	nodes         uint32
	mu            sync.Mutex               // guards the fields below
	steps         []*stepRunner            // steps that have been launched
	fences        map[string]*pendingFence // incomplete fences, by name
	results       []*api.StepInput         // results not yet acknowledged by all nodes, for resending
	lastSeq       uint64                   // sequence number of the last result
	acked         map[uint32]uint64        // last result acknowledged, by node
	clients       pmiClients
	aborted       bool
	spawns        map[string]bool // names of the spawn requests seen
	children      []*exec.Cmd     // srun processes of spawned programs
	numRunning    int             // number of children still running
	childExitCode int             // highest exit code of the children
	childrenDone  sync.WaitGroup  // waits for the children

	maxStatus int         // highest exit status of a task, ignoring signals
	waitTimer sync.Once   // starts the --wait timer
	initTimer *time.Timer // runs during mpiInitGrace; guarded by mu
}

// pendingFence collects the contributions to one PMI fence.
type pendingFence struct {
	merged  *api.Fence // the first node's message, with the key-value pairs of all nodes
	arrived []uint32   // nodes that have reached the fence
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
	app := &application{numSteps: len(steps), fences: map[string]*pendingFence{}, acked: map[uint32]uint64{}, spawns: map[string]bool{}}
	for _, s := range steps {
		s.app = app
		app.nodes += uint32(len(s.grant.Nodes))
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
	app.resendResults(s)
	if aborted {
		s.abort()
	}
	return nil
}

// resendResults sends the unacknowledged fence results to a step again. Nodes ignore duplicates.
func (app *application) resendResults(s *stepRunner) {
	if app == nil {
		return
	}
	app.mu.Lock()
	defer app.mu.Unlock()
	for _, result := range app.results {
		s.send(result)
	}
}

// handleFence records a node's contribution to a fence and, once the fence is complete, sends the
// merged result to all nodes. All nodes receive results in the same order. Duplicate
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
	case m.Name == "", app.hasPendingResult(m.Name), app.spawns[m.Name]:
	case strings.HasPrefix(m.Name, spawnPrefix):
		app.spawns[m.Name] = true
		go app.spawn(m)
	default:
		f := app.fences[m.Name]
		switch {
		case f == nil:
			f = &pendingFence{merged: m}
			app.fences[m.Name] = f
		case slices.Contains(f.arrived, node):
			return
		default:
			f.merged.Pairs = append(f.merged.Pairs, m.Pairs...)
		}
		f.arrived = append(f.arrived, node)
		if app.isComplete(f) {
			app.broadcastResult(f.merged)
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
}

// acknowledge records the last result that a node has received and discards the results that all
// nodes have. The caller must hold the lock.
func (app *application) acknowledge(node uint32, seq uint64) {
	if seq <= app.acked[node] {
		return
	}
	app.acked[node] = seq
	if len(app.acked) < int(app.nodes) {
		return
	}
	minAcked := app.lastSeq
	for _, n := range app.acked {
		minAcked = min(minAcked, n)
	}
	app.results = slices.Clone(app.results[max(0, len(app.results)-int(app.lastSeq-minAcked)):])
}

// hasPendingResult reports whether the named fence is complete but not yet acknowledged by all
// nodes.
func (app *application) hasPendingResult(name string) bool {
	return slices.ContainsFunc(app.results, func(a *api.StepInput) bool { return a.Fence.Name == name })
}

// abort prints reason and terminates the application. The caller must hold the lock.
func (app *application) abort(reason string) {
	if !app.aborted {
		app.steps[0].cmd.In.Errorf("%s", reason)
	}
	app.terminate((*stepRunner).abort)
}

// broadcastResult sends the result of a fence to all nodes, in several messages if necessary. The
// caller must hold the lock.
func (app *application) broadcastResult(m *api.Fence) {
	delete(app.fences, m.Name)
	for more := true; more; {
		var part []string
		part, m.Pairs = cutPairs(m.Pairs)
		more = len(m.Pairs) > 0
		app.lastSeq++
		result := &api.StepInput{Fence: &api.Fence{Name: m.Name, Pairs: part, More: more, Seq: app.lastSeq}}
		for _, s := range app.steps {
			s.send(result)
		}
		app.results = append(app.results, result)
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
