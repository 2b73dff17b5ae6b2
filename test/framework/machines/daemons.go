package machines

import (
	"context"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"syscall"

	"muster/test/framework/poll"
)

// Init runs muster init --node with further options, and waits until the node has registered. It returns what the
// command has printed.
func (h *Host) Init(options string) string {
	h.t.Helper()
	return h.setUp("init --node "+options, "")
}

// Join is like Init for the command with which compute nodes join, as Init has printed it.
func (h *Host) Join(initOutput string) string {
	h.t.Helper()
	found := regexp.MustCompile(`Compute nodes.*\n +muster join (.*)\n +Token: (.*)`).FindStringSubmatch(initOutput)
	if found == nil {
		h.t.Fatalf("no join command for compute nodes in:\n%s", initOutput)
	}
	return h.setUp("join "+found[1], found[2])
}

// JoinAsLoginHost is like Join for the command with which login hosts join.
func (h *Host) JoinAsLoginHost(initOutput string) {
	h.t.Helper()
	found := regexp.MustCompile(`Login .*\n +muster join (.*)\n +Token: (.*)`).FindStringSubmatch(initOutput)
	if found == nil {
		h.t.Fatalf("no join command for login hosts in:\n%s", initOutput)
	}
	h.setUp("join "+found[1], found[2])
}

// setUp leaves a muster command running in the foreground, and returns its output once the host has registered.
func (h *Host) setUp(command, token string) string {
	h.t.Helper()
	h.supervisor = h.command(context.Background(), "root", "exec muster "+command+" --foreground --dir "+Dir+" >/run/setup.out 2>/run/daemons.log")
	h.supervisor.Stdin = strings.NewReader(token)
	h.check(h.supervisor.Start())
	var out []byte
	poll.Until(h.t, "the setup of "+h.Name, func() bool {
		out, _ = os.ReadFile(h.Path("/run/setup.out")) // it may not exist yet
		return regexp.MustCompile("The daemons run until|has registered but").Match(out)
	})
	return string(out)
}

// RestartNode ends the node daemon, which then starts again. Jobs continue.
func (h *Host) RestartNode() {
	h.t.Helper()
	h.check(exec.Command("pkill", "-P", strconv.Itoa(h.supervisor.Process.Pid), "-f", "musterd noded --steps").Run())
}

// Log returns what the daemons have logged.
func (h *Host) Log() string {
	text, _ := os.ReadFile(h.Path("/run/daemons.log")) // they may never have run
	return string(text)
}

// powerOff stops the daemons, and kills whatever else runs on the host.
func (h *Host) powerOff() {
	if h.supervisor != nil {
		h.supervisor.Process.Signal(os.Interrupt)
		h.supervisor.Wait()
	}
	if h.t.Failed() {
		h.t.Logf("the daemons on %s:\n%s", h.Name, h.Log())
	}
	namespaceOf := func(pid string) string {
		link, _ := os.Readlink("/proc/" + pid + "/ns/net") // the process may have ended
		return link
	}
	own := namespaceOf(strconv.Itoa(h.pid))
	if own == "" || own == namespaceOf("self") {
		return
	}
	entries, _ := os.ReadDir("/proc")
	for _, e := range entries {
		if pid, err := strconv.Atoi(e.Name()); err == nil && namespaceOf(e.Name()) == own {
			syscall.Kill(pid, syscall.SIGKILL)
		}
	}
}
