package steps

import (
	"slices"
	"sync"

	"muster/api"
	"muster/internal/x11"
	"muster/job"
)

// checkDisplay returns an error if a component has --x11 and the user has no usable display.
func (c *StepCommand) checkDisplay() error {
	if !slices.ContainsFunc(c.components(), func(c *StepCommand) bool { return c.opts.Job.X11 != job.X11None }) {
		return nil
	}
	_, err := x11.FindDisplay(c.In.Env)
	return err
}

// x11Nodes returns the indexes of the step's nodes that get a display. The job's --x11 selects
// among the job's nodes, and that of a step in an existing job among the step's. The job's counts only
// inside the job, because one that is entered with --jobid may have been submitted by a node.
func (s *stepRunner) x11Nodes() []uint32 {
	own := s.cmd.opts.Job.X11
	named := s.cmd.opts.Step.JobID
	isInside := !s.cmd.isSpawned && (named == "" || named == jobIDFromEnv(s.cmd.In))
	var nodes []uint32
	for i := range s.grant.Nodes {
		selected := isInside && s.grant.Nodes[i].X11
		if own != job.X11None && !s.cmd.allocated {
			selected = own.Selects(i, len(s.grant.Nodes))
		}
		if selected {
			nodes = append(nodes, uint32(i))
		}
	}
	return nodes
}

// prepareX11 creates a tunnel for each node that gets a display. A step that only inherits --x11
// from its job also runs without a display.
func (s *stepRunner) prepareX11() {
	nodes := s.x11Nodes()
	if len(nodes) == 0 {
		return
	}
	display, err := x11.FindDisplay(s.cmd.In.Env)
	if err != nil {
		s.cmd.infof("warning: the job has --x11, but this step gets no display: %v", err)
		return
	}
	var reported sync.Once
	dial := func(setup []byte) (x11.Socket, error) {
		socket, err := display.Dial(setup)
		if err != nil {
			reported.Do(func() { s.cmd.In.Errorf("%v", err) })
		}
		return socket, err
	}
	s.start.X11Nodes = nodes
	s.tunnels = map[uint32]*x11.Tunnel{}
	for _, node := range nodes {
		s.tunnels[node] = x11.NewTunnel(func(frame []byte) { s.send(&api.StepInput{X11: frame}, api.Destination{Node: node}) }, dial)
	}
}

// handleX11Event passes an event to the tunnel of its node, if there is one.
func (s *stepRunner) handleX11Event(e *api.StepEvent) {
	tunnel := s.tunnels[e.Node]
	switch {
	case tunnel == nil:
	case len(e.X11) > 0:
		if err := tunnel.Receive(e.X11); err != nil {
			s.cmd.In.Errorf("node %s: %v", s.grant.Nodes[e.Node].Name, err)
		}
	case e.Reconnected:
		tunnel.Resync()
	case e.Done, e.Lost != "":
		tunnel.Close()
	}
}
