package doctor

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"muster/agent/hostcheck"
	"muster/api"
	"muster/internal/english"
)

// Limits for the port checks.
const (
	portBudget      = 10 * time.Second // after which no further host is tried
	concurrentDials = 256
)

// endpoint is a port that this host must be able to reach.
type endpoint struct {
	name  string   // of the host, for the report
	hosts []string // any will do
	port  string
}

func (e *endpoint) addresses() []string {
	var addresses []string
	for _, host := range e.hosts {
		addresses = append(addresses, net.JoinHostPort(host, e.port))
	}
	return addresses
}

func checkControllerPorts(ctx context.Context, r *Report, addresses []string) {
	var endpoints []endpoint
	for _, address := range addresses {
		if host, port, err := net.SplitHostPort(address); err == nil {
			endpoints = append(endpoints, endpoint{name: host, hosts: []string{host}, port: port})
		}
	}
	checkEndpoints(ctx, r, endpoints, "muster-ctld", "to all hosts of the cluster")
}

// checkNodePorts checks the ports on which srun starts steps.
func checkNodePorts(ctx context.Context, r *Report, nodes []*api.NodeRecord) {
	var endpoints []endpoint
	for _, n := range nodes {
		if n.Port != 0 && len(n.Addresses) > 0 {
			endpoints = append(endpoints, endpoint{name: n.Name, hosts: n.Addresses, port: strconv.Itoa(int(n.Port))})
		}
	}
	checkEndpoints(ctx, r, endpoints, "muster-noded", "to the login hosts and nodes, for srun")
}

// checkEndpoints reports the endpoints of a service that do not accept a connection. peers names the
// hosts that need them.
func checkEndpoints(ctx context.Context, r *Report, endpoints []endpoint, service, peers string) {
	deadline := time.Now().Add(portBudget)
	failures := make([]error, len(endpoints))
	var group errgroup.Group
	group.SetLimit(concurrentDials)
	for i, e := range endpoints {
		if time.Now().After(deadline) {
			r.fail(checkPorts, r.Host, "the ports of "+english.Count(len(endpoints)-i, "host"), errOutOfTime)
			break
		}
		group.Go(func() error {
			failures[i] = hostcheck.Dial(ctx, e.addresses())
			return nil
		})
	}
	group.Wait()
	hasSlowLookup := false
	for i, err := range failures {
		e := &endpoints[i]
		_, isUnresolved := errors.AsType[*net.DNSError](err)
		switch {
		case err == nil:
		case errors.Is(err, hostcheck.ErrSlowLookup):
			if !hasSlowLookup {
				r.addProblems(r.Host, []api.HostProblem{hostcheck.DescribeSlowLookup(ctx, e.addresses()[0])})
			}
			hasSlowLookup = true
		case isUnresolved:
			r.add(Error, checkPorts, e.name, r.Host+" cannot resolve this host's name", "Add the name to DNS or to /etc/hosts.")
		case errors.Is(err, syscall.ECONNREFUSED):
			r.add(Error, checkPorts, e.name, fmt.Sprintf("TCP port %s refuses connections from %s", e.port, r.Host),
				fmt.Sprintf("Start %s. If it is running, check its bind address, and open the port %s.", service, peers))
		default:
			r.add(Error, checkPorts, e.name, fmt.Sprintf("TCP port %s is unreachable from %s", e.port, r.Host),
				fmt.Sprintf("Check that the host is up, and open the port in its firewall %s.", peers))
		}
	}
}
