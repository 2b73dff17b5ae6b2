// Package sshcommand runs a process on the server's side of an SSH channel, with pipes or a terminal, and reports how
// it ends (RFC 4254, section 6).
package sshcommand

import (
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"syscall"

	"golang.org/x/crypto/ssh"
	"golang.org/x/sys/unix"
)

// Command is the process of one channel. After Start has returned, its methods may be called concurrently.
type Command struct {
	Channel ssh.Channel
	Name    string // of the server, in messages to the client

	terminal *os.File // the master side; nil without a terminal
	tty      *os.File // the command's side
	group    atomic.Int64
	run      func()
}

// Start starts cmd in a new session. The caller must then call Serve.
func (c *Command) Start(cmd *exec.Cmd) error {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: c.terminal != nil}
	if c.terminal != nil {
		return c.startInTerminal(cmd)
	}
	return c.startWithPipes(cmd)
}

// Serve carries the streams until the process has ended, reports its status, and closes the channel.
func (c *Command) Serve() { c.run() }

// Signal signals the process group, unless the process has ended.
func (c *Command) Signal(signal syscall.Signal) {
	if group := c.group.Load(); group != 0 {
		syscall.Kill(-int(group), signal)
	}
}

// HasTerminal reports whether the command has a terminal.
func (c *Command) HasTerminal() bool { return c.terminal != nil }

// CloseTerminal hangs up the terminal, if there is one.
func (c *Command) CloseTerminal() {
	if c.terminal != nil {
		c.terminal.Close()
		c.tty.Close()
	}
}

func (c *Command) reportExit(state *os.ProcessState) {
	status := state.Sys().(syscall.WaitStatus)
	if !status.Signaled() {
		c.Exit(status.ExitStatus())
		return
	}
	c.finish("exit-signal", struct {
		Signal            string
		CoreDumped        bool
		Message, Language string
	}{Signal: strings.TrimPrefix(unix.SignalName(status.Signal()), "SIG"), CoreDumped: status.CoreDump()})
}

// Exit ends the channel with an exit status, in place of a process.
func (c *Command) Exit(status int) {
	c.finish("exit-status", struct{ Status uint32 }{uint32(status)})
}

// finish ends the session with a request that says how. Errors mean that the client has gone.
func (c *Command) finish(request string, payload any) {
	c.Channel.CloseWrite()
	c.Channel.SendRequest(request, false, ssh.Marshal(payload))
	c.Channel.Close()
}
