// Package simnet is a TCP network in memory, for tests that run daemons in the virtual time of testing/synctest.
//
// It imitates what programs see of a faulty network. Data on a blocked route is retransmitted with growing pauses, so it
// arrives late rather than when the route returns. A host that loses power closes no connection, and resets them once it is back.
// Writes never block.
package simnet

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"syscall"
	"time"
)

// Conditions are the faults of a network at one time. The zero value has none.
type Conditions struct {
	Blocked map[Route]bool  // routes that lose every packet
	Narrow  map[string]bool // hosts whose link loses packets above MTU bytes
	Delay   time.Duration   // of every packet
	// LookupTime is how long the lookup of a name takes, and LookupFails makes it fail then.
	LookupTime  time.Duration
	LookupFails bool
}

// Route is one direction between two hosts.
type Route struct{ From, To string }

// MTU is the size of the largest packet that passes a narrow link.
const MTU = 1500

// Passes reports whether a packet of the given size gets from one host to another.
func (c *Conditions) Passes(from, to string, size int) bool {
	return from == to || !c.Blocked[Route{from, to}] && (size <= MTU || !c.Narrow[from] && !c.Narrow[to])
}

// Network connects hosts. It is safe for concurrent use.
type Network struct {
	mu         sync.Mutex // guards everything in this package
	conditions Conditions
	ips        map[string]string // by host name
	hosts      map[string]*Host  // the latest boot, by IP address
}

// New returns a network without hosts.
func New() *Network { return &Network{ips: map[string]string{}, hosts: map[string]*Host{}} }

// Set replaces the network's faults. The caller must not change the maps afterwards.
func (n *Network) Set(c Conditions) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.conditions = c
}

// ForgetConnections silently drops all further data of the connections that exist, as a firewall does that has lost its state.
func (n *Network) ForgetConnections() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, h := range n.hosts {
		for c := range h.conns {
			c.isForgotten = c.host != c.peer.host
		}
	}
}

// Host is one boot of a host. It implements network.Stack.
type Host struct {
	network   *Network
	name, ip  string
	isOff     bool
	isStopped bool
	listeners map[string]*listener // by port
	conns     map[*conn]bool
}

// Declare gives hosts their addresses, before any of them boots.
func (n *Network) Declare(names ...string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, name := range names {
		n.ips[name] = fmt.Sprint("192.0.2.", len(n.ips)+1)
	}
}

// Boot starts a declared host, or starts it again after PowerOff or Kill.
func (n *Network) Boot(name string) *Host {
	n.mu.Lock()
	defer n.mu.Unlock()
	h := &Host{network: n, name: name, ip: n.ips[name], listeners: map[string]*listener{}, conns: map[*conn]bool{}}
	n.hosts[h.ip] = h
	return h
}

// PowerOff makes the host silent. Its own calls fail from then on, so that its goroutines can end.
func (h *Host) PowerOff() { h.stop(true) }

// Kill is like PowerOff, but only the host's process dies: its connections are closed, and new ones refused.
func (h *Host) Kill() { h.stop(false) }

func (h *Host) stop(isOff bool) {
	h.network.mu.Lock()
	defer h.network.mu.Unlock()
	h.isOff = isOff
	h.isStopped = true
	for _, l := range h.listeners {
		l.closeLocked()
	}
	for c := range h.conns {
		c.closeLocked()
	}
}

// LookupHost implements network.Stack.
func (h *Host) LookupHost(name string) ([]string, error) {
	h.network.mu.Lock()
	c, ip := h.network.conditions, h.network.ips[name]
	h.network.mu.Unlock()
	time.Sleep(c.LookupTime)
	if c.LookupFails || ip == "" {
		return nil, &net.DNSError{Name: name, Err: "no answer", IsTimeout: c.LookupFails, IsNotFound: !c.LookupFails}
	}
	return []string{ip}, nil
}

// Listen implements network.Stack. It ignores the host in the address.
func (h *Host) Listen(address string) (net.Listener, error) {
	_, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	h.network.mu.Lock()
	defer h.network.mu.Unlock()
	l := &listener{host: h, port: port, backlog: make(chan net.Conn, 1024), closed: make(chan struct{})}
	h.listeners[port] = l
	if h.isStopped {
		l.closeLocked()
	}
	return l, nil
}

// Dial implements network.Stack. An address without a host is on the host itself.
func (h *Host) Dial(ctx context.Context, address string) (net.Conn, error) {
	if strings.HasPrefix(address, ":") {
		address = h.ip + address
	}
	ip, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	for pause := time.Second; ; pause *= 2 {
		if c, err := h.connect(ip, port); c != nil || err != nil {
			return c, err
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return nil, fmt.Errorf("dial %s: %w", address, ctx.Err())
		}
	}
}

// connect makes one try. It returns neither a connection nor an error if there is no answer.
func (h *Host) connect(ip, port string) (net.Conn, error) {
	n := h.network
	n.mu.Lock()
	defer n.mu.Unlock()
	to := n.hosts[ip]
	switch {
	case h.isStopped:
		return nil, syscall.ECONNREFUSED
	case to == nil || to.isOff || !n.conditions.Passes(h.name, to.name, 0) || !n.conditions.Passes(to.name, h.name, 0):
		return nil, nil
	case to.listeners[port] == nil:
		return nil, syscall.ECONNREFUSED
	}
	client, server := newConn(h), newConn(to)
	client.peer = server
	server.peer = client
	select {
	case to.listeners[port].backlog <- server:
		return client, nil
	default:
		return nil, nil
	}
}

func (h *Host) address() net.Addr { return &net.TCPAddr{IP: net.ParseIP(h.ip)} }

type listener struct {
	host    *Host
	port    string
	backlog chan net.Conn
	closed  chan struct{}
}

func (l *listener) Addr() net.Addr { return l.host.address() }

func (l *listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.backlog:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *listener) Close() error {
	l.host.network.mu.Lock()
	defer l.host.network.mu.Unlock()
	l.closeLocked()
	return nil
}

func (l *listener) closeLocked() {
	if l.host.listeners[l.port] == l {
		delete(l.host.listeners, l.port)
		close(l.closed)
	}
}
