package steps

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"muster/api"
	"muster/api/identity"
	"muster/api/pb"
	"muster/api/rpc"
	"muster/internal/logbuf"
	"muster/internal/panics"
	"muster/internal/wire"
	"muster/job"
	"muster/noded/shepherd"
)

// server implements the node's gRPC service, through which srun's agent runs steps.
type server struct {
	pb.UnimplementedNodeServer
	runner *Runner
	ctx    context.Context // the daemon's lifetime
}

// Step implements pb.NodeServer.
func (s *server) Step(stream pb.Node_StepServer) error {
	err := s.runner.cfg.Panics.Run("step request", func() error { return s.handleStream(stream) })
	if _, panicked := errors.AsType[*panics.Error](err); panicked {
		return refuse(stream, err)
	}
	return err
}

// handleStream admits a stream and serves it.
func (s *server) handleStream(stream pb.Node_StepServer) error {
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	from, _ := rpc.PeerFromContext(stream.Context()) // the listener admits no host without an identity
	st, err := s.runner.admitStep(first, from)
	if err != nil {
		s.runner.cfg.Log.Warn(logbuf.Refused, "host", from.Name, "method", api.MethodRun.Name, "err", err)
		return refuse(stream, err)
	}
	size := copies * int64(st.startBytes)
	if st.grant.Attach && !st.start.Stat {
		size += viewerBytes
	}
	if err := s.runner.memoryQuota.acquire(st.grant, size); err != nil {
		return refuse(stream, err)
	}
	defer s.runner.memoryQuota.release(st.grant, size)
	if p, ok := peer.FromContext(stream.Context()); ok {
		st.peer, _, _ = net.SplitHostPort(p.Addr.String())
	}
	return s.serve(stream, st)
}

// serve dispatches a stream that launches a step, resumes it, attaches to it or queries its usage.
func (s *server) serve(stream pb.Node_StepServer, st *step) error {
	switch {
	case st.grant.Attach && st.start.Stat:
		return s.serveUsage(stream, st.grant)
	case st.grant.Attach:
		return s.attach(stream, st.grant, st.start)
	}
	if st.start.Resume != nil {
		return s.resume(stream, st)
	}
	if err := s.runner.waitForJob(s.ctx, stream.Context(), st); err != nil {
		return refuse(stream, err)
	}
	return s.launch(stream, st, 0)
}

// refuse tells srun why the node will not run its part of the step, or has its agent try again.
func refuse(stream pb.Node_StepServer, err error) error {
	if errors.Is(err, ErrJobNotStarted) {
		return status.Error(codes.Unavailable, err.Error())
	}
	return stream.Send(&pb.StepStreamReply{Event: wire.Encode(nil, &api.StepEvent{Lost: err.Error()})})
}

// admitStep validates the first message of a stream and returns the step it describes. Only the
// grant, which a controller has signed, is trusted.
func (r *Runner) admitStep(m *pb.StepStreamRequest, from identity.Peer) (*step, error) {
	st := &step{runner: r, nodeIndex: m.Node, start: new(api.StepStart), grant: new(api.Grant), done: make(chan struct{}), notices: make(chan string, 8)}
	size, err := wire.DecodeRequest(m.Start, st.start)
	if err != nil {
		return nil, fmt.Errorf("malformed step start message: %w", err)
	}
	st.startBytes = size
	if p := m.Resume; p != nil {
		st.start.Resume = &api.StepResume{Ack: p.Ack, InputConsumed: p.InputConsumed, NoLaunch: p.NoLaunch}
	}
	if err := validateOptionLengths(st.start); err != nil {
		return nil, err
	}
	g := st.grant
	if err := st.verifyGrant(); err != nil {
		return nil, err
	}
	if err := wire.DecodeStrict(st.start.Grant, g); err != nil {
		return nil, fmt.Errorf("decode step grant: %w", err)
	}
	switch {
	case g.Holder.Role != string(from.Role) || g.Holder.Name != from.Name:
		return nil, fmt.Errorf("the grant of step %d.%d is for use by %s", g.Job, g.Step, g.Holder)
	case int(m.Node) >= len(g.Nodes) || g.Nodes[m.Node].Name != r.cfg.Node:
		return nil, fmt.Errorf("part %d of step %d.%d is not for node %s", m.Node, g.Job, g.Step, r.cfg.Node)
	case job.NewTime(r.cfg.LeaderNow()) > g.Expires && st.start.Resume == nil:
		return nil, fmt.Errorf("the grant of step %d.%d has expired", g.Job, g.Step)
	case len(st.start.Programs) == 0:
		return nil, errors.New("the step has no program to run")
	}
	if g.Hidden {
		var rootsHelper string
		if g.UID == 0 {
			rootsHelper = st.runner.cfg.Shepherd
		}
		start, err := restrictToCopy(st.start, rootsHelper)
		if err != nil {
			return nil, err
		}
		st.start = start
	}
	st.nodeGrant = &g.Nodes[m.Node]
	return st, nil
}

// validateOptionLengths bounds the options that are copied or expanded before, or without, being
// charged to the job's quota.
func validateOptionLengths(s *api.StepStart) error {
	const (
		maxTextBytes = 4096
		maxListBytes = 128 << 10
	)
	for _, option := range []struct {
		name, value string
		limit       int
	}{
		{"the job name", s.JobName, maxTextBytes},
		{"--task-prolog", s.TaskProlog, maxTextBytes},
		{"--task-epilog", s.TaskEpilog, maxTextBytes},
		{"--distribution", s.Dist, maxTextBytes},
		{"--cpu-bind", s.CPUBind, maxListBytes},
		{"--mem-bind", s.MemBind, maxListBytes},
	} {
		if len(option.value) > option.limit {
			return fmt.Errorf("%s has %d bytes, which exceeds the limit of %d", option.name, len(option.value), option.limit)
		}
	}
	return nil
}

// jobWaitTimeout is how long a stream waits for its job to reach this node, which may be cut off from the leader. The agent
// then asks the controllers whether to try again. The preparation that follows has timeouts of its own, and can take much longer on a node that joins a running job.
const jobWaitTimeout = 20 * time.Second

// waitForJob waits until the step's attempt is running on this node and sets st.job.
func (r *Runner) waitForJob(daemonCtx, ctx context.Context, st *step) error {
	result := make(chan error, 1)
	errTimeout := fmt.Errorf("job %d has not reached node %s: %w", st.grant.Job, r.cfg.Node, ErrJobNotStarted)
	r.host.Post(daemonCtx, func() { r.resolveJob(st, result) })
	timer := time.AfterFunc(jobWaitTimeout, func() {
		r.host.Post(daemonCtx, func() {
			_, err := r.host.Job(st.attemptKey(), st.grant.UID)
			if r.waiting[st] != nil && !errors.Is(err, ErrJobStarting) {
				delete(r.waiting, st)
				result <- errTimeout
			}
		})
	})
	defer timer.Stop()
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		r.host.Post(daemonCtx, func() { delete(r.waiting, st) })
		return errTimeout
	}
}

// resolveJob sends to result once the step's attempt is running here or never will be. It runs on
// the event loop.
func (r *Runner) resolveJob(st *step, result chan error) {
	if j := r.host.EndingJob(st.attemptKey(), st.grant.UID); j != nil && st.start.Resume != nil {
		st.job = j
		result <- nil
		return
	}
	j, err := r.host.Job(st.attemptKey(), st.grant.UID)
	switch {
	case errors.Is(err, ErrJobNotStarted):
		r.waiting[st] = result
	case err != nil:
		result <- err
	default:
		st.job = j
		result <- nil
	}
}

// WakeWaiting wakes the steps that wait for an attempt, because it is now running or never will
// be.
func (r *Runner) WakeWaiting(k shepherd.Key) {
	woken := map[*step]chan error{}
	for st, result := range r.waiting {
		if st.attemptKey() == k {
			woken[st] = result
			delete(r.waiting, st)
		}
	}
	for st, result := range woken {
		r.resolveJob(st, result)
	}
}
