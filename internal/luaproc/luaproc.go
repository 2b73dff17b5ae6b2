// Package luaproc runs the host's Lua interpreter as an unprivileged process with limited memory.
//
// The program talks to its parent through two pipes, so that what it prints cannot disturb them. A
// daemon that gives up root first starts a Launcher, which can still switch users.
package luaproc

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	"muster/internal/keyring"
	"muster/internal/nss"
)

// User is the account that interpreters run as. Hosts that lack it use nobody.
const User = "muster-policy"

// memoryKB limits the data segment of the interpreter, and of each program that it runs.
const memoryKB = 1 << 20

// nobody is the kernel's overflow user and group ID.
const nobody = 65534

// Find returns the path of the named interpreter or, if name is empty, of the newest one installed.
func Find(name string) (string, error) {
	if name != "" {
		path, err := exec.LookPath(name)
		if err != nil {
			return "", fmt.Errorf("the Lua interpreter %s is not installed", name)
		}
		return path, nil
	}
	for _, candidate := range []string{"lua5.4", "lua5.3", "lua", "lua5.2", "lua5.1"} {
		if path, err := exec.LookPath(candidate); err == nil {
			return path, nil
		}
	}
	return "", errors.New("no Lua interpreter is installed; install the package lua5.4 or lua")
}

// Process is a running interpreter. Its files support deadlines.
type Process struct {
	Requests *os.File // the program reads these from /dev/fd/3
	Replies  *os.File // the program writes these to /dev/fd/4
	Output   *os.File // stdout and stderr, which the caller must drain and close
	lifeline *os.File // when this is closed, the interpreter and its children are killed
}

// Kill kills the interpreter and its children, without waiting for them.
func (p *Process) Kill() { closeAll(p.lifeline, p.Requests, p.Replies) }

// childFiles are the other ends of a Process's files, in the order of its fields.
type childFiles [4]*os.File

// Start runs the Lua source program in the interpreter at path. l may be nil, and the process then
// changes its user only if this one runs as root. If the interpreter cannot start, Output says why and
// Replies is at its end.
func (l *Launcher) Start(path, program string) (*Process, error) {
	p := new(Process)
	var child childFiles
	var errs [4]error
	child[0], p.Requests, errs[0] = os.Pipe()
	p.Replies, child[1], errs[1] = os.Pipe()
	p.Output, child[2], errs[2] = os.Pipe()
	child[3], p.lifeline, errs[3] = os.Pipe()
	// Lua cannot adopt a descriptor. It opens the pipes again, for which another user needs permission.
	err := errors.Join(errors.Join(errs[:]...), child[0].Chmod(0o666), child[1].Chmod(0o666))
	if err == nil && l == nil {
		go supervise(path, program, child)
		return p, nil
	}
	if err == nil {
		err = l.send(path, program, child)
	}
	closeAll(child[:]...)
	if err != nil {
		p.Kill()
		closeAll(p.Output)
		return nil, fmt.Errorf("start %s: %w", path, err)
	}
	return p, nil
}

// supervise runs an interpreter until it exits or its lifeline is closed, and then kills its children.
func supervise(path, program string, files childFiles) {
	runtime.LockOSThread() // Pdeathsig and the keyring follow the thread, which ends with the goroutine
	output, lifeline := files[2], files[3]
	defer closeAll(files[:]...)
	mark := newMark()
	// Without the space, Lua would take a leading comment for an option.
	cmd := exec.Command("/bin/sh", "-c", fmt.Sprintf(`ulimit -d %d; ulimit -m %d; exec "$0" -e "$1"`, memoryKB, mark>>10), path, " "+program)
	cmd.Dir = "/"
	cmd.Env = environment()
	cmd.Stdout = output
	cmd.Stderr = output
	cmd.ExtraFiles = files[:2]
	user, err := credential()
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Pdeathsig: syscall.SIGKILL, Credential: user}
	if err == nil && user != nil {
		err = keyring.NewSession()
	}
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		fmt.Fprintf(output, "cannot start %s: %v\n", path, err)
		return
	}
	ended := make(chan struct{}, 2)
	go func() { // ends when the parent calls Kill, or exits
		_, _ = io.Copy(io.Discard, lifeline)
		ended <- struct{}{}
	}()
	go func() { // WNOWAIT keeps the process group's ID from being reused before it is signaled
		for unix.Waitid(unix.P_PID, cmd.Process.Pid, new(unix.Siginfo), unix.WEXITED|unix.WNOWAIT, nil) == unix.EINTR {
		}
		ended <- struct{}{}
	}()
	<-ended
	_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // the group may be empty
	uid := uint32(os.Getuid())
	if user != nil {
		uid = user.Uid
	}
	killMarked(mark, uid)
	_ = cmd.Wait() // the parent sees the end of Replies
}

// newMark returns a random value of RLIMIT_RSS, in bytes, that identifies an interpreter and its descendants. Linux does
// not enforce that limit (getrlimit(2)). Unlike the environment, it can be read while a process is inside execve(2).
func newMark() uint64 {
	var limit unix.Rlimit
	_ = unix.Getrlimit(unix.RLIMIT_RSS, &limit) // fails only for an invalid resource
	// The interpreter cannot raise its hard limit. The lower bound keeps marks distinct.
	ceilingKB := min(max(limit.Max>>10, 1<<20), 1<<51)
	return (ceilingKB - 1 - rand.Uint64N(ceilingKB/2)) << 10
}

// hasMark reports whether a process has mark and runs as uid. Any user can read a mark, and give it to a process
// that only root may kill.
func hasMark(p procfs.Proc, mark uint64, uid uint32) bool {
	if limits, err := p.Limits(); err != nil || limits.ResidentSet != mark {
		return false
	}
	status, err := p.NewStatus()
	return err == nil && status.UIDs[0] == uint64(uid)
}

// killMarked kills the processes of uid that have mark. That finds the children that have left the process group,
// as those of setsid and timeout do. They hold the pipes, and so would hide a crash.
func killMarked(mark uint64, uid uint32) {
	// A process can fork after it has been listed, so later passes examine those that have appeared since.
	const maxPasses = 20
	seen := map[int]bool{}
	for range maxPasses {
		known := len(seen)
		all, _ := procfs.AllProcs() // without /proc, only the process group is killed
		for _, p := range all {
			if seen[p.PID] {
				continue
			}
			seen[p.PID] = true
			process, _ := os.FindProcess(p.PID) // never fails, and pins the process against a reuse of its ID
			if hasMark(p, mark, uid) {
				_ = process.Kill() // it may have exited
			}
			_ = process.Release()
		}
		if len(seen) == known {
			return
		}
	}
}

// credential returns the identity of interpreters, or nil if this process cannot change users.
func credential() (*syscall.Credential, error) {
	if os.Geteuid() != 0 {
		return nil, nil
	}
	users, err := nss.System{}.Users(context.Background(), []string{User})
	if err != nil {
		return nil, fmt.Errorf("look up user %s: %w", User, err)
	}
	u, ok := users[User]
	if !ok {
		return &syscall.Credential{Uid: nobody, Gid: nobody}, nil
	}
	groups, err := nss.System{}.GroupIDs(context.Background(), u)
	if err != nil {
		return nil, fmt.Errorf("look up the groups of %s: %w", User, err)
	}
	return &syscall.Credential{Uid: u.UID, Gid: u.GID, Groups: groups}, nil
}

// environment returns the variables that locate programs and modules. The others may hold secrets.
func environment() []string {
	env := []string{"PATH=" + cmp.Or(os.Getenv("PATH"), "/usr/local/bin:/usr/bin:/bin")}
	for _, entry := range os.Environ() {
		for _, prefix := range []string{"LUA_PATH", "LUA_CPATH", "LANG=", "TZ=", "MUSTER_SOCKET="} {
			if strings.HasPrefix(entry, prefix) {
				env = append(env, entry)
			}
		}
	}
	return env
}

func closeAll(files ...*os.File) {
	for _, f := range files {
		_ = f.Close() // pipes buffer nothing, and a nil or closed file is harmless
	}
}
