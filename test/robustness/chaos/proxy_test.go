package chaos

import (
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"muster/test/framework/cluster"
)

// route is one direction of the traffic between two daemons.
type route struct{ from, to string }

// proxyNetwork carries connections between daemons through TCP proxies in the test process. Data
// on a blocked route is held back rather than dropped, as TCP retransmission would make it appear.
type proxyNetwork struct {
	mu      sync.Mutex
	healed  *sync.Cond
	blocked map[route]bool
	delay   time.Duration
	stopped bool
}

func newProxyNetwork() *proxyNetwork {
	p := &proxyNetwork{blocked: map[route]bool{}}
	p.healed = sync.NewCond(&p.mu)
	return p
}

// setFaults blocks exactly the given routes and delays all other traffic.
func (p *proxyNetwork) setFaults(delay time.Duration, blocked ...route) {
	p.mu.Lock()
	defer p.mu.Unlock()
	clear(p.blocked)
	for _, r := range blocked {
		p.blocked[r] = true
	}
	p.delay = delay
	p.healed.Broadcast()
}

// stop unblocks all routes permanently.
func (p *proxyNetwork) stop() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stopped = true
	p.healed.Broadcast()
}

// wait blocks until the route is open, then sleeps for the configured delay.
func (p *proxyNetwork) wait(r route) {
	p.mu.Lock()
	for p.blocked[r] && !p.stopped {
		p.healed.Wait()
	}
	delay := p.delay
	p.mu.Unlock()
	time.Sleep(delay) // the injected delay
}

// listen starts a proxy to address for connections from one daemon to another, and returns its
// port. The proxy runs until the test ends.
func (p *proxyNetwork) listen(t *testing.T, from, to, address string) int {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { listener.Close() })
	go func() { // exits when the listener is closed
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go p.serve(conn, route{from, to}, address)
		}
	}()
	return listener.Addr().(*net.TCPAddr).Port
}

// serve copies data between client and address in both directions until either side closes.
func (p *proxyNetwork) serve(client net.Conn, r route, address string) {
	defer client.Close()
	p.wait(r)
	server, err := net.Dial("tcp", address)
	if err != nil {
		return
	}
	defer server.Close()
	done := make(chan struct{}, 2)
	for _, side := range []struct {
		from, to net.Conn
		r        route
	}{{client, server, r}, {server, client, route{r.to, r.from}}} {
		go func() {
			io.Copy(&gatedWriter{side.to, p, side.r}, side.from) // an error just ends the connection
			done <- struct{}{}
		}()
	}
	<-done
}

// gatedWriter holds back each write until its route is open.
type gatedWriter struct {
	to      net.Conn
	network *proxyNetwork
	route   route
}

// Write implements io.Writer.
func (g *gatedWriter) Write(b []byte) (int, error) {
	g.network.wait(g.route)
	return g.to.Write(b)
}

// startProxiedCluster starts a cluster whose controllers reach each other through proxies: each
// gets its own cluster.toml, which lists its peers at proxy ports. It also returns the
// controllers' names and their real ports by name.
func startProxiedCluster(t *testing.T, controllers int) (*cluster.Cluster, *proxyNetwork, []string, map[string]string) {
	t.Helper()
	c := cluster.Up(t, "--controllers", strconv.Itoa(controllers), "--nodes", "2", "--cpus", "8", "--gres", "gpu:2")
	var names []string
	for i := range controllers {
		names = append(names, fmt.Sprintf("c%d", i+1))
		c.Kill("ctld/" + names[i])
	}
	proxies := newProxyNetwork()
	t.Cleanup(proxies.stop) // runs before the cluster is shut down
	text, err := os.ReadFile(filepath.Join(c.Dir, "cluster.toml"))
	must(t, err)
	for _, self := range names {
		must(t, os.WriteFile(proxiedConfigPath(c, self), proxiedConfig(t, proxies, string(text), self, names), 0o644))
	}
	useProxiedConfigs(t, c)
	c.Start("")
	ports := map[string]string{}
	for _, name := range names {
		ports[name] = configuredPort(t, string(text), name)
	}
	return c, proxies, names, ports
}

func proxiedConfigPath(c *cluster.Cluster, name string) string {
	return filepath.Join(c.Dir, name+".toml")
}

// proxiedConfig starts a proxy from controller self to each of its peers, and returns the
// cluster.toml in text with the peers' ports replaced by those of the proxies.
func proxiedConfig(t *testing.T, proxies *proxyNetwork, text, self string, names []string) []byte {
	t.Helper()
	for _, name := range names {
		if name == self {
			continue
		}
		before, rest, ok := strings.Cut(text, fmt.Sprintf("name = %q", name))
		head, rest, ok2 := strings.Cut(rest, "port = ")
		port, rest, ok3 := strings.Cut(rest, "\n")
		if !ok || !ok2 || !ok3 {
			t.Fatalf("cluster.toml has no port for controller %s", name)
		}
		proxyPort := proxies.listen(t, self, name, "127.0.0.1:"+port)
		text = fmt.Sprintf("%sname = %q%sport = %d\n%s", before, name, head, proxyPort, rest)
	}
	return []byte(text)
}

// configuredPort returns a controller's port from the cluster.toml in text.
func configuredPort(t *testing.T, text, name string) string {
	t.Helper()
	_, rest, ok := strings.Cut(text, fmt.Sprintf("name = %q", name))
	_, rest, ok2 := strings.Cut(rest, "port = ")
	port, _, ok3 := strings.Cut(rest, "\n")
	if !ok || !ok2 || !ok3 {
		t.Fatalf("cluster.toml has no port for controller %s", name)
	}
	return port
}

// useProxiedConfigs makes each controller of a test cluster start with its own cluster.toml.
func useProxiedConfigs(t *testing.T, c *cluster.Cluster) {
	t.Helper()
	editDaemonArgs(t, c, func(name string, args []any) {
		if i := slices.Index(args, any("--conf")); i >= 0 {
			args[i+1] = proxiedConfigPath(c, name)
		}
	})
}
