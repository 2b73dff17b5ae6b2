package launcher

import (
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"muster/internal/fdpass"
	"muster/internal/owneddir"
	"muster/noded/shepherd"
)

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
	sockets map[shepherd.Key]fdpass.Untrusted
}

// open starts a relay, unless the attempt already has one.
func (t *relayTable) open(r *shepherd.Relay) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if _, ok := t.sockets[r.Key]; ok {
		return nil
	}
	conn, err := shepherd.ListenDatagrams(r.Path, int(r.UID))
	if err != nil {
		return err
	}
	if t.sockets == nil {
		t.sockets = map[shepherd.Key]fdpass.Untrusted{}
	}
	t.sockets[r.Key] = fdpass.Untrusted{UnixConn: conn}
	go forwardDatagrams(t.sockets[r.Key], r.To)
	return nil
}

// close removes an attempt's socket, if it has one.
func (t *relayTable) close(k shepherd.Key) {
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
