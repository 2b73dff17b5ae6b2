package launcher

import (
	"bytes"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"muster/internal/process"
	"muster/internal/strerror"
	"muster/noded/shepherd"
)

// child describes a process that has been started.
type child struct {
	pid      int
	pidfd    int
	messages *messageFile
	pipes    *heldPipes
	from     shepherd.Offsets
	// inheritedKB is the peak RSS that the process inherited from the shepherd (see
	// spawner.spawn).
	inheritedKB uint64
}

// start starts the process described by s. All user-supplied paths are opened with the user's
// identity and before the fork, so that a hanging launch can still be aborted. Just before the
// fork it calls proceed; if that returns false, nothing is started and both results are nil. From
// the fork onward, h refers to the process.
func (t *thread) start(s *shepherd.Spec, outputs *stepFiles, h *handle, proceed func() bool) (*child, *shepherd.Failure) {
	if t == nil {
		return nil, &shepherd.Failure{Key: s.Key, Fault: shepherd.FaultNode, Text: errThreadSetup.Error()}
	}
	nsFD, err := t.pool.namespaces.open(s)
	if err != nil {
		return nil, &shepherd.Failure{Key: s.Key, Fault: namespaceFault(err), Text: err.Error()}
	}
	if nsFD >= 0 {
		defer unix.Close(nsFD)
		defer t.pool.namespaces.leave()
	}
	controlFD, err := shepherd.DialControlFD(s.ControlSocket)
	if err != nil {
		return nil, &shepherd.Failure{Key: s.Key, Fault: shepherd.FaultNode, Text: err.Error()}
	}
	if controlFD >= 0 {
		defer unix.Close(controlFD)
	}
	files, fail := t.prepare(s, outputs, nsFD)
	if fail != nil {
		t.resetIdentity()
		return nil, fail
	}
	defer unix.Close(files.in)
	defer unix.Close(files.out)
	defer unix.Close(files.err)
	var c *child
	if proceed() {
		c, fail = t.fork(s, h, files, controlFD)
	}
	t.resetIdentity()
	if c == nil {
		files.held.close()
		return nil, fail
	}
	c.pipes = files.held
	c.from = files.from
	c.messages = newMessageFile(s, files.err)
	return c, nil
}

// prepare performs the launch steps that need the user's identity: it opens the standard streams,
// changes to the working directory and probes the interpreter. Everything after the streams is
// resolved in the job's mount namespace nsFD, or in the node's if nsFD is -1.
func (t *thread) prepare(s *shepherd.Spec, outputs *stepFiles, nsFD int) (*streams, *shepherd.Failure) {
	if err := t.impersonate(s); err != nil {
		return nil, &shepherd.Failure{Key: s.Key, Fault: shepherd.FaultNode, Text: err.Error()}
	}
	files, err := openStreams(s, outputs)
	if errors.Is(err, unix.EMFILE) || errors.Is(err, unix.ENFILE) || errors.Is(err, unix.ENOMEM) {
		return nil, &shepherd.Failure{Key: s.Key, Fault: shepherd.FaultNode, Text: err.Error()}
	}
	if err != nil {
		return nil, streamFailure(s, err)
	}
	if s.Append {
		files.from = shepherd.Offsets{Stdout: endOffset(files.out), Stderr: endOffset(files.err)}
	}
	if files.held, err = holdPipes(s); err == nil && s.Terminal {
		files.held.terminal, err = openTerminal(files, s.Rows, s.Columns)
	} else if err == nil && s.RelayInput && s.HoldIn != "" {
		err = relayInput(files)
	}
	if err != nil {
		files.close()
		return nil, &shepherd.Failure{Key: s.Key, Fault: shepherd.FaultNode, Text: err.Error()}
	}
	if s.OutputTerminal && slices.Contains(s.HoldOut, s.Stdout) {
		if files.held.terminal, err = openOutputTerminal(files); err != nil {
			writeStderr(files.err, fmt.Sprintf("slurmstepd: error: --unbuffered: %v: using a pipe instead\n", err))
		}
	}
	if nsFD >= 0 {
		if err := t.enterNamespace(s, nsFD); err != nil {
			files.close()
			return nil, &shepherd.Failure{Key: s.Key, Fault: shepherd.FaultNode, Text: "enter the job's mount namespace: " + err.Error()}
		}
	}
	text, err := enterWorkDir(s.Dir)
	if err != nil {
		files.close()
		return nil, &shepherd.Failure{Key: s.Key, Fault: shepherd.FaultOutput, Text: err.Error()}
	}
	if !s.OptionalDir {
		writeStderr(files.err, text)
	}
	s.Env, text = ensureTempDir(s.Env)
	writeStderr(files.err, text)
	if s.SearchPath {
		path, ok := searchPath(s.Path, stepEnv(s), s.Env)
		if !ok {
			writeStderr(files.err, fmt.Sprintf("slurmstepd: error: execve(): %s: %s\n", s.Path, strerror.Text(unix.ENOENT)))
			files.close()
			return nil, &shepherd.Failure{Key: s.Key, Fault: shepherd.FaultExec, Errno: uint32(unix.ENOENT), Text: describeMissing(s.Path, stepEnv(s), s.Env)}
		}
		s.Path = path
		s.Args = append([]string{path}, s.Args[min(1, len(s.Args)):]...) // argv[0] is the resolved path, as in Slurm
	}
	probeInterpreter(s.Path)
	return files, nil
}

// streamFailure describes the failure to open a standard stream, and tells whether a file system seems to be missing
// or broken on this node.
func streamFailure(s *shepherd.Spec, err error) *shepherd.Failure {
	f := &shepherd.Failure{Key: s.Key, Fault: shepherd.FaultOutput, Text: err.Error()}
	errno, _ := errors.AsType[unix.Errno](err)
	switch {
	case slices.Contains([]unix.Errno{unix.ESTALE, unix.EIO, unix.ENOTCONN, unix.ETIMEDOUT, unix.EHOSTDOWN, unix.ESHUTDOWN}, errno):
		f.Errno = uint32(errno)
	case changeDir(s.Dir) == unix.ENOENT:
		f.Errno = uint32(unix.ENOENT)
		f.Text += "; the working directory " + s.Dir + " does not exist"
	case errno == unix.EACCES && strings.HasPrefix(s.Stdout, s.Dir+"/") && isEmptyDir(s.Dir): // like a mount point with nothing on it
		f.Errno = uint32(errno)
	}
	return f
}

func isEmptyDir(name string) bool {
	fd, err := openPath(name, unix.O_RDONLY|unix.O_DIRECTORY)
	if err != nil {
		return false
	}
	defer unix.Close(fd)
	buf := make([]byte, 1024)
	n, err := unix.ReadDirent(fd, buf)
	if err != nil {
		return false
	}
	_, count, _ := unix.ParseDirent(buf[:n], 1, nil)
	return count == 0
}

// fork starts the process as the user, with the thread's working directory and umask. controlFD is
// its connection to noded, or -1.
func (t *thread) fork(s *shepherd.Spec, h *handle, files *streams, controlFD int) (*child, *shepherd.Failure) {
	t.regainRoot() // the child needs root to change its own credentials
	cmd := &command{path: s.Path, args: argv(s), env: envp(s), cgroup: -1, terminal: s.Terminal,
		files: []uintptr{uintptr(files.in), uintptr(files.out), uintptr(files.err)}}
	if t.root {
		cmd.user = &syscall.Credential{Uid: s.UID, Gid: s.GID, Groups: s.Groups}
	}
	if s.CgroupV2 != "" {
		fd, err := unix.Open(s.CgroupV2, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
		if err != nil {
			return nil, &shepherd.Failure{Key: s.Key, Fault: shepherd.FaultNode, Text: fmt.Sprintf("open cgroup %s: %v", s.CgroupV2, err)}
		}
		defer unix.Close(fd)
		cmd.cgroup = fd
	}
	if controlFD >= 0 {
		cmd.files = append(cmd.files, uintptr(controlFD)) // becomes ControlFD
	}
	leave := t.joinCgroups(s.CgroupsV1, s.CgroupV2)
	cgroupsV1 := s.CgroupsV1
	inheritedKB, err := t.pool.spawner.spawn(cmd, h)
	if leave != nil {
		leave()
		cgroupsV1 = nil
		if err == syscall.EAGAIN { // the job is at pids.max, which blocks forks but not migration
			cgroupsV1 = s.CgroupsV1
			inheritedKB, err = t.pool.spawner.spawn(cmd, h)
		}
	}
	if err != nil {
		return nil, t.forkFailure(s, files, err)
	}
	c := &child{pid: int(h.pid.Load()), pidfd: int(h.pidfd.Load()), inheritedKB: inheritedKB}
	cgroups := cgroupsV1
	if s.CgroupV2 != "" && t.pool.spawner.fallback.Load() {
		cgroups = append(slices.Clip(cgroups), s.CgroupV2)
	}
	if err := t.setUpChild(s, c.pid, files, cgroups); err != nil {
		h.discard()
		return nil, &shepherd.Failure{Key: s.Key, Fault: shepherd.FaultNode, Text: err.Error()}
	}
	return c, nil
}

// forkFailure classifies a spawn error as either a node fault or a script that cannot be executed,
// which Slurm reports as an exit code.
func (t *thread) forkFailure(s *shepherd.Spec, files *streams, err error) *shepherd.Failure {
	errno, _ := err.(syscall.Errno)
	switch errno {
	case 0, syscall.EAGAIN, syscall.ENOMEM, syscall.EMFILE, syscall.ENFILE, syscall.EBUSY, syscall.ENODEV, syscall.EOPNOTSUPP, syscall.EINVAL, syscall.ENOSYS:
		return &shepherd.Failure{Key: s.Key, Fault: shepherd.FaultNode, Errno: uint32(errno), Text: fmt.Sprintf("start %s: %v", s.Path, err)}
	}
	if err := t.impersonate(s); err != nil { // root must not open user-supplied paths
		return &shepherd.Failure{Key: s.Key, Fault: shepherd.FaultNode, Text: err.Error()}
	}
	subject := s.Path
	if name, ok := readInterpreter(s.Path); ok && errno == syscall.ENOENT {
		subject = "bad interpreter(" + name + ")"
	}
	writeStderr(files.err, fmt.Sprintf("slurmstepd: error: execve(): %s: %s\n", subject, strerror.Text(err)))
	return &shepherd.Failure{Key: s.Key, Fault: shepherd.FaultExec, Errno: uint32(errno), Text: fmt.Sprintf("run %s: %v", s.Path, err)}
}

// setUpChild configures a child that is stopped at the first instruction of its program, and then
// detaches from it. It moves the child into any cgroups it was not created in, applies limits
// and bindings, and writes its PID into its environment, so that no job code runs without them.
func (t *thread) setUpChild(s *shepherd.Spec, pid int, files *streams, cgroups []string) error {
	if err := process.WaitForStop(pid); err != nil {
		return err
	}
	id := []byte(strconv.Itoa(pid))
	for _, dir := range cgroups {
		if err := writeKernelFile(filepath.Join(dir, "cgroup.procs"), id); err != nil {
			return fmt.Errorf("add process %d to its cgroup: %w", pid, err)
		}
	}
	writeStderr(files.err, t.setLimits(s, pid))
	writeStderr(files.err, bindCPUs(s.CPUs, pid))
	writeStderr(files.err, bindMemory(s.Memory, pid))
	writeStderr(files.err, strings.ReplaceAll(s.Banner, shepherd.PIDPlaceholder, string(id)))
	if err := writePIDEnv(pid, id); err != nil {
		return err
	}
	if err := unix.PtraceDetach(pid); err != nil {
		return fmt.Errorf("detach from process %d: %w", pid, err)
	}
	return nil
}

// bindCPUs sets a process's CPU affinity. On failure it returns a message for the job's stderr.
func bindCPUs(cpus []uint32, pid int) string {
	if len(cpus) == 0 {
		return ""
	}
	var set unix.CPUSet
	for _, c := range cpus {
		set.Set(int(c))
	}
	if err := unix.SchedSetaffinity(pid, &set); err != nil {
		return fmt.Sprintf("slurmstepd: error: binding to CPUs %v: %s\n", cpus, strerror.Text(err))
	}
	return ""
}

// pidEnvEntry is the last entry of a child's initial environment. The zeros reserve room for the
// longest PID (PID_MAX_LIMIT is 4194304).
const pidEnvEntry = shepherd.PIDVariable + "=0000000"

// writePIDEnv overwrites the zeros of pidEnvEntry in a stopped child's environment with its PID.
// The PID is unknown before the fork, and setting it from a wrapper would cost an extra exec per
// job.
func writePIDEnv(pid int, id []byte) error {
	stat, err := readKernelFile("/proc/"+string(id)+"/stat", make([]byte, 1024))
	if err != nil {
		return fmt.Errorf("locate environment of process %d: %w", pid, err)
	}
	// proc(5): env_end is field 51. Field 2, the command name, may contain any character.
	f := bytes.Fields(stat[bytes.LastIndexByte(stat, ')')+1:])
	if len(f) < 49 {
		return fmt.Errorf("locate environment of process %d: stat has only %d fields", pid, len(f)+2)
	}
	end, err := strconv.ParseUint(string(f[48]), 10, 64)
	if err != nil {
		return fmt.Errorf("locate environment of process %d: %w", pid, err)
	}
	value := append(bytes.Clone(id), make([]byte, len(pidEnvEntry)-len(shepherd.PIDVariable)-len(id))...)
	if err := pokeMemory(pid, uintptr(end)-uintptr(len(value)), value); err != nil {
		return fmt.Errorf("write environment of process %d: %w", pid, err)
	}
	return nil
}

// pokeMemory writes to the memory of a traced child. It uses a single system call, and falls back
// to word-by-word ptrace writes if the child's executable is not readable.
func pokeMemory(pid int, addr uintptr, b []byte) error {
	local := []unix.Iovec{{Base: &b[0]}}
	local[0].SetLen(len(b))
	if n, err := unix.ProcessVMWritev(pid, local, []unix.RemoteIovec{{Base: addr, Len: len(b)}}, 0); err == nil && n == len(b) {
		return nil
	}
	_, err := syscall.PtracePokeData(pid, addr, b)
	return err
}

// readKernelFile reads a small kernel file into buf with a single read. Anything that does not fit
// is dropped.
func readKernelFile(name string, buf []byte) ([]byte, error) {
	fd, err := unix.Open(name, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	defer unix.Close(fd)
	n, err := unix.Read(fd, buf)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return buf[:n], nil
}

// writeKernelFile writes to a kernel file with a single write.
func writeKernelFile(name string, b []byte) error {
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
