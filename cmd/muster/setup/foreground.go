package setup

import (
	"cmp"
	"context"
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
)

// Foreground implements Services with child processes, which log to standard error. It is not safe for concurrent use.
type Foreground struct {
	program string
	stops   map[Unit]func()
}

// NewForeground returns services that run program, the path of musterd. The caller must call Stop.
func NewForeground(program string) *Foreground {
	return &Foreground{program: program, stops: map[Unit]func(){}}
}

// IsActive implements Services.
func (f *Foreground) IsActive(_ context.Context, unit Unit) bool { return f.stops[unit] != nil }

// Log implements Services.
func (*Foreground) Log(context.Context, Unit) string { return "" }

// Start implements Services.
func (f *Foreground) Start(_ context.Context, d Daemon) error {
	f.stop(d.Unit)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		f.supervise(ctx, d)
	}()
	f.stops[d.Unit] = func() {
		cancel()
		<-done
	}
	return nil
}

// supervise runs a daemon, and restarts it until ctx ends.
func (f *Foreground) supervise(ctx context.Context, d Daemon) {
	runtime.LockOSThread() // Pdeathsig follows the thread
	defer runtime.UnlockOSThread()
	args := slices.Concat([]string{d.Unit.Command}, d.Flags, strings.Fields(os.Getenv(d.Unit.Options)))
	backoff := retry.Backoff{Min: initialBackoff, Max: maxRestartBackoff}
	for {
		cmd := exec.CommandContext(ctx, f.program, args...)
		cmd.Stderr = os.Stderr
		cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGTERM} // so that Ctrl-C stops them in order
		cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
		cmd.WaitDelay = stopTimeout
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

// Stop ends the daemons and waits for them. Jobs keep running.
func (f *Foreground) Stop() {
	for _, unit := range []Unit{NodeUnit, LoginUnit, ControllerUnit} {
		f.stop(unit)
	}
}

func (f *Foreground) stop(unit Unit) {
	if stop := f.stops[unit]; stop != nil {
		stop()
		delete(f.stops, unit)
	}
}
