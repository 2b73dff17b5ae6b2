package shepherd

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"

	"muster/internal/keyring"
)

// AsUserCommand is the muster-shepherd subcommand that runs a program as another user. noded uses
// it instead of setting credentials in its own child, because a user can stop a child that has
// their identity before it execs, which would block the forking parent forever.
const AsUserCommand = "as-user"

// AsUserArgs returns the command line that runs args as the given user and kills it when its
// parent exits. program is the path of muster-shepherd. The process first joins cgroups, which are
// absolute paths. Only root changes its identity.
func AsUserArgs(program string, uid, gid uint32, groups []uint32, args []string, cgroups ...string) []string {
	return slices.Concat([]string{program, AsUserCommand}, cgroups, formatIDs(uid, gid, groups), []string{"--"}, args)
}

func formatIDs(uid, gid uint32, groups []uint32) []string {
	var out []string
	for _, id := range append([]uint32{uid, gid}, groups...) {
		out = append(out, strconv.FormatUint(uint64(id), 10))
	}
	return out
}

// switchUser switches to the identity that formatIDs has encoded, if this process is root. The caller must have
// left the daemon's session keyring.
func switchUser(args []string) error {
	if os.Geteuid() != 0 {
		return nil
	}
	if len(args) < 2 {
		return errors.New("missing UID and GID")
	}
	ids := make([]int, len(args))
	for i := range ids {
		var err error
		if ids[i], err = strconv.Atoi(args[i]); err != nil {
			return err
		}
	}
	if err := leaveTerminal(); err != nil {
		return fmt.Errorf("leave the daemon's terminal: %w", err)
	}
	if err := errors.Join(syscall.Setgroups(ids[2:]), syscall.Setgid(ids[1]), syscall.Setuid(ids[0])); err != nil {
		return fmt.Errorf("switch to uid %d: %w", ids[0], err)
	}
	keyring.LinkUser()
	return nil
}

// leaveTerminal gives up the controlling terminal, which a daemon has if it was started by hand. Through /dev/tty, the
// user could read what root types.
func leaveTerminal() error {
	fd, err := unix.Open("/dev/tty", unix.O_RDONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil // there is none
	}
	defer unix.Close(fd)
	return unix.IoctlSetInt(fd, unix.TIOCNOTTY, 0)
}

// AsUserMain implements AsUserCommand; args are the arguments that follow it. It returns only on
// failure, with an exit code.
func AsUserMain(args []string) int {
	fmt.Fprintln(os.Stderr, "muster-shepherd:", execAs(args))
	return 1
}

func execAs(args []string) error {
	for ; len(args) > 0 && filepath.IsAbs(args[0]); args = args[1:] {
		if err := os.WriteFile(filepath.Join(args[0], "cgroup.procs"), []byte("0"), 0); err != nil {
			return fmt.Errorf("join the job's cgroup: %w", err)
		}
	}
	end := slices.Index(args, "--")
	if end < 2 || end == len(args)-1 {
		return errors.New("usage: as-user [CGROUP...] UID GID [GROUP...] -- PROGRAM [ARGUMENT...]")
	}
	command := args[end+1:]
	parent := os.Getppid()
	runtime.LockOSThread() // the keyring and the death signal are per thread
	if os.Geteuid() == 0 {
		if err := keyring.NewSession(); err != nil {
			return err
		}
	}
	if err := switchUser(args[:end]); err != nil {
		return err
	}
	// Changing the user has cleared the death signal.
	if err := unix.Prctl(unix.PR_SET_PDEATHSIG, uintptr(unix.SIGKILL), 0, 0, 0); err != nil {
		return fmt.Errorf("set parent death signal: %w", err)
	}
	if os.Getppid() != parent {
		return errors.New("parent process has exited")
	}
	var all unix.CPUSet // noded may be confined to the reserved cores
	all.Fill()
	if err := unix.SchedSetaffinity(0, &all); err != nil {
		return fmt.Errorf("reset the CPU affinity: %w", err)
	}
	path, err := exec.LookPath(command[0])
	if err != nil {
		return err
	}
	return fmt.Errorf("run %s: %w", path, syscall.Exec(path, command, os.Environ()))
}
