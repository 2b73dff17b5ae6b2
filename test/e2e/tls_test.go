package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"muster/conf"
	"muster/test/framework/cluster"
	"muster/test/framework/poll"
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

// metricsPorts returns the ports that service discovery lists, which serve plain HTTP by design.
func metricsPorts(t *testing.T, c *cluster.Cluster) map[string]bool {
	t.Helper()
	file, err := conf.Load(filepath.Join(c.Dir, "cluster.toml"))
	if err != nil {
		t.Fatal(err)
	}
	ports := map[string]bool{}
	for _, kind := range []string{"controllers", "nodes"} {
		response, err := http.Get(fmt.Sprintf("http://127.0.0.1:%d/sd/%s", file.Cluster.HTTP.Endpoints[0].Port, kind))
		if err != nil {
			t.Fatal(err)
		}
		var groups []struct{ Targets []string }
		if err := errors.Join(json.NewDecoder(response.Body).Decode(&groups), response.Body.Close()); err != nil {
			t.Fatalf("/sd/%s: %v", kind, err)
		}
		for _, g := range groups {
			for _, target := range g.Targets {
				ports[target[strings.LastIndexByte(target, ':')+1:]] = true
			}
		}
	}
	return ports
}

// A daemon closes a plaintext connection to any of its ports, except the one for metrics, and sends
// at most a TLS alert.
func TestDaemons_RejectPlaintext(t *testing.T) {
	t.Parallel()
	c := cluster.Up(t, "--controllers", "3", "--nodes", "1")
	var exempt map[string]bool
	// The controller that answers may be a follower, which learns of the node a moment later.
	poll.Until(t, "service discovery lists a port for each controller and node", func() bool {
		exempt = metricsPorts(t, c)
		return len(exempt) == 4
	})
	found := 0
	for _, name := range []string{"c1", "c2", "c3", "n1", "login"} {
		for _, port := range listeningPorts(t, c.PID(name)) {
			if exempt[strconv.Itoa(port)] {
				continue
			}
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
