package rpc

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync"
	"time"
)

// fallbackDelay is how long to wait for one address before also trying the next (RFC 8305).
const fallbackDelay = 250 * time.Millisecond

// connect opens a TCP connection to a daemon. addrs lists its host:port pairs, comma-separated, in
// order of preference. If all of them fail, the error joins their errors.
func connect(ctx context.Context, addrs string) (net.Conn, error) {
	first, rest, hasFallback := strings.Cut(addrs, ",")
	var dialer net.Dialer
	if !hasFallback {
		return dialer.DialContext(ctx, "tcp", first)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	delay, skipDelay := context.WithTimeout(ctx, fallbackDelay)
	var fallback net.Conn
	var fallbackErr error
	var wg sync.WaitGroup
	wg.Go(func() {
		<-delay.Done()
		if fallback, fallbackErr = connect(ctx, rest); fallbackErr == nil {
			cancel()
		}
	})
	conn, err := dialer.DialContext(ctx, "tcp", first)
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
