package steps

import (
	"context"
	"fmt"
	"net"
	"strconv"

	"muster/api"
	"muster/internal/wire"
	"muster/noded/pmi"
	"muster/noded/shepherd"
)

// pmiTasks are the tasks of a program that speaks PMI-1 or PMI-2. The shepherd's program
// answers them (pmi.Host).
type pmiTasks struct {
	*mpiHelper
	program pmi.Program
}

func (st *step) newPMI(ctx context.Context, world *api.World) *pmiTasks {
	at, _ := nodeOf(world) // checked
	here := world.Nodes[st.start.NodesBefore+st.number]
	p := &pmiTasks{newMPIHelper(ctx, st, "pmi", st.runner.cfg.Shepherd, pmi.HostWord), pmi.Program{Name: world.Name, Size: uint32(len(at)),
		Ranks: here.Ranks, Component: here.Component, Mapping: pmi.Mapping(at)}}
	for i := 0; i+1 < len(st.start.Known); i += 2 {
		p.program.Known = append(p.program.Known, pmi.Pair{Key: st.start.Known[i], Value: st.start.Known[i+1]})
	}
	p.hear = p.take
	return p
}

// begin implements mpiServer.
func (p *pmiTasks) begin(like *shepherd.Spec) error {
	if err := p.launch(like, wire.AppendFrame(nil, &pmi.Order{Begin: &p.program})); err != nil {
		return err
	}
	p.relay()
	return nil
}

// equip implements mpiServer with the variables that Slurm sets.
func (p *pmiTasks) equip(t *task, s *shepherd.Spec) ([]string, error) {
	rank := t.step.start.Before + t.rank
	s.Wire = t.pipe("mpi")
	l, err := shepherd.ListenWire(s.Wire)
	if err != nil {
		return nil, err
	}
	defer l.Close()
	f, err := l.File()
	if err != nil {
		return nil, fmt.Errorf("socket for a process: %w", err)
	}
	p.put(wire.AppendFrame(nil, &pmi.Order{Task: &pmi.Task{Rank: rank}}), f)
	spawned := "PMI_SPAWNED" + unsetMark
	if len(p.program.Known) > 0 {
		spawned = "PMI_SPAWNED=1"
	}
	return []string{
		spawned, "PMI_FD=" + strconv.Itoa(shepherd.WireFD), "PMI_JOBID=" + p.program.Name, fmt.Sprintf("PMI_RANK=%d", rank),
		fmt.Sprintf("PMI_SIZE=%d", p.program.Size), "PMI_PORT" + unsetMark, "PMI_ID" + unsetMark,
	}, nil
}

// take passes on what the processes here have for the other nodes.
func (p *pmiTasks) take(c net.Conn) error {
	var w pmi.Word
	if err := wire.ReadFrame(c, &w, pmi.MaxFrame); err != nil {
		return err
	}
	out := &api.Meeting{Abort: w.Abort, Had: w.Had}
	if m := w.Meeting; m != nil {
		out.Name = m.Name
		if m.Alone {
			out.Nodes = 1
		}
		for _, pair := range m.Pairs {
			out.Pairs = append(out.Pairs, pair.Key, pair.Value)
		}
	}
	p.step.meet(out)
	return nil
}

// met implements mpiServer.
func (p *pmiTasks) met(m *api.Meeting) {
	out := &pmi.Fence{Name: m.Name, More: m.More, Number: m.Number}
	for i := 0; i+1 < len(m.Pairs); i += 2 {
		out.Pairs = append(out.Pairs, pmi.Pair{Key: m.Pairs[i], Value: m.Pairs[i+1]})
	}
	p.put(wire.AppendFrame(nil, &pmi.Order{Met: out}), nil)
}

// end implements mpiServer.
func (p *pmiTasks) end() { p.mpiHelper.end(wire.AppendFrame(nil, &pmi.Order{End: true})) }
