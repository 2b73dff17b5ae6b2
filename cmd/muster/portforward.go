package main

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/urfave/cli/v2"
	"golang.org/x/crypto/ssh"

	v1 "muster/api/v1"
	"muster/cmd/muster/cmdline"
	"muster/cmd/muster/tunnel"
	"muster/internal/loopback"
)

func portForwardCommand() *cli.Command {
	return &cli.Command{
		Name:      "port-forward",
		Usage:     "reach a port or the web application of one of your jobs from this host",
		UsageText: "muster port-forward [OPTIONS] JOB [[LOCAL:]PORT]",
		Description: "Listens on the port LOCAL of localhost, and carries connections to PORT in a running job, until you\n" +
			"interrupt it or the job ends. JOB is an ID or a name. LOCAL defaults to PORT, and 0 selects a free port.\n\n" +
			"Only your own programs can connect, and only if a process of the job listens on PORT.\n\n" +
			"Without PORT, it leads to the web application of a job with --expose. It prints a link, and the ssh\n" +
			"command that makes the link work on your own computer.",
		Flags:  targetFlags(),
		Action: cmdline.WithArgs(1, 2, "a job's ID or name, and usually a port", forwardPort),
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
	if c.NArg() == 1 {
		target, err := findTarget(c, c.Args().First())
		if err != nil {
			return err
		}
		return forwardApplication(c, target, false)
	}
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
	return holdTunnel(c, target, listeners, func(client *ssh.Client, own []tunnel.OwnListener) error {
		for _, listener := range own {
			go listener.Forward(client, port)
		}
		_, err := fmt.Fprintf(c.App.Writer, "Forwarding localhost:%d to port %d of job %d\n", portOf(listeners), port, target.Job.ID)
		return err
	})
}

func portOf(listeners []*net.TCPListener) int { return listeners[0].Addr().(*net.TCPAddr).Port }

// The local ports of web applications. A job's link stays the same while its port is free.
const (
	firstApplicationPort = 18000
	applicationPorts     = 1000
)

// forwardApplication prints the link to a job with --expose, and serves it like holdTunnel.
func forwardApplication(c *cli.Context, target *tunnel.Target, asJSON bool) error {
	id := target.Job.ID
	if target.Job.Endpoint == nil {
		return fmt.Errorf("job %d was not submitted with --expose; name the port to forward", id)
	}
	host, err := os.Hostname()
	if err != nil {
		return err
	}
	socket, err := tunnel.ListenPrivately(id)
	if err != nil {
		return err
	}
	defer socket.Close()
	listeners, err := loopback.Listen(firstApplicationPort + int(id%applicationPorts))
	if err != nil {
		if listeners, err = loopback.Listen(0); err != nil {
			return err
		}
	}
	return holdTunnel(c, target, listeners, func(client *ssh.Client, own []tunnel.OwnListener) error {
		proxy, err := tunnel.NewWebProxy(client, id)
		if err != nil {
			return err
		}
		go http.Serve(socket, proxy)
		forPort := proxy.ForPort()
		for _, listener := range own {
			go http.Serve(listener, forPort)
		}
		port := portOf(listeners)
		command := fmt.Sprintf("ssh -N -L %d:%s %s@%s", port, socket.Path, target.Job.Owner.User, host)
		if asJSON {
			return cmdline.PrintJSON(c, v1.ReadyJob{ID: id.String(), URL: proxy.Link(port), SSHCommand: command})
		}
		fmt.Fprintf(c.App.ErrWriter, applicationHelp, id, command, host)
		_, err = fmt.Fprintln(c.App.Writer, proxy.Link(port))
		return err
	})
}

// applicationHelp takes the job, the ssh command and this host.
const applicationHelp = `Job %d keeps running if you press Ctrl-C or lose the connection. Repeat this command to return to it.
When you are done, end it with scancel %[1]d.

If your browser is on another computer, run this there, with the name by which you log in to %[3]s:
  %[2]s

Leave this command running, and open:
`

// holdTunnel connects to a job, lets start put the listeners to work, and returns when the user interrupts it or the
// connection ends. It closes the listeners.
func holdTunnel(c *cli.Context, target *tunnel.Target, listeners []*net.TCPListener, start func(*ssh.Client, []tunnel.OwnListener) error) error {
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
	var own []tunnel.OwnListener
	for _, listener := range listeners {
		defer listener.Close()
		own = append(own, tunnel.OwnListener{TCPListener: listener, Report: report})
	}
	defer cmdline.CatchInterrupts(c)() // to end the step
	client, hangUp, err := target.Dial(c.Context)
	if err != nil {
		return err
	}
	defer hangUp()
	defer context.AfterFunc(c.Context, func() { client.Close() })()
	if err := start(client, own); err != nil {
		return err
	}
	client.Wait()
	if c.Context.Err() != nil {
		return nil
	}
	return target.Lost()
}
