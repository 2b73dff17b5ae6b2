package api

import (
	"context"
	"time"

	"muster/internal/retry"
)

// KeepHolding keeps the allocations of an idle client tied to an agent, by reconnecting whenever the agent restarts. The
// client must make no call until stop has returned.
func (c *Client) KeepHolding() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		backoff := retry.Backoff{Min: 10 * time.Millisecond, Max: 500 * time.Millisecond}
		for c.awaitHangup(ctx) {
			c.Close()
			if !backoff.Wait(ctx) {
				return
			}
			c.holdOnNewConnection()
		}
	}()
	return func() {
		cancel()
		<-done
	}
}

// awaitHangup waits until the client has no usable connection. It returns false if ctx is canceled first.
func (c *Client) awaitHangup(ctx context.Context) bool {
	if c.conn == nil {
		return true
	}
	conn := c.conn.conn
	conn.SetReadDeadline(time.Time{})
	interrupted := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		conn.SetReadDeadline(time.Unix(1, 0))
		close(interrupted)
	})
	conn.Read(make([]byte, 1)) // an agent writes to an idle connection only to refuse it
	if stop() {
		return true
	}
	<-interrupted
	return false
}

// holdOnNewConnection connects and names the client's allocations. If that fails, the client stays disconnected.
func (c *Client) holdOnNewConnection() {
	call := new(Call)
	c.prepare(call)
	frame, err := AppendMessage(nil, FrameHold, call)
	if err != nil || c.dial(time.Now()) != nil {
		return
	}
	if _, err := c.conn.Write(frame); err != nil {
		c.Close()
	}
}
