// Package bundle runs a task in an OCI runtime bundle (Slurm's --container) with runc.
//
// As in Slurm, each task has its own container. Three processes of muster-user-helper take part:
//
//   - Run stands in for the task on the host. It forwards signals and exits with the task's status.
//   - The launcher enters a private mount namespace, protects the bundle and the cgroups from runc, and
//     executes runc, which exits once the container is running.
//   - The container's init starts the task. The task itself cannot be process 1, because the kernel
//     would discard the signals for which it has no handler.
//
// Run and init share a socket. If Run is killed, init exits and the container disappears with it.
package bundle

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"syscall"

	oci "github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"muster/internal/process"
	"muster/internal/wire"
	"muster/noded/container"
	"muster/noded/container/cdi"
)

// Command is the internal subcommand of muster-user-helper that must call Main.
const Command = "bundle"

// Arguments of Command.
const (
	launchStage = "launch"
	initStage   = "init"
)

// Files in a task's directory, which is also the bundle that runc sees.
const (
	configFile = "config.json"
	lowerLink  = "lower"  // symbolic link to the root of the user's bundle
	layersDir  = "layers" // tmpfs that receives the changes to the root
	rootDir    = "rootfs"
	stateDir   = "state"
	pidFile    = "pid"
	logFile    = "runc.log"
)

// Main implements Command and returns the exit code.
func Main(args []string) (int, error) {
	switch {
	case len(args) > 1 && args[0] == launchStage:
		return 1, launch(args[1:])
	case len(args) == 1 && args[0] == initStage:
		return 0, runInit()
	}
	return 2, errors.New("the bundle command is internal; use srun --container=BUNDLE")
}

// Run runs args in the bundle spec.Options.Bundle, with the environment env and the descriptors of this
// process, and returns the task's exit code. If a signal kills the task, Run kills this process with the
// same signal. dir is the container's directory, which all tasks of the step share.
func Run(dir string, spec *container.Spec, args, env []string) (int, error) {
	taskDir, err := os.MkdirTemp(dir, "task-")
	if err != nil {
		return 0, fmt.Errorf("prepare OCI bundle %s: %w", spec.Options.Bundle, err)
	}
	status, err := runTask(taskDir, spec, args, env)
	os.RemoveAll(taskDir) // noded removes dir, and anything left here, when the step ends
	if err != nil {
		return 0, fmt.Errorf("--container=%s: %w", spec.Options.Bundle, err)
	}
	if status.Signaled() {
		process.Raise(status.Signal())
		return 128 + int(status.Signal()), nil
	}
	return status.ExitStatus(), nil
}

func runTask(taskDir string, spec *container.Spec, args, env []string) (unix.WaitStatus, error) {
	config, err := readConfig(spec.Options.Bundle)
	if err != nil {
		return 0, err
	}
	runc, err := findRunc()
	if err != nil {
		return 0, err
	}
	edits, err := cdi.Resolve(spec.Site.CDIDirs, spec.Devices)
	if err != nil {
		return 0, err
	}
	self, err := os.Executable()
	if err != nil {
		return 0, err
	}
	t, err := newTask(args, edits.ApplyEnv(mergeEnv(config.Process.Env, env)))
	if err != nil {
		return 0, err
	}
	if err := os.Symlink(config.Root.Path, filepath.Join(taskDir, lowerLink)); err != nil {
		return 0, err
	}
	rootless := os.Getuid() != 0 || hasNamespace(config, oci.UserNamespace)
	adaptConfig(config, rootless)
	addJobMounts(config, spec, self)
	addDevices(config, spec.Devices, edits)
	// A CDI specification has its own hook for the loader's cache.
	if hook, ok := cdi.LdconfigHook(filepath.Join(taskDir, rootDir), edits.LibraryPath); ok && edits.LibraryPath != "" {
		config.Hooks.CreateContainer = append(config.Hooks.CreateContainer, hook)
	}
	if t.Terminal {
		addConsole(config)
	}
	data, err := json.Marshal(config)
	if err != nil {
		return 0, err
	}
	if err := os.WriteFile(filepath.Join(taskDir, configFile), data, 0o600); err != nil {
		return 0, err
	}
	r := &runner{program: runc, dir: taskDir, rootless: rootless}
	if len(config.Hooks.Poststop) > 0 {
		defer r.delete()
	}
	return r.run(t)
}

// systemPath is searched for runc after the job's PATH, and is the only variable that runc receives.
const systemPath = container.DefaultPath

func findRunc() (string, error) {
	for _, dir := range filepath.SplitList(os.Getenv("PATH") + ":" + systemPath) {
		if path, err := exec.LookPath(filepath.Join(dir, "runc")); err == nil && filepath.IsAbs(path) {
			return path, nil
		}
	}
	return "", errors.New("runc is not installed on this node; ask an administrator to install it, or pass the bundle's root directory to --container-image")
}

// runner invokes runc for the container of one task.
type runner struct {
	program  string
	dir      string // the task's directory
	rootless bool   // the container has a user namespace in which the job's user is root
}

// commandLine returns the arguments that run a runc command on the container.
func (r *runner) commandLine(command ...string) []string {
	// With --rootless, runc proceeds without cgroups if it cannot create any.
	args := []string{r.program, "--rootless=true", "--root", filepath.Join(r.dir, stateDir), "--log", filepath.Join(r.dir, logFile)}
	args = append(args, command...)
	return append(args, "muster-"+filepath.Base(r.dir))
}

// run starts the container and returns the task's wait status.
func (r *runner) run(t *task) (unix.WaitStatus, error) {
	if t.Terminal {
		if err := releaseTerminal(); err != nil {
			return 0, err
		}
	}
	signals := make(chan os.Signal, 64)
	signal.Notify(signals)
	defer close(signals)
	defer signal.Stop(signals)

	conn, initPID, err := r.start(t.HasPMI)
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	if _, err := conn.Write(wire.AppendFrame(nil, t)); err != nil {
		return 0, fmt.Errorf("send the task to the container: %w", err)
	}
	go func() {
		for sig := range signals {
			if sig != unix.SIGCHLD && sig != unix.SIGURG { // SIGURG belongs to the Go runtime
				conn.Write([]byte{byte(sig.(syscall.Signal))}) // fails only if the task has exited
			}
		}
	}()

	var reported result
	reportErr := wire.ReadFrame(conn, &reported, container.MaxTaskBytes)
	// Reaping init adds the container's resource usage to this process's.
	initStatus, err := waitFor(initPID, initPID)
	if reportErr != nil {
		return initStatus, err
	}
	return reported.Status, nil
}

// start runs the launcher and returns the connection to the container's init and its process ID.
func (r *runner) start(hasPMI bool) (conn *os.File, initPID int, err error) {
	// This process adopts init when runc exits.
	if err := unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0); err != nil {
		return nil, 0, os.NewSyscallError("prctl", err)
	}
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, 0, os.NewSyscallError("socketpair", err)
	}
	conn = os.NewFile(uintptr(pair[0]), "init")
	inherited := []*os.File{os.NewFile(uintptr(pair[1]), "init")}
	if hasPMI {
		inherited = append(inherited, os.NewFile(taskPMIFD, "pmi"))
	}
	err = r.runLauncher(inherited)
	for _, file := range inherited {
		file.Close()
	}
	if err == nil {
		initPID, err = readPID(filepath.Join(r.dir, pidFile))
	}
	if err != nil {
		conn.Close()
		return nil, 0, err
	}
	return conn, initPID, nil
}

func (r *runner) runLauncher(inherited []*os.File) error {
	// With --detach, the container gets the task's standard streams instead of pipes.
	runc := r.commandLine("run", "--detach", "--no-new-keyring", "--bundle", r.dir,
		"--pid-file", filepath.Join(r.dir, pidFile), "--preserve-fds", strconv.Itoa(len(inherited)))
	cmd := exec.Command("/proc/self/exe", append([]string{Command, launchStage}, runc...)...)
	cmd.Dir = r.dir
	cmd.Env = []string{"PATH=" + systemPath}
	cmd.Stdin = os.Stdin
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	cmd.ExtraFiles = inherited
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: unix.CLONE_NEWNS}
	if r.rootless {
		cmd.SysProcAttr.Cloneflags |= unix.CLONE_NEWUSER
		cmd.SysProcAttr.UidMappings = []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}}
		cmd.SysProcAttr.GidMappings = []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}}
	}
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("create the container's namespaces: %w; ask an administrator to enable unprivileged user namespaces (sysctl user.max_user_namespaces)", err)
	}
	if err := cmd.Wait(); err != nil {
		return fmt.Errorf("runc did not start the container (%w); see the message above and check %s", err, configFile)
	}
	return nil
}

// delete makes runc run the poststop hooks. The container has no other resources to release.
func (r *runner) delete() {
	args := r.commandLine("delete")
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Env = []string{"PATH=" + systemPath}
	cmd.Stderr = os.Stderr
	cmd.Run() // runc reports failures, which the OCI specification treats as warnings
}

func readPID(path string) (int, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(string(text))
}
