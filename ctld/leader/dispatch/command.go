package dispatch

import (
	"context"

	"muster/api"
	"muster/api/pb"
)

// SendCommand implements nodecmd.Sender.
func (d *Dispatcher) SendCommand(ctx context.Context, node string, cmd *pb.NodeCommand) (*pb.NodeCommandResult, error) {
	cmd = &pb.NodeCommand{Command: cmd.Command} // gets an ID of its own
	done, err := d.startCommand(node, cmd)
	if err != nil {
		return nil, err
	}
	defer func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		delete(d.commands, cmd.Id)
	}()
	select {
	case result := <-done:
		if result.Error != "" {
			return nil, api.Errorf(api.ErrState, "node %s: %s", node, result.Error)
		}
		return result, nil
	case <-ctx.Done():
		return nil, api.Errorf(api.ErrUnavailable, "node %s did not respond: %v", node, ctx.Err())
	}
}

// PostCommand sends cmd to a node without asking for a result. It does nothing if the node is not
// connected.
func (d *Dispatcher) PostCommand(node string, cmd *pb.NodeCommand) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if s := d.sessions[node]; s != nil && s.synced {
		m := d.newMessage(d.snap)
		m.Command = cmd
		s.out.Send(m)
	}
}

func (d *Dispatcher) startCommand(node string, cmd *pb.NodeCommand) (<-chan *pb.NodeCommandResult, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	s := d.sessions[node]
	if s == nil || !s.synced {
		return nil, api.Errorf(api.ErrState, "node %s is not connected", node)
	}
	d.lastRequestID++
	cmd.Id = d.lastRequestID
	done := make(chan *pb.NodeCommandResult, 1)
	d.commands[cmd.Id] = pendingCommand{node, done}
	m := d.newMessage(d.snap)
	m.Command = cmd
	s.out.Send(m)
	return done, nil
}

// pendingCommand is a command that is waiting for its node's result.
type pendingCommand struct {
	node string
	done chan *pb.NodeCommandResult
}

// handleCommandResult delivers a result to the waiting caller, provided that the command was sent
// to this node. The caller must hold d.mu.
func (d *Dispatcher) handleCommandResult(node string, result *pb.NodeCommandResult) {
	if w, ok := d.commands[result.Id]; ok && w.node == node {
		delete(d.commands, result.Id)
		w.done <- result
	}
}
