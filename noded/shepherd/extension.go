package shepherd

import (
	"fmt"
	"time"
)

// Extension lets leases outlast a silence of noded that the leader has agreed to. Its times are as returned by
// SinceBoot. The zero value extends nothing.
type Extension struct {
	Until int64 `wire:"1"`
	// Lapsed excludes the leases of up to this duration, which had expired before they could be extended. The leader
	// may have given up their attempts.
	Lapsed time.Duration `wire:"2"`
	// EndedAt is when noded returned, or 0 if it has not. From then on, each lease lasts at most its own duration.
	EndedAt int64 `wire:"3"`
}

// IsOpen reports whether the extension must be ended before the node registers.
func (e Extension) IsOpen() bool { return e.Until != 0 && e.EndedAt == 0 }

// Expiry returns when a lease expires that was last renewed at renewedAt, which is 0 if it never was.
func (e Extension) Expiry(lease time.Duration, renewedAt int64) int64 {
	regular := renewedAt + int64(lease)
	switch {
	case renewedAt == 0:
		return 0
	case lease <= e.Lapsed:
		return regular
	case e.EndedAt != 0:
		return max(regular, min(e.Until, e.EndedAt+int64(lease)))
	}
	return max(regular, e.Until)
}

// extended returns an extension of the leases that are valid at now.
func (e Extension) extended(until, renewedAt, now int64) Extension {
	next := Extension{Until: until, Lapsed: time.Duration(now - renewedAt)}
	if now < e.Until {
		lapsed := e.Lapsed
		if e.EndedAt != 0 {
			lapsed = max(lapsed, time.Duration(now-e.EndedAt))
		}
		next.Lapsed = min(next.Lapsed, lapsed)
	}
	return next
}

// changeExtension executes Request.ExtendUntil or Request.EndExtension. It ignores a replaced connection, because
// noded relies on the extension in its Welcome.
func (s *Server) changeExtension(from *peer, req *Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.conn != from {
		return
	}
	l := s.leases
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case req.ExtendUntil != 0:
		l.extension = l.extension.extended(req.ExtendUntil, l.renewedAt, SinceBoot())
	case l.extension.IsOpen():
		l.extension.EndedAt = SinceBoot()
	}
	l.triggerCheck()
	s.sendLocked(&Event{Extension: new(l.extension)})
}

func (l *leaseEnforcer) currentExtension() Extension {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.extension
}

// EndExtension ends the extension of the leases. An Extension event follows.
func (c *Client) EndExtension() { c.peer.send(&Request{EndExtension: true}) }

// extendTimeout is how long the shepherd may take to confirm an extension.
const extendTimeout = 2 * time.Second

// ExtendLeases has the shepherd that serves dataDir extend all unexpired leases until the given time (SinceBoot). It
// replaces any other connection to the shepherd.
func ExtendLeases(dataDir string, until int64) error {
	c, _, err := Connect(dataDir)
	if err != nil {
		return err
	}
	defer c.Close()
	defer time.AfterFunc(extendTimeout, c.Close).Stop()
	c.peer.send(&Request{ExtendUntil: until})
	for {
		e, err := c.Next() // the next Welcome repeats the other events
		if err != nil {
			return fmt.Errorf("wait for the shepherd to extend the leases: %w", err)
		}
		if e.Extension != nil {
			return nil
		}
	}
}
