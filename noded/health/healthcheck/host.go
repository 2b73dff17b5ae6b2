package healthcheck

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"runtime"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"muster/internal/siteprogram"
)

// Host describes the node to the site's checks.
type Host struct {
	Node   string // node name
	Socket string // path of the agent's socket
	// HostName, if set, replaces the machine's host name, as it does for jobs. It requires root.
	HostName string
}

// withoutMPS keeps a check that starts CUDA from becoming a client of MPS, which would make it wait for the jobs of other
// users to end. Nobody can create the directory.
const withoutMPS = "CUDA_MPS_PIPE_DIRECTORY=/proc/no-mps"

// ErrTimeout means that a program did not exit in time and was sent SIGKILL.
var ErrTimeout = errors.New("killed after its timeout")

// Run runs a site program as the daemon's user, with env added to a minimal environment in which
// the Slurm commands work. It returns ErrTimeout on time even if the program is stuck in the kernel
// and survives SIGKILL. The returned channel is closed once the program has exited.
func (h Host) Run(ctx context.Context, path string, timeout time.Duration, env []string) (<-chan struct{}, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, fmt.Errorf("%w of %s", ErrTimeout, timeout))
	defer cancel()
	exited := make(chan struct{})
	result := make(chan error, 1)
	go func() { // ends with the program
		err := h.runOnThread(ctx, path, timeout, env)
		close(exited)
		result <- err
	}()
	select {
	case err := <-result:
		if err == nil || ctx.Err() == nil {
			return exited, err
		}
	case <-ctx.Done():
	}
	return exited, context.Cause(ctx)
}

// runOnThread runs a program from a thread that ends with the calling goroutine, and thus may have
// a namespace of its own.
func (h Host) runOnThread(ctx context.Context, path string, timeout time.Duration, env []string) error {
	runtime.LockOSThread()
	if h.HostName != "" {
		if err := unix.Unshare(unix.CLONE_NEWUTS); err != nil {
			return fmt.Errorf("create UTS namespace: %w", err)
		}
		if err := unix.Sethostname([]byte(h.HostName)); err != nil {
			return fmt.Errorf("set host name: %w", err)
		}
	}
	return siteprogram.Run(ctx, timeout, []string{path}, func(cmd *exec.Cmd) {
		cmd.Dir = "/"
		cmd.Env = append([]string{siteprogram.PathEnv(), "SLURMD_NODENAME=" + h.Node, "MUSTER_SOCKET=" + h.Socket, withoutMPS}, env...)
		cmd.SysProcAttr.Pdeathsig = syscall.SIGKILL // the next daemon starts a run of its own
	})
}
