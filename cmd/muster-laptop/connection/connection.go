// Package connection keeps one ssh to a login host open in a background process, and lets commands share it.
// OpenSSH's own ControlMaster does not exist on Windows, and servers limit its sessions.
//
// Commands speak SSH to the background process over a Unix socket in a private directory, and it passes their channels on.
package connection

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"strings"

	"golang.org/x/crypto/ssh"

	"muster/api/laptop"
	"muster/cmd/muster-laptop/statedir"
)

// HoldCommand is the argument with which this program calls Hold.
const HoldCommand = "hold-connection"

// logoutChannel is the type of the channel that ends a background process.
const logoutChannel = "logout@muster"

// Login says how to reach a cluster.
type Login struct {
	Host    string   // as ssh takes it
	Options []string // of ssh
	Program string   // muster on the login host
}

// Check returns an error if the shells of the login host would not take l.Program for one word.
func (l *Login) Check() error {
	if !regexp.MustCompile(`^[\w./~][\w./@:+-]*$`).MatchString(l.Program) {
		return fmt.Errorf("invalid program %q: give a path with only letters, digits and ._-", l.Program)
	}
	return nil
}

// socket returns the path of the socket of l's background process.
func (l *Login) socket(dir statedir.Dir) string {
	key := sha256.Sum256(fmt.Appendf(nil, "%q %d", *l, laptop.Version))
	return dir.Path(fmt.Sprintf("%x.sock", key[:6]))
}

func dial(socket string) (*ssh.Client, error) {
	conn, err := net.Dial("unix", socket)
	if err != nil {
		return nil, err
	}
	return laptop.Connect(conn)
}

// Command is an unused laptop.CommandChannel.
type Command struct {
	ssh.Channel
	Requests <-chan *ssh.Request
	Client   *ssh.Client // for tunnels
}

func open(socket string) (*Command, error) {
	client, err := dial(socket)
	if err != nil {
		return nil, err
	}
	channel, requests, err := client.OpenChannel(laptop.CommandChannel, nil)
	if err != nil {
		client.Close()
		return nil, err
	}
	return &Command{Channel: channel, Requests: requests, Client: client}, nil
}

// Open returns a channel to the login host. If there is no connection, it makes one, with ssh's prompts on the terminal.
func (l *Login) Open(dir statedir.Dir) (*Command, error) {
	socket := l.socket(dir)
	if c, err := open(socket); err == nil {
		return c, nil
	}
	unlock, err := statedir.Lock(socket) // commands that start together share one login
	if err != nil {
		return nil, err
	}
	defer unlock()
	if c, err := open(socket); err == nil {
		return c, nil
	}
	if err := l.connect(socket); err != nil {
		return nil, fmt.Errorf("cannot connect to %s: %w", l.Host, err)
	}
	return open(socket)
}

// order is the standard input of a background process. If that ends before it is ready, it gives up.
type order struct {
	Login
	Socket      string
	HasTerminal bool
}

// report is a line of its standard output.
type report struct {
	Text    string // from ssh
	Problem string
	IsReady bool
}

// connect starts the background process, and waits until it is ready.
func (l *Login) connect(socket string) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	interrupts := make(chan os.Signal, 1)
	signal.Notify(interrupts, os.Interrupt) // to restore the terminal
	defer signal.Stop(interrupts)
	prompts, err := servePrompts(strings.TrimSuffix(socket, "sock") + "ask")
	if err != nil {
		return err
	}
	defer prompts.close()

	cmd := exec.Command(self, HoldCommand)
	cmd.Dir = filepath.Dir(socket)
	cmd.Env = append(cmd.Environ(), prompts.environment(self)...)
	cmd.SysProcAttr = detached()
	input, inErr := cmd.StdinPipe()
	output, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr); err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	defer input.Close()
	json.NewEncoder(input).Encode(order{Login: *l, Socket: socket, HasTerminal: prompts.hasTerminal()}) // if it has failed, its output ends
	result := make(chan error, 1)
	go func() { result <- awaitReady(output) }()
	select {
	case err = <-result:
		return err
	case err = <-prompts.failed:
	case <-interrupts:
		err = errors.New("interrupted")
	}
	// ssh must be gone before the prompt fails, or it would send an empty password, which can lock the account.
	input.Close()
	<-result
	return err
}

func awaitReady(output io.Reader) error {
	for reports := json.NewDecoder(output); ; {
		var r report
		if err := reports.Decode(&r); err != nil {
			return fmt.Errorf("the background process has ended: %w", err)
		}
		os.Stderr.WriteString(r.Text)
		if r.Problem != "" {
			return errors.New(r.Problem)
		}
		if r.IsReady {
			return nil
		}
	}
}

// CloseAll ends the connections to all hosts, and with them the commands that run over them.
func CloseAll(dir statedir.Dir) error {
	entries, err := os.ReadDir(dir.Path(""))
	for _, entry := range entries {
		if filepath.Ext(entry.Name()) != ".sock" {
			continue
		}
		if client, err := dial(dir.Path(entry.Name())); err == nil { // otherwise it has already ended
			client.OpenChannel(logoutChannel, nil) // the answer is the end of the process
			client.Close()
		}
	}
	return err
}
