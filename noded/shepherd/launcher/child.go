package launcher

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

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
	inheritedKB  uint64
	wrapperError *shepherd.WrapperErrorFile
}

// start starts the process described by s. All user-supplied paths are opened with the user's
// identity and before the fork, so that a hanging launch can still be aborted. Just before the
// fork it calls proceed; if that returns false, nothing is started and both results are nil. From
// the fork onward, h refers to the process.
func (t *thread) start(s *shepherd.Spec, outputs *stepFiles, h *handle, proceed func() bool) (*child, *shepherd.Failure) {
	ns, err := t.openNamespace(s)
	if err != nil {
		return nil, &shepherd.Failure{Key: s.Key, Fault: namespaceFault(err), Text: err.Error()}
	}
	if ns != nil {
		defer ns.close()
		defer t.pool.namespaces.leave()
	}
	view, err := t.startView(s)
	if err != nil {
		return nil, &shepherd.Failure{Key: s.Key, Fault: shepherd.FaultNode, Text: err.Error()}
	}
	controlFD, err := shepherd.DialControlFD(s.ControlSocket)
	if err != nil {
		return nil, &shepherd.Failure{Key: s.Key, Fault: shepherd.FaultNode, Text: err.Error()}
	}
	if controlFD >= 0 {
		defer unix.Close(controlFD)
	}
	files, fail := t.prepare(s, outputs, ns, view)
	if fail != nil {
		t.resetIdentity()
		return nil, fail
	}
	defer unix.Close(files.in)
	defer unix.Close(files.out)
	defer unix.Close(files.err)
	head := readProgramHead(s.Path)
	head.probeInterpreter()
	var c *child
	if proceed() {
		c, fail = t.fork(s, h, files, controlFD, head)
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
// changes to the working directory and finds the program. Everything after the streams is
// resolved in the job's mount namespace ns, or in the node's if ns is nil.
func (t *thread) prepare(s *shepherd.Spec, outputs *stepFiles, ns *entrance, view *view) (*streams, *shepherd.Failure) {
	if err := t.impersonate(s); err != nil {
		return nil, &shepherd.Failure{Key: s.Key, Fault: shepherd.FaultNode, Text: err.Error()}
	}
	preferPrivateStreams(s)
	files, err := openStreams(s, outputs)
	if errors.Is(err, unix.EMFILE) || errors.Is(err, unix.ENFILE) || errors.Is(err, unix.ENOMEM) {
		return nil, &shepherd.Failure{Key: s.Key, Fault: shepherd.FaultNode, Text: err.Error()}
	}
	if err != nil {
		return nil, streamFailure(s, err)
	}
	if s.Append || s.SharesOutput != nil {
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
	if ns != nil {
		err := t.enterNamespace(s, ns)
		if err == nil {
			err = t.showOwnFiles(s, ns, func(text string) { writeStderr(files.err, text) })
		}
		if err != nil {
			files.close()
			return nil, &shepherd.Failure{Key: s.Key, Fault: shepherd.FaultNode, Text: "enter the job's mount namespace: " + err.Error()}
		}
	}
	if err := t.useView(s, view, files); err != nil {
		if s.Key == s.Key.AttemptKey() { // srun prints the failure of a task
			writeStderr(files.err, fmt.Sprintf("slurmstepd: error: %v\n", err))
		}
		files.close()
		return nil, &shepherd.Failure{Key: s.Key, Fault: shepherd.FaultOutput, Text: err.Error()}
	}
	text, err := enterWorkDir(s)
	writeStderr(files.err, text)
	if err != nil {
		files.close()
		return nil, workDirFailure(s, err)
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
	return files, nil
}

// useView completes the streams of a process with its view, which may be nil. The rules of enterView apply.
func (t *thread) useView(s *shepherd.Spec, v *view, files *streams) error {
	if err := t.enterView(s, v); err != nil || v == nil {
		return err
	}
	if s.Key == v.key {
		v.send(files.err)
	}
	if !hasInputInView(s) {
		return nil
	}
	in, err := pathsOf(s).openStream(s.Stdin, unix.O_RDONLY)
	if err != nil {
		return fmt.Errorf("could not open stdin file %s: %w", s.Stdin, err)
	}
	unix.Close(files.in)
	files.in = in
	return nil
}

// brokenMountErrors come from a file system that has lost its server or its disk.
var brokenMountErrors = []unix.Errno{unix.ESTALE, unix.EIO, unix.ENOTCONN, unix.ETIMEDOUT, unix.EHOSTDOWN, unix.ESHUTDOWN}

// workDirFailure is like streamFailure for the working directory.
func workDirFailure(s *shepherd.Spec, err error) *shepherd.Failure {
	f := &shepherd.Failure{Key: s.Key, Fault: shepherd.FaultOutput, Text: err.Error()}
	if errno, _ := errors.AsType[unix.Errno](err); errno == unix.ENOENT || slices.Contains(brokenMountErrors, errno) {
		f.Errno = uint32(errno)
	}
	return f
}

// streamFailure describes the failure to open a standard stream, and tells whether a file system seems to be missing
// or broken on this node.
func streamFailure(s *shepherd.Spec, err error) *shepherd.Failure {
	f := &shepherd.Failure{Key: s.Key, Fault: shepherd.FaultOutput, Text: err.Error()}
	errno, _ := errors.AsType[unix.Errno](err)
	switch {
	case slices.Contains(brokenMountErrors, errno):
		f.Errno = uint32(errno)
	case pathsOf(s).changeDir(s.Dir) == unix.ENOENT:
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
// its connection to noded, or -1. head is the start of its program.
func (t *thread) fork(s *shepherd.Spec, h *handle, files *streams, controlFD int, head programHead) (*child, *shepherd.Failure) {
	t.regainRoot() // the child needs root to change its own credentials
	cmd := &command{spec: s, switchUser: t.root, plainScript: head.isPlainScript(),
		files: []uintptr{uintptr(files.in), uintptr(files.out), uintptr(files.err)}}
	cmd.warn = func(text string) {
		if t.impersonate(s) == nil { // root must not write to the user's file
			writeStderr(files.err, text)
		}
		t.regainRoot()
	}
	if controlFD >= 0 {
		cmd.files = append(cmd.files, uintptr(controlFD)) // becomes ControlFD
	}
	var wrapperError *shepherd.WrapperErrorFile
	if s.IsWrapped {
		var err error
		if wrapperError, err = shepherd.NewWrapperErrorFile(); err != nil {
			return nil, t.forkFailure(s, files, head, err)
		}
		cmd.files = append(cmd.files, uintptr(wrapperError.FD))
	}
	inheritedKB, err := t.pool.spawner.spawn(cmd, h)
	if err != nil {
		wrapperError.Take()
		return nil, t.forkFailure(s, files, head, err)
	}
	t.isParent = true
	return &child{pid: int(h.pid.Load()), pidfd: int(h.pidfd.Load()), inheritedKB: inheritedKB, wrapperError: wrapperError}, nil
}

// forkFailure classifies a spawn error as either a node fault or a script that cannot be executed,
// which Slurm reports as an exit code.
func (t *thread) forkFailure(s *shepherd.Spec, files *streams, head programHead, err error) *shepherd.Failure {
	nodeErrors := []syscall.Errno{unix.EAGAIN, unix.ENOMEM, unix.EMFILE, unix.ENFILE, unix.EBUSY, unix.ENODEV, unix.EOPNOTSUPP, unix.EINVAL, unix.ENOSYS}
	errno, _ := errors.AsType[syscall.Errno](err)
	if call, ok := errors.AsType[*callError](err); !ok || call.kind != callExec || slices.Contains(nodeErrors, errno) {
		return &shepherd.Failure{Key: s.Key, Fault: shepherd.FaultNode, Errno: uint32(errno), Text: fmt.Sprintf("start %s: %v", s.Path, err)}
	}
	if err := t.impersonate(s); err != nil { // root must not write to the user's file
		return &shepherd.Failure{Key: s.Key, Fault: shepherd.FaultNode, Text: err.Error()}
	}
	writeStderr(files.err, head.execErrorText(s.Path, errno))
	return &shepherd.Failure{Key: s.Key, Fault: shepherd.FaultExec, Errno: uint32(errno), Text: fmt.Sprintf("run %s: %v", s.Path, errno)}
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
