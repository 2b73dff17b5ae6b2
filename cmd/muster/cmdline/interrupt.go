package cmdline

import (
	"context"
	"os/signal"
	"syscall"

	"github.com/urfave/cli/v2"
)

// CatchInterrupts makes SIGINT and SIGTERM cancel c.Context instead of ending the process. It is for commands that have
// something to clean up, which must then watch the context, and defer stop. Further signals are ignored, because
// timeout(1) sends two.
func CatchInterrupts(c *cli.Context) (stop func()) {
	c.Context, stop = signal.NotifyContext(c.Context, syscall.SIGINT, syscall.SIGTERM)
	return stop
}

// Await returns the result of work that cannot be canceled, such as an RPC. If ctx ends first, it returns the cause.
// The work then ends with the process, so the caller may only clean up and exit.
func Await(ctx context.Context, work func() error) error {
	done := make(chan error, 1)
	go func() { done <- work() }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
