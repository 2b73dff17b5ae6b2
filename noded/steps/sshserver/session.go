package sshserver

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/creack/pty"
	"github.com/pkg/sftp"
	"golang.org/x/crypto/ssh"
	"golang.org/x/sys/unix"
)

// drainTimeout is how long a terminal whose command has exited may stay silent before its session ends. Background
// processes can keep the terminal open.
const drainTimeout = 100 * time.Millisecond

// maxDrainBytes is the most that a terminal or a pipe buffers.
const maxDrainBytes = 1 << 20

// session is a channel that runs one shell, command or subsystem (RFC 4254, section 6).
type session struct {
	server    *server
	channel   ssh.Channel
	env       []string
	terminal  *os.File // the master side; nil without a terminal
	tty       *os.File // the command's side
	run       func()   // serves what a request has started, once that request is answered
	isStarted bool
	cleanUps  []func()
}

// windowSize is the size of a terminal in a request.
type windowSize struct {
	Columns, Rows, Width, Height uint32
}

func (s *server) serveSession(request ssh.NewChannel) {
	channel, requests, err := request.Accept()
	if err != nil {
		return
	}
	c := &session{server: s, channel: channel, env: slices.Clone(s.env)}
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
	if r.Type == "window-change" && c.terminal != nil {
		var size windowSize
		if err := ssh.Unmarshal(r.Payload, &size); err != nil {
			return err
		}
		return c.resize(size)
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
	if c.terminal != nil {
		return errors.New("the session already has a terminal")
	}
	master, tty, err := pty.Open()
	if err != nil {
		return err
	}
	defer master.Close()
	// Only a file that is non-blocking from the start has deadlines, and hangs up when closed during a read.
	fd, err := unix.FcntlInt(master.Fd(), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return errors.Join(err, tty.Close())
	}
	err = unix.SetNonblock(fd, true)
	c.terminal = os.NewFile(uintptr(fd), master.Name())
	c.tty = tty
	c.cleanUps = append(c.cleanUps, func() {
		c.terminal.Close()
		tty.Close()
	})
	c.env = append(c.env, "TERM="+request.Term, "SSH_TTY="+tty.Name())
	return errors.Join(err, c.resize(windowSize{Columns: request.Columns, Rows: request.Rows}))
}

func (c *session) resize(size windowSize) error {
	raw, err := c.terminal.SyscallConn()
	if err != nil {
		return err
	}
	controlErr := raw.Control(func(fd uintptr) {
		err = unix.IoctlSetWinsize(int(fd), unix.TIOCSWINSZ, &unix.Winsize{Row: uint16(size.Rows), Col: uint16(size.Columns)})
	})
	return errors.Join(controlErr, err)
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
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: c.terminal != nil}
	if c.terminal != nil {
		return c.startInTerminal(cmd)
	}
	return c.startWithPipes(cmd)
}

func (c *session) startInTerminal(cmd *exec.Cmd) error {
	cmd.Stdin = c.tty
	cmd.Stdout = c.tty
	cmd.Stderr = c.tty
	if err := cmd.Start(); err != nil {
		return err
	}
	c.tty.Close()
	c.run = func() {
		go io.Copy(c.terminal, c.channel)
		exited := make(chan struct{})
		go func() {
			cmd.Wait()
			close(exited)
			c.terminal.SetReadDeadline(time.Now().Add(drainTimeout))
		}()
		c.copyFromTerminal(exited)
		<-exited
		c.reportExit(cmd.ProcessState)
	}
	return nil
}

// copyFromTerminal sends the terminal's output until it is closed or, after the command has exited, drained.
func (c *session) copyFromTerminal(exited <-chan struct{}) {
	buffer := make([]byte, 32<<10)
	for drained := 0; drained < maxDrainBytes; {
		n, err := c.terminal.Read(buffer)
		if _, writeErr := c.channel.Write(buffer[:n]); err != nil || writeErr != nil {
			return
		}
		select {
		case <-exited:
			drained += n
			c.terminal.SetReadDeadline(time.Now().Add(drainTimeout))
		default:
		}
	}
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
		c.finish("exit-status", struct{ Status uint32 }{uint32(status)})
	}
	return nil
}

func (c *session) reportExit(state *os.ProcessState) {
	status := state.Sys().(syscall.WaitStatus)
	if !status.Signaled() {
		c.finish("exit-status", struct{ Status uint32 }{uint32(status.ExitStatus())})
		return
	}
	c.finish("exit-signal", struct {
		Signal            string
		CoreDumped        bool
		Message, Language string
	}{Signal: strings.TrimPrefix(unix.SignalName(status.Signal()), "SIG"), CoreDumped: status.CoreDump()})
}

// finish ends the session with a request that says how. Errors mean that the client has gone.
func (c *session) finish(request string, payload any) {
	c.channel.CloseWrite()
	c.channel.SendRequest(request, false, ssh.Marshal(payload))
	c.channel.Close()
}
