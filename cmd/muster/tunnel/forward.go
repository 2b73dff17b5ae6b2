package tunnel

import (
	"errors"
	"fmt"
	"net"
	"os"
	"time"

	"golang.org/x/crypto/ssh"

	"muster/api/remote"
	"muster/internal/duplex"
	"muster/internal/loopback"
	"muster/internal/portowner"
)

// OwnListener accepts only the connections of the caller's own programs on this host.
type OwnListener struct {
	*net.TCPListener
	Report func(error) // gets the reason for each refusal
}

// ListenOwn returns an OwnListener for each loopback address, and their port. Port 0 selects a free one.
func ListenOwn(port int, report func(error)) ([]net.Listener, int, error) {
	listeners, err := loopback.Listen(port)
	if err != nil {
		return nil, 0, err
	}
	var own []net.Listener
	for _, listener := range listeners {
		own = append(own, OwnListener{TCPListener: listener, Report: report})
	}
	return own, listeners[0].Addr().(*net.TCPAddr).Port, nil
}

// Accept implements net.Listener. It fails only when the listener is closed.
func (l OwnListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.AcceptTCP()
		if errors.Is(err, net.ErrClosed) {
			return nil, err
		}
		if err != nil { // the process is out of descriptors until a connection ends
			l.Report(err)
			time.Sleep(time.Second)
			continue
		}
		// The check precedes the next AcceptTCP, so that other users cannot hold descriptors.
		if err = checkOwner(conn); err == nil {
			return conn, nil
		}
		conn.Close()
		l.Report(err)
	}
}

// Forward carries connections to a port of the job, until the listener is closed. It reports those that the job refuses,
// possibly from several goroutines at once.
func Forward(l net.Listener, client *ssh.Client, port uint16, report func(error)) {
	for {
		conn, err := l.Accept()
		if err != nil {
			return
		}
		go func() {
			channel, requests, err := client.OpenChannel("direct-tcpip", ssh.Marshal(remote.TCPTarget{Host: "localhost", Port: uint32(port)}))
			if refusal, ok := errors.AsType[*ssh.OpenChannelError](err); ok {
				err = errors.New(refusal.Message)
			}
			if err != nil {
				conn.Close()
				report(err)
				return
			}
			duplex.JoinChannel(channel, requests, conn.(duplex.Stream))
		}()
	}
}

func checkOwner(conn *net.TCPConn) error {
	uid, err := portowner.PeerUID(conn)
	if err == nil && int(uid) != os.Getuid() {
		err = fmt.Errorf("refused a connection of another user (UID %d)", uid)
	}
	return err
}
