package progress

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"muster/internal/owneddir"
	"muster/noded/shepherd"
)

// maxDuration bounds the durations in a message, so that sums of them cannot overflow.
const maxDuration = 365 * 24 * time.Hour

// message is the content of a datagram in the format of sd_notify(3).
type message struct {
	isProgress bool
	extension  *time.Duration // EXTEND_TIMEOUT_USEC
	step       time.Duration  // STEP_SECONDS; 0 if absent
}

// parseMessage parses newline-separated assignments. Like systemd, it ignores unknown and invalid
// assignments.
func parseMessage(text string) message {
	var m message
	for line := range strings.Lines(text) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		switch name {
		case "WATCHDOG", "READY":
			m.isProgress = m.isProgress || value == "1"
		case "EXTEND_TIMEOUT_USEC":
			if us, err := strconv.ParseUint(value, 10, 64); err == nil {
				m.extension = new(time.Duration(min(us, uint64(maxDuration.Microseconds()))) * time.Microsecond)
			}
		case "STEP_SECONDS":
			if s, err := strconv.ParseFloat(value, 64); err == nil && s > 0 && s <= maxDuration.Seconds() {
				m.step = time.Duration(s * float64(time.Second))
				m.isProgress = true
			}
		}
	}
	return m
}

// RelayPath returns the path of the socket on which a Watch receives the messages that a job sends to
// the socket at path. The shepherd owns the job's socket and relays them.
func RelayPath(socket string) string { return socket + ".in" }

// maxSocketPath is the longest path that fits in the address of a Unix socket.
const maxSocketPath = 107

// extensionName returns the name of the file, next to the socket, that preserves an extension across a
// restart of noded.
func (w *Watch) extensionName() string { return filepath.Base(w.cfg.Socket) + ".until" }

// openDir returns a handle to the directory of the socket, which the caller must close.
func (w *Watch) openDir() (*os.Root, error) { return owneddir.Open(filepath.Dir(w.cfg.Socket)) }

// listen opens the watch's socket and restores the extension that an earlier noded process saved.
func (w *Watch) listen() (*net.UnixConn, error) {
	path := RelayPath(w.cfg.Socket)
	if len(path) > maxSocketPath {
		return nil, fmt.Errorf("%s is longer than %d bytes; give noded a shorter --socket", path, maxSocketPath)
	}
	if err := owneddir.Ensure(filepath.Dir(path)); err != nil {
		return nil, err
	}
	dir, err := w.openDir()
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	var until time.Time
	if saved, err := dir.ReadFile(w.extensionName()); err == nil && until.UnmarshalText(saved) == nil {
		w.Clock.Extend(time.Now().Add(time.Until(until)))
	}
	return shepherd.ListenDatagrams(path, os.Geteuid())
}

// receive handles messages until conn is closed.
func (w *Watch) receive(conn *net.UnixConn) {
	buf := make([]byte, 4096)
	for {
		n, _, err := conn.ReadFromUnix(buf)
		if err != nil {
			return
		}
		m := parseMessage(string(buf[:n]))
		if m.isProgress && w.cfg.CountsMessages {
			w.Clock.Record(time.Now())
		}
		if m.extension != nil {
			w.extend(time.Now().Add(*m.extension))
		}
		if m.step > 0 && w.cfg.OnStepTime != nil {
			w.cfg.OnStepTime(m.step)
		}
	}
}

func (w *Watch) extend(until time.Time) {
	w.Clock.Extend(until)
	dir, err := w.openDir()
	if err == nil {
		defer dir.Close()
		err = dir.WriteFile(w.extensionName(), until.AppendFormat(nil, time.RFC3339Nano), 0o600)
	}
	if err != nil {
		w.cfg.Log.Debug("failed to save timeout extension", "err", err)
	}
}
