package network

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"time"
)

const (
	// freshFor is how long an answer is used without another lookup.
	freshFor = time.Second
	// lookupPatience is how long a lookup may run before callers use the previous answer instead.
	lookupPatience = 100 * time.Millisecond
)

// name is what is known about a host name. It is guarded by Network.mu.
type name struct {
	ips        []string // the last successful answer
	answeredAt time.Time
	lookup     *lookup // nil unless one is running
}

// lookup is one query of the stack. Its results are set before done is closed.
type lookup struct {
	startedAt time.Time
	done      chan struct{}
	ips       []string // the previous answer if the query failed
	err       error    // nil if there are ips
}

// Resolve returns the ip:port pairs of host:port, in order of preference; there is at least one. It waits for the name servers
// only if the name has never been resolved, and fails only then.
func (n *Network) Resolve(ctx context.Context, address string) ([]string, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	if !isName(host) {
		return []string{address}, nil
	}
	ips, err := n.resolveName(ctx, host)
	if err != nil {
		return nil, err
	}
	resolved := make([]string, len(ips))
	for i, ip := range ips {
		resolved[i] = net.JoinHostPort(ip, port)
	}
	return resolved, nil
}

// Prefetch starts to resolve the names in a list as for Dial, so that they are known should the name servers fail later.
func (n *Network) Prefetch(addresses string) {
	for address := range strings.SplitSeq(addresses, ",") {
		if host, _, err := net.SplitHostPort(address); err == nil && isName(host) {
			n.refresh(host)
		}
	}
}

// Remember sets the last answer for a host name, unless there is one. It is used only if a new lookup is slow or fails.
func (n *Network) Remember(host string, ips []string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.names[host] == nil {
		n.names[host] = &name{ips: ips}
	}
}

func isName(host string) bool {
	_, err := netip.ParseAddr(host)
	return host != "" && err != nil
}

func (n *Network) resolveName(ctx context.Context, host string) ([]string, error) {
	previous, running := n.refresh(host)
	if running == nil {
		return previous, nil
	}
	var impatient <-chan time.Time
	if previous != nil {
		impatient = time.After(time.Until(running.startedAt.Add(lookupPatience)))
	}
	select {
	case <-running.done:
		return running.ips, running.err
	case <-impatient:
		return previous, nil
	case <-ctx.Done():
		return nil, fmt.Errorf("the name servers have not resolved %s yet: %w", host, ctx.Err())
	}
}

// refresh returns the last answer for host, if any. Unless that is fresh, it also returns a running lookup.
func (n *Network) refresh(host string) (previous []string, running *lookup) {
	n.mu.Lock()
	defer n.mu.Unlock()
	known := n.names[host]
	if known == nil {
		known = new(name)
		n.names[host] = known
	}
	if known.lookup == nil && (known.ips == nil || time.Since(known.answeredAt) >= freshFor) {
		known.lookup = &lookup{startedAt: time.Now(), done: make(chan struct{})}
		go n.lookUp(host, known) // ends when the stack answers or gives up
	}
	return known.ips, known.lookup
}

// lookUp runs the lookup of known.
func (n *Network) lookUp(host string, known *name) {
	ips, err := n.stack.LookupHost(host)
	if err == nil && len(ips) == 0 {
		err = &net.DNSError{Name: host, Err: "no addresses", IsNotFound: true}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	switch {
	case err == nil:
		known.ips = ips
		known.answeredAt = time.Now()
	case known.ips == nil:
		known.lookup.err = err
		delete(n.names, host)
	}
	known.lookup.ips = known.ips
	close(known.lookup.done)
	known.lookup = nil
}
