package shepherd

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"muster/internal/fdpass"
	"muster/internal/owneddir"
)

// Relay requests a datagram socket for a job, whose messages the shepherd forwards to a socket of
// noded. A client that is connected to it is therefore not affected by a restart of noded.
type Relay struct {
	Key  Key    `wire:"1"`
	Path string `wire:"2"` // the socket to create, in a directory that users cannot change
	UID  uint32 `wire:"3"` // the only user that may write to it
	To   string `wire:"4"` // noded's socket
}

const (
	// maxDatagramBytes is the length to which a relayed message is truncated.
	maxDatagramBytes = 4096
	// relayTimeout is how long a message waits for noded, and delays the job, before it is dropped.
	relayTimeout = 100 * time.Millisecond
)

// relayTable holds the open relay sockets. The zero value is ready to use, and it is safe for
// concurrent use.
type relayTable struct {
	mu      sync.Mutex
	sockets map[Key]fdpass.Untrusted
}

// open starts a relay, unless the attempt already has one.
func (t *relayTable) open(r *Relay) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if _, ok := t.sockets[r.Key]; ok {
		return nil
	}
	conn, err := ListenDatagrams(r.Path, int(r.UID))
	if err != nil {
		return err
	}
	if t.sockets == nil {
		t.sockets = map[Key]fdpass.Untrusted{}
	}
	t.sockets[r.Key] = fdpass.Untrusted{UnixConn: conn}
	go forwardDatagrams(t.sockets[r.Key], r.To)
	return nil
}

// close removes an attempt's socket, if it has one.
func (t *relayTable) close(k Key) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if conn, ok := t.sockets[k]; ok {
		if path := conn.LocalAddr().String(); owneddir.Check(filepath.Dir(path)) == nil {
			os.Remove(path)
		}
		conn.Close()
		delete(t.sockets, k)
	}
}

// ListenDatagrams replaces the file at path with a datagram socket to which only the given user can
// write.
func ListenDatagrams(path string, uid int) (*net.UnixConn, error) {
	if err := owneddir.Check(filepath.Dir(path)); err != nil {
		return nil, err
	}
	os.Remove(path) // if that fails, so does the bind
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path, Net: "unixgram"})
	if err != nil {
		return nil, err
	}
	err = os.Chmod(path, 0o600)
	if err == nil && os.Geteuid() == 0 {
		err = os.Chown(path, uid, -1)
	}
	if err != nil {
		conn.Close()
		return nil, fmt.Errorf("restrict access to socket: %w", err)
	}
	return conn, nil
}

// forwardDatagrams copies messages to the socket at path until from is closed. Messages are dropped
// while noded is not running or not reading.
func forwardDatagrams(from fdpass.Untrusted, path string) {
	var to net.Conn
	buf := make([]byte, maxDatagramBytes)
	timeout := relayTimeout
	for {
		n, err := from.Read(buf)
		if err == io.EOF { // an empty message
			err = nil
		}
		if err != nil {
			break
		}
		for range 2 { // the first write after a restart of noded fails
			if to == nil {
				to, err = net.Dial("unixgram", path)
			}
			if err != nil {
				break
			}
			to.SetWriteDeadline(time.Now().Add(timeout))
			_, err = to.Write(buf[:n])
			if !errors.Is(err, unix.ECONNREFUSED) {
				break
			}
			to.Close()
			to = nil
			err = nil
		}
		timeout = relayTimeout
		if err != nil {
			timeout = time.Millisecond // a stopped noded must not slow down the job
		}
	}
	if to != nil {
		to.Close()
	}
}
