package dispatch

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"muster/api"
	"muster/api/pb"
	"muster/ctld/nodecmd"
	"muster/ctld/service"
	"muster/job"
)

// Signal sends a signal to the processes of a running job, and waits until each node has confirmed
// it or ctx is canceled. If one of the nodes is not connected and does not reconnect, none gets it.
func (d *Dispatcher) Signal(ctx context.Context, sig service.Signal) error {
	for _, node := range d.disconnectedTargets(sig) {
		// A command waits for a node that is reconnecting.
		if _, err := nodecmd.Ping().Exchange(ctx, d, node); err != nil {
			break // sendSignals names the node
		}
	}
	waits, err := d.sendSignals(sig)
	if err != nil {
		return err
	}
	var errs []error
	for id, w := range waits {
		select {
		case text := <-w.done:
			if text != "" {
				errs = append(errs, fmt.Errorf("node %s: %s", w.node, text))
			}
		case <-ctx.Done():
			errs = append(errs, fmt.Errorf("node %s did not respond: %w", w.node, ctx.Err()))
		}
		d.mu.Lock()
		delete(d.signals, id)
		d.mu.Unlock()
	}
	return errors.Join(errs...)
}

// pendingSignal is a signal that is waiting for its node's confirmation.
type pendingSignal struct {
	node string
	done chan string // receives the error text, or "" on success
}

func (d *Dispatcher) sendSignals(sig service.Signal) (map[uint64]pendingSignal, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	snap := d.cfg.Core.Snapshot()
	j := snap.Job(sig.Job)
	if j == nil || !j.State.IsActive() || j.Alloc == nil {
		return nil, api.Errorf(api.ErrState, "job %d is not running", sig.Job)
	}
	if j.Attempt != sig.Attempt {
		return nil, api.Errorf(api.ErrState, "job %d restarted before the signal reached it", sig.Job)
	}
	targets := signalTargets(sig, j)
	for _, name := range targets {
		if !d.isConnected(name) {
			return nil, api.Errorf(api.ErrUnavailable, "node %s of job %d is not connected", name, sig.Job)
		}
	}
	waits := map[uint64]pendingSignal{}
	for _, name := range targets {
		d.lastRequestID++
		w := pendingSignal{node: name, done: make(chan string, 1)}
		d.signals[d.lastRequestID] = w
		waits[d.lastRequestID] = w
		m := d.newMessage(snap)
		m.Signal = &pb.Signal{Id: d.lastRequestID, Attempt: toAttempt(j), Number: uint32(sig.Number), BatchOnly: sig.Batch, Full: sig.Full, TimedOut: sig.TimedOut}
		if sig.Step != nil {
			m.Signal.HasStep = true
			m.Signal.Step = uint32(*sig.Step)
		}
		d.sessions[name].out.Send(m)
	}
	return waits, nil
}

// disconnectedTargets returns the nodes that sig is for but that cannot be sent it now.
func (d *Dispatcher) disconnectedTargets(sig service.Signal) []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	j := d.cfg.Core.Snapshot().Job(sig.Job)
	if j == nil || j.Alloc == nil || j.Attempt != sig.Attempt {
		return nil
	}
	return slices.DeleteFunc(signalTargets(sig, j), d.isConnected)
}

// signalTargets returns the nodes that j still holds, or only its batch node if sig is for the batch shell.
func signalTargets(sig service.Signal, j *job.Job) []string {
	batchOnly := sig.Step == nil && (sig.Batch || sig.Full)
	var names []string
	for i := range j.Alloc.Nodes {
		n := &j.Alloc.Nodes[i]
		isRunning := !n.Released && !n.Failed && !j.Alloc.IsParked(i)
		if isRunning && (!batchOnly || n.Node == j.Alloc.BatchNode) {
			names = append(names, n.Name)
		}
	}
	return names
}

// handleSignalResult delivers a result to the waiting caller, provided that the signal was sent to
// this node. The caller must hold d.mu.
func (d *Dispatcher) handleSignalResult(node string, m *pb.SignalResult) {
	if w, ok := d.signals[m.Id]; ok && w.node == node {
		delete(d.signals, m.Id)
		w.done <- m.Error
	}
}
