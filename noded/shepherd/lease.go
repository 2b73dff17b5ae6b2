package shepherd

import (
	"fmt"
	"time"

	"golang.org/x/sys/unix"
)

// Lease limits how long a process may keep running after the last renewal. The shepherd enforces
// it, so it holds even if noded is stopped or dead.
type Lease struct {
	Duration    time.Duration `wire:"1"`         // 0 means no lease
	FreezerFile string        `wire:"2"`         // cgroup freezer file of the job; "" stops its sessions with SIGSTOP
	IsWitnessed bool          `wire:"3,since=2"` // the witnesses can renew it too; see Vouching
}

// Vouching lets the leases that are witnessed outlast an outage of the controllers. Its times are as returned by SinceBoot.
type Vouching struct {
	// Witnesses is an encoded pb.Witnesses. The shepherd only keeps it, so that it lasts exactly as long as the jobs.
	Witnesses []byte `wire:"1,since=2"`
	// From is when noded began the latest poll in which the witnesses had lost the leader too, or 0 if there has been none
	// since the last renewal.
	From int64 `wire:"2,since=2"`
	// Lapsed excludes the leases of up to this duration, which had expired before a poll ended. The leader may have given up
	// their attempts, so only it can let them continue.
	Lapsed time.Duration `wire:"3,since=2"`
}

// Continued returns v after a successful poll that began at from.
func (v Vouching) Continued(from, renewedAt, now int64) Vouching {
	if last := max(v.From, renewedAt); last < from && from <= now {
		v.From = from
		v.Lapsed = max(v.Lapsed, time.Duration(now-last))
	}
	return v
}

// Renewed returns v after a renewal by the leader.
func (v Vouching) Renewed() Vouching { return Vouching{Witnesses: v.Witnesses} }

// Expiry returns when the lease expires if it was last renewed at renewedAt, which is 0 if it never was.
func (l Lease) Expiry(renewedAt int64, e Extension, v Vouching) int64 {
	expiry := e.Expiry(l.Duration, renewedAt)
	if l.IsWitnessed && renewedAt != 0 && v.From != 0 && l.Duration > v.Lapsed {
		return max(expiry, v.From+int64(l.Duration))
	}
	return expiry
}

// SetWitnesses replaces Vouching.Witnesses. A Vouching event follows.
func (c *Client) SetWitnesses(encoded []byte) { c.conn.Send(&Request{Witnesses: encoded}) }

// Vouch reports a successful poll of the witnesses that began at from. A Vouching event follows.
func (c *Client) Vouch(from int64) { c.conn.Send(&Request{VouchedFrom: from}) }

// AttemptLease is a lease for all processes of an attempt that was launched without a lease.
type AttemptLease struct {
	Key   Key   `wire:"1"`
	Lease Lease `wire:"2"`
}

// Renewal restarts all leases.
type Renewal struct {
	From       int64 `wire:"1"` // start of the new lease period, as returned by SinceBoot
	KeepFrozen []Key `wire:"2"` // attempts (by AttemptKey) that are frozen for another reason
}

// SinceBoot returns the nanoseconds since the machine booted. Unlike Go's monotonic clock, it
// includes time spent in system suspend.
func SinceBoot() int64 {
	var t unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &t); err != nil {
		return 1<<63 - 1 // makes every lease count as expired
	}
	return t.Nano()
}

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

// Extended returns an extension of the leases that are valid at now.
func (e Extension) Extended(until, renewedAt, now int64) Extension {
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

// EndExtension ends the extension of the leases. An Extension event follows.
func (c *Client) EndExtension() { c.conn.Send(&Request{EndExtension: true}) }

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
	c.conn.Send(&Request{ExtendUntil: until})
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
