package rpc

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync"
	"time"
)

// headStart is how long an address may be silent before the next one is tried beside it (RFC 8305).
const headStart = 250 * time.Millisecond

// connect opens a TCP connection to a daemon. addrs are its host:port pairs, separated by commas,
// the best first. The error has that of each.
func connect(ctx context.Context, addrs string) (net.Conn, error) {
	first, rest, several := strings.Cut(addrs, ",")
	var dialer net.Dialer
	if !several {
		return dialer.DialContext(ctx, "tcp", first)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	alone, giveUp := context.WithTimeout(ctx, headStart)
	var other net.Conn
	var otherErr error
	var others sync.WaitGroup
	others.Go(func() {
		<-alone.Done()
		if other, otherErr = connect(ctx, rest); otherErr == nil {
			cancel()
		}
	})
	conn, err := dialer.DialContext(ctx, "tcp", first)
	if err == nil {
		cancel()
	}
	giveUp()
	others.Wait()
	switch {
	case err != nil && otherErr != nil:
		return nil, errors.Join(err, otherErr)
	case err != nil:
		return other, nil
	case otherErr == nil:
		other.Close()
	}
	return conn, nil
}
