package steps

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"

	"muster/api"
	"muster/internal/wire"
	"muster/noded/shepherd"
)

// pmixTasks are the tasks of a program that speaks PMIx: muster-pmix answers them.
type pmixTasks struct {
	*mpiHelper
	start api.PMIxStart
	ready api.PMIxReady
}

func (st *step) newPMIx(ctx context.Context, world *api.World) (*pmixTasks, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("where the program muster-pmix is: %w", err)
	}
	program := filepath.Join(filepath.Dir(self), "muster-pmix")
	if _, err := os.Stat(program); err != nil {
		return nil, fmt.Errorf("node %s lacks the program muster-pmix, which is built where libpmix-dev is: start the program in an allocation with its own mpirun", st.runner.cfg.Node)
	}
	for i, n := range world.Nodes {
		if slices.ContainsFunc(world.Nodes[:i], func(o api.WorldNode) bool { return o.Name == n.Name }) {
			return nil, fmt.Errorf("several components are on node %s, which one server can't be for", n.Name)
		}
	}
	p := &pmixTasks{mpiHelper: newMPIHelper(ctx, st, "pmix", program), start: api.PMIxStart{World: *world, Here: st.start.NodesBefore + st.number}}
	p.hear = func(c net.Conn) error {
		m := &api.Meeting{}
		err := hearPMIx(c, m)
		if err == nil {
			st.meet(m)
		}
		return err
	}
	return p, nil
}

// begin implements mpiServer: it waits until muster-pmix is ready.
func (p *pmixTasks) begin(like *shepherd.Spec) error {
	p.start.Dir = filepath.Join(p.step.dir, "pmix")
	if err := p.step.userDir(p.start.Dir); err != nil {
		return err
	}
	first, err := api.AppendMessage(nil, api.FrameChunk, &p.start)
	if err != nil {
		return err
	}
	if err := p.launch(like, first); err != nil {
		return fmt.Errorf("muster-pmix: %w", err)
	}
	if err := hearPMIx(p.conn, &p.ready); err != nil {
		return fmt.Errorf("muster-pmix did not begin: %w", err)
	}
	if p.ready.Error != "" {
		return errors.New("muster-pmix did not begin: " + p.ready.Error)
	}
	p.relay()
	return nil
}

// equip implements mpiServer.
func (p *pmixTasks) equip(t *task, _ *shepherd.Spec) ([]string, error) {
	if int(t.local) >= len(p.ready.Tasks) {
		return nil, errors.New("muster-pmix has forgotten a task")
	}
	return p.ready.Tasks[t.local].Env, nil
}

func hearPMIx(c net.Conn, m wire.Message) error {
	_, payload, err := api.ReadFrame(c, nil)
	if err != nil {
		return err
	}
	return wire.DecodeUntrusted(payload, m)
}

// met implements mpiServer.
func (p *pmixTasks) met(m *api.Meeting) {
	b, err := api.AppendMessage(nil, api.FrameChunk, m)
	if err != nil {
		p.step.abortMPI(err.Error())
		return
	}
	p.put(b, nil)
}

// end implements mpiServer: muster-pmix takes its files away.
func (p *pmixTasks) end() {
	if b, err := api.AppendFrame(nil, api.FrameEnd, nil); err == nil {
		p.mpiHelper.end(b)
	}
}
