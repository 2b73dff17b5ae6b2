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

// Message name prefix and keys of the spawn requests that noded/pmi sends when an MPI process
// starts another program.
const (
	spawnName  = "spawn "
	spawnCount = "count"
	spawnArg   = "arg"
	spawnKnown = "known "
	spawnInfo  = "info "
)

// presetVariable passes the initial PMI key-value pairs, one key=value per line, to the srun of a
// spawned program.
const knownVariable = "MUSTER_MPI_KNOWN"

// maxSpawned limits the number of spawned programs that run at once. Each needs an srun on this
// host, so the nodes could otherwise overload it.
const maxLiving = 64

// spawn starts a program in the same allocation with a separate srun, and sends the nodes the
// error text, which is empty on success.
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
	p.answer(&api.Meeting{Name: m.Name, Pairs: []string{"\x00" + m.Name, why}})
}

// startChild starts the srun for a spawn request, unless maxSpawned are already running.
func (p *program) startChild(pairs []string) (*exec.Cmd, error) {
	p.mu.Lock()
	first := p.steps[0]
	full := p.living >= maxLiving
	if !full {
		p.living++
	}
	p.mu.Unlock()
	if full {
		return nil, fmt.Errorf("too many spawned programs: %d are already running", maxLiving)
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

// spawnCommand returns the srun command for the spawn request in pairs.
func (s *stepIO) spawned(pairs []string) (*exec.Cmd, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("locate srun executable: %w", err)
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
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM} // the spawned program ends with this srun
	return cmd, nil
}

// waitForChild waits for a spawned program. If that fails, it aborts the application, which may be
// waiting for it.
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

// terminateChildren sends SIGTERM to all spawned programs. The caller must hold the lock.
func (p *program) endChildren() {
	for _, cmd := range p.children {
		cmd.Process.Signal(syscall.SIGTERM) // harmless if it has already exited
	}
}

// finalExitCode waits for the spawned programs, terminating them first if code is nonzero, and
// returns the highest of code and their exit codes.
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

// cutPresetPairs removes presetVariable from environ and returns its key-value pairs.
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
