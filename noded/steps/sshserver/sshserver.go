// Package sshserver serves one SSH connection on the standard input and output of a step, as the job's user; see
// package api/remote. It provides commands, terminals, SFTP, local forwarding and agent forwarding (RFC 4254), and
// needs neither OpenSSH nor an account in the container.
package sshserver

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"

	"golang.org/x/crypto/ssh"

	"muster/api/remote"
	"muster/internal/duplex"
	"muster/internal/portowner"
	"muster/internal/sshcommand"
	"muster/job"
)

// server is the state of a connection.
type server struct {
	conn *ssh.ServerConn
	env  []string // of every session
	dir  string   // in which sessions start

	commands sync.Map // has the *sshcommand.Command of each running command without a terminal

	mu      sync.Mutex
	dialers map[uint16]*portowner.Dialer
}

// Serve returns when the client disconnects or ctx ends. It hangs up on the commands that are still running.
// Processes that have detached, or ignore that, last until the job ends.
func Serve(ctx context.Context, in io.Reader, out io.WriteCloser) error {
	s := &server{dir: startDir(), dialers: map[uint16]*portowner.Dialer{}}
	defer s.commands.Range(func(command, _ any) bool {
		command.(*sshcommand.Command).Signal(syscall.SIGHUP)
		return true
	})
	defer out.Close() // first, so that the client does not take the hangup for a command's own status
	done := make(chan error, 1)
	go func() { done <- s.serve(ctx, bufio.NewReaderSize(in, 64<<10), out) }() // nothing interrupts a read of stdin
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return nil
	}
}

func (s *server) serve(ctx context.Context, in *bufio.Reader, out io.WriteCloser) error {
	setup, err := remote.ReadSetup(in)
	if err != nil {
		return err
	}
	key, err := ssh.NewSignerFromKey(setup.HostKey)
	if err != nil {
		return fmt.Errorf("load the host key: %w", err)
	}
	config := &ssh.ServerConfig{NoClientAuth: true, ServerVersion: "SSH-2.0-Muster"}
	config.AddHostKey(key)
	fmt.Fprint(out, "\r\n") // ends a line that a task prolog may have begun; clients skip lines before the version
	conn, channels, requests, err := ssh.NewServerConn(duplex.Pipes{Reader: in, WriteCloser: out}, config)
	if err != nil {
		return fmt.Errorf("SSH handshake: %w", err)
	}
	go answerRequests(requests)
	s.env = append(sessionEnvironment(os.Environ()), "SLURM_JOB_NAME="+setup.JobName)
	s.conn = conn
	for request := range channels {
		switch request.ChannelType() {
		case "session":
			go s.serveSession(request)
		case "direct-tcpip":
			go forward(ctx, request, s.dialTCP)
		case "direct-streamlocal@openssh.com":
			go forward(ctx, request, dialUnix)
		default:
			request.Reject(ssh.UnknownChannelType, "not supported")
		}
	}
	return nil
}

// answerRequests serves the global requests of a connection. It refuses ssh -R, whose port would be open to all users of the node.
func answerRequests(requests <-chan *ssh.Request) {
	e := remote.Endpoint{Port: os.Getenv(job.PortVariable), Socket: os.Getenv(job.SocketVariable), Secret: os.Getenv(job.SecretVariable)}
	for request := range requests {
		if request.Type == remote.EndpointRequest && e.Secret != "" {
			request.Reply(true, ssh.Marshal(e))
		} else {
			request.Reply(false, nil)
		}
	}
}

// sessionEnvironment removes the variables that echo the options of the server's own step, which an srun in a
// session would take for its options.
func sessionEnvironment(env []string) []string {
	return slices.DeleteFunc(env, func(entry string) bool {
		return strings.HasPrefix(entry, "SLURM_CPU_BIND") || strings.HasPrefix(entry, "SLURM_MEM_BIND") || strings.HasPrefix(entry, "SLURM_DISTRIBUTION=")
	})
}

// startDir returns the home directory, as sshd does, or else the step's.
func startDir() string {
	home := os.Getenv("HOME")
	if home != "" && os.Chdir(home) == nil {
		return home
	}
	dir, _ := os.Getwd() // "" also means the step's directory
	return dir
}
