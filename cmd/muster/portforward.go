package main

import (
	"context"
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/urfave/cli/v2"

	"muster/cmd/muster/cmdline"
	"muster/cmd/muster/tunnel"
	"muster/internal/loopback"
)

func portForwardCommand() *cli.Command {
	return &cli.Command{
		Name:      "port-forward",
		Usage:     "reach a port of one of your jobs from this host",
		UsageText: "muster port-forward [OPTIONS] JOB [LOCAL:]PORT",
		Description: "Listens on the port LOCAL of localhost, and carries connections to PORT in a running job, until you\n" +
			"interrupt it or the job ends. JOB is an ID or a name. LOCAL defaults to PORT, and 0 selects a free port.\n\n" +
			"Only your own programs can connect, and only if a process of the job listens on PORT.",
		Flags:  targetFlags(),
		Action: cmdline.WithArgs(2, 2, "a job's ID or name, and a port", forwardPort),
	}
}

// parsePorts parses [LOCAL:]PORT. An empty LOCAL is 0.
func parsePorts(text string) (local, remote uint16, err error) {
	localText, remoteText, hasLocal := strings.Cut(text, ":")
	if !hasLocal {
		remoteText = localText
	}
	l, localErr := strconv.ParseUint("0"+localText, 10, 16)
	r, remoteErr := strconv.ParseUint(remoteText, 10, 16)
	if localErr != nil || remoteErr != nil || r == 0 {
		return 0, 0, fmt.Errorf("invalid port %q: give PORT or LOCAL:PORT, with numbers up to 65535", text)
	}
	return uint16(l), uint16(r), nil
}

func forwardPort(c *cli.Context) error {
	local, port, err := parsePorts(c.Args().Get(1))
	if err != nil {
		return err
	}
	target, err := findTarget(c, c.Args().First())
	if err != nil {
		return err
	}
	if options := target.Job.Request.Container; target.Container == "" && options != nil && options.UnshareNet {
		if target.Container, err = tunnel.ContainerOf(target.Job); err != nil { // the host does not have its ports
			return err
		}
	}
	listeners, err := loopback.Listen(int(local))
	if err != nil {
		return fmt.Errorf("%w; choose another local port, or 0:%d for a free one", err, port)
	}
	for _, listener := range listeners {
		defer listener.Close()
	}
	defer cmdline.CatchInterrupts(c)() // to end the step
	client, hangUp, err := target.Dial(c.Context)
	if err != nil {
		return err
	}
	defer hangUp()
	defer context.AfterFunc(c.Context, func() { client.Close() })()
	var mu sync.Mutex
	var reportedAt time.Time
	report := func(err error) { // other users must not be able to flood the terminal
		mu.Lock()
		defer mu.Unlock()
		if time.Since(reportedAt) >= time.Second {
			reportedAt = time.Now()
			fmt.Fprintln(c.App.ErrWriter, "muster:", err)
		}
	}
	for _, listener := range listeners {
		go tunnel.Forward(listener, client, port, report)
	}
	fmt.Fprintf(c.App.Writer, "Forwarding localhost:%d to port %d of job %d\n", listeners[0].Addr().(*net.TCPAddr).Port, port, target.Job.ID)
	client.Wait()
	if c.Context.Err() != nil {
		return nil
	}
	return target.Lost()
}
