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
	"muster/internal/portowner"
)

// OwnListener accepts only the connections of the caller's own programs on this host.
type OwnListener struct {
	*net.TCPListener
	Report func(error) // gets the reason for each refusal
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
func (l OwnListener) Forward(client *ssh.Client, port uint16) {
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
				l.Report(err)
				return
			}
			duplex.JoinChannel(channel, requests, conn.(*net.TCPConn))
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
