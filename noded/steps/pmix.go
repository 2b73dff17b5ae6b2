package steps

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"muster/api"
	"muster/internal/siteprogram"
	"muster/internal/wire"
	"muster/noded/shepherd"
)

// pmixServer is the mpiServer for PMIx. Its helper is the muster-pmix program.
type pmixServer struct {
	*helper
	config api.PMIxStart
	ready  api.PMIxReady
}

// findPMIx returns the path of muster-pmix.
func findPMIx() (string, error) {
	self, err := os.Executable()
	if err != nil {
		return "", fmt.Errorf("locate muster-pmix: %w", err)
	}
	return filepath.Join(filepath.Dir(self), "muster-pmix"), nil
}

// CheckPMIx returns why muster-pmix cannot run, with the dynamic loader's message. PMIx is optional, so it
// is checked only if it is the default or a step has asked for it. CheckPMIx blocks, and must not be
// called on the event loop.
func (r *Runner) CheckPMIx(ctx context.Context, isDefault bool) error {
	if !isDefault && !r.pmixRequested.Load() {
		return nil
	}
	program, err := findPMIx()
	if err != nil {
		return err
	}
	bindAllSymbols := func(cmd *exec.Cmd) { cmd.Env = append(os.Environ(), "LD_BIND_NOW=1") }
	return siteprogram.Run(ctx, 3*time.Second, []string{program, "--version"}, bindAllSymbols)
}

func (st *step) newPMIxServer(ctx context.Context, world *api.World) (*pmixServer, error) {
	st.runner.pmixRequested.Store(true)
	program, err := findPMIx()
	if err != nil {
		return nil, err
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
	if _, err := os.Stat(p.args[0]); err != nil {
		return errors.New("muster-pmix is not installed (building it requires libpmix-dev); run the program with its own mpirun inside an allocation instead")
	}
	seen := map[string]bool{}
	for _, n := range p.config.World.Nodes {
		if seen[n.Name] {
			return fmt.Errorf("PMIx does not support several heterogeneous job components on the same node (%s)", n.Name)
		}
		seen[n.Name] = true
	}
	p.stderr = filepath.Join(p.step.dir, "pmix.err") // outside config.Dir, in which the user could replace it
	if err := os.WriteFile(p.stderr, nil, 0o600); err != nil {
		return err
	}
	if err := p.step.chownToUser(p.stderr); err != nil {
		return err
	}
	p.config.Dir = filepath.Join(p.step.dir, "pmix")
	if err := p.step.createUserDir(p.config.Dir); err != nil {
		return err
	}
	first, err := api.AppendMessage(nil, api.FrameChunk, &p.config)
	if err != nil {
		return err
	}
	err = p.launch(template, first)
	if err == nil {
		err = readPMIxMessage(p.conn, &p.ready)
	}
	if err == nil && p.ready.Error != "" {
		err = errors.New(p.ready.Error)
	}
	if err != nil {
		return fmt.Errorf("muster-pmix failed to start: %w", p.explain(err))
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
