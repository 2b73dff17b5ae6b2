package steps

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"

	"muster/api"
	"muster/internal/wire"
	"muster/noded/shepherd"
	"muster/noded/steps/x11proxy"
)

// x11Relay starts the X11 proxy of a step on this node and relays its frames, without interpreting
// them, to and from srun. The methods do nothing on a nil relay.
type x11Relay struct {
	helper *helper
	env    []string // DISPLAY and XAUTHORITY
}

// newX11Relay returns nil unless srun forwards its display to this node.
func (st *step) newX11Relay(ctx context.Context) *x11Relay {
	if !slices.Contains(st.start.X11Nodes, st.nodeIndex) {
		return nil
	}
	h := newHelper(ctx, st, "x11", x11HelperID, st.runner.cfg.Shepherd, x11proxy.Command)
	h.readMessage = func(c net.Conn) error {
		var m x11proxy.Message
		if err := wire.ReadFrame(c, &m, x11proxy.MaxMessageBytes); err != nil {
			return err
		}
		st.send(&api.StepEvent{X11: m.Frame})
		return nil
	}
	h.fail = func(problem string) {
		st.runner.cfg.Log.Debug("X11 proxy failed", "job", st.grant.Job, "step", st.grant.Step, "problem", problem)
	}
	return &x11Relay{helper: h}
}

// setUpTask returns the variables that a task needs to find the display. The first task starts the
// proxy or, after a restart of noded, reconnects to it. A failure to start is left in the step's setupErr.
func (x *x11Relay) setUpTask(t *task, s *shepherd.Spec) ([]string, error) {
	switch {
	case x == nil, t.step.setupErr != nil:
		return nil, nil
	case t.step.job.Hooks.Settings.Access.NoX11:
		return nil, errors.New("--x11: X11 forwarding not available on this cluster")
	case t.local > 0:
	case t.step.resumed:
		if err := x.helper.reattach(); err != nil && t.step.resumedRunning { // the tasks may not need the display any more
			x.helper.fail(err.Error())
		}
	default:
		if err := x.start(*s); err != nil {
			t.step.setupErr = fmt.Errorf("--x11 on node %s: %w", t.step.runner.cfg.Node, err)
		}
	}
	return x.env, nil
}

// start launches the proxy and waits until its display is open.
func (x *x11Relay) start(template shepherd.Spec) error {
	h := x.helper
	dir := filepath.Join(h.step.dir, "x11")
	if err := h.step.createUserDir(dir); err != nil {
		return err
	}
	authority := filepath.Join(dir, "Xauthority")
	template.Stderr = ""
	if err := h.launch(&template, wire.AppendFrame(nil, &x11proxy.Message{Authority: authority})); err != nil {
		return err
	}
	var ready x11proxy.Message
	if err := wire.ReadFrame(h.conn, &ready, x11proxy.MaxMessageBytes); err != nil {
		return fmt.Errorf("wait for the X11 proxy to start: %w", err)
	}
	if ready.Error != "" {
		return errors.New(ready.Error)
	}
	x.env = []string{fmt.Sprintf("DISPLAY=localhost:%d.0", ready.Display), "XAUTHORITY=" + authority}
	h.startRelay()
	return nil
}

// forward passes a frame from srun to the proxy. It does not block.
func (x *x11Relay) forward(frame []byte) {
	if x != nil {
		x.helper.send(wire.AppendFrame(nil, &x11proxy.Message{Frame: frame}), nil)
	}
}

// stop is called after all tasks have exited.
func (x *x11Relay) stop() {
	if x != nil {
		x.helper.shutdown(wire.AppendFrame(nil, &x11proxy.Message{End: true}))
	}
}
