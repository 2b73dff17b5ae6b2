package steps

import (
	"errors"
	"time"

	"muster/api"
	"muster/job"
)

// reconnectTimeout is how long srun tries to reconnect to its step after losing the connection.
// The tasks keep running meanwhile.
const reconnectTimeout = api.DaemonRestartTimeout

// resumeState is the state that srun needs to resume its step over a new connection.
type resumeState struct {
	nodes   []api.NodeResume
	unacked []int              // per node: bytes of events since the last acknowledgment
	end     api.StepEndRequest // summary of the tasks that have exited
	lostAt  time.Time          // when the connection was lost; zero while connected
}

// recordEvent records a node's progress from e and sends an acknowledgment when one is due.
func (s *stepRunner) recordEvent(e *api.StepEvent) {
	s.resume.lostAt = time.Time{}
	s.mu.Lock()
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

// reconnect resumes the step over a new connection after err. It returns false if err is not a
// connection error, if this is sattach, or once reconnectTimeout has passed.
func (s *stepRunner) reconnect(err error) bool {
	var refused *api.Error
	if s.grant.Attach || errors.As(err, &refused) {
		return false
	}
	if s.resume.lostAt.IsZero() {
		s.resume.lostAt = time.Now()
	}
	for backoff := 50 * time.Millisecond; time.Since(s.resume.lostAt) < reconnectTimeout; backoff = min(2*backoff, time.Second) {
		time.Sleep(backoff)
		client, err := s.cmd.In.Connect()
		if err != nil {
			continue
		}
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
	return false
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
