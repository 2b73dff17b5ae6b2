package laptopserver

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"

	"golang.org/x/crypto/ssh"

	"muster/api/laptop"
)

// socketVariable tells a command that it runs for a laptop, and where to listen for the laptop's connections. Its
// descriptor 3 then leads to the server, which answers a laptop.Tunnel with a laptop.Listening, both in JSON.
const socketVariable = "MUSTER_LAPTOP_SOCKET"

// offerTunnel lets a command call Laptop.Listen. The caller closes the command's ExtraFiles.
func (c *session) offerTunnel(ctx context.Context, cmd *exec.Cmd) (closeTunnel func(), err error) {
	dir, err := os.MkdirTemp("", "muster-laptop-") // only the user can enter it
	if err != nil {
		return nil, err
	}
	ends, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, errors.Join(err, os.Remove(dir))
	}
	socket := filepath.Join(dir, "socket")
	cmd.Env = append(cmd.Env, socketVariable+"="+socket)
	cmd.ExtraFiles = []*os.File{os.NewFile(uintptr(ends[1]), "server")}
	c.server.sockets.Store(socket, nil)
	go func() {
		command := os.NewFile(uintptr(ends[0]), "command")
		defer command.Close()
		var tunnel laptop.Tunnel
		if json.NewDecoder(command).Decode(&tunnel) != nil { // it has ended without a tunnel
			return
		}
		c.SendRequest(laptop.TunnelRequest, false, ssh.Marshal(tunnel)) // if the laptop is gone, ctx ends
		select {
		case listening := <-c.listening:
			json.NewEncoder(command).Encode(listening)
		case <-ctx.Done():
		}
	}()
	return func() {
		c.server.sockets.Delete(socket)
		os.RemoveAll(dir)
	}, nil
}

// Laptop is the computer on which the user has given the current command.
type Laptop struct {
	socket string
	server *os.File
}

// FindLaptop returns nil unless this process runs for a laptop. Call it once, before starting a job or a process, which
// must not inherit the connection.
func FindLaptop() *Laptop {
	socket := os.Getenv(socketVariable)
	if socket == "" {
		return nil
	}
	os.Unsetenv(socketVariable)
	syscall.CloseOnExec(3)
	return &Laptop{socket: socket, server: os.NewFile(3, "muster login")}
}

// Listen returns a listener for the connections to a port of the laptop, and that port. Port 0 selects a free one, as
// does a port that is taken and only a preference.
func (l *Laptop) Listen(port int, isPreference bool) (net.Listener, int, error) {
	listener, err := net.Listen("unix", l.socket)
	if err != nil {
		return nil, 0, err
	}
	var listening laptop.Listening
	err = json.NewEncoder(l.server).Encode(laptop.Tunnel{Socket: l.socket, Port: uint32(port), IsPreference: isPreference})
	if err == nil {
		err = json.NewDecoder(l.server).Decode(&listening)
	}
	if err == nil && listening.Problem != "" {
		err = errors.New(listening.Problem)
	}
	if err != nil {
		listener.Close()
		return nil, 0, fmt.Errorf("listen on your computer: %w", err)
	}
	return listener, int(listening.Port), nil
}
