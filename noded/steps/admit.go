package steps

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"google.golang.org/grpc/peer"

	"muster/api"
	"muster/api/pb"
	"muster/internal/wire"
	"muster/job"
	"muster/noded/shepherd"
)

// server serves the steps of this node's jobs to their srun.
type server struct {
	pb.UnimplementedNodeServer
	runner *Runner
	ctx    context.Context // of the daemon
}

// Step implements pb.NodeServer.
func (s *server) Step(stream pb.Node_StepServer) error {
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	st, err := s.runner.admitStep(first)
	if err != nil {
		return refused(stream, err)
	}
	if p, ok := peer.FromContext(stream.Context()); ok {
		st.peer, _, _ = net.SplitHostPort(p.Addr.String())
	}
	if first.From != "" {
		st.peer = first.From
	}
	if len(first.Below) > 0 {
		return s.spread(stream, first, st)
	}
	return s.serve(stream, st)
}

// serve serves a connection that brings a step, or comes back to it, or looks at it.
func (s *server) serve(stream pb.Node_StepServer, st *step) error {
	switch {
	case st.grant.Attach && st.start.Stat:
		return s.sayUse(stream, st.grant)
	case st.grant.Attach:
		return s.attach(stream, st.grant)
	}
	if st.start.Resume != nil {
		return s.resume(stream, st)
	}
	if err := s.runner.stepJob(stream.Context(), st); err != nil {
		return refused(stream, err)
	}
	return s.launch(stream, st, 0)
}

// refused tells srun why the node does not run its part.
func refused(stream pb.Node_StepServer, err error) error {
	return stream.Send(&pb.StepDown{Event: wire.Encode(nil, &api.StepEvent{Lost: err.Error()})})
}

// admitStep checks what a step may do here. Nothing in it is believed but what a
// controller has signed.
func (r *Runner) admitStep(m *pb.StepUp) (*step, error) {
	st := &step{runner: r, number: m.Node, start: new(api.StepStart), grant: new(api.Grant), over: make(chan struct{}), notices: make(chan string, 8)}
	if err := wire.DecodeUntrusted(m.Start, st.start); err != nil {
		return nil, fmt.Errorf("malformed start of a step: %w", err)
	}
	g := st.grant
	if err := r.cfg.Verify(st.start.Grant, st.start.Signature, st.start.Certificate); err != nil {
		return nil, fmt.Errorf("grant of the step: %w", err)
	}
	if err := wire.Decode(st.start.Grant, g); err != nil {
		return nil, fmt.Errorf("grant of the step: %w", err)
	}
	switch {
	case int(m.Node) >= len(g.Nodes) || g.Nodes[m.Node].Name != r.cfg.Node:
		return nil, fmt.Errorf("part %d of step %d.%d is not for node %s", m.Node, g.Job, g.Step, r.cfg.Node)
	case job.TimeOf(r.cfg.LeaderNow()) > g.Expires && st.start.Resume == nil:
		return nil, fmt.Errorf("the grant of step %d.%d is too old", g.Job, g.Step)
	case len(m.Below) >= len(g.Nodes):
		return nil, fmt.Errorf("%d nodes of step %d.%d are to be reached through node %s, it has %d", len(m.Below), g.Job, g.Step, r.cfg.Node, len(g.Nodes))
	case len(st.start.Programs) == 0:
		return nil, errors.New("the step names no program")
	}
	st.part = &g.Nodes[m.Node]
	return st, nil
}

// jobWait is how long a step waits for its job to come to this node.
const jobWait = 20 * time.Second

// stepJob waits until the attempt that a step belongs to is here.
func (r *Runner) stepJob(ctx context.Context, st *step) error {
	k := shepherd.Key{Job: uint32(st.grant.Job), Attempt: st.grant.Attempt}
	here := make(chan error, 1)
	r.node.Do(ctx, func() { r.whenHere(k, st, here) })
	wait, cancel := context.WithTimeout(ctx, jobWait)
	defer cancel()
	select {
	case err := <-here:
		return err
	case <-wait.Done():
		return fmt.Errorf("job %d has not come to node %s", st.grant.Job, r.cfg.Node)
	}
}

// whenHere answers when an attempt runs here; it is called in the loop.
func (r *Runner) whenHere(k shepherd.Key, st *step, here chan error) {
	j, err := r.node.Job(k, st.grant.UID)
	switch {
	case errors.Is(err, ErrNotYet):
		r.awaited[k] = append(r.awaited[k], func() { r.whenHere(k, st, here) })
	case err != nil:
		here <- err
	case st.start.MPI != "" && !r.wires:
		here <- errors.New("--mpi=" + st.start.MPI + ": the node's shepherd is of a version before this; it goes when the node is started anew")
	default:
		st.job, st.leave = j, j.Box.Share()
		here <- nil
	}
}

// Arrived lets the steps go on that wait for an attempt: it runs now, or never will.
func (r *Runner) Arrived(k shepherd.Key) {
	waiting := r.awaited[k]
	delete(r.awaited, k)
	for _, f := range waiting {
		f()
	}
}
