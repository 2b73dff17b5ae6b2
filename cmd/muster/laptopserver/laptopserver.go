// Package laptopserver is the login host's end of muster login; see package api/laptop. sshd starts it as the user, and
// it has no other rights.
package laptopserver

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/crypto/ssh"

	"muster/api/laptop"
	"muster/internal/duplex"
	"muster/internal/version"
)

// Server serves one connection.
type Server struct {
	Program string // the path of muster, beside which the Slurm commands are
	Home    string

	// MaxSilence is how long the laptop may be unreachable before its commands are hung up on, which ends an
	// abandoned srun.
	MaxSilence time.Duration

	// InspectSbatch examines the arguments of an sbatch that is to run in dir.
	InspectSbatch func(args []string, dir string) Sbatch

	sockets sync.Map // has the path of each tunnel's socket
}

// Sbatch is what the server must know about a submission before it starts.
type Sbatch struct {
	HasScript       bool // it does not read its script from standard input
	DecidesSnapshot bool // its script has a directive about snapshots, which an option would override
}

// hangUpTimeout is how long commands get to end after the connection has.
const hangUpTimeout = 10 * time.Second

// Serve returns when the laptop disconnects or falls silent, or ctx ends. It closes out.
func (s *Server) Serve(ctx context.Context, in io.Reader, out io.WriteCloser) error {
	defer out.Close()
	fmt.Fprintf(out, "\n"+laptop.Greeting, laptop.Version, version.Number)
	input, feed := io.Pipe() // nothing interrupts a read of stdin itself
	go func() {
		_, err := io.Copy(feed, in)
		feed.CloseWithError(err)
	}()
	watched := &laptop.Watched{Reader: input}
	ctx, hangUp := context.WithCancel(ctx)
	defer hangUp()
	context.AfterFunc(ctx, func() { input.Close() })
	conn, channels, err := laptop.Accept(duplex.Pipes{Reader: bufio.NewReaderSize(watched, 64<<10), WriteCloser: out})
	if err != nil {
		return fmt.Errorf("no laptop answers; only muster login should run this command: %w", err)
	}
	go func() {
		watched.KeepAlive(conn, s.MaxSilence)
		hangUp()
	}()
	var sessions sync.WaitGroup
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case request, ok := <-channels:
			if !ok {
				hangUp()
			} else if request.ChannelType() == laptop.CommandChannel {
				sessions.Go(func() { s.serveSession(ctx, request) })
			} else {
				go s.serveTunnel(request)
			}
		}
	}
	out.Close() // first, so that the laptop does not take the hangup for a command's own status
	ended := make(chan struct{})
	go func() {
		sessions.Wait()
		close(ended)
	}()
	select {
	case <-ended:
	case <-time.After(hangUpTimeout): // a command ignores the hangup
	}
	return nil
}

func (s *Server) serveTunnel(request ssh.NewChannel) {
	socket := string(request.ExtraData())
	if _, isOpen := s.sockets.Load(socket); !isOpen || request.ChannelType() != laptop.TunnelChannel {
		request.Reject(ssh.Prohibited, "no command has opened this tunnel")
		return
	}
	conn, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: socket})
	if err != nil {
		request.Reject(ssh.ConnectionFailed, err.Error())
		return
	}
	channel, requests, err := request.Accept()
	if err != nil {
		conn.Close()
		return
	}
	duplex.JoinChannel(channel, requests, conn)
}

// commandLine returns the program and arguments for what follows "muster" on the laptop.
func (s *Server) commandLine(args []string) []string {
	program := filepath.Join(filepath.Dir(s.Program), filepath.Base(args[0])) // during a migration, PATH may lead to Slurm's
	if target, _ := os.Readlink(program); target != "muster-cmds" {
		return append([]string{s.Program}, args...)
	}
	return append([]string{program}, args[1:]...)
}
