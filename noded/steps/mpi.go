package steps

import (
	"context"
	"errors"
	"fmt"

	"muster/api"
	"muster/noded/shepherd"
)

// mpiServer is the PMI or PMIx server for an MPI step's tasks on this node.
type mpiServer interface {
	// start starts the server. template is the launch specification of the first task.
	start(template *shepherd.Spec) error
	// reattach reconnects to a server started by a previous noded process.
	reattach() error
	// setUpTask returns the environment that a task needs to find the server. It also sets
	// Spec.ControlSocket if the server has a connection to each task.
	setUpTask(t *task, s *shepherd.Spec) (env []string, err error)
	// completeFence delivers the data that all nodes contributed to a fence. It does not block.
	completeFence(m *api.Fence)
	// stop is called after all tasks have exited.
	stop()
}

// newMPIHelper returns a helper whose failure aborts the MPI program.
func newMPIHelper(ctx context.Context, st *step, kind string, args ...string) *helper {
	h := newHelper(ctx, st, kind, mpiHelperID, args...)
	h.fail = func(problem string) { st.abortMPI("the PMI server " + problem + " on node " + st.runner.cfg.Node) }
	return h
}

// selectMPI creates the step's MPI server, if it needs one, without starting it.
func (st *step) selectMPI(ctx context.Context) error {
	if st.start.MPI == "" {
		return nil
	}
	world, err := st.world()
	if err == nil {
		switch st.start.MPI {
		case "pmi2":
			st.mpi = st.newPMIServer(ctx, world)
		case "pmix":
			st.mpi, err = st.newPMIxServer(ctx, world)
		default:
			err = errors.New("not supported on this node")
		}
	}
	if err != nil {
		return fmt.Errorf("--mpi=%s: %w", st.start.MPI, err)
	}
	return nil
}

// setUpMPITask connects a task to the MPI server and returns its MPI environment. The first task
// also starts the server. A failure to start is left in st.setupErr, and aborts the other nodes.
func (st *step) setUpMPITask(t *task, s *shepherd.Spec) ([]string, error) {
	if st.mpi == nil || st.setupErr != nil || st.resumed { // resumed tasks are already connected
		return nil, nil
	}
	if t.local == 0 {
		if err := st.mpi.start(s); err != nil {
			st.setupErr = fmt.Errorf("--mpi=%s on node %s: %w", st.start.MPI, st.runner.cfg.Node, err)
			st.abortMPI("the PMI server failed to start on node " + st.runner.cfg.Node)
			return nil, nil
		}
	}
	env, err := st.mpi.setUpTask(t, s)
	if err != nil {
		return nil, fmt.Errorf("--mpi=%s: %w", st.start.MPI, err)
	}
	return env, nil
}

// resumeMPI reconnects to the MPI server after a restart of noded, and aborts the MPI program if
// that fails while tasks need the server.
func (st *step) resumeMPI() {
	if st.mpi == nil {
		return
	}
	if err := st.mpi.reattach(); err != nil && st.resumedRunning {
		st.abortMPI("failed to reconnect to the PMI server: " + err.Error())
	}
}

// world returns the layout of the MPI program that the step is part of. For a heterogeneous step
// the layout comes from srun, so it is untrusted and is validated against the grant and for
// consistency.
func (st *step) world() (*api.World, error) {
	w := st.start.World
	if w == nil {
		w = &api.World{Name: fmt.Sprintf("%d.%d", st.grant.Job, st.grant.Step), Secret: st.start.Secret()}
		for _, n := range st.grant.Nodes {
			w.Nodes = append(w.Nodes, api.WorldNode{Name: n.Name, Ranks: n.Tasks})
		}
	}
	nodeIndex := int(st.start.NodeOffset + st.nodeIndex)
	if nodeIndex >= len(w.Nodes) || len(w.Nodes[nodeIndex].Ranks) != len(st.nodeGrant.Tasks) || len(st.nodeGrant.Tasks) == 0 {
		return nil, fmt.Errorf("the MPI layout does not place %d tasks on this node", len(st.nodeGrant.Tasks))
	}
	for i, rank := range st.nodeGrant.Tasks {
		if w.Nodes[nodeIndex].Ranks[i] != st.start.TaskOffset+rank {
			return nil, fmt.Errorf("task %d does not match rank %d in the MPI layout", rank, w.Nodes[nodeIndex].Ranks[i])
		}
	}
	if _, err := rankToNode(w); err != nil {
		return nil, err
	}
	return w, nil
}

// rankToNode returns the node index of each rank. It fails unless every rank occurs exactly once.
func rankToNode(w *api.World) ([]int, error) {
	size := 0
	for _, n := range w.Nodes {
		size += len(n.Ranks)
	}
	nodes := make([]int, size)
	for i := range nodes {
		nodes[i] = -1
	}
	for i, n := range w.Nodes {
		for _, rank := range n.Ranks {
			if int(rank) >= size || nodes[rank] >= 0 {
				return nil, fmt.Errorf("rank %d of %d is duplicated or out of range", rank, size)
			}
			nodes[rank] = i
		}
	}
	return nodes, nil
}

// sendFence sends this node's contribution to a fence, or an abort, to srun.
func (st *step) sendFence(m *api.Fence) {
	if m.Abort != "" {
		st.runner.cfg.Log.Info("aborting MPI program", "job", st.grant.Job, "step", st.grant.Step, "reason", m.Abort)
		st.abortedBy.CompareAndSwap(nil, m.Client)
	}
	st.send(&api.StepEvent{Fence: m})
}

// abortMPI terminates the MPI program on all nodes.
func (st *step) abortMPI(reason string) { st.sendFence(&api.Fence{Abort: reason}) }
