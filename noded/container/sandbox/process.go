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
func EnterProcess(pid int, env, args []string) error {
	proc := fmt.Sprintf("/proc/%d", pid)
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
