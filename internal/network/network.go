// Package network opens the TCP connections of a daemon, and is the one place where it resolves the names of other hosts.
//
// A dead name server must cost only time. Each lookup then takes five seconds or more, which is longer than most callers
// wait for a connection. A lookup therefore outlives the caller that started it, and the last answer for a name is used
// while a new one is slow or fails. A stale address is harmless, because peers are authenticated by their certificates.
package network

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync"
	"time"
)

// Stack is a host's network stack. Tests replace it with a simulated one.
type Stack interface {
	// Listen accepts TCP connections at host:port.
	Listen(address string) (net.Listener, error)
	// Dial opens a TCP connection to ip:port.
	Dial(ctx context.Context, address string) (net.Conn, error)
	// LookupHost returns the IP addresses of a name, in order of preference. It must give up by itself.
	LookupHost(name string) ([]string, error)
}

// system is the operating system's Stack.
type system struct{}

func (system) Listen(address string) (net.Listener, error) { return net.Listen("tcp", address) }

func (system) Dial(ctx context.Context, address string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "tcp", address)
}

func (system) LookupHost(name string) ([]string, error) { return net.LookupHost(name) }

// Network makes connections through a Stack, and remembers the addresses of names. The parts of a process should share one.
// It is safe for concurrent use.
type Network struct {
	stack Stack

	mu    sync.Mutex
	names map[string]*name
}

// New returns a Network on stack.
func New(stack Stack) *Network { return &Network{stack: stack, names: map[string]*name{}} }

// System returns a new Network on the operating system's stack.
func System() *Network { return New(system{}) }

// Listen accepts TCP connections at host:port.
func (n *Network) Listen(address string) (net.Listener, error) { return n.stack.Listen(address) }

// Dial opens a TCP connection to a host. addresses lists its host:port pairs, comma-separated, in order of preference. If
// all of them fail, the error joins their errors.
func (n *Network) Dial(ctx context.Context, addresses string) (net.Conn, error) {
	return dialFirst(ctx, strings.Split(addresses, ","), func(ctx context.Context, address string) (net.Conn, error) {
		resolved, err := n.Resolve(ctx, address)
		if err != nil {
			return nil, err
		}
		return dialFirst(ctx, resolved, n.stack.Dial)
	})
}

// DialTimeout is like Dial for one host:port, and limits the time for connecting. The lookup does not count toward the limit.
func (n *Network) DialTimeout(ctx context.Context, address string, timeout time.Duration) (net.Conn, error) {
	resolved, err := n.Resolve(ctx, address)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return dialFirst(ctx, resolved, n.stack.Dial)
}

// fallbackDelay is how long to wait for one address before also trying the next (RFC 8305).
const fallbackDelay = 250 * time.Millisecond

// dialFirst returns a connection to the first of the addresses that accepts one. There must be at least one address.
func dialFirst(ctx context.Context, addresses []string, dial func(context.Context, string) (net.Conn, error)) (net.Conn, error) {
	if len(addresses) == 1 {
		return dial(ctx, addresses[0])
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	delay, skipDelay := context.WithTimeout(ctx, fallbackDelay)
	var fallback net.Conn
	var fallbackErr error
	var wg sync.WaitGroup
	wg.Go(func() {
		<-delay.Done()
		if fallback, fallbackErr = dialFirst(ctx, addresses[1:], dial); fallbackErr == nil {
			cancel()
		}
	})
	conn, err := dial(ctx, addresses[0])
	if err == nil {
		cancel()
	}
	skipDelay()
	wg.Wait()
	switch {
	case err != nil && fallbackErr != nil:
		return nil, errors.Join(err, fallbackErr)
	case err != nil:
		return fallback, nil
	case fallbackErr == nil:
		fallback.Close()
	}
	return conn, nil
}
