//go:build full

package chaos

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
)

// hostNetwork is a set of network namespaces, one per daemon, joined by a bridge. Each namespace
// drops incoming packets with its own packet filter, so connections see what they would see
// between real machines: TCP retransmissions with growing backoff.
type hostNetwork struct {
	t      *testing.T
	prefix string         // prefix of the namespace names
	octets map[string]int // last byte of each host's IP address, by host name
}

// controllerPort is shared by all controllers, since each has its own address.
const controllerPort = 6817

func newHostNetwork(t *testing.T, names []string) *hostNetwork {
	t.Helper()
	for _, program := range []string{"ip", "nft", "nsenter"} {
		if _, err := exec.LookPath(program); err != nil || os.Getuid() != 0 {
			t.Skipf("requires root and %s", program)
		}
	}
	h := &hostNetwork{t: t, prefix: fmt.Sprintf("muster%d-", os.Getpid()), octets: map[string]int{}}
	hub := h.prefix + "hub"
	var batch strings.Builder
	add := func(format string, args ...any) { fmt.Fprintf(&batch, format+"\n", args...) }
	t.Cleanup(func() {
		for _, name := range append(slices.Clone(names), "hub") {
			exec.Command("ip", "netns", "del", h.prefix+name).Run() // the namespace may not have been created
		}
	})
	for _, name := range append(slices.Clone(names), "hub") {
		h.mustRun(exec.Command("ip", "netns", "add", h.prefix+name))
	}
	h.mustRun(exec.Command("ip", "-n", hub, "link", "add", "br0", "type", "bridge"))
	h.mustRun(exec.Command("ip", "-n", hub, "link", "set", "br0", "up"))
	for i, name := range names {
		h.octets[name] = i + 1
		batch.Reset()
		add("link add eth0 type veth peer name v%d netns %s", i, hub)
		add("addr add %s/24 dev eth0", h.address(name))
		add("link set lo up")
		add("link set eth0 up")
		cmd := exec.Command("ip", "-n", h.prefix+name, "-batch", "-")
		cmd.Stdin = strings.NewReader(batch.String())
		h.mustRun(cmd)
		h.mustRun(exec.Command("ip", "-n", hub, "link", "set", fmt.Sprintf("v%d", i), "master", "br0", "up"))
	}
	return h
}

func (h *hostNetwork) mustRun(cmd *exec.Cmd) {
	h.t.Helper()
	if out, err := cmd.CombinedOutput(); err != nil {
		h.t.Fatalf("%s: %v\n%s", strings.Join(cmd.Args, " "), err, out)
	}
}

func (h *hostNetwork) address(name string) string { return fmt.Sprintf("10.88.0.%d", h.octets[name]) }

// command returns a command that runs in the named host's network namespace.
func (h *hostNetwork) command(name, program string, args ...string) *exec.Cmd {
	return exec.Command("nsenter", append([]string{"--net=/run/netns/" + h.prefix + name, program}, args...)...)
}

// startDaemon runs a daemon on the named host until the test ends, logging to a file in dir.
func (h *hostNetwork) startDaemon(dir, name, program string, args ...string) {
	h.t.Helper()
	log, err := os.Create(filepath.Join(dir, name+".log"))
	must(h.t, err)
	defer log.Close()
	cmd := h.command(name, program, args...)
	cmd.Stdout = log
	cmd.Stderr = log
	must(h.t, cmd.Start())
	h.t.Cleanup(func() {
		cmd.Process.Signal(syscall.SIGTERM)
		cmd.Wait()
	})
}

// setFilter replaces the named host's packet filter. The host drops all packets from the hosts in
// from, and lossPercent percent of the rest.
func (h *hostNetwork) setFilter(name string, from []string, lossPercent int) {
	h.t.Helper()
	rules := "add table inet cut\ndelete table inet cut\ntable inet cut { chain in { type filter hook input priority 0;\n"
	for _, other := range from {
		rules += "ip saddr " + h.address(other) + " drop\n"
	}
	if lossPercent > 0 {
		rules += fmt.Sprintf("ip saddr 10.88.0.0/24 numgen random mod 100 < %d drop\n", lossPercent)
	}
	cmd := h.command(name, "nft", "-f", "-")
	cmd.Stdin = strings.NewReader(rules + "}\n}\n")
	h.mustRun(cmd)
}
