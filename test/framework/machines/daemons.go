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

// Role names one of a host's daemons.
type Role string

// The roles of daemons.
const (
	Controller Role = "ctld"
	Agent      Role = "agent"
	Node       Role = "noded"
)

type daemon struct {
	line    string
	process *exec.Cmd // nil while it is stopped
}

// Init runs muster init --node with further options, starts the daemons that it names, and waits until the node has
// registered. It returns what the command has printed.
func (h *Host) Init(options string) string {
	h.t.Helper()
	command := "muster init --node --dir " + Dir + " " + options
	h.startNamed(h.Root(command))
	poll.Until(h.t, "the agent's socket", func() bool { _, err := os.Stat(h.Path(Dir + "/agent.sock")); return err == nil })
	return h.finishSetup(command)
}

// Join is like Init for the command with which compute nodes join, as Init has printed it.
func (h *Host) Join(initOutput string) string {
	h.t.Helper()
	found := regexp.MustCompile(`Compute nodes.*\n +muster join (.*)\n +Token: (.*)`).FindStringSubmatch(initOutput)
	if found == nil {
		h.t.Fatalf("no join command for compute nodes in:\n%s", initOutput)
	}
	return h.finishSetup("echo " + found[2] + " | muster join --dir " + Dir + " " + found[1])
}

// JoinAsLoginHost is like Join for the command with which login hosts join.
func (h *Host) JoinAsLoginHost(initOutput string) {
	h.t.Helper()
	found := regexp.MustCompile(`Login .*\n +muster join (.*)\n +Token: (.*)`).FindStringSubmatch(initOutput)
	if found == nil {
		h.t.Fatalf("no join command for login hosts in:\n%s", initOutput)
	}
	h.startNamed(h.Root("echo " + found[2] + " | muster join --dir " + Dir + " " + found[1]))
	poll.Until(h.t, "the agent of "+h.Name, func() bool { return h.Try("root", "sinfo").Code == 0 })
}

func (h *Host) finishSetup(command string) string {
	h.t.Helper()
	out := h.Root(command)
	h.startNamed(out)
	poll.Until(h.t, "the registration of "+h.Name, func() bool {
		return strings.Contains(h.Try("root", "scontrol show node "+h.Name).Stdout, "SlurmdStartTime=2")
	})
	return out
}

func (h *Host) startNamed(output string) {
	h.t.Helper()
	for _, found := range regexp.MustCompile(`Start it with: (musterd (\w+).*)`).FindAllStringSubmatch(output, -1) {
		role := Role(found[2])
		if strings.Contains(found[1], "--login") {
			role = Agent
		}
		if h.daemons[role] == nil {
			h.daemons[role] = &daemon{line: found[1]}
			h.Start(role)
		}
	}
}

// Start starts a daemon again after Stop.
func (h *Host) Start(role Role) {
	h.t.Helper()
	d := h.daemons[role]
	d.process = h.command(context.Background(), "root", "exec "+d.line+" >>/run/"+string(role)+".log 2>&1")
	h.check(d.process.Start())
}

// Stop ends a daemon, if it runs. Jobs continue.
func (h *Host) Stop(role Role) {
	if d := h.daemons[role]; d != nil && d.process != nil {
		d.process.Process.Signal(os.Interrupt)
		d.process.Wait()
		d.process = nil
	}
}

// Log returns what a daemon has logged.
func (h *Host) Log(role Role) string {
	text, _ := os.ReadFile(h.Path("/run/" + string(role) + ".log")) // it may never have run
	return string(text)
}

// powerOff stops the daemons, and kills whatever else runs on the host.
func (h *Host) powerOff() {
	for _, role := range []Role{Node, Agent, Controller} {
		h.Stop(role)
		if h.t.Failed() {
			h.t.Logf("%s on %s:\n%s", role, h.Name, h.Log(role))
		}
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
