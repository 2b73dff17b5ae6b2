package dispatch

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"syscall"
	"time"

	"muster/api"
	"muster/api/pb"
	"muster/ctld/nodes/nodecmd"
	"muster/ctld/service"
	"muster/internal/setof"
	"muster/job"
)

// signalTimeout bounds Signal. It is less than the five seconds after which an agent gives up on a request.
const signalTimeout = 4 * time.Second

// Signal implements service.Core. The signals are sent concurrently, so that a silent node delays only its own.
func (d *Dispatcher) Signal(ctx context.Context, signals ...service.Signal) []error {
	ctx, cancel := context.WithTimeout(ctx, signalTimeout)
	defer cancel()
	errs := make([]error, len(signals))
	var sending sync.WaitGroup
	for i, sig := range signals {
		sending.Go(func() {
			errs[i] = api.Errorf(api.ErrInternal, "internal error while signaling job %d", sig.Job) // stays after a panic
			d.cfg.Guard.Do("signal", func() { errs[i] = d.signal(ctx, sig) }, "job", sig.Job)
		})
	}
	sending.Wait()
	return errs
}

func (d *Dispatcher) signal(ctx context.Context, sig service.Signal) error {
	for _, node := range d.disconnectedTargets(sig) {
		// A command waits for a node that is reconnecting.
		if _, err := nodecmd.Ping().Exchange(ctx, d, node); err != nil {
			break // sendSignals names the node
		}
	}
	if err := ctx.Err(); err != nil { // nobody would learn that the signal was sent
		return fmt.Errorf("the signal was not sent to job %d: %w", sig.Job, err)
	}
	waits, err := d.sendSignals(sig)
	errs := []error{err}
	for id, w := range waits {
		if err := w.wait(ctx); err != nil {
			errs = append(errs, err)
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

func (w pendingSignal) wait(ctx context.Context) error {
	var text string
	select {
	case text = <-w.done:
	case <-ctx.Done():
		if len(w.done) == 0 {
			return fmt.Errorf("node %s has not confirmed the signal, which may still arrive", w.node)
		}
		text = <-w.done
	}
	if text != "" {
		return fmt.Errorf("node %s: %s", w.node, text)
	}
	return nil
}

// sendSignals returns the signals that it has sent, by request ID. There may be some even with an error.
func (d *Dispatcher) sendSignals(sig service.Signal) (map[uint64]pendingSignal, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	snap := d.cfg.Core.Snapshot()
	j := snap.Job(sig.Job)
	if j == nil || !j.State.IsActive() || j.Alloc == nil {
		return nil, api.Errorf(api.ErrState, "job %d is not running", sig.Job)
	}
	if j.Attempt.Number != sig.Attempt {
		return nil, api.Errorf(api.ErrState, "job %d restarted before the signal reached it", sig.Job)
	}
	targets := signalTargets(sig, j)
	isDisconnected := func(name string) bool { return !d.isConnected(name) }
	var err error
	if i := slices.IndexFunc(targets, isDisconnected); i >= 0 {
		err = api.Errorf(api.ErrUnavailable, "node %s of job %d is not connected", targets[i], sig.Job)
		if isFinal := sig.TimedOut || sig.Number == uint8(syscall.SIGKILL); !isFinal {
			return nil, err // so that the user can send it again without any task getting it twice
		}
	}
	waits := map[uint64]pendingSignal{}
	for _, name := range slices.DeleteFunc(targets, isDisconnected) {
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
	return waits, err
}

// disconnectedTargets returns the nodes that sig is for but that cannot be sent it now.
func (d *Dispatcher) disconnectedTargets(sig service.Signal) []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	j := d.cfg.Core.Snapshot().Job(sig.Job)
	if j == nil || j.Alloc == nil || j.Attempt.Number != sig.Attempt {
		return nil
	}
	return slices.DeleteFunc(signalTargets(sig, j), d.isConnected)
}

// signalTargets returns those of the nodes that j still holds on which sig has recipients.
func signalTargets(sig service.Signal, j *job.Job) []string {
	var only map[job.NodeID]bool // nil for all nodes
	switch {
	case sig.Step == nil && (sig.Batch || sig.Full), sig.Step != nil && *sig.Step == job.BatchStep:
		only = map[job.NodeID]bool{j.Alloc.BatchNode: true}
	case sig.Step != nil && j.FindStep(*sig.Step) != nil:
		only = setof.List(j.FindStep(*sig.Step).Nodes)
	}
	var names []string
	for i := range j.Alloc.Nodes {
		n := &j.Alloc.Nodes[i]
		isRunning := n.HoldsResources() && !n.HasFailed() && !j.Alloc.IsParked(i)
		if isRunning && (only == nil || only[n.Node]) {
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
