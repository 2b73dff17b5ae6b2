package steps

import (
	"errors"
	"time"

	"muster/api"
	"muster/job"
)

// resumeState is the state that srun needs to resume its step over a new connection.
type resumeState struct {
	nodes   []api.NodeResume
	unacked []int              // per node: bytes of events since the last acknowledgment
	end     api.StepEndRequest // summary of the tasks that have exited
	lostAt  time.Time          // when the connection was lost; zero while connected

	isReported  bool            // the user has been told since lostAt
	unreachable map[uint32]bool // nodes to which the agent is trying to connect
	succeeded   map[uint32]int  // number of tasks that have exited with status 0, by node
}

// recordEvent records a node's progress from e and sends an acknowledgment when one is due.
func (s *stepRunner) recordEvent(e *api.StepEvent) {
	s.mu.Lock()
	s.resume.lostAt = time.Time{}
	s.resume.isReported = false
	if e.Unreachable {
		s.resume.unreachable[e.Node] = true
	} else if e.Reconnected || e.Done || e.Lost != "" {
		delete(s.resume.unreachable, e.Node)
	}
	n := &s.resume.nodes[e.Node]
	n.Ack = max(n.Ack, e.Seq)
	n.InputConsumed = max(n.InputConsumed, e.InputConsumed)
	if !n.Done {
		s.resume.end.Failure = job.FirstFailure(s.resume.end.Failure, e.Failure)
	}
	n.Done = n.Done || e.Done || e.Lost != ""
	got := n.Ack
	s.mu.Unlock()
	if s.resume.isAckDue(e) {
		s.send(&api.StepInput{Ack: got}, api.Destination{Node: e.Node})
	}
}

// isAckDue counts an event and reports whether its node should get an acknowledgment now. The node
// buffers events of every kind until they are acknowledged, and stops sending output while it
// holds too many.
func (r *resumeState) isAckDue(e *api.StepEvent) bool {
	size := 64
	switch {
	case e.Seq == 0, e.Done, e.Lost != "": // the agent acknowledges a node's last event
		return false
	case e.Output != nil:
		size += len(e.Output.Data)
	case e.Fence != nil:
		for _, text := range e.Fence.Pairs {
			size += len(text)
		}
	}
	unacked := &r.unacked[e.Node]
	*unacked += size + len(e.Notice) + len(e.X11)
	if *unacked <= api.OutputAckBytes {
		return false
	}
	*unacked = 0
	return true
}

// isCutOff reports whether srun is known to have lost the connection to its agent or to a node.
func (s *stepRunner) isCutOff() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.resume.lostAt.IsZero() || len(s.resume.unreachable) > 0
}

// reconnect resumes the step over a new connection after err. The tasks keep running meanwhile, and the controllers decide
// for how long. It returns false if err is not a connection error, or if the host no longer has an agent.
func (s *stepRunner) reconnect(err error) bool {
	var refused *api.Error
	if errors.As(err, &refused) {
		return false
	}
	s.mu.Lock()
	if s.resume.lostAt.IsZero() {
		s.resume.lostAt = time.Now()
	}
	s.mu.Unlock()
	for backoff := 50 * time.Millisecond; ; backoff = min(2*backoff, time.Second) {
		if !s.resume.isReported && time.Since(s.resume.lostAt) > waitNoticeDelay {
			s.resume.isReported = true
			s.cmd.infof("waiting for the cluster: %v", err)
		}
		time.Sleep(backoff)
		client, err := s.cmd.newClient()
		if noAgent, ok := errors.AsType[*api.NoAgentError](err); ok && !noAgent.IsTemporary() {
			return false
		}
		if err != nil {
			continue
		}
		client.KeepWaiting()
		s.mu.Lock()
		resume := &api.StepResume{Nodes: s.resume.nodes, End: s.resume.end}
		for rank := range s.exited {
			resume.ExitedTasks = append(resume.ExitedTasks, rank)
		}
		start := *s.start
		start.Resume = resume
		stream, err := client.Run(&start)
		s.mu.Unlock()
		if err != nil {
			client.Close()
			continue
		}
		s.cmd.Client.Close()
		s.cmd.Client = client
		s.sendMu.Lock()
		s.stream = stream
		s.sendMu.Unlock()
		if s.killed.Load() {
			s.kill(0)
		}
		return true
	}
}

// send sends a message to the given nodes, or to all.
//
// A message lost with the connection is not an error: input, MPI results,
// the terminal's size and SIGKILL are sent again after reconnecting. Other signals are not, because a task that gets one
// twice may be interrupted while it handles the first.
func (s *stepRunner) send(in *api.StepInput, to ...api.Destination) {
	s.sendMu.Lock()
	defer s.sendMu.Unlock()
	s.stream.Send(in, to...) // the event loop notices a lost connection
}
