// Package lease is the hook that lets an attempt run only while the leader keeps answering the node's
// heartbeats. The shepherd freezes an attempt whose lease has expired; this package renews the leases.
//
// An attempt with a pb.Launch.FreezeAfterS has a long lease that the witnesses can renew too, so that an outage of the
// controllers does not freeze it.
package lease

import (
	"context"
	"log/slog"
	"time"

	"muster/api/pb"
	"muster/conf/settings"
	"muster/internal/version"
	"muster/noded/hook"
	"muster/noded/shepherd"
)

// Shepherd is the connection to the shepherd; see shepherd.Client.
type Shepherd interface {
	Renew(*shepherd.Renewal)
	AddLease(*shepherd.AttemptLease)
	Release(...shepherd.Key)
	SetWitnesses(encoded []byte)
	Vouch(from int64)
	NewestVersion() version.Cluster
}

// Provider provides leases. All leases of a node are renewed together. Its methods run on the event loop.
type Provider struct {
	Shepherd      Shepherd
	SendHeartbeat func()       // requests a renewal without waiting for the next heartbeat
	SinceBoot     func() int64 // shepherd.SinceBoot
	Node          string       // this node's name
	Timers        func() *settings.Timers
	Log           *slog.Logger

	witnessState
	renewed   int64 // send time of the last answered heartbeat, in ns since boot
	extension shepherd.Extension
	holders   hook.Table[*holder]
}

// Bind implements hook.Provider. Any attempt can be put under a lease while it runs.
func (p *Provider) Bind(a *hook.Attempt) hook.Hook {
	if a.Launch.FreezeAfterS != 0 && !p.canUseWitnesses() {
		a.Launch.FreezeAfterS = 0 // the leader knows that from the node's version
	}
	return &holder{provider: p, attempt: a}
}

// ShepherdConnected takes over the state of a newly connected shepherd.
func (p *Provider) ShepherdConnected(w *shepherd.Welcome) {
	p.renewed = w.LastRenewal
	p.extension = w.Extension
	p.restoreWitnesses(w)
}

// SetExtension records the extension that the shepherd has reported.
func (p *Provider) SetExtension(e shepherd.Extension) { p.extension = e }

// IsExtended reports whether attempts may run for longer than their lease from now without a renewal.
func (p *Provider) IsExtended() bool { return p.extension.IsOpen() }

// Timestamp returns the send time to put in a heartbeat, in nanoseconds since boot, or 0 if the node needs no renewal now.
func (p *Provider) Timestamp() int64 {
	if p.IsUrgent() || p.isRenewalDue() {
		return p.SinceBoot()
	}
	return 0
}

// IsUrgent reports whether any attempt has a lease that only the leader can renew, which every heartbeat must then ask for.
func (p *Provider) IsUrgent() bool {
	for _, h := range p.holders {
		if h.isUrgent() {
			return true
		}
	}
	return false
}

// Shortest returns the shortest of limit and the current leases. An attempt keeps its lease when the configuration changes.
func (p *Provider) Shortest(limit time.Duration) time.Duration {
	for _, h := range p.holders {
		if h.attempt.Launch.LeaseS != 0 {
			limit = min(limit, time.Duration(h.attempt.Launch.LeaseS)*time.Second)
		}
	}
	return limit
}

// Renew extends the leases from sentNS, the Timestamp of a heartbeat that the current leader has answered.
func (p *Provider) Renew(sentNS int64) {
	if sentNS <= p.renewed || sentNS > p.SinceBoot() {
		return
	}
	wasFrozen := map[*holder]bool{}
	for _, h := range p.holders {
		if h.reportFreeze() {
			wasFrozen[h] = true
		}
	}
	p.renewed = sentNS
	p.vouching = p.vouching.Renewed()
	renewal := &shepherd.Renewal{From: sentNS}
	for k, h := range p.holders {
		if !h.hasLease() {
			continue
		}
		// A suspension takes effect when the launch has ended, which it never would in a frozen cgroup.
		if s := h.runner.Status(); s.Deadlines.Suspended && !s.Phase.IsLaunching() || s.Deadlines.Ending.GetImmediate() {
			renewal.KeepFrozen = append(renewal.KeepFrozen, k)
		}
	}
	p.Shepherd.Renew(renewal)
	for _, h := range p.holders {
		if h.hasLease() {
			h.runner.Unfence(wasFrozen[h])
		}
		if h.isInstallable() {
			h.install()
		}
	}
}

// Reconcile implements hook.Reconciler. It only requests a renewal, and installs a lease when that arrives,
// because the shepherd would otherwise freeze the attempt at once.
func (p *Provider) Reconcile(d *pb.DesiredState) {
	if d.Full && p.Timestamp() != 0 { // a new session: the leases may not last until the next regular heartbeat
		p.SendHeartbeat()
	}
	for _, l := range d.Attempts {
		if h := p.holders[hook.KeyOf(l.Attempt)]; h != nil && l.LeaseS != 0 {
			h.pending = l.LeaseS
			p.SendHeartbeat()
		}
	}
}

// Confirm reports to the leader that the shepherd enforces the lease that was added to an attempt.
func (p *Provider) Confirm(k shepherd.Key) {
	if h := p.holders[k]; h != nil && h.isInstallable() {
		h.pending = 0
		h.runner.Report(&pb.Report{LeaseHeld: true})
	}
}

// holder is the hook for one attempt. Its lease is hook.LeaseOf its launch, which install can change.
type holder struct {
	provider *Provider
	attempt  *hook.Attempt
	runner   hook.Runner
	attached int64 // in ns since boot
	// pending is the lease, in seconds, that the leader has added to the attempt, until the shepherd
	// enforces it.
	pending uint32
}

// stateName is the name under which addedLease is saved.
const stateName = "lease"

// addedLease is a lease that the launch did not have.
type addedLease struct {
	Seconds uint32 `wire:"1"`
}

var _ interface {
	hook.Observer
	hook.Fence
	hook.Reporter
} = (*holder)(nil)

func (h *holder) hasLease() bool { return hook.LeaseOf(h.attempt.Launch).Duration != 0 }

func (h *holder) isUrgent() bool { return h.attempt.Launch.LeaseS != 0 || h.pending != 0 }

func (h *holder) isInstallable() bool { return h.pending != 0 && h.runner.Status().Phase.IsActive() }

// Setup implements hook.Hook.
func (h *holder) Setup(context.Context) error { return nil }

// Teardown implements hook.Hook.
func (h *holder) Teardown(context.Context) error { return nil }

// Attach implements hook.Observer.
func (h *holder) Attach(r hook.Runner) error {
	h.runner = r
	h.attached = h.provider.SinceBoot()
	h.provider.holders.Add(h.attempt, h)
	var added addedLease
	err := r.LoadState(stateName, &added)
	if added.Seconds != 0 {
		h.attempt.Launch.LeaseS = added.Seconds
	}
	return err
}

// Observe implements hook.Observer.
func (h *holder) Observe(e hook.Event) {
	switch e {
	case hook.Launched:
		if h.isUrgent() || h.IsFenced() { // the last renewal, for an earlier attempt, may be about to expire
			h.provider.SendHeartbeat()
		}
	case hook.Removed:
		delete(h.provider.holders, h.attempt.Key())
		if h.hasLease() {
			h.provider.Shepherd.Release(h.attempt.Key())
		}
	}
}

// IsFenced implements hook.Fence.
func (h *holder) IsFenced() bool {
	return h.hasLease() && h.provider.SinceBoot() >= h.expiry()
}

// expiry returns when the attempt's lease expires, in nanoseconds since boot.
func (h *holder) expiry() int64 {
	p := h.provider
	return hook.LeaseOf(h.attempt.Launch).Expiry(p.renewed, p.extension, p.vouching)
}

// install saves the pending lease, so that a restarted noded keeps renewing it, and then passes it to the
// shepherd. Each renewal repeats this until it has succeeded.
func (h *holder) install() {
	seconds := h.pending
	h.runner.SaveState(stateName, &addedLease{Seconds: seconds}, func() {
		freezer, ok := h.runner.FreezerFile()
		if !ok || !h.runner.Status().Phase.IsActive() {
			return
		}
		h.attempt.Launch.LeaseS = seconds
		lease := shepherd.Lease{Duration: time.Duration(seconds) * time.Second, FreezerFile: freezer}
		h.provider.Shepherd.AddLease(&shepherd.AttemptLease{Key: h.attempt.Key(), Lease: lease})
	})
}

// frozenSince returns when the lease froze the attempt, on the attempt clock, or 0 if it is not frozen.
func (h *holder) frozenSince() int64 {
	p := h.provider
	if p.renewed == 0 || !h.IsFenced() {
		return 0
	}
	s := h.runner.Status()
	expiry := h.expiry()
	awaitsFirstRenewal := expiry < h.attached && !s.Adopted
	if awaitsFirstRenewal || s.Deadlines.Suspended {
		return 0
	}
	return s.NowMS - time.Duration(p.SinceBoot()-expiry).Milliseconds()
}

// reportFreeze tells the leader for how long the attempt has been frozen, and reports whether it is.
func (h *holder) reportFreeze() bool {
	since := h.frozenSince()
	if since == 0 || !h.runner.Status().Phase.IsActive() {
		return false
	}
	h.runner.Report(&pb.Report{FrozenSinceMs: since, AtMs: h.runner.Status().NowMS})
	return true
}

// DescribeEnd implements hook.Reporter. The grace time of an attempt can end while it is frozen.
func (h *holder) DescribeEnd(r *pb.Report) {
	if r.Ended && r.TimedOut {
		r.FrozenSinceMs = h.frozenSince()
	}
}
