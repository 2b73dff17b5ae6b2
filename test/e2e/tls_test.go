package e2e

import (
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"muster/test/cluster"
)

// listeningPorts returns the TCP ports on which the process listens.
func listeningPorts(t *testing.T, pid int) (ports []int) {
	t.Helper()
	dir := filepath.Join("/proc", strconv.Itoa(pid))
	openFiles := map[string]bool{}
	fds, err := filepath.Glob(filepath.Join(dir, "fd", "*"))
	if err != nil || len(fds) == 0 {
		t.Fatalf("process %d has no open files: %v", pid, err)
	}
	for _, fd := range fds {
		if link, err := os.Readlink(fd); err == nil { // the descriptor may have been closed since
			openFiles[link] = true
		}
	}
	for _, table := range []string{"tcp", "tcp6"} {
		text, err := os.ReadFile(filepath.Join(dir, "net", table))
		if err != nil {
			continue // the kernel may lack IPv6
		}
		for line := range strings.Lines(string(text)) {
			f := strings.Fields(line) // proc(5): local address, state and inode are fields 2, 4 and 10
			if len(f) < 10 || f[3] != "0A" || !openFiles["socket:["+f[9]+"]"] {
				continue
			}
			port, err := strconv.ParseUint(f[1][strings.LastIndexByte(f[1], ':')+1:], 16, 16)
			if err != nil {
				t.Fatalf("%s: %v", line, err)
			}
			ports = append(ports, int(port))
		}
	}
	return ports
}

// tlsAlert is the first byte of a TLS alert record (RFC 8446, section 5.1).
const tlsAlert = 21

// A daemon closes a plaintext connection to any of its ports and sends at most a TLS alert.
func TestDaemons_RejectPlaintext(t *testing.T) {
	c := cluster.Up(t, "--controllers", "3", "--nodes", "1")
	found := 0
	for _, name := range []string{"c1", "c2", "c3", "n1", "login"} {
		for _, port := range listeningPorts(t, c.PID(name)) {
			found++
			for _, hello := range []string{"GET / HTTP/1.1\r\nHost: x\r\n\r\n", "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00"} {
				conn, err := net.DialTimeout("tcp", fmt.Sprint("127.0.0.1:", port), time.Second)
				if err != nil {
					t.Fatalf("%s, port %d: %v", name, port, err)
				}
				conn.SetDeadline(time.Now().Add(20 * time.Second)) // the daemon must close the connection sooner
				if _, err := io.WriteString(conn, hello); err != nil {
					t.Errorf("%s, port %d: %v", name, port, err)
				}
				response, err := io.ReadAll(conn)
				if len(response) > 0 && response[0] != tlsAlert {
					t.Errorf("%s responded in plaintext on port %d: %q", name, port, response)
				}
				if os.IsTimeout(err) {
					t.Errorf("%s kept a plaintext connection to port %d open", name, port)
				}
				conn.Close()
			}
		}
	}
	if found < 4 {
		t.Errorf("found %d ports, want at least those of three controllers and a node", found)
	}
}
