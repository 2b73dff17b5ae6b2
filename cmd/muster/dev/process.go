package dev

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	"muster/internal/clock"
)

// process holds the fields of /proc/PID/stat that this package needs.
type process struct {
	proc        procfs.Proc
	pid, parent int
	start       uint64 // clock ticks since boot
	state       string // state of the main thread: R, S, D, T, Z, ...
	threads     int    // includes the main thread until the whole process exits
}

// readProcess reads /proc/PID/stat.
func readProcess(pid int) (process, error) {
	p, err := procfs.NewProc(pid)
	if err != nil {
		return process{}, err
	}
	return describeProcess(p)
}

func describeProcess(p procfs.Proc) (process, error) {
	stat, err := p.Stat()
	return process{proc: p, pid: p.PID, parent: stat.PPID, start: stat.Starttime, state: stat.State, threads: stat.NumThreads}, err
}

// alive reports whether the process is running. A zombie counts as running until all its threads
// have exited, because a thread blocked on disk I/O keeps the process's ports open.
func (p process) alive() bool { return p.state != "Z" && p.state != "X" || p.threads > 1 }

// listProcesses returns all running processes.
func listProcesses() ([]process, error) {
	all, err := procfs.AllProcs()
	if err != nil {
		return nil, err
	}
	var out []process
	for _, proc := range all {
		if p, err := describeProcess(proc); err == nil && p.alive() {
			out = append(out, p) // processes that exited in the meantime are skipped
		}
	}
	return out, nil
}

// hasEnv reports whether the process was started with any of the given NAME=VALUE variables.
func (p process) hasEnv(variables map[string]bool) bool {
	environ, err := p.proc.Environ()
	return err == nil && slices.ContainsFunc(environ, func(entry string) bool { return variables[entry] })
}

// same reports whether p and other are the same process. PIDs alone can be reused.
func (p process) same(other process) bool { return p.pid == other.pid && p.start == other.start }

// signal sends s to the process, unless it has exited and its PID was reused.
func (p process) signal(s unix.Signal) error {
	fd, err := unix.PidfdOpen(p.pid, 0)
	if err != nil {
		return ignoreESRCH(err)
	}
	defer unix.Close(fd)
	now, err := readProcess(p.pid)
	if err != nil || now.start != p.start {
		return nil
	}
	return ignoreESRCH(unix.PidfdSendSignal(fd, s, nil, 0))
}

// ignoreESRCH returns nil if err means that the process has already exited.
func ignoreESRCH(err error) error {
	if errors.Is(err, unix.ESRCH) {
		return nil
	}
	return err
}

// hostBootID returns this host's boot ID, or "" if it cannot be read.
func hostBootID() string {
	id, _ := clock.BootID()
	return id
}

// process returns the daemon's process and whether it is running.
func (c *Cluster) process(d *Daemon) (process, bool) {
	if d.PID == 0 || c.Boot != hostBootID() {
		return process{}, false
	}
	p, err := readProcess(d.PID)
	return p, err == nil && p.start == d.Start && p.alive()
}

// logTail returns the last five lines of a daemon's log.
func (c *Cluster) logTail(d *Daemon) string {
	text, err := os.ReadFile(c.logPath(d))
	if err != nil {
		return err.Error()
	}
	lines := strings.Split(strings.TrimRight(string(text), "\n"), "\n")
	return strings.Join(lines[max(0, len(lines)-5):], "\n")
}

func (c *Cluster) logPath(d *Daemon) string { return filepath.Join(c.Dir, "log", d.Name+".log") }
