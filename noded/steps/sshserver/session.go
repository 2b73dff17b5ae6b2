package sshserver

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"

	"github.com/pkg/sftp"
	"golang.org/x/crypto/ssh"

	"muster/internal/sshcommand"
)

// session is a channel that runs one shell, command or subsystem (RFC 4254, section 6).
type session struct {
	server    *server
	channel   ssh.Channel
	env       []string
	command   sshcommand.Command
	run       func() // serves what a request has started, once that request is answered
	isStarted bool
	cleanUps  []func()
}

func (s *server) serveSession(request ssh.NewChannel) {
	channel, requests, err := request.Accept()
	if err != nil {
		return
	}
	c := &session{server: s, channel: channel, env: slices.Clone(s.env)}
	c.command.Channel = channel
	c.command.Name = "muster ssh"
	defer c.command.CloseTerminal()
	for r := range requests {
		err := c.handle(r)
		if err != nil && !errors.Is(err, errors.ErrUnsupported) {
			fmt.Fprintf(channel.Stderr(), "muster ssh: %s: %v\r\n", r.Type, err)
		}
		r.Reply(err == nil, nil)
		if c.run != nil && !c.isStarted {
			c.isStarted = true
			go c.run()
		}
	}
	for _, cleanUp := range c.cleanUps {
		cleanUp()
	}
}

func (c *session) handle(r *ssh.Request) error {
	if r.Type == "window-change" {
		var size sshcommand.WindowSize
		if err := ssh.Unmarshal(r.Payload, &size); err != nil {
			return err
		}
		return c.command.Resize(size)
	}
	if c.isStarted {
		return errors.ErrUnsupported
	}
	switch r.Type {
	case "env":
		var variable struct{ Name, Value string }
		if err := ssh.Unmarshal(r.Payload, &variable); err != nil {
			return err
		}
		c.env = append(c.env, variable.Name+"="+variable.Value)
		return nil
	case "pty-req":
		return c.openTerminal(r.Payload)
	case "auth-agent-req@openssh.com":
		socket, stop, err := c.server.forwardAgent()
		if err == nil {
			c.env = append(c.env, "SSH_AUTH_SOCK="+socket)
			c.cleanUps = append(c.cleanUps, stop)
		}
		return err
	case "shell":
		return c.start()
	case "exec", "subsystem":
		var command struct{ Text string }
		if err := ssh.Unmarshal(r.Payload, &command); err != nil {
			return err
		}
		if r.Type == "exec" {
			return c.start("-c", command.Text)
		}
		if command.Text == "sftp" {
			return c.startSFTP()
		}
	}
	return errors.ErrUnsupported
}

func (c *session) openTerminal(payload []byte) error {
	var request struct {
		Term                         string
		Columns, Rows, Width, Height uint32
		Modes                        string
	}
	if err := ssh.Unmarshal(payload, &request); err != nil {
		return err
	}
	name, err := c.command.OpenTerminal(sshcommand.WindowSize{Columns: request.Columns, Rows: request.Rows})
	if err == nil {
		c.env = append(c.env, "TERM="+request.Term, "SSH_TTY="+name)
	}
	return err
}

// findShell returns the user's shell or, as an image may lack it, another.
func findShell() string {
	for _, shell := range []string{os.Getenv("SHELL"), "/bin/bash"} {
		if path, err := exec.LookPath(shell); err == nil {
			return path
		}
	}
	return "/bin/sh"
}

// start runs the shell with the given arguments or, without any, as a login shell.
func (c *session) start(args ...string) error {
	shell := findShell()
	cmd := exec.Command(shell, args...)
	if len(args) == 0 {
		cmd.Args[0] = "-" + filepath.Base(shell)
	}
	cmd.Env = append(c.env, "SHELL="+shell, "PWD="+c.server.dir)
	if err := c.command.Start(cmd); err != nil {
		return err
	}
	if !c.command.HasTerminal() {
		c.server.commands.Store(&c.command, nil)
	}
	c.run = func() {
		c.command.Serve()
		c.server.commands.Delete(&c.command)
	}
	return nil
}

func (c *session) startSFTP() error {
	// The server closes its stream before the exit status can be sent.
	stream := struct {
		io.ReadWriter
		io.Closer
	}{c.channel, io.NopCloser(nil)}
	server, err := sftp.NewServer(stream)
	if err != nil {
		return err
	}
	c.run = func() {
		status := 0
		if err := server.Serve(); err != nil && !errors.Is(err, io.EOF) {
			fmt.Fprintf(c.channel.Stderr(), "muster ssh: sftp: %v\r\n", err)
			status = 1
		}
		c.command.Exit(status)
	}
	return nil
}
