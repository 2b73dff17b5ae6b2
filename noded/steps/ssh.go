package steps

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"

	"muster/api/remote"
	"muster/internal/owneddir"
	"muster/noded/container"
	"muster/noded/host/cgroup"
	"muster/noded/shepherd"
)

// servesSSH reports whether the step is a connection of muster ssh or muster port-forward.
func (st *step) servesSSH() bool {
	return st.hasOneCommandLine() && st.start.Programs[0].Args[0] == remote.Program
}

// sshServerPath returns the program that replaces remote.Program.
func (st *step) sshServerPath() string {
	if st.start.Container != nil {
		return filepath.Join(container.BinDir, container.Program)
	}
	return filepath.Join(filepath.Dir(st.runner.cfg.Shepherd), container.Program)
}

// isWorkload reports whether the step's output counts as progress of its job, and its failure as the job's. An open
// editor must not hide a hang.
func (st *step) isWorkload() bool { return !st.grant.Hidden && !st.servesSSH() }

// leaveProcessesToJob ends a connection's step without killing what the user has left running. Those processes join the
// job's extern step, which accounts for them. Any that cannot be moved are still in the job, and end with it.
func (st *step) leaveProcessesToJob() {
	jobGroup, ok := st.job.Tracker.(*cgroup.Job)
	if !ok {
		return
	}
	const maxPasses = 10 // processes fork and exit meanwhile
	var err error
	for range maxPasses {
		if err = st.cgroup.Remove(); err == nil {
			return
		}
		for _, pid := range st.pids() {
			err = cmp.Or(jobGroup.AddProcess(pid), err)
		}
	}
	st.runner.cfg.Log.Warn("failed to move processes of muster ssh to the extern step", "job", st.grant.Job, "step", st.grant.Step, "err", err)
}

// tmuxDir returns the directory for an attempt's tmux servers. It is named like a step's, so that SweepDirs finds it.
func (r *Runner) tmuxDir(attempt shepherd.Key) string {
	return filepath.Join(r.cfg.SpoolDir, fmt.Sprintf("step%d.%d.tmux", attempt.Job, attempt.Attempt))
}

// setUpTmux returns the variables that give a connection the tmux server of its job and container. With the default
// socket, its windows would open in whichever job of the user had run tmux first.
func (st *step) setUpTmux() ([]string, error) {
	if !st.servesSSH() {
		return nil, nil
	}
	parent := st.runner.tmuxDir(st.attemptKey())
	dir := filepath.Join(parent, "host")
	if c := st.start.Container; c != nil { // the path of a socket must be short
		dir = filepath.Join(parent, fmt.Sprintf("%08x", crc32.ChecksumIEEE([]byte(c.Name))))
	}
	if err := owneddir.Ensure(parent); err != nil {
		return nil, err
	}
	if err := st.createUserDir(dir); err != nil && !errors.Is(err, os.ErrExist) {
		return nil, err
	}
	return []string{"TMUX_TMPDIR=" + dir}, nil
}

// removeTmuxDir removes the directory of an attempt that has ended, if it has one.
func (r *Runner) removeTmuxDir(attempt shepherd.Key) {
	dir := r.tmuxDir(attempt)
	if _, err := os.Lstat(dir); errors.Is(err, os.ErrNotExist) {
		return // the usual case
	}
	if err := owneddir.Remove(dir); err != nil {
		r.cfg.Log.Warn("failed to remove tmux directory", "job", attempt.Job, "err", err)
	}
}
