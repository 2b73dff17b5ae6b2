package setup

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"muster/internal/retry"
)

const (
	maxRestartBackoff = 10 * time.Second
	stopTimeout       = 30 * time.Second // from SIGTERM to SIGKILL
	shutdownTimeout   = 9 * time.Second  // from the end of a node's grace to SIGKILL
)

// Foreground implements Services with child processes, which log to standard error. It is not safe for concurrent use.
type Foreground struct {
	program string
	stops   map[Unit]func(cause error)
	bootID  string // of the container; "" on a host
	grace   time.Duration
}

// errFinalStop is the cause of the end of a daemon that is not started again.
var errFinalStop = errors.New("the daemons are stopping")

// NewForeground returns services that run program, the path of musterd. The caller must call Stop.
func NewForeground(program string) *Foreground {
	return &Foreground{program: program, stops: map[Unit]func(error){}}
}

// EndWithContainer says that jobs and commands do not outlive Stop, which then gives a node's jobs grace to leave. The
// daemons report a new boot, because the kernel's boot ID outlasts containers. It must precede Start.
func (f *Foreground) EndWithContainer(grace time.Duration) {
	f.bootID = rand.Text()
	f.grace = grace
}

// containerFlags returns the flags that EndWithContainer adds to a daemon.
func (f *Foreground) containerFlags(unit Unit) []string {
	switch {
	case f.bootID == "" || unit == ControllerUnit:
		return nil
	case unit == LoginUnit:
		return []string{"--boot-id", f.bootID}
	}
	return []string{"--boot-id", f.bootID, "--container", "--grace", f.grace.String()}
}

// IsActive implements Services.
func (f *Foreground) IsActive(_ context.Context, unit Unit) bool { return f.stops[unit] != nil }

// Log implements Services.
func (*Foreground) Log(context.Context, Unit) string { return "" }

// Start implements Services.
func (f *Foreground) Start(_ context.Context, d Daemon) error {
	f.stop(d.Unit, nil)
	ctx, cancel := context.WithCancelCause(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		f.supervise(ctx, d)
	}()
	f.stops[d.Unit] = func(cause error) {
		cancel(cause)
		<-done
	}
	return nil
}

// supervise runs a daemon, and restarts it until ctx ends.
func (f *Foreground) supervise(ctx context.Context, d Daemon) {
	runtime.LockOSThread() // Pdeathsig follows the thread
	defer runtime.UnlockOSThread()
	args := slices.Concat([]string{d.Unit.Command}, d.Flags, f.containerFlags(d.Unit), strings.Fields(os.Getenv(d.Unit.Options)))
	backoff := retry.Backoff{Min: initialBackoff, Max: maxRestartBackoff}
	for {
		cmd := exec.CommandContext(ctx, f.program, args...)
		cmd.Stderr = os.Stderr
		cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGTERM} // so that Ctrl-C stops them in order
		cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
		cmd.WaitDelay = stopTimeout
		if d.Unit == NodeUnit && f.bootID != "" {
			cmd.Cancel = func() error { return cmd.Process.Signal(nodeStopSignal(context.Cause(ctx))) }
			cmd.WaitDelay = f.grace + shutdownTimeout
		}
		start := time.Now()
		err := cmd.Run()
		if ctx.Err() != nil {
			return
		}
		fmt.Fprintf(os.Stderr, "Restarting %s, which has ended: %v\n", d.Unit.Name, cmp.Or[any](err, cmd.ProcessState))
		if time.Since(start) > maxRestartBackoff {
			backoff.Reset()
		}
		backoff.Wait(ctx)
	}
}

// nodeStopSignal returns the signal for the node of a container, whose jobs must outlive a restart.
func nodeStopSignal(cause error) syscall.Signal {
	if errors.Is(cause, errFinalStop) {
		return syscall.SIGPWR
	}
	return syscall.SIGTERM
}

// Stop ends the daemons and waits for them. Jobs keep running, except after EndWithContainer.
func (f *Foreground) Stop() {
	for _, unit := range []Unit{NodeUnit, LoginUnit, ControllerUnit} {
		f.stop(unit, errFinalStop)
	}
}

func (f *Foreground) stop(unit Unit, cause error) {
	if stop := f.stops[unit]; stop != nil {
		stop(cause)
		delete(f.stops, unit)
	}
}
