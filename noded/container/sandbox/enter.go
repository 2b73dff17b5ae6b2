package sandbox

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"muster/internal/wire"
	"muster/noded/container"
	"muster/noded/shepherd"
	"muster/noded/shepherd/launcher"
)

// nsenterPaths are the locations of nsenter(1). The job's PATH may describe another container.
var nsenterPaths = []string{"/usr/bin/nsenter", "/bin/nsenter", "/usr/local/bin/nsenter"}

// task is the message from Enter to Exec. It travels in a memory file, so that the job's environment,
// such as LD_PRELOAD, cannot affect nsenter.
type task struct {
	Args     []string `wire:"1"`
	Env      []string `wire:"2"`
	WorkDir  string   `wire:"3"`
	HostDir  string   `wire:"4"` // the step's working directory on the host
	FakeRoot bool     `wire:"5"`
	CloseFDs []int    `wire:"6"` // descriptors that only nsenter needed
}

// Enter waits for the container in dir and replaces this process with args, running inside it. It returns
// only on failure, with an exit code.
//
// The prologs run on the host, where their files are. As with pyxis, they see and change the container's variables.
func Enter(dir string, spec *container.Spec, prologs []shepherd.Prolog, args []string) int {
	conn, err := dial(filepath.Join(dir, socketName))
	if err == nil {
		defer conn.Close() // only after the error has been printed; see reportTimeout
		err = enter(conn, spec, prologs, args)
	}
	if code, ok := errors.AsType[prologExit](err); ok {
		return int(code)
	}
	switch {
	case errors.Is(err, errReported):
	case spec.Probe != nil: // noded adds the context
		fmt.Fprintln(os.Stderr, err)
	default:
		PrintError(err)
	}
	return 1
}

// prologExit is the exit code of a task prolog whose failure has been printed.
type prologExit int

func (code prologExit) Error() string { return fmt.Sprintf("a task prolog exited with %d", int(code)) }

// PrintError writes an error to the task's standard error, with the node's name if it is known.
func PrintError(err error) {
	where := ""
	if node := os.Getenv("SLURMD_NODENAME"); node != "" {
		where = " on " + node
	}
	shepherd.PrintWrapperError("%s: error%s: %v", container.Program, where, err)
}

func enter(conn *net.UnixConn, spec *container.Spec, prologs []shepherd.Prolog, args []string) error {
	inst, _, err := call(conn, requestEnter, func(line string) { fmt.Fprintf(os.Stderr, "%s: %s\n", container.Program, line) })
	if err != nil {
		return err
	}
	env, code := launcher.RunTaskPrologs(prologs, inst.Edits.ApplyEnv(taskEnv(spec, inst.Env, os.Environ())))
	if code != 0 {
		return prologExit(code)
	}
	t := &task{
		Args:     args,
		Env:      env,
		WorkDir:  cmp.Or(spec.Options.WorkDir, inst.WorkDir),
		FakeRoot: needsFakeRoot(spec),
	}
	t.HostDir, _ = os.Getwd() // only a fallback
	return t.runIn(inst)
}

// runIn replaces this process with the task, in the namespaces of inst. It returns only on failure.
func (t *task) runIn(inst *instance) error {
	nsenter := []string{"nsenter", "--preserve-credentials"}
	for i, name := range inst.Namespaces {
		if name == "user" && isCurrentNamespace("user", inst.namespaceFiles[i]) {
			continue // the kernel refuses to join it again
		}
		fd, err := unix.Dup(int(inst.namespaceFiles[i].Fd())) // the duplicate survives exec
		if err != nil {
			return os.NewSyscallError("dup", err)
		}
		t.CloseFDs = append(t.CloseFDs, fd)
		nsenter = append(nsenter, fmt.Sprintf("--%s=/proc/self/fd/%d", name, fd))
	}
	taskFile, err := t.encode()
	if err != nil {
		return fmt.Errorf("store the task's environment: %w", err)
	}
	defer taskFile.Close()
	nsenter = append(nsenter, "--", filepath.Join(container.BinDir, container.Program), ExecCommand, strconv.Itoa(int(taskFile.Fd())))
	for _, path := range nsenterPaths {
		if err = syscall.Exec(path, nsenter, nil); err != unix.ENOENT {
			break
		}
	}
	return fmt.Errorf("run nsenter: %w; an administrator should install util-linux", err)
}

func isCurrentNamespace(kind string, namespace *os.File) bool {
	current, err := os.Stat("/proc/self/ns/" + kind)
	if err != nil {
		return false
	}
	other, err := namespace.Stat()
	return err == nil && os.SameFile(current, other)
}

// encode returns a memory file that holds the task and survives exec.
func (t *task) encode() (*os.File, error) {
	fd, err := unix.MemfdCreate("task", 0)
	if err != nil {
		return nil, err
	}
	f := os.NewFile(uintptr(fd), "task")
	if _, err := f.WriteAt(wire.AppendFrame(nil, t), 0); err != nil { // leaves the offset at 0 for Exec
		f.Close()
		return nil, err
	}
	return f, nil
}

// Exec runs inside a container. It replaces this process with the task that Enter has stored in
// descriptor fd, and returns only on failure, with an exit code.
func Exec(fd int) int {
	runtime.LockOSThread() // a seccomp filter applies to one thread
	t := new(task)
	f := os.NewFile(uintptr(fd), "task")
	err := wire.ReadFrame(f, t, container.MaxTaskBytes)
	f.Close()
	if err == nil {
		err = t.prepare()
	}
	if err != nil {
		PrintError(err)
		return 1
	}
	shepherd.HideWrapperErrorFile()
	return launcher.Exec(t.Args, t.Env)
}

// prepare sets up this process for the task, and adapts the task's variables to the container's
// directories.
func (t *task) prepare() error {
	for _, fd := range t.CloseFDs {
		unix.Close(fd)
	}
	if err := unix.Chdir(t.WorkDir); err != nil {
		return fmt.Errorf("change to working directory %s: %w; mount it with --container-mounts, or correct --container-workdir", t.WorkDir, err)
	}
	t.Args[0] = t.resolveProgram(t.Args[0])
	env := environment(t.Env)
	env.set("PWD", filepath.Join("/", t.WorkDir))
	env.set(shepherd.PIDVariable, strconv.Itoa(os.Getpid()))
	if dir := env.get("TMPDIR"); dir != "" && os.MkdirAll(dir, 0o700) != nil {
		env.set("TMPDIR", "/tmp")
	}
	t.Env = env
	if t.FakeRoot {
		return fakeRoot()
	}
	return nil
}

// resolveProgram returns the path of a program such as ./train.sh. That is relative to the container's
// working directory or, as Slurm has it, to the step's, if the program exists only there.
func (t *task) resolveProgram(name string) string {
	isRelativePath := strings.Contains(name, "/") && !filepath.IsAbs(name)
	if !isRelativePath || unix.Access(name, unix.F_OK) == nil {
		return name
	}
	if path := filepath.Join(t.HostDir, name); unix.Access(path, unix.F_OK) == nil {
		return path
	}
	return name
}
