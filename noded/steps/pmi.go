package steps

import (
	"context"
	"fmt"
	"net"
	"strconv"

	"muster/api"
	"muster/internal/wire"
	"muster/noded/shepherd"
	"muster/noded/steps/pmi"
)

// pmiServer is the mpiServer for PMI-1 and PMI-2. Its helper is a subcommand of muster-shepherd
// (see pmi.Host).
type pmiServer struct {
	*helper
	program pmi.Program
}

func (st *step) newPMIServer(ctx context.Context, world *api.World) *pmiServer {
	rankNodes, _ := rankToNode(world) // already validated by step.world
	local := world.Nodes[st.start.NodeOffset+st.nodeIndex]
	p := &pmiServer{newMPIHelper(ctx, st, "pmi", st.runner.cfg.Shepherd, pmi.HostCommand), pmi.Program{Name: world.Name, Size: uint32(len(rankNodes)),
		Ranks: local.Ranks, Component: local.Component, Mapping: pmi.Mapping(rankNodes)}}
	for i := 0; i+1 < len(st.start.InitialPairs); i += 2 {
		p.program.InitialPairs = append(p.program.InitialPairs, pmi.Pair{Key: st.start.InitialPairs[i], Value: st.start.InitialPairs[i+1]})
	}
	p.readMessage = p.forwardFence
	return p
}

// start implements mpiServer.
func (p *pmiServer) start(template *shepherd.Spec) error {
	if err := p.launch(template, wire.AppendFrame(nil, &pmi.HostRequest{Begin: &p.program})); err != nil {
		return err
	}
	p.startRelay()
	return nil
}

// setUpTask implements mpiServer. It sets the same variables as Slurm.
func (p *pmiServer) setUpTask(t *task, s *shepherd.Spec) ([]string, error) {
	rank := t.step.start.TaskOffset + t.rank
	s.ControlSocket = t.pipePath("mpi")
	l, err := shepherd.ListenControl(s.ControlSocket)
	if err != nil {
		return nil, err
	}
	defer l.Close()
	f, err := l.File()
	if err != nil {
		return nil, fmt.Errorf("duplicate PMI socket: %w", err)
	}
	p.send(wire.AppendFrame(nil, &pmi.HostRequest{Task: &pmi.Task{Rank: rank}}), f)
	spawned := "PMI_SPAWNED" + unsetSuffix
	if len(p.program.InitialPairs) > 0 {
		spawned = "PMI_SPAWNED=1"
	}
	return []string{
		spawned, "PMI_FD=" + strconv.Itoa(shepherd.ControlFD), "PMI_JOBID=" + p.program.Name, fmt.Sprintf("PMI_RANK=%d", rank),
		fmt.Sprintf("PMI_SIZE=%d", p.program.Size), "PMI_PORT" + unsetSuffix, "PMI_ID" + unsetSuffix,
	}, nil
}

// forwardFence reads one message from the helper and forwards it to the other nodes.
func (p *pmiServer) forwardFence(c net.Conn) error {
	var w pmi.HostMessage
	if err := wire.ReadFrame(c, &w, pmi.MaxFrame); err != nil {
		return err
	}
	out := &api.Fence{Abort: w.Abort, Ack: w.Acked}
	if c := w.Client; c != nil {
		out.Client = &api.PMIClient{Rank: c.Rank, Finalized: c.Finalized}
	}
	if m := w.Fence; m != nil {
		out.Name = m.Name
		if m.Broadcast {
			out.Nodes = 1
		}
		if m.Broadcast && len(m.Pairs) == 0 { // only waits for earlier broadcasts
			out.Recipients = []uint32{p.step.start.NodeOffset + p.step.nodeIndex}
		}
		for _, pair := range m.Pairs {
			out.Pairs = append(out.Pairs, pair.Key, pair.Value)
		}
	}
	p.step.sendFence(out)
	return nil
}

// completeFence implements mpiServer.
func (p *pmiServer) completeFence(m *api.Fence) {
	out := &pmi.Fence{Name: m.Name, More: m.More, Number: m.Seq}
	for i := 0; i+1 < len(m.Pairs); i += 2 {
		out.Pairs = append(out.Pairs, pmi.Pair{Key: m.Pairs[i], Value: m.Pairs[i+1]})
	}
	p.send(wire.AppendFrame(nil, &pmi.HostRequest{FenceResult: out}), nil)
}

// stop implements mpiServer.
func (p *pmiServer) stop() { p.helper.shutdown(wire.AppendFrame(nil, &pmi.HostRequest{End: true})) }
