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

// pmixServer is the mpiServer for PMIx. Its helper is the muster-pmix program.
type pmixServer struct {
	*helper
	config api.PMIxStart
	ready  api.PMIxReady
}

func (st *step) newPMIxServer(ctx context.Context, world *api.World) (*pmixServer, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("locate muster-pmix: %w", err)
	}
	program := filepath.Join(filepath.Dir(self), "muster-pmix")
	if _, err := os.Stat(program); err != nil {
		return nil, fmt.Errorf("muster-pmix is not installed on node %s (building it requires libpmix-dev); run the program with its own mpirun inside an allocation instead", st.runner.cfg.Node)
	}
	for i, n := range world.Nodes {
		if slices.ContainsFunc(world.Nodes[:i], func(o api.WorldNode) bool { return o.Name == n.Name }) {
			return nil, fmt.Errorf("PMIx does not support several heterogeneous job components on the same node (%s)", n.Name)
		}
	}
	p := &pmixServer{helper: newMPIHelper(ctx, st, "pmix", program), config: api.PMIxStart{World: *world, NodeIndex: st.start.NodeOffset + st.nodeIndex}}
	p.readMessage = func(c net.Conn) error {
		m := &api.Fence{}
		err := readPMIxMessage(c, m)
		if err == nil {
			st.sendFence(m)
		}
		return err
	}
	return p, nil
}

// start implements mpiServer. It waits until muster-pmix is ready.
func (p *pmixServer) start(template *shepherd.Spec) error {
	p.config.Dir = filepath.Join(p.step.dir, "pmix")
	if err := p.step.createUserDir(p.config.Dir); err != nil {
		return err
	}
	first, err := api.AppendMessage(nil, api.FrameChunk, &p.config)
	if err != nil {
		return err
	}
	if err := p.launch(template, first); err != nil {
		return fmt.Errorf("muster-pmix: %w", err)
	}
	if err := readPMIxMessage(p.conn, &p.ready); err != nil {
		return fmt.Errorf("muster-pmix failed to start: %w", err)
	}
	if p.ready.Error != "" {
		return errors.New("muster-pmix failed to start: " + p.ready.Error)
	}
	p.startRelay()
	return nil
}

// setUpTask implements mpiServer.
func (p *pmixServer) setUpTask(t *task, _ *shepherd.Spec) ([]string, error) {
	if int(t.local) >= len(p.ready.Tasks) {
		return nil, errors.New("muster-pmix returned no environment for a task")
	}
	return p.ready.Tasks[t.local].Env, nil
}

func readPMIxMessage(c net.Conn, m wire.Message) error {
	_, payload, err := api.ReadFrame(c, nil)
	if err != nil {
		return err
	}
	return wire.DecodeUntrusted(payload, m)
}

// completeFence implements mpiServer.
func (p *pmixServer) completeFence(m *api.Fence) {
	b, err := api.AppendMessage(nil, api.FrameChunk, m)
	if err != nil {
		p.step.abortMPI(err.Error())
		return
	}
	p.send(b, nil)
}

// stop implements mpiServer. muster-pmix removes its own files.
func (p *pmixServer) stop() {
	if b, err := api.AppendFrame(nil, api.FrameEnd, nil); err == nil {
		p.helper.shutdown(b)
	}
}
