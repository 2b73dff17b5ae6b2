package dispatch

import (
	"cmp"
	"context"
	"time"

	"muster/api"
	"muster/api/pb"
)

// reconnectGrace is how long after the end of a node's stream, or after a change of leader, commands wait for the
// node's next stream. A node reconnects to report a change in its status, which is also when people ask it questions.
const reconnectGrace = 2 * time.Second

// pendingCommand is a command that is waiting for its node's result. isSent is guarded by the dispatcher's mutex.
type pendingCommand struct {
	node    string
	message *pb.NodeCommand
	isSent  bool
	done    chan *pb.NodeCommandResult
}

func newPendingCommand(node string, cmd *pb.NodeCommand) *pendingCommand {
	return &pendingCommand{node: node, message: &pb.NodeCommand{Command: cmd.Command}, done: make(chan *pb.NodeCommandResult, 1)}
}

// SendCommand implements nodecmd.Sender.
func (d *Dispatcher) SendCommand(ctx context.Context, node string, cmd *pb.NodeCommand) (*pb.NodeCommandResult, error) {
	w := newPendingCommand(node, cmd)
	graceOver, ok := d.startCommand(w)
	if !ok {
		return nil, notConnectedError(node)
	}
	defer func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		delete(d.commands, w.message.Id)
	}()
	for {
		select {
		case result := <-w.done:
			if result.Error != "" {
				return nil, api.Errorf(api.ErrState, "node %s: %s", node, result.Error)
			}
			return result, nil
		case <-graceOver:
			if d.withdrawUnsent(w) {
				return nil, notConnectedError(node)
			}
		case <-ctx.Done():
			return nil, api.Errorf(api.ErrUnavailable, "node %s did not respond: %v", node, ctx.Err())
		}
	}
}

func notConnectedError(node string) error {
	return api.Errorf(api.ErrState, "node %s is not connected", node)
}

// PostCommand sends cmd to a node without asking for a result. It does nothing if the node is not
// connected.
func (d *Dispatcher) PostCommand(node string, cmd *pb.NodeCommand) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.isConnected(node) {
		d.sessions[node].sendCommand(cmd)
	}
}

// isConnected reports whether a node has a session that has been sent its desired state. The caller must hold d.mu.
func (d *Dispatcher) isConnected(node string) bool {
	s := d.sessions[node]
	return s != nil && s.synced
}

// startCommand gives w an ID and sends it. If the node is between two streams, w is kept for the next one, and graceOver
// tells when to stop waiting for that. ok is false if the node is not connected.
func (d *Dispatcher) startCommand(w *pendingCommand) (graceOver <-chan time.Time, ok bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.isConnected(w.node) {
		grace := reconnectGrace
		if d.sessions[w.node] == nil {
			grace = cmp.Or(d.status[w.node].closedAt, d.termStart).Add(reconnectGrace).Sub(d.cfg.Clock.Now())
		}
		if grace <= 0 {
			return nil, false
		}
		graceOver = d.cfg.Clock.After(grace)
	}
	d.queueCommand(w)
	return graceOver, true
}

// queueCommand gives w an ID, and sends it now or on its node's next stream. The caller must hold d.mu.
func (d *Dispatcher) queueCommand(w *pendingCommand) {
	d.lastRequestID++
	w.message.Id = d.lastRequestID
	d.commands[w.message.Id] = w
	w.isSent = d.isConnected(w.node)
	if w.isSent {
		d.sessions[w.node].sendCommand(w.message)
	}
}

// withdrawUnsent reports whether w has not been sent, in which case it never will be.
func (d *Dispatcher) withdrawUnsent(w *pendingCommand) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !w.isSent {
		delete(d.commands, w.message.Id)
	}
	return !w.isSent
}

// sendPendingCommands sends a new session the commands that have waited for it, and again the queries that its
// predecessor may have lost. The caller must hold the dispatcher's mutex.
func (s *Session) sendPendingCommands() {
	for _, w := range s.d.commands {
		if w.node == s.name && (!w.isSent || isQuery(w.message)) {
			w.isSent = true
			s.sendCommand(w.message)
		}
	}
}

// isQuery reports whether cmd is quick and changes nothing, so that a node may run it twice.
func isQuery(cmd *pb.NodeCommand) bool {
	switch cmd.Command.(type) {
	case *pb.NodeCommand_Ping, *pb.NodeCommand_HostCheck, *pb.NodeCommand_LogJob, *pb.NodeCommand_ListSteps,
		*pb.NodeCommand_ListGpus, *pb.NodeCommand_UsageHistory, *pb.NodeCommand_ReadOutput, *pb.NodeCommand_Progress,
		*pb.NodeCommand_Transfer, *pb.NodeCommand_Activity, *pb.NodeCommand_FailureCheck, *pb.NodeCommand_LastVouch,
		*pb.NodeCommand_ListHolds:
		return true
	}
	return false
}

func (s *Session) sendCommand(cmd *pb.NodeCommand) {
	m := s.d.newMessage(s.d.snap)
	m.Command = cmd
	s.out.Send(m)
}

// handleCommandResult delivers a result to the waiting caller, provided that the command was sent
// to this node. The caller must hold d.mu.
func (d *Dispatcher) handleCommandResult(node string, result *pb.NodeCommandResult) {
	if w, ok := d.commands[result.Id]; ok && w.node == node && w.isSent {
		delete(d.commands, result.Id)
		w.done <- result
	}
}
