package laptopserver

import (
	"bufio"
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/crypto/ssh"

	"muster/api/laptop"
	"muster/internal/sshcommand"
)

// snapshotTimeout is the longest that a silent sbatch keeps later changes out of the project.
const snapshotTimeout = 30 * time.Second

// session is the channel of one command. Its reads continue where the last message has ended.
type session struct {
	ssh.Channel
	server    *Server
	in        *bufio.Reader
	command   sshcommand.Command
	started   chan struct{} // closed once the process runs
	listening chan laptop.Listening
	onOutput  func()
}

func (c *session) Read(p []byte) (int, error) { return c.in.Read(p) }

func (c *session) Write(p []byte) (int, error) {
	c.onOutput()
	return c.Channel.Write(p)
}

func (s *Server) serveSession(ctx context.Context, request ssh.NewChannel) {
	channel, requests, err := request.Accept()
	if err != nil {
		return
	}
	defer channel.Close()
	c := &session{
		Channel: channel, server: s, in: bufio.NewReader(channel),
		started: make(chan struct{}), listening: make(chan laptop.Listening, 1), onOutput: func() {},
	}
	c.command.Channel = c
	c.command.Name = "muster"
	ctx, hangUp := context.WithCancel(ctx)
	defer hangUp()
	go func() {
		for r := range requests {
			r.Reply(c.handle(r), nil)
		}
		hangUp()
	}()
	for isStale := true; isStale; {
		if isStale, err = c.serveRequest(ctx); err != nil {
			laptop.WriteMessage(channel, &laptop.Reply{Problem: err.Error()}) // the laptop may be gone
			return
		}
	}
}

func (c *session) handle(r *ssh.Request) bool {
	if r.Type == laptop.ListeningRequest {
		var listening laptop.Listening
		if ssh.Unmarshal(r.Payload, &listening) != nil || len(c.listening) > 0 {
			return false
		}
		c.listening <- listening
		return true
	}
	select {
	case <-c.started:
	default:
		return false
	}
	switch r.Type {
	case "window-change":
		var size sshcommand.WindowSize
		return ssh.Unmarshal(r.Payload, &size) == nil && c.command.Resize(size) == nil
	case "signal":
		var signal struct{ Name string }
		if ssh.Unmarshal(r.Payload, &signal) != nil {
			return false
		}
		number, ok := map[string]syscall.Signal{"INT": syscall.SIGINT, "TERM": syscall.SIGTERM}[signal.Name]
		if ok {
			c.command.Signal(number)
		}
		return ok
	}
	return false
}

// serveRequest answers one Request. An error becomes the reply.
func (c *session) serveRequest(ctx context.Context) (isStale bool, err error) {
	message := laptop.NewReader(c.in)
	var request laptop.Request
	if err := message.Value(&request); err != nil {
		return false, fmt.Errorf("read the request: %w", err)
	}
	reply := new(laptop.Reply)
	dir := c.server.Home
	p := &project{}
	if request.Project != nil {
		if p, err = newProject(c.server.Home, request.Project); err != nil {
			return false, err
		}
		defer p.unlock()
		if request.Send != nil {
			if reply, err = p.receive(ctx, request.Send, message); err != nil {
				return false, err
			}
		}
		dir = p.workDir(dir)
	}
	if err := message.Close(); err != nil {
		return false, err
	}
	isSbatch := len(request.Args) > 0 && request.Args[0] == "sbatch"
	switch {
	case request.Project != nil && (len(request.Pull) > 0 || request.PullsEdits):
		return false, p.servePull(ctx, request.Pull, c.in, c.Channel)
	case len(request.Args) == 0, request.Send != nil && !reply.IsApplied:
		return reply.IsStale, laptop.WriteMessage(c.Channel, reply)
	case isSbatch && len(reply.Edited) > 0: // the job would not run the laptop's code
		return false, laptop.WriteMessage(c.Channel, reply)
	case isSbatch: // it prints the job's ID once it has its snapshot
		c.onOutput = p.unlock
		defer time.AfterFunc(snapshotTimeout, p.unlock).Stop()
	default:
		p.unlock()
	}
	return false, c.run(ctx, &request, dir, reply)
}

// run starts the command, sends the reply, and returns when the command has ended.
func (c *session) run(ctx context.Context, request *laptop.Request, dir string, reply *laptop.Reply) error {
	if err := ctx.Err(); err != nil { // nobody would learn of a submission
		return err
	}
	line := c.server.commandLine(request.Args)
	cmd := exec.Command(line[0], line[1:]...)
	cmd.Dir = dir
	cmd.Env = append(cmd.Environ(), request.Env...)
	reply.IsRunning = true
	reply.WantsInput = readsInput(request.Args)
	if request.Args[0] == "sbatch" {
		sbatch := c.server.InspectSbatch(request.Args[1:], dir)
		reply.WantsInput = !sbatch.HasScript
		hasVariable := slices.ContainsFunc(cmd.Env, func(entry string) bool { return strings.HasPrefix(entry, "SBATCH_SNAPSHOT=") })
		if !sbatch.DecidesSnapshot && !hasVariable {
			cmd.Args = slices.Insert(cmd.Args, 1, "--snapshot") // a later --no-snapshot overrides it
		}
	}
	reply.HasTerminal = request.Terminal.HasOutput && (request.Terminal.HasInput || !reply.WantsInput)
	defer c.command.CloseTerminal()
	if reply.HasTerminal {
		if _, err := c.command.OpenTerminal(sshcommand.WindowSize{Columns: request.Terminal.Columns, Rows: request.Terminal.Rows}); err != nil {
			return fmt.Errorf("open a terminal: %w", err)
		}
	}
	if laptop.OpensTunnel(request.Args) {
		closeTunnel, err := c.offerTunnel(ctx, cmd)
		if err != nil {
			return fmt.Errorf("prepare the tunnel: %w", err)
		}
		defer closeTunnel()
	}
	err := c.command.Start(cmd)
	for _, file := range cmd.ExtraFiles {
		file.Close()
	}
	if err != nil {
		return err
	}
	close(c.started)
	defer context.AfterFunc(ctx, func() { c.command.Signal(syscall.SIGHUP) })()
	laptop.WriteMessage(c.Channel, reply) // if the laptop is gone, ctx ends
	c.command.Serve()
	return nil
}

// ignoresInput has the commands that never read their standard input.
var ignoresInput = []string{
	"sacct", "sbcast", "sdiag", "seff", "sinfo", "sprio", "squeue", "sreport", "sshare", "sstat", "swait",
	"diff", "events", "incidents", "jobs", "logs", "open", "port-forward", "quota", "report", "rerun", "wait", "web", "why",
}

// readsInput reports whether the laptop must pass on its standard input. Doing so always, as ssh does, would swallow the
// list of a "while read" loop, and stop commands in the background.
func readsInput(args []string) bool {
	options := args[1:]
	switch args[0] {
	case "scontrol":
		return !slices.ContainsFunc(options, func(word string) bool { return !strings.HasPrefix(word, "-") })
	case "scancel":
		return slices.ContainsFunc(options, func(word string) bool {
			return strings.HasPrefix(word, "--i") || strings.HasPrefix(word, "-") && !strings.HasPrefix(word, "--") && strings.Contains(word, "i")
		})
	}
	return !slices.Contains(ignoresInput, args[0])
}
