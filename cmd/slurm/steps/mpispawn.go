package steps

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"

	"muster/api"
)

// Words of a node that brings a program which one of its processes wants to have started (noded/pmi).
const (
	spawnName  = "spawn "
	spawnCount = "count"
	spawnArg   = "arg"
	spawnKnown = "known "
	spawnInfo  = "info "
)

// knownVariable tells the srun of such a program what its processes find from the start: a line of
// key=value each.
const knownVariable = "MUSTER_MPI_KNOWN"

// maxLiving bounds the programs that processes of this one have running: the nodes, which say that
// they want them, could fill this host.
const maxLiving = 64

// spawn starts a program beside this one, in its allocation and with a srun of its own, and tells the
// nodes why not, if it can't.
func (p *program) spawn(m *api.Meeting) {
	cmd, err := p.startChild(m.Pairs)
	why := ""
	if err != nil {
		why = err.Error()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if err == nil {
		p.children = append(p.children, cmd)
		p.waiting.Go(func() { p.awaitChild(cmd) })
		if p.aborted {
			p.endChildren()
		}
	}
	p.answer(&meeting{Meeting: &api.Meeting{Name: m.Name, Pairs: []string{"\x00" + m.Name, why}}})
}

// startChild starts a program, if not too many run.
func (p *program) startChild(pairs []string) (*exec.Cmd, error) {
	p.mu.Lock()
	first := p.steps[0]
	full := p.living >= maxLiving
	if !full {
		p.living++
	}
	p.mu.Unlock()
	if full {
		return nil, fmt.Errorf("%d programs that were started so run already", maxLiving)
	}
	cmd, err := first.spawned(pairs)
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.living--
	}
	return cmd, err
}

// spawned is the srun of a program that a process of the step has described.
func (s *stepIO) spawned(pairs []string) (*exec.Cmd, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("where srun is: %w", err)
	}
	options := []string{"srun", fmt.Sprintf("--jobid=%d", s.grant.Job), "--overlap", "--overcommit", "--mpi=pmi2", "--input=none", "--quiet"}
	var args, known []string
	for i := 0; i+1 < len(pairs); i += 2 {
		key := pairs[i]
		value := pairs[i+1]
		switch {
		case key == spawnCount:
			options = append(options, "--ntasks="+value)
		case key == spawnArg:
			args = append(args, value)
		case strings.HasPrefix(key, spawnKnown):
			known = append(known, key[len(spawnKnown):]+"="+value)
		case key == spawnInfo+"host":
			options = append(options, "--nodelist="+value)
		case key == spawnInfo+"wdir", key == spawnInfo+"wd":
			options = append(options, "--chdir="+value)
		}
	}
	cmd := exec.Command(self)
	cmd.Args = append(append(options, "--"), args...)
	cmd.Env = append(slices.Clip(s.environ), knownVariable+"="+strings.Join(known, "\n"))
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM} // its program ends with this one
	return cmd, nil
}

// awaitChild ends this program if one that it has started fails: it may wait for that.
func (p *program) awaitChild(cmd *exec.Cmd) {
	err := cmd.Wait()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.living--
	if err == nil {
		return
	}
	p.code = max(p.code, cmd.ProcessState.ExitCode(), 1)
	p.terminate((*stepIO).abort)
}

// endChildren ends the programs that this one has started; the caller holds the lock.
func (p *program) endChildren() {
	for _, cmd := range p.children {
		cmd.Process.Signal(syscall.SIGTERM) // one that has ended takes no notice
	}
}

// outcome waits for the programs that this one has started, which end if it has failed, and gives the
// highest exit code.
func (p *program) outcome(code int) int {
	if code != 0 {
		p.mu.Lock()
		p.endChildren()
		p.mu.Unlock()
	}
	p.waiting.Wait()
	p.mu.Lock()
	defer p.mu.Unlock()
	return max(code, p.code)
}

// known takes out of an environment what the processes of a program find that another has started.
func known(environ []string) (pairs, rest []string) {
	for _, entry := range environ {
		text, ok := strings.CutPrefix(entry, knownVariable+"=")
		if !ok {
			rest = append(rest, entry)
			continue
		}
		pairs = nil
		for _, line := range strings.Split(text, "\n") {
			if key, value, ok := strings.Cut(line, "="); ok {
				pairs = append(pairs, key, value)
			}
		}
	}
	return pairs, rest
}
