package hostcheck

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"muster/api"
	"muster/internal/english"
	"muster/internal/hostsfile"
	"muster/internal/network"
)

// Limits of the network checks. A lookup and either of the others fit into the timeout of Run.
const (
	resolveTimeout    = 1500 * time.Millisecond
	dialTimeout       = 2 * time.Second
	nameServerTimeout = time.Second
)

// ErrSlowLookup means that the name servers did not answer promptly.
var ErrSlowLookup = errors.New("name resolution is slow or fails")

// Dial returns nil if one of the addresses, each host:port, accepts a TCP connection. Otherwise it returns the error of
// the first, which is ErrSlowLookup, a *net.DNSError for an unknown name, or that of the connection.
func Dial(ctx context.Context, addresses []string) error {
	errs := make([]error, len(addresses))
	var wg sync.WaitGroup
	for i, address := range addresses {
		wg.Go(func() { errs[i] = dial(ctx, address) })
	}
	wg.Wait()
	if slices.Contains(errs, nil) {
		return nil
	}
	return cmp.Or(errs...)
}

func dial(ctx context.Context, address string) error {
	fresh := network.System() // one that remembers addresses would hide a failing name server
	lookupCtx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	if _, err := fresh.Resolve(lookupCtx, address); isUnanswered(err) {
		return ErrSlowLookup
	}
	conn, err := fresh.DialTimeout(ctx, address, dialTimeout)
	if err != nil {
		return err
	}
	return conn.Close()
}

// isUnanswered reports whether a lookup failed for another reason than that the name does not exist.
func isUnanswered(err error) bool {
	dnsErr, ok := errors.AsType[*net.DNSError](err)
	return err != nil && !(ok && dnsErr.IsNotFound)
}

// DescribeSlowLookup returns the problem of a host on which Dial returns ErrSlowLookup for address. It asks each name server
// of /etc/resolv.conf, to name those that fail.
func DescribeSlowLookup(ctx context.Context, address string) api.HostProblem {
	ctx, cancel := context.WithTimeout(ctx, nameServerTimeout)
	defer cancel()
	host, _, _ := net.SplitHostPort(address)
	config, _ := os.ReadFile("/etc/resolv.conf") // without it, the problem names no server
	servers := nameServers(string(config))
	var wg sync.WaitGroup
	for i, server := range servers {
		wg.Go(func() {
			resolver := net.Resolver{PreferGo: true, Dial: func(ctx context.Context, protocol, _ string) (net.Conn, error) {
				return new(net.Dialer).DialContext(ctx, protocol, net.JoinHostPort(server, "53"))
			}}
			if _, err := resolver.LookupHost(ctx, host); !isUnanswered(err) {
				servers[i] = ""
			}
		})
	}
	wg.Wait()
	text := ErrSlowLookup.Error()
	if failing := slices.DeleteFunc(servers, func(s string) bool { return s == "" }); len(failing) > 0 {
		text += fmt.Sprintf(": no answer from the name server at %s", english.List(failing))
	}
	return api.HostProblem{Check: CheckNames, IsError: true, Text: text,
		Fix: "Repair the name server, or remove it from /etc/resolv.conf. Until then, new connections take longer."}
}

// nameServers returns the addresses of the name servers in the text of resolv.conf(5).
func nameServers(config string) []string {
	var servers []string
	for line := range strings.Lines(config) {
		if fields := strings.Fields(line); len(fields) > 1 && fields[0] == "nameserver" {
			servers = append(servers, fields[1])
		}
	}
	return servers
}

// checkControllers returns the names of the controllers that this host cannot reach, and its problems with resolving them.
func checkControllers(ctx context.Context, controllers []api.ControllerEndpoint) (unreachable []string, found problems) {
	errs := make([]error, len(controllers))
	var wg sync.WaitGroup
	for i, c := range controllers {
		wg.Go(func() { errs[i] = Dial(ctx, c.Addresses) })
	}
	wg.Wait()
	for i, err := range errs {
		switch {
		case err == nil:
		case !errors.Is(err, ErrSlowLookup):
			unreachable = append(unreachable, controllers[i].Name)
		case found == nil:
			found = problems{DescribeSlowLookup(ctx, controllers[i].Addresses[0])}
		}
	}
	return unreachable, found
}

// DescribeOwnName returns the problem of a node whose hosts file gives its own name a loopback address, given why jobs cannot
// have a corrected copy. It returns nil if there is no such line, or no obstacle.
func DescribeOwnName(node string, obstacle error) []api.HostProblem {
	text, _ := os.ReadFile(hostsfile.Path) // without it, there is no such line
	host, _ := os.Hostname()
	line := hostsfile.LoopbackLine(string(text), node, host)
	if line == "" || obstacle == nil {
		return nil
	}
	return []api.HostProblem{{
		Check: CheckOwnName,
		Text:  fmt.Sprintf("the line %q of /etc/hosts breaks multi-node jobs such as PyTorch's, and Muster cannot hide it from them: %v", line, obstacle),
		Fix:   "In /etc/hosts, give the host's name its network address instead; hostname -I lists those.",
	}}
}

// CheckNodeName returns a problem if this host, which is called from, cannot resolve a node's name. It leaves
// slow name servers to Dial.
func CheckNodeName(ctx context.Context, node, from string) []api.HostProblem {
	ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	_, err := network.System().Resolve(ctx, net.JoinHostPort(node, "0"))
	if dnsErr, ok := errors.AsType[*net.DNSError](err); !ok || dnsErr.IsTimeout {
		return nil
	}
	return []api.HostProblem{{
		Check: CheckNames,
		Text:  "the node's name does not resolve on " + from + ", and multi-node jobs such as PyTorch's connect to it by that name",
		Fix:   "Add the name to DNS, or to /etc/hosts on every node. A node keeps its name when its host is renamed.",
	}}
}
