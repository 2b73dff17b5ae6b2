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

// hosts are network namespaces, one for each daemon, on one bridge. What each of them
// hears is cut by its own packet filter, so a connection meets what it would meet between
// machines: packets that are sent again, later and later.
type hosts struct {
	t      *testing.T
	prefix string         // of the namespaces' names
	at     map[string]int // last byte of each host's address
}

// port is that of all controllers: each has an address of its own.
const port = 6817

func newHosts(t *testing.T, names []string) *hosts {
	t.Helper()
	for _, program := range []string{"ip", "nft", "nsenter"} {
		if _, err := exec.LookPath(program); err != nil || os.Getuid() != 0 {
			t.Skipf("needs root and the program %s", program)
		}
	}
	h := &hosts{t: t, prefix: fmt.Sprintf("muster%d-", os.Getpid()), at: map[string]int{}}
	hub := h.prefix + "hub"
	var batch strings.Builder
	add := func(format string, args ...any) { fmt.Fprintf(&batch, format+"\n", args...) }
	t.Cleanup(func() {
		for _, name := range append(slices.Clone(names), "hub") {
			exec.Command("ip", "netns", "del", h.prefix+name).Run() // it may not have come to be
		}
	})
	for _, name := range append(slices.Clone(names), "hub") {
		h.must(exec.Command("ip", "netns", "add", h.prefix+name))
	}
	h.must(exec.Command("ip", "-n", hub, "link", "add", "br0", "type", "bridge"))
	h.must(exec.Command("ip", "-n", hub, "link", "set", "br0", "up"))
	for i, name := range names {
		h.at[name] = i + 1
		batch.Reset()
		add("link add eth0 type veth peer name v%d netns %s", i, hub)
		add("addr add %s/24 dev eth0", h.address(name))
		add("link set lo up")
		add("link set eth0 up")
		cmd := exec.Command("ip", "-n", h.prefix+name, "-batch", "-")
		cmd.Stdin = strings.NewReader(batch.String())
		h.must(cmd)
		h.must(exec.Command("ip", "-n", hub, "link", "set", fmt.Sprintf("v%d", i), "master", "br0", "up"))
	}
	return h
}

func (h *hosts) must(cmd *exec.Cmd) {
	h.t.Helper()
	if out, err := cmd.CombinedOutput(); err != nil {
		h.t.Fatalf("%s: %v\n%s", strings.Join(cmd.Args, " "), err, out)
	}
}

func (h *hosts) address(name string) string { return fmt.Sprintf("10.88.0.%d", h.at[name]) }

// inside is a command that runs on a host.
func (h *hosts) inside(name, program string, args ...string) *exec.Cmd {
	return exec.Command("nsenter", append([]string{"--net=/run/netns/" + h.prefix + name, program}, args...)...)
}

// daemon starts one that ends with the test, with its log in dir.
func (h *hosts) daemon(dir, name, program string, args ...string) {
	h.t.Helper()
	log, err := os.Create(filepath.Join(dir, name+".log"))
	must(h.t, err)
	defer log.Close()
	cmd := h.inside(name, program, args...)
	cmd.Stdout = log
	cmd.Stderr = log
	must(h.t, cmd.Start())
	h.t.Cleanup(func() {
		cmd.Process.Signal(syscall.SIGTERM)
		cmd.Wait()
	})
}

// deaf has a host hear nothing from others, and of all the rest so many percent less.
func (h *hosts) deaf(name string, from []string, loss int) {
	h.t.Helper()
	rules := "add table inet cut\ndelete table inet cut\ntable inet cut { chain in { type filter hook input priority 0;\n"
	for _, other := range from {
		rules += "ip saddr " + h.address(other) + " drop\n"
	}
	if loss > 0 {
		rules += fmt.Sprintf("ip saddr 10.88.0.0/24 numgen random mod 100 < %d drop\n", loss)
	}
	cmd := h.inside(name, "nft", "-f", "-")
	cmd.Stdin = strings.NewReader(rules + "}\n}\n")
	h.must(cmd)
}
