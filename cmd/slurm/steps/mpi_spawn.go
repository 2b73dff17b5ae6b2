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

// Message name prefix and keys of the spawn requests that noded/steps/pmi sends when an MPI process
// starts another program.
const (
	spawnPrefix = "spawn "
	spawnCount  = "count"
	spawnArg    = "arg"
	spawnPreset = "known "
	spawnInfo   = "info "
)

// presetVariable passes the initial PMI key-value pairs, one key=value per line, to the srun of a
// spawned program.
const presetVariable = "MUSTER_MPI_KNOWN"

// maxSpawned limits the number of spawned programs that run at once. Each needs an srun on this
// host, so the nodes could otherwise overload it.
const maxSpawned = 64

// spawn starts a program in the same allocation with a separate srun, and sends the asking node the
// error text, which is empty on success.
func (app *application) spawn(node uint32, m *api.Fence) {
	cmd, err := app.startChild(m.Pairs)
	errText := ""
	if err != nil {
		errText = err.Error()
	}
	app.mu.Lock()
	defer app.mu.Unlock()
	if err == nil {
		app.children = append(app.children, cmd)
		app.childrenDone.Go(func() { app.waitForChild(cmd) })
		if app.aborted {
			app.terminateChildren()
		}
	}
	app.sendResult(m.Name, []string{"\x00" + m.Name, errText}, slices.Values([]uint32{node}))
}

// startChild starts the srun for a spawn request, unless maxSpawned are already running.
func (app *application) startChild(pairs []string) (*exec.Cmd, error) {
	app.mu.Lock()
	first := app.steps[0]
	full := app.numRunning >= maxSpawned
	if !full {
		app.numRunning++
	}
	app.mu.Unlock()
	if full {
		return nil, fmt.Errorf("too many spawned programs: %d are already running", maxSpawned)
	}
	cmd, err := first.spawnCommand(pairs)
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		app.mu.Lock()
		defer app.mu.Unlock()
		app.numRunning--
	}
	return cmd, err
}

// spawnCommand returns the srun command for the spawn request in pairs.
func (s *stepRunner) spawnCommand(pairs []string) (*exec.Cmd, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("locate srun executable: %w", err)
	}
	options := []string{"srun", fmt.Sprintf("--jobid=%d", s.grant.Job), "--overlap", "--overcommit", "--mpi=pmi2", "--input=none", "--quiet", "--auto-resume=0"}
	var args, preset []string
	for i := 0; i+1 < len(pairs); i += 2 {
		key := pairs[i]
		value := pairs[i+1]
		switch {
		case key == spawnCount:
			options = append(options, "--ntasks="+value)
		case key == spawnArg:
			args = append(args, value)
		case strings.HasPrefix(key, spawnPreset):
			preset = append(preset, key[len(spawnPreset):]+"="+value)
		case key == spawnInfo+"host":
			options = append(options, "--nodelist="+value)
		case key == spawnInfo+"wdir", key == spawnInfo+"wd":
			options = append(options, "--chdir="+value)
		}
	}
	cmd := exec.Command(self)
	cmd.Args = append(append(options, "--"), args...)
	cmd.Env = append(slices.Clip(s.environ), presetVariable+"="+strings.Join(preset, "\n"))
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM} // the spawned program ends with this srun
	return cmd, nil
}

// waitForChild waits for a spawned program. If that fails, it aborts the application, which may be
// waiting for it.
func (app *application) waitForChild(cmd *exec.Cmd) {
	err := cmd.Wait()
	app.mu.Lock()
	defer app.mu.Unlock()
	app.numRunning--
	if err == nil {
		return
	}
	app.childExitCode = max(app.childExitCode, cmd.ProcessState.ExitCode(), 1)
	app.terminate((*stepRunner).abort)
}

// terminateChildren sends SIGTERM to all spawned programs. The caller must hold the lock.
func (app *application) terminateChildren() {
	for _, cmd := range app.children {
		cmd.Process.Signal(syscall.SIGTERM) // harmless if it has already exited
	}
}

// finalExitCode waits for the spawned programs, terminating them first if code is nonzero, and
// returns the highest of code and their exit codes.
func (app *application) finalExitCode(code int) int {
	if code != 0 {
		app.mu.Lock()
		app.terminateChildren()
		app.mu.Unlock()
	}
	app.childrenDone.Wait()
	app.mu.Lock()
	defer app.mu.Unlock()
	return max(code, app.childExitCode)
}

// cutPresetPairs removes presetVariable from environ and returns its key-value pairs.
func cutPresetPairs(environ []string) (pairs, rest []string) {
	for _, entry := range environ {
		text, ok := strings.CutPrefix(entry, presetVariable+"=")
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
