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
	"muster/cmd/muster/laptopserver"
	"muster/cmd/muster/tunnel"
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
	laptop := laptopserver.FindLaptop()
	if c.NArg() == 1 {
		target, err := findTarget(c, c.Args().First())
		if err != nil {
			return err
		}
		return forwardApplication(c, target, laptop, false)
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
	var listeners []net.Listener
	var localPort int
	report := throttledReport(c)
	if laptop != nil {
		listeners = make([]net.Listener, 1)
		listeners[0], localPort, err = laptop.Listen(int(local), false)
	} else {
		listeners, localPort, err = tunnel.ListenOwn(int(local), report)
	}
	if err != nil {
		return fmt.Errorf("%w; choose another local port, or 0:%d for a free one", err, port)
	}
	return holdTunnel(c, target, listeners, func(client *ssh.Client) error {
		for _, listener := range listeners {
			go tunnel.Forward(listener, client, port, report)
		}
		_, err := fmt.Fprintf(c.App.Writer, "Forwarding localhost:%d to port %d of job %d\n", localPort, port, target.Job.ID)
		return err
	})
}

// The local ports of web applications. A job's link stays the same while its port is free.
const (
	firstApplicationPort = 18000
	applicationPorts     = 1000
)

// forwardApplication prints the link to a job with --expose, and serves it like holdTunnel.
func forwardApplication(c *cli.Context, target *tunnel.Target, laptop *laptopserver.Laptop, asJSON bool) error {
	id := target.Job.ID
	if target.Job.Endpoint == nil {
		return fmt.Errorf("job %d was not submitted with --expose; name the port to forward", id)
	}
	port := firstApplicationPort + int(id%applicationPorts)
	if laptop != nil {
		return forwardToLaptop(c, target, laptop, port, asJSON)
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
	report := throttledReport(c)
	listeners, port, err := tunnel.ListenOwn(port, report)
	if err != nil {
		if listeners, port, err = tunnel.ListenOwn(0, report); err != nil {
			return err
		}
	}
	return holdTunnel(c, target, listeners, func(client *ssh.Client) error {
		proxy, err := tunnel.NewWebProxy(client, id)
		if err != nil {
			return err
		}
		go http.Serve(socket, proxy)
		forPort := proxy.ForPort()
		for _, listener := range listeners {
			go http.Serve(listener, forPort)
		}
		command := fmt.Sprintf("ssh -N -L %d:%s %s@%s", port, socket.Path, target.Job.Owner.User, host)
		if asJSON {
			return cmdline.PrintJSON(c, v1.ReadyJob{ID: id.String(), URL: proxy.Link(port), SSHCommand: command})
		}
		fmt.Fprintf(c.App.ErrWriter, applicationHelp, id, fmt.Sprintf(sshHelp, host, command))
		_, err = fmt.Fprintln(c.App.Writer, proxy.Link(port))
		return err
	})
}

// forwardToLaptop is forwardApplication for a command that was given on a laptop, whose connection replaces ssh -L.
func forwardToLaptop(c *cli.Context, target *tunnel.Target, laptop *laptopserver.Laptop, preferredPort int, asJSON bool) error {
	listener, port, err := laptop.Listen(preferredPort, true)
	if err != nil {
		return err
	}
	return holdTunnel(c, target, []net.Listener{listener}, func(client *ssh.Client) error {
		id := target.Job.ID
		proxy, err := tunnel.NewWebProxy(client, id)
		if err != nil {
			return err
		}
		go http.Serve(listener, proxy)
		if asJSON {
			return cmdline.PrintJSON(c, v1.ReadyJob{ID: id.String(), URL: proxy.Link(port)})
		}
		fmt.Fprintf(c.App.ErrWriter, applicationHelp, id, "")
		_, err = fmt.Fprintln(c.App.Writer, proxy.Link(port))
		return err
	})
}

// applicationHelp takes the job, and sshHelp or nothing.
const applicationHelp = `Job %d keeps running if you press Ctrl-C or lose the connection. Repeat this command to return to it.
When you are done, end it with scancel %[1]d.
%[2]s
Leave this command running, and open:
`

// sshHelp takes this host and the ssh command.
const sshHelp = `
If your browser is on another computer, run this there, with the name by which you log in to %s:
  %s
`

// throttledReport returns a function that prints at most one error a second, so that other users cannot flood the terminal.
func throttledReport(c *cli.Context) func(error) {
	var mu sync.Mutex
	var reportedAt time.Time
	return func(err error) {
		mu.Lock()
		defer mu.Unlock()
		if time.Since(reportedAt) >= time.Second {
			reportedAt = time.Now()
			fmt.Fprintln(c.App.ErrWriter, "muster:", err)
		}
	}
}

// holdTunnel connects to a job, lets start put the listeners to work, and returns when the user interrupts it or the
// connection ends. It closes the listeners.
func holdTunnel(c *cli.Context, target *tunnel.Target, listeners []net.Listener, start func(*ssh.Client) error) error {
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
	if err := start(client); err != nil {
		return err
	}
	client.Wait()
	if c.Context.Err() != nil {
		return nil
	}
	return target.Lost()
}
