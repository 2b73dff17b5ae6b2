package shepherd

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

// AsUserWord is the first argument of this program when it is to run another one as a user. The
// node's daemon starts such programs so: a child that is the user's before its exec can be stopped
// by the user, and whoever forked it would wait for good.
const AsUserWord = "as-user"

// AsUserArgs is the command line by which program, which is this one, runs args as a user, and
// ends it with its parent.
func AsUserArgs(program string, uid, gid uint32, groups []uint32, args []string) []string {
	out := []string{program, AsUserWord}
	for _, id := range append([]uint32{uid, gid}, groups...) {
		out = append(out, strconv.FormatUint(uint64(id), 10))
	}
	return append(append(out, "--"), args...)
}

// AsUser takes the arguments behind AsUserWord. It returns only if it fails, with an exit code.
func AsUser(args []string) int {
	fmt.Fprintln(os.Stderr, "muster-shepherd:", execAs(args))
	return 1
}

func execAs(args []string) error {
	end := slices.Index(args, "--")
	if end < 2 || end == len(args)-1 {
		return errors.New("want UID GID [GROUP...] -- PROGRAM [ARGUMENT...]")
	}
	ids := make([]int, end)
	command := args[end+1:]
	for i := range ids {
		var err error
		if ids[i], err = strconv.Atoi(args[i]); err != nil {
			return err
		}
	}
	parent := os.Getppid()
	if err := errors.Join(syscall.Setgroups(ids[2:]), syscall.Setgid(ids[1]), syscall.Setuid(ids[0])); err != nil {
		return fmt.Errorf("become uid %d: %w", ids[0], err)
	}
	runtime.LockOSThread() // the signal is set for a thread, and a change of user has cleared it
	if err := unix.Prctl(unix.PR_SET_PDEATHSIG, uintptr(unix.SIGKILL), 0, 0, 0); err != nil {
		return fmt.Errorf("end with the parent: %w", err)
	}
	if os.Getppid() != parent {
		return errors.New("the parent has ended")
	}
	path, err := exec.LookPath(command[0])
	if err != nil {
		return err
	}
	return fmt.Errorf("run %s: %w", path, syscall.Exec(path, command, os.Environ()))
}
