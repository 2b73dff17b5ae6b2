package selftest

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"strings"

	"muster/health"
	"muster/internal/hostsfile"
	"muster/noded/container"
)

// namesTask is the name by which Main runs as a task of checkNames, and prints a resolution.
const namesTask = "names"

// resolution is what a task has found for the names of the job's nodes, and for that of its host.
type resolution struct {
	Node, Host   string
	Addresses    map[string]netip.Addr // by name; without those that do not resolve
	LoopbackLine string                // see hostsfile.LoopbackLine
}

// resolveNames asks the C library, as the programs of jobs do. This static program would skip most of nsswitch.conf(5).
func resolveNames() (string, error) {
	nodes, err := jobNodes()
	host, hostErr := os.Hostname()
	if err := errors.Join(err, hostErr); err != nil {
		return "", err
	}
	r := resolution{Node: os.Getenv("SLURMD_NODENAME"), Host: host, Addresses: map[string]netip.Addr{}}
	text, _ := os.ReadFile(hostsfile.Path) // without it, the message quotes no line
	r.LoopbackLine = hostsfile.LoopbackLine(string(text), r.Node, host)
	for _, name := range append(nodes, host) {
		const notFound = 2 // getent(1)
		out, err := output(stepTimeout, "getent", "ahosts", name)
		if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.ExitCode() == notFound {
			continue
		}
		first, _, _ := strings.Cut(out, " ")
		if err == nil {
			r.Addresses[name], err = netip.ParseAddr(first)
		}
		if err != nil {
			return "", fmt.Errorf("resolve %s: %w", name, err)
		}
	}
	line, err := json.Marshal(r)
	return string(line), err
}

// checkNames resolves the names on both nodes.
func checkNames(nodeJSON string) error {
	out, err := output(stepTimeout, "srun", "--nodes=2", "--ntasks=2", container.Program, health.BuiltinCommand, namesTask, nodeJSON)
	if err != nil {
		return err
	}
	var found []resolution
	for line := range strings.Lines(out) {
		var r resolution
		if json.Unmarshal([]byte(line), &r) == nil { // a task prolog may print too
			found = append(found, r)
		}
	}
	if len(found) != 2 {
		return fmt.Errorf("%d of 2 nodes have resolved the names", len(found))
	}
	if found[0].Host == found[1].Host { // as in a development cluster
		return nil
	}
	if err := found[0].judge(found[1].Node); err != nil {
		return err
	}
	return found[1].judge(found[0].Node)
}

// judge returns why programs on the node could not connect to those on its peer, or be reached by them.
func (r *resolution) judge(peer string) error {
	for _, name := range []string{r.Node, r.Host, peer} {
		switch address, isKnown := r.Addresses[name]; {
		case !isKnown:
			return fmt.Errorf("jobs on %s cannot resolve %s; add that name to DNS, or to /etc/hosts on every node", r.Node, name)
		case !address.IsLoopback():
		case name != peer && r.LoopbackLine != "":
			return fmt.Errorf("jobs on %s resolve %s to loopback; in its /etc/hosts, give the line %q its network address", r.Node, name, r.LoopbackLine)
		default:
			return fmt.Errorf("jobs on %s resolve %s to %s; in its /etc/hosts, give that name its network address", r.Node, name, address)
		}
	}
	return nil
}
