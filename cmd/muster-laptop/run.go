package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/signal"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/crypto/ssh"
	"golang.org/x/term"

	"muster/api/laptop"
	"muster/cmd/muster-laptop/connection"
	"muster/cmd/muster-laptop/folder"
	"muster/internal/duplex"
	"muster/internal/loopback"
)

// passedVariables match the variables that act as options or describe the terminal. The others describe the laptop.
var passedVariables = []string{"SBATCH_", "SRUN_", "SALLOC_", "SQUEUE_", "SINFO_", "SACCT_", "SCANCEL_", "SLURM_TIME_FORMAT=", "TERM=", "COLUMNS=", "NO_COLOR="}

func isTerminal(f *os.File) bool { return term.IsTerminal(int(f.Fd())) }

func newRequest(args []string) *laptop.Request {
	request := &laptop.Request{Args: args, Env: []string{"TERM=xterm-256color"}} // Windows has no TERM
	for _, entry := range os.Environ() {
		if slices.ContainsFunc(passedVariables, func(prefix string) bool { return strings.HasPrefix(entry, prefix) }) {
			request.Env = append(request.Env, entry)
		}
	}
	size := windowSize()
	request.Terminal = laptop.Terminal{
		HasInput: isTerminal(os.Stdin), HasOutput: isTerminal(os.Stdout) && isTerminal(os.Stderr), Columns: size.Columns, Rows: size.Rows,
	}
	return request
}

// run runs a command of the cluster, and returns its status as a *statusError. It never repeats one.
func (c *cluster) run(args []string) error {
	command, err := c.open()
	if err != nil {
		return err
	}
	defer command.Client.Close()
	channel := folder.Channel{In: bufio.NewReader(command), Out: command}
	reply, err := c.start(channel, newRequest(args))
	if err == nil {
		err = attach(command, channel.In, reply, laptop.OpensTunnel(args))
	}
	if !errors.Is(err, folder.ErrLost) {
		return err
	}
	switch args[0] {
	case "sbatch", "rerun":
		return c.lost("; the job may have been submitted, so check muster squeue --me before you repeat the command")
	case "srun", "salloc":
		return c.lost(", which ends the job")
	}
	return c.lost("; batch jobs keep running, and the next command connects again")
}

// start sends a request, with the project's changes if the command needs them.
func (c *cluster) start(channel folder.Channel, request *laptop.Request) (reply *laptop.Reply, err error) {
	isSbatch := request.Args[0] == "sbatch"
	f, err := c.findFolder()
	hasCopy := err == nil && f.IsKnown()
	sendsCode := laptop.SendsCode(request.Args, hasCopy)
	switch {
	case err == nil && sendsCode:
		err = withFolder(f, func() error {
			request.Send = new(laptop.Send)
			sent, err := f.Send(context.Background(), channel, request)
			if sent == nil {
				return err
			}
			if err != nil { // the command has started, and the next one asks the cluster what it has
				warn("cannot note what was sent: %v", err)
			}
			reply = sent.Reply
			return reportSent(f, sent, isSbatch)
		})
		return reply, err
	case hasCopy:
		if err := f.Load(); err != nil {
			return nil, err
		}
		request.Project = &f.Project
	case sendsCode && isSbatch:
		return nil, err
	case sendsCode:
		warn("this is not a project's folder, so nothing is sent, and the command runs in your home directory on the cluster")
	}
	return channel.Exchange(request, nil)
}

// attach joins a running command to this process's streams, signals and terminal, until it ends.
func attach(command *connection.Command, output io.Reader, reply *laptop.Reply, allowsTunnel bool) error {
	if !reply.IsRunning {
		return errors.New("the login host has not started the command")
	}
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	if reply.HasTerminal {
		defer enableEscapes()()
		go followWindow(ctx, command)
	}
	if reply.HasTerminal && reply.WantsInput {
		saved, err := term.MakeRaw(int(os.Stdin.Fd()))
		if err != nil {
			return err
		}
		defer term.Restore(int(os.Stdin.Fd()), saved)
	}
	signals := make(chan os.Signal, 4)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	go func() { // this and the next end with the process
		for s := range signals {
			name := map[os.Signal]string{os.Interrupt: "INT", syscall.SIGTERM: "TERM"}[s]
			command.SendRequest("signal", false, ssh.Marshal(struct{ Name string }{name}))
		}
	}()
	go func() {
		if reply.WantsInput {
			io.Copy(command, os.Stdin)
		}
		command.CloseWrite()
	}()
	var outputs sync.WaitGroup
	var outputErr error
	outputs.Go(func() {
		if _, outputErr = io.Copy(os.Stdout, output); outputErr != nil {
			command.Close()
		}
	})
	outputs.Go(func() { io.Copy(os.Stderr, command.Stderr()) })
	result := folder.ErrLost
	for r := range command.Requests {
		switch {
		case r.Type == "exit-status", r.Type == "exit-signal":
			result = exitError(r)
		case r.Type == laptop.TunnelRequest && allowsTunnel:
			allowsTunnel = false
			command.SendRequest(laptop.ListeningRequest, false, ssh.Marshal(openTunnel(command.Client, r.Payload)))
		}
	}
	outputs.Wait()
	if outputErr != nil {
		return outputErr
	}
	return result
}

// linuxSignals has the numbers of the signals that usually end a command.
var linuxSignals = map[string]int{"HUP": 1, "INT": 2, "QUIT": 3, "ABRT": 6, "KILL": 9, "SEGV": 11, "PIPE": 13, "TERM": 15}

func exitError(r *ssh.Request) error {
	if r.Type == "exit-status" {
		var exit struct{ Status uint32 }
		if err := ssh.Unmarshal(r.Payload, &exit); err != nil || exit.Status == 0 {
			return err
		}
		return &statusError{status: int(exit.Status)}
	}
	var exit struct {
		Signal string
		Rest   []byte `ssh:"rest"`
	}
	if err := ssh.Unmarshal(r.Payload, &exit); err != nil {
		return err
	}
	if number, ok := linuxSignals[exit.Signal]; ok {
		return &statusError{status: 128 + number}
	}
	return fmt.Errorf("the command was ended by SIG%s", exit.Signal)
}

// window is the payload of a "window-change" request.
type window struct{ Columns, Rows, Width, Height uint32 }

func windowSize() window {
	columns, rows, err := term.GetSize(int(os.Stdout.Fd()))
	if err != nil {
		return window{} // which means unknown
	}
	return window{Columns: uint32(columns), Rows: uint32(rows)}
}

// followWindow passes on changes of the terminal's size. It polls, because Windows has no signal for them.
func followWindow(ctx context.Context, channel ssh.Channel) {
	var last window
	for {
		if size := windowSize(); size != last {
			last = size
			channel.SendRequest("window-change", false, ssh.Marshal(size))
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(200 * time.Millisecond):
		}
	}
}

// openTunnel serves a laptop.Tunnel until the process ends.
func openTunnel(client *ssh.Client, payload []byte) laptop.Listening {
	var tunnel laptop.Tunnel
	if err := ssh.Unmarshal(payload, &tunnel); err != nil {
		return laptop.Listening{Problem: err.Error()}
	}
	listeners, err := loopback.Listen(int(tunnel.Port))
	if err != nil && tunnel.IsPreference {
		listeners, err = loopback.Listen(0)
	}
	if err != nil {
		return laptop.Listening{Problem: err.Error()}
	}
	for _, listener := range listeners {
		go func() {
			for {
				conn, err := listener.AcceptTCP()
				switch {
				case err != nil:
					time.Sleep(time.Second) // the process is out of descriptors until a connection ends
				case !mayConnect(conn):
					conn.Close()
				default:
					go carry(client, tunnel.Socket, conn)
				}
			}
		}()
	}
	return laptop.Listening{Port: uint32(listeners[0].Addr().(*net.TCPAddr).Port)}
}

func carry(client *ssh.Client, socket string, conn *net.TCPConn) {
	channel, requests, err := client.OpenChannel(laptop.TunnelChannel, []byte(socket))
	if err != nil { // the command is ending, and says why
		conn.Close()
		return
	}
	duplex.JoinChannel(channel, requests, conn)
}
