// Package launcher starts, reaps and fences job processes. It is the server of package shepherd's protocol.
//
// It depends only on the standard library, golang.org/x/sys and a few small packages,
// so that it rarely changes and has no reason to be restarted.
package launcher

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"net"
	"os"

	"muster/noded/shepherd"

	"golang.org/x/sys/unix"
)

// listenFD is the descriptor on which the shepherd inherits its listening socket from noded.
const listenFD = 3

// Main runs the shepherd: it serves the inherited socket until the process is killed. args
// excludes the program name.
func Main(args []string) error {
	if len(args) == 1 && args[0] == shepherd.ProbeCommand {
		return nil
	}
	flags := flag.NewFlagSet("muster-shepherd", flag.ContinueOnError)
	host := flags.String("hostname", "", "host name to set in the UTS namespace of this process and its jobs")
	if err := flags.Parse(args); err != nil {
		return err
	}
	unix.CloseOnExec(listenFD)
	f := os.NewFile(listenFD, "listener")
	l, err := net.FileListener(f)
	f.Close()
	if err != nil {
		return fmt.Errorf("descriptor %d is not a socket (%w); muster-shepherd is started by the node daemon, not by hand", listenFD, err)
	}
	ul, ok := l.(*net.UnixListener)
	if !ok {
		return errors.New("inherited socket is not a Unix socket")
	}
	ul.SetUnlinkOnClose(false)
	if *host != "" {
		if err := unix.Sethostname([]byte(*host)); err != nil {
			return fmt.Errorf("set the host name %s: %w", *host, err)
		}
	}
	log := slog.New(slog.NewTextHandler(os.Stderr, nil))
	s, err := NewServer(log)
	if err != nil {
		return err
	}
	log.Info("shepherd ready", "pid", os.Getpid(), "instance", s.instance)
	return s.Serve(context.Background(), ul)
}
