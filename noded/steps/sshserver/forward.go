package sshserver

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/crypto/ssh"

	"muster/api/remote"
	"muster/internal/duplex"
	"muster/internal/portowner"
)

const dialTimeout = 30 * time.Second

// forward joins a new channel to the connection that dial makes from the channel's parameters.
func forward(ctx context.Context, request ssh.NewChannel, dial func(context.Context, []byte) (duplex.Stream, error)) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	conn, err := dial(ctx, request.ExtraData())
	cancel()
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

// dialTCP serves RFC 4254, section 7.2. It connects to a port of this host only if the job listens on it.
func (s *server) dialTCP(ctx context.Context, parameters []byte) (duplex.Stream, error) {
	var target remote.TCPTarget
	if err := ssh.Unmarshal(parameters, &target); err != nil {
		return nil, err
	}
	if target.Port == 0 || target.Port > math.MaxUint16 {
		return nil, fmt.Errorf("invalid port %d", target.Port)
	}
	port := uint16(target.Port)
	if target.Host == "localhost" { // an image may be unable to resolve it
		return s.dialer(port).Dial(ctx)
	}
	addresses, err := net.DefaultResolver.LookupNetIP(ctx, "ip", target.Host)
	if err != nil {
		return nil, err
	}
	isLocal, err := includesThisHost(addresses)
	if err != nil {
		return nil, err
	}
	if isLocal {
		return s.dialer(port).Dial(ctx)
	}
	for _, address := range addresses {
		var conn *net.TCPConn
		if conn, err = new(net.Dialer).DialTCP(ctx, "tcp", netip.AddrPort{}, netip.AddrPortFrom(address.Unmap(), port)); err == nil {
			return conn, nil
		}
	}
	return nil, fmt.Errorf("connect to %s: %w", target.Host, err)
}

func includesThisHost(addresses []netip.Addr) (bool, error) {
	own, err := net.InterfaceAddrs()
	return slices.ContainsFunc(addresses, func(address netip.Addr) bool {
		address = address.Unmap()
		return address.IsLoopback() || address.IsUnspecified() || slices.ContainsFunc(own, func(a net.Addr) bool {
			network, ok := a.(*net.IPNet)
			return ok && network.IP.Equal(address.AsSlice())
		})
	}), err
}

// dialer returns the port's dialer, which remembers the listener that it has checked.
func (s *server) dialer(port uint16) *portowner.Dialer {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.dialers[port] == nil {
		s.dialers[port] = &portowner.Dialer{Port: port, Processes: jobProcesses}
	}
	return s.dialers[port]
}

// dialUnix serves section 2.4 of OpenSSH's PROTOCOL. File permissions protect the socket.
func dialUnix(ctx context.Context, parameters []byte) (duplex.Stream, error) {
	var target struct {
		Path     string
		Reserved []byte `ssh:"rest"`
	}
	if err := ssh.Unmarshal(parameters, &target); err != nil {
		return nil, err
	}
	return new(net.Dialer).DialUnix(ctx, "unix", nil, &net.UnixAddr{Name: target.Path})
}

// forwardAgent creates a socket that leads to the client's authentication agent until stop is called.
func (s *server) forwardAgent() (socket string, stop func(), err error) {
	dir, err := os.MkdirTemp("", "muster-ssh-") // only the user can enter it
	if err != nil {
		return "", nil, err
	}
	socket = filepath.Join(dir, "agent")
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: socket})
	if err != nil {
		return "", nil, errors.Join(err, os.Remove(dir))
	}
	go func() {
		for {
			conn, err := listener.AcceptUnix()
			if err != nil {
				return
			}
			channel, requests, err := s.conn.OpenChannel("auth-agent@openssh.com", nil)
			if err != nil {
				conn.Close()
				continue
			}
			go duplex.JoinChannel(channel, requests, conn)
		}
	}()
	return socket, func() {
		listener.Close()
		os.Remove(dir)
	}, nil
}
