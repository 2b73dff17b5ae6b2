package hostio

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"muster/internal/capture"
	"muster/internal/owneddir"
)

const (
	// DefaultTimeout bounds the run of a tool whose context has no deadline.
	DefaultTimeout = 20 * time.Second
	// killTimeout is how long to wait for a killed tool, and for the output of one that has exited.
	killTimeout = time.Second
	// maxOutput bounds a tool's standard output, and maxQuote the part of its output that an error quotes.
	maxOutput = 1 << 20
	maxQuote  = 120
)

// toolDirs are the directories in which the vendors install their tools.
var toolDirs = []string{
	"usr/local/sbin", "usr/local/bin", "usr/sbin", "usr/bin", "usr/local/Ascend/driver/tools", "usr/local/neuware/bin",
	"opt/hyhal/bin", "usr/local/hyhal/bin", "opt/dtk/bin",
}

// Local returns the host whose files are below root, which is "/" or "" except on a development node.
//
// It looks for a tool in PATH and in the vendors' usual directories, which come first on a development node. It
// refuses a tool that another user can replace. While a killed tool is stuck in its driver, it starts no other.
func Local(root string) Host {
	root = cmp.Or(root, "/")
	r := &runner{root: root}
	return Host{
		FS: os.DirFS(root),
		Run: func(ctx context.Context, tool string, args ...string) ([]byte, error) {
			return r.run(ctx, "", tool, args...)
		},
		RunWithInput: r.run,
	}
}

// runner runs the tools of a host.
type runner struct {
	root string

	mu    sync.Mutex
	stuck []chan error // the pending results of the tools that have survived SIGKILL
}

func (r *runner) run(ctx context.Context, input, tool string, args ...string) ([]byte, error) {
	if r.isStuck() {
		return nil, fmt.Errorf("%s does not answer, and cannot be killed", tool)
	}
	path, err := r.find(tool)
	if err != nil {
		return nil, err
	}
	if _, hasDeadline := ctx.Deadline(); !hasDeadline {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, DefaultTimeout)
		defer cancel()
	}
	stdout := &capture.Head{Max: maxOutput}
	stderr := &capture.Tail{Max: maxQuote}
	cmd := exec.CommandContext(ctx, path, args...)
	cmd.Dir = "/"
	cmd.Env = append(os.Environ(), "LC_ALL=C") // a site may have set the search path of its vendor's libraries
	cmd.Stdin = strings.NewReader(input)
	cmd.Stdout = limitedWriter{stdout}
	cmd.Stderr = stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = killTimeout / 2

	name := strings.Join(append([]string{tool}, args...), " ")
	err = r.await(ctx, cmd)
	switch {
	case err != nil && ctx.Err() != nil: // it may still be writing
		return nil, fmt.Errorf("%s did not answer in time", name)
	case stdout.Truncated:
		return nil, fmt.Errorf("%s printed more than %d MiB", name, maxOutput>>20)
	case err == nil || errors.Is(err, exec.ErrWaitDelay):
		return stdout.Bytes, nil
	}
	// Every user can see the error, and the output ends with the command lines of other users.
	quote := cmp.Or(string(stderr.Bytes), string(stdout.Bytes[:min(len(stdout.Bytes), maxQuote)]))
	return stdout.Bytes, fmt.Errorf("%s: %w: %q", name, err, strings.Join(strings.Fields(quote), " "))
}

// await runs cmd, and abandons it if it outlives ctx.
func (r *runner) await(ctx context.Context, cmd *exec.Cmd) error {
	result := make(chan error, 1)
	go func() { result <- cmd.Run() }()
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
	}
	select {
	case err := <-result:
		return err
	case <-time.After(killTimeout):
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.stuck = append(r.stuck, result)
	return ctx.Err()
}

func (r *runner) isStuck() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.stuck = slices.DeleteFunc(r.stuck, func(result chan error) bool { return len(result) > 0 })
	return len(r.stuck) > 0
}

// limitedWriter fails when its buffer is full, which closes the pipe of a tool that floods it.
type limitedWriter struct{ head *capture.Head }

func (w limitedWriter) Write(b []byte) (int, error) {
	n, err := w.head.Write(b)
	if w.head.Truncated {
		return 0, syscall.EFBIG
	}
	return n, err
}

// find returns the path of the first copy of a tool that is safe to run.
func (r *runner) find(tool string) (string, error) {
	var usual []string
	for _, dir := range toolDirs {
		usual = append(usual, filepath.Join(r.root, dir))
	}
	path := slices.DeleteFunc(filepath.SplitList(os.Getenv("PATH")), func(dir string) bool { return !filepath.IsAbs(dir) })
	dirs := slices.Concat(path, usual)
	if r.root != "/" {
		dirs = slices.Concat(usual, path)
	}
	var unsafe error
	for _, dir := range dirs {
		file := filepath.Join(dir, tool)
		info, err := os.Stat(file)
		if err != nil || !info.Mode().IsRegular() || info.Mode()&0o111 == 0 {
			continue
		}
		err = owneddir.CheckFile(file)
		if err == nil {
			return filepath.Abs(file)
		}
		unsafe = cmp.Or(unsafe, fmt.Errorf("will not run %s: %w", tool, err))
	}
	return "", cmp.Or(unsafe, error(notInstalledError(tool)))
}

// notInstalledError names a tool that was not found.
type notInstalledError string

func (e notInstalledError) Error() string {
	return string(e) + " was not found; install it, or add its directory to the PATH of muster-noded"
}

func (notInstalledError) Unwrap() error { return fs.ErrNotExist }
