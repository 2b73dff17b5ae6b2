package shepherd

import (
	"bytes"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// child is a process that has been started.
type child struct {
	pid   int
	pidfd int
	notes *noteFile
	pipes *pipes
	// inheritedKB is the peak memory that it was born with (spawner.spawn).
	inheritedKB uint64
}

// start starts the process of a spec. Everything that the user names is opened
// with the user's identity, and before the fork, where a launch that hangs can be
// called off. Before the fork it asks wanted; without its consent nothing is
// started and both results are nil. From the fork on h names the process.
func (t *thread) start(s *Spec, h *handle, wanted func() bool) (*child, *Failure) {
	if t == nil {
		return nil, &Failure{s.Key, FaultNode, 0, errThread.Error()}
	}
	view, err := t.pool.views.of(s)
	if err != nil {
		return nil, &Failure{s.Key, FaultNode, 0, err.Error()}
	}
	if view >= 0 {
		defer unix.Close(view)
		defer t.pool.views.leave()
	}
	wire, err := dialWire(s.Wire)
	if err != nil {
		return nil, &Failure{s.Key, FaultNode, 0, err.Error()}
	}
	if wire >= 0 {
		defer unix.Close(wire)
	}
	files, fail := t.prepare(s, view)
	if fail != nil {
		t.unbecome()
		return nil, fail
	}
	defer unix.Close(files.in)
	defer unix.Close(files.out)
	defer unix.Close(files.err)
	var c *child
	if wanted() {
		c, fail = t.fork(s, h, files, wire)
	}
	t.unbecome()
	if c == nil {
		files.held.close()
		return nil, fail
	}
	c.pipes = files.held
	c.notes = newNoteFile(s, files.err)
	return c, nil
}

// prepare does what is done as the user: output files, working directory, a look at
// the interpreter. From the working directory on it sees what the job sees; -1: the
// same as the node.
func (t *thread) prepare(s *Spec, view int) (*streams, *Failure) {
	if err := t.become(s); err != nil {
		return nil, &Failure{s.Key, FaultNode, 0, err.Error()}
	}
	files, err := open(s)
	if err != nil {
		return nil, &Failure{s.Key, FaultOutput, 0, err.Error()}
	}
	if files.held, err = hold(s); err == nil && s.Terminal {
		files.held.terminal, err = openTerminal(files, s.Rows, s.Columns)
	} else if err == nil && s.RelayInput && s.HoldIn != "" {
		err = relayInput(files)
	}
	if err != nil {
		files.close()
		return nil, &Failure{s.Key, FaultNode, 0, err.Error()}
	}
	if s.OutputTerminal && slices.Contains(s.HoldOut, s.Stdout) {
		if files.held.terminal, err = openOutputTerminal(files); err != nil {
			say(files.err, fmt.Sprintf("slurmstepd: error: --unbuffered: %v: using a pipe instead\n", err))
		}
	}
	if view >= 0 {
		if err := t.enterView(s, view); err != nil {
			files.close()
			return nil, &Failure{s.Key, FaultNode, 0, "enter the job's mount name space: " + err.Error()}
		}
	}
	text, err := enter(s.Dir)
	if err != nil {
		files.close()
		return nil, &Failure{s.Key, FaultOutput, 0, err.Error()}
	}
	say(files.err, text)
	s.Env, text = tempDir(s.Env)
	say(files.err, text)
	if s.Search {
		path, ok := search(s.Path, s.Env)
		if !ok {
			say(files.err, fmt.Sprintf("slurmstepd: error: execve(): %s: %s\n", s.Path, describe(unix.ENOENT)))
			files.close()
			return nil, &Failure{s.Key, FaultExec, uint32(unix.ENOENT), s.Path + " is not in PATH"}
		}
		s.Path = path
		s.Args = append([]string{path}, s.Args[min(1, len(s.Args)):]...) // as which it finds itself, as with Slurm
	}
	touchInterpreter(s.Path)
	return files, nil
}

// fork starts the process as the user, in the thread's working directory and
// with its umask. wire is its connection to the daemon, -1 for none.
func (t *thread) fork(s *Spec, h *handle, files *streams, wire int) (*child, *Failure) {
	t.regainRoot() // the child changes itself, and it needs root for that
	cmd := &command{path: s.Path, args: s.Args, env: environment(s.Env), cgroup: -1, terminal: s.Terminal,
		files: []uintptr{uintptr(files.in), uintptr(files.out), uintptr(files.err)}}
	if t.root {
		cmd.user = &syscall.Credential{Uid: s.UID, Gid: s.GID, Groups: s.Groups}
	}
	if s.Group2 != "" {
		fd, err := unix.Open(s.Group2, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
		if err != nil {
			return nil, &Failure{s.Key, FaultNode, 0, fmt.Sprintf("open control group %s: %v", s.Group2, err)}
		}
		defer unix.Close(fd)
		cmd.cgroup = fd
	}
	if wire >= 0 {
		cmd.files = append(cmd.files, uintptr(wire)) // as WireFD
	}
	leave := t.enlist(s.Groups1, s.Group2)
	groups1 := s.Groups1
	inheritedKB, err := t.pool.spawner.spawn(cmd, h)
	if leave != nil {
		leave()
		groups1 = nil
		if err == syscall.EAGAIN { // the job may have as many processes as it may, but what moves there is let in
			groups1 = s.Groups1
			inheritedKB, err = t.pool.spawner.spawn(cmd, h)
		}
	}
	if err != nil {
		return nil, t.forkFailure(s, files, err)
	}
	c := &child{pid: int(h.pid.Load()), pidfd: int(h.pidfd.Load()), inheritedKB: inheritedKB}
	if err := t.finish(s, c.pid, files, groups1); err != nil {
		h.discard()
		return nil, &Failure{s.Key, FaultNode, 0, err.Error()}
	}
	return c, nil
}

// forkFailure sorts the error of a fork: the node's fault, or a script that
// can't be run, which Slurm turns into an exit code.
func (t *thread) forkFailure(s *Spec, files *streams, err error) *Failure {
	no, _ := err.(syscall.Errno)
	switch no {
	case 0, syscall.EAGAIN, syscall.ENOMEM, syscall.EBUSY, syscall.ENODEV, syscall.EOPNOTSUPP, syscall.EINVAL:
		return &Failure{s.Key, FaultNode, uint32(no), fmt.Sprintf("start %s: %v", s.Path, err)}
	}
	if err := t.become(s); err != nil { // root opens nothing that the user names
		return &Failure{s.Key, FaultNode, 0, err.Error()}
	}
	what := s.Path
	if name, ok := interpreter(s.Path); ok && no == syscall.ENOENT {
		what = "bad interpreter(" + name + ")"
	}
	say(files.err, fmt.Sprintf("slurmstepd: error: execve(): %s: %s\n", what, describe(err)))
	return &Failure{s.Key, FaultExec, uint32(no), fmt.Sprintf("run %s: %v", s.Path, err)}
}

// finish sets up a child that stands still at the first instruction of its
// program: it enters the control groups that it was not born in, gets its limits and learns its own
// number there, so that nothing of the job ever runs without them.
func (t *thread) finish(s *Spec, pid int, files *streams, groups1 []string) error {
	if err := AwaitStop(pid); err != nil {
		return err
	}
	id := []byte(strconv.Itoa(pid))
	for _, dir := range groups1 {
		if err := writeFile(filepath.Join(dir, "cgroup.procs"), id); err != nil {
			return fmt.Errorf("put process %d into its control group: %w", pid, err)
		}
	}
	say(files.err, t.setLimits(s, pid))
	say(files.err, bindTo(s.CPUs, pid))
	say(files.err, bindMemory(s.Memory, pid))
	say(files.err, strings.ReplaceAll(s.Report, PIDMark, string(id)))
	if err := tellNumber(pid, id); err != nil {
		return err
	}
	if err := unix.PtraceDetach(pid); err != nil {
		return fmt.Errorf("let process %d go: %w", pid, err)
	}
	return nil
}

// bindTo binds a process to CPUs; the text says why that was not possible.
func bindTo(cpus []uint32, pid int) string {
	if len(cpus) == 0 {
		return ""
	}
	var set unix.CPUSet
	for _, c := range cpus {
		set.Set(int(c))
	}
	if err := unix.SchedSetaffinity(pid, &set); err != nil {
		return fmt.Sprintf("slurmstepd: error: binding to CPUs %v: %s\n", cpus, describe(err))
	}
	return ""
}

// pidEntry is the last entry of the environment as the child is born with it:
// there is room for the longest number (PID_MAX_LIMIT is 4194304).
const pidEntry = PIDVariable + "=0000000"

// tellNumber writes the child's own number over the zeros at the end of its
// environment. The number is not known before the fork, and asking another
// program to set it would cost one more exec for each job.
func tellNumber(pid int, id []byte) error {
	stat, err := readFile("/proc/"+string(id)+"/stat", make([]byte, 1024))
	if err != nil {
		return fmt.Errorf("environment of process %d: %w", pid, err)
	}
	// proc(5): env_end is field 51; the name, field 2, may hold anything.
	f := bytes.Fields(stat[bytes.LastIndexByte(stat, ')')+1:])
	if len(f) < 49 {
		return fmt.Errorf("environment of process %d: its stat has only %d fields", pid, len(f)+2)
	}
	end, err := strconv.ParseUint(string(f[48]), 10, 64)
	if err != nil {
		return fmt.Errorf("environment of process %d: %w", pid, err)
	}
	value := append(bytes.Clone(id), make([]byte, len(pidEntry)-len(PIDVariable)-len(id))...)
	if err := pokeMemory(pid, uintptr(end)-uintptr(len(value)), value); err != nil {
		return fmt.Errorf("environment of process %d: %w", pid, err)
	}
	return nil
}

// pokeMemory writes into the memory of a traced child: in one call, or word by
// word where the child may not be read (a program without the right to read it).
func pokeMemory(pid int, at uintptr, b []byte) error {
	local := []unix.Iovec{{Base: &b[0]}}
	local[0].SetLen(len(b))
	if n, err := unix.ProcessVMWritev(pid, local, []unix.RemoteIovec{{Base: at, Len: len(b)}}, 0); err == nil && n == len(b) {
		return nil
	}
	_, err := syscall.PtracePokeData(pid, at, b)
	return err
}

// readFile reads a short kernel file in one call: what fits into room, and no more.
func readFile(name string, room []byte) ([]byte, error) {
	fd, err := unix.Open(name, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	defer unix.Close(fd)
	n, err := unix.Read(fd, room)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return room[:n], nil
}

// writeFile writes to a kernel file in one call.
func writeFile(name string, b []byte) error {
	fd, err := unix.Open(name, unix.O_WRONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	defer unix.Close(fd)
	if _, err := unix.Write(fd, b); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return nil
}

// environment splits the NUL separated environment and leaves room for the
// number of the process.
func environment(b []byte) []string {
	text := strings.TrimSuffix(string(b), "\x00")
	if text == "" {
		return []string{pidEntry}
	}
	return append(strings.Split(text, "\x00"), pidEntry)
}
