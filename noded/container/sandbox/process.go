package sandbox

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"muster/noded/container"
)

// ErrNoContainer is returned by EnterProcess for a process that is not in one of Muster's containers.
var ErrNoContainer = errors.New("the process is not in a container")

// EnterProcess replaces this process with args, running in the container of another process. The program gets that
// process's working directory and environment, and the NAME=value entries in env. It returns only on failure.
//
// The process must be the caller's own, because the programs in a container are chosen by its user.
func EnterProcess(pid int, env, args []string) error {
	process, err := os.Open(fmt.Sprintf("/proc/%d", pid))
	if err != nil {
		return err
	}
	defer process.Close()
	proc := fmt.Sprintf("/proc/self/fd/%d", process.Fd()) // unlike the PID, it cannot pass to another process
	if err := checkOwnProcess(proc); err != nil {
		return fmt.Errorf("process %d: %w", pid, err)
	}
	environ, err := os.ReadFile(proc + "/environ")
	if err != nil {
		return err
	}
	if _, err := os.Stat(filepath.Join(proc, "root", container.BinDir, container.Program)); err != nil {
		return ErrNoContainer
	}
	var merged environment
	merged.setEntries(slices.Concat(strings.Split(string(environ), "\x00"), env))
	merged.setDefault("PATH", container.DefaultPath) // a program can overwrite its environment
	t := &task{Args: args, Env: merged, WorkDir: "/", FakeRoot: os.Getuid() != 0}
	if dir, err := os.Readlink(proc + "/cwd"); err == nil && !strings.HasSuffix(dir, " (deleted)") {
		t.WorkDir = dir
	}
	inst := new(instance)
	for _, kind := range namespaceKinds(&settings{UnshareNet: true, UnshareIPC: true, UnshareUTS: true}) {
		theirs, err := os.Open(filepath.Join(proc, "ns", kind.file))
		if err != nil {
			return err
		}
		defer theirs.Close()
		if !isCurrentNamespace(kind.file, theirs) { // the host's namespaces cannot be joined from the container's
			inst.Namespaces = append(inst.Namespaces, kind.option)
			inst.namespaceFiles = append(inst.namespaceFiles, theirs)
		}
	}
	return t.runIn(inst)
}

// checkOwnProcess compares real UIDs. The files in proc belong to root if the process has made itself undumpable.
func checkOwnProcess(proc string) error {
	status, err := os.ReadFile(proc + "/status")
	if err != nil {
		return err
	}
	_, uids, _ := strings.Cut(string(status), "\nUid:")
	var uid int
	if _, err := fmt.Sscan(uids, &uid); err != nil {
		return fmt.Errorf("read its UID: %w", err)
	}
	if uid != os.Getuid() {
		return fmt.Errorf("only its owner may enter its container; as root, repeat the command with sudo -u '#%d'", uid)
	}
	return nil
}
