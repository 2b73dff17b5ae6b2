package state

import (
	"cmp"
	"slices"

	"muster/accounting"
	"muster/event"
	"muster/gres"
	"muster/job"
	"muster/partition"
	"muster/partition/placement"
)

// trackNodeInterval maintains updated.Since, the time at which the node entered its current
// accounting state. If that state or its size has changed, it records the interval that just ended as an
// accounting event.
func (t *tables) trackNodeInterval(old, updated *partition.Node) {
	// An overlap depends on which devices are blocked, and not only on how many.
	isSwapped := func(d gres.Device) bool {
		return old.Health.BlocksDevice(d.Name, d.Index) != updated.Health.BlocksDevice(d.Name, d.Index)
	}
	swapsDevices := t.work.Version() >= 2 && old.Health != updated.Health && IsInService(old) && slices.ContainsFunc(old.GRES.Devices, isSwapped)
	if !swapsDevices && sameInterval(old.WithHealth(), updated.WithHealth()) {
		updated.Since = old.Since
		return
	}
	updated.Since = t.work.now
	t.recordNodeEvent(old)
}

// recordNodeEvent records the interval from n.Since until now as an accounting event.
func (t *tables) recordNodeEvent(n *partition.Node) {
	if e := NodeEvent(n, t.work.now); e != nil {
		t.recordEvent(e)
		t.recordOverlaps(n, "")
	}
}

// recordNodeRemoval ends the intervals and the alert of a node that leaves the cluster.
func (t *tables) recordNodeRemoval(n *partition.Node) {
	t.recordNodeEvent(n)
	t.recordUnresponsive(n)
	t.emitNodeEvent(event.NodeRemoved, n)
	t.queueNodeAlerts(n, nil)
}

// trackUnresponsive maintains updated.UnresponsiveSince, and records the interval when the node
// responds again.
func (t *tables) trackUnresponsive(old, updated *partition.Node) {
	updated.UnresponsiveSince = old.UnresponsiveSince
	updated.LastSilence = old.LastSilence
	switch {
	case updated.Flags&partition.NodeNotResponding == 0, updated.IsAbsent(), updated.IsStopped():
		if old.UnresponsiveSince != 0 {
			updated.LastSilence = partition.Silence{From: old.UnresponsiveSince, To: t.work.now}
		}
		updated.UnresponsiveSince = 0
		t.recordUnresponsive(old)
	case old.UnresponsiveSince == 0 && t.isExpectedToRespond(old):
		updated.UnresponsiveSince = t.work.now
	}
}

// isExpectedToRespond reports whether it is a fault if n stops responding. That is not so if it is
// being rebooted, or is out of service and idle, as before it is powered off for maintenance.
func (t *tables) isExpectedToRespond(n *partition.Node) bool {
	isInUse := nodeEventKind(n) == accounting.NodeInService || t.work.NodeUse(n.ID) != nil
	return isInUse && n.Flags&partition.NodeRebootIssued == 0
}

func (t *tables) recordUnresponsive(n *partition.Node) {
	if e := UnresponsiveEvent(n, t.work.now); e != nil {
		t.recordEvent(e)
	}
}

// UnresponsiveEvent returns the accounting event for a node that has stopped responding, as if it
// responded again at time to. It returns nil for any other node.
func UnresponsiveEvent(n *partition.Node, to job.Time) *accounting.Event {
	if n.UnresponsiveSince == 0 {
		return nil
	}
	return &accounting.Event{Kind: accounting.NodeUnresponsive, Name: n.Name, From: n.UnresponsiveSince, To: to}
}

// NodeEvent returns the accounting event for a node's current state, as if that state
// ended at time to. It returns nil if the node is not yet part of the cluster or the interval is
// empty.
func NodeEvent(n *partition.Node, to job.Time) *accounting.Event {
	n = n.WithHealth()
	kind := nodeEventKind(n)
	if kind == 0 || n.Since >= to {
		return nil
	}
	e := &accounting.Event{Kind: kind, Name: n.Name, From: n.Since, To: to, TRES: NodeTRES(n)}
	e.IdleSpare = kind == accounting.NodeInService && n.SpareState == partition.SpareIdle
	if kind != accounting.NodeInService {
		e.Reason = n.Reason
		e.User = n.ReasonBy
	} else {
		e.Blocked = blockedTRES(n)
	}
	return e
}

// nodeEventKind returns the event kind for a node's accounting state, or 0 if the node has never
// registered or is FUTURE.
func nodeEventKind(n *partition.Node) accounting.EventKind {
	switch {
	case n.State == partition.NodeUnknown || n.State == partition.NodeFuture:
		return 0
	case n.Flags&partition.NodePoweredDown != 0:
		return accounting.NodePoweredDown
	case n.State == partition.NodeDown || n.Flags&partition.NodeInvalidReg != 0:
		return accounting.NodeDown
	case n.IsDrained():
		return accounting.NodeDrained
	}
	return accounting.NodeInService
}

// IsInService reports whether the accounting counts a node as in service, apart from its blocked devices.
func IsInService(n *partition.Node) bool {
	return nodeEventKind(n.WithHealth()) == accounting.NodeInService
}

// sameInterval reports whether two versions of a node belong to the same accounting interval.
func sameInterval(a, b *partition.Node) bool {
	kind := nodeEventKind(a)
	sameReason := a.Reason == b.Reason && a.ReasonBy == b.ReasonBy
	if kind != nodeEventKind(b) || !sameSize(a, b) {
		return false
	}
	if kind == accounting.NodeInService {
		sameUse := (a.SpareState == partition.SpareIdle) == (b.SpareState == partition.SpareIdle)
		return sameUse && slices.Equal(blockedTRES(a), blockedTRES(b))
	}
	return sameReason
}

// sameDevices reports whether two inventories have the same GRES counts and devices.
func sameDevices(a, b *gres.Inventory) bool {
	return slices.Equal(a.Counts, b.Counts) && slices.Equal(a.NoConsume, b.NoConsume) && slices.EqualFunc(a.Devices, b.Devices, func(x, y gres.Device) bool {
		return x.Name == y.Name && x.Type == y.Type && x.Index == y.Index
	})
}

// NodeTRES returns the size of a node in trackable resources (TRES).
func NodeTRES(n *partition.Node) accounting.TRESList {
	tres := accounting.TRESList{{Name: "cpu", Count: uint64(n.Declared.CPUs)}, {Name: "mem", Count: n.Declared.MemoryMB}, {Name: "node", Count: 1}}
	for _, k := range n.GRES.Kinds() {
		tres = tres.PlusGRES(k.Name, k.Type, k.Total)
	}
	return tres
}

// blockedTRES returns the part of NodeTRES that health conditions keep from the scheduler: devices and their shards.
func blockedTRES(n *partition.Node) accounting.TRESList {
	isBlocked := func(d gres.Device) bool { return n.Health.BlocksDevice(d.Name, d.Index) }
	if n.Health == nil || !slices.ContainsFunc(n.GRES.Devices, isBlocked) {
		return nil
	}
	var tres accounting.TRESList
	usable := placement.NewUsableHost(n).Kinds
	for i, k := range n.GRES.Kinds() {
		if k.Total > usable[i].Total {
			tres = tres.PlusGRES(k.Name, k.Type, k.Total-usable[i].Total)
		}
	}
	return tres
}

// recordReservationEvent records the interval during which a reservation was in effect in its
// current form, up to now.
func (t *tables) recordReservationEvent(v *partition.Reservation) {
	e := t.work.ReservationEvent(v, t.work.now)
	if e == nil {
		return
	}
	t.recordEvent(e)
	if e.Maint {
		for _, id := range v.Nodes {
			t.recordOverlaps(t.work.Node(id), v.Name)
		}
	}
}

// reservedInterval returns the time until now in which a reservation has been in effect in its current form. It may be empty.
func reservedInterval(v *partition.Reservation, now job.Time) (from, to job.Time) {
	if v.FloatOffset != 0 { // a floating reservation never starts
		return 0, 0
	}
	return max(v.Start, v.Since), min(now, cmp.Or(v.End, now))
}

// continuesInterval reports whether an updated reservation holds the same resources as before and
// has not ended, so that its accounting interval continues.
func continuesInterval(old, changed *partition.Reservation, now job.Time) bool {
	isOngoing := func(v *partition.Reservation) bool { return v.FloatOffset == 0 && (v.End == 0 || v.End > now) }
	sameTerms := old.Start == changed.Start && old.IsMaintenance() == changed.IsMaintenance()
	sameResources := slices.Equal(old.Nodes, changed.Nodes) &&
		slices.Equal(old.Cores, changed.Cores) &&
		slices.Equal(old.Licenses, changed.Licenses)
	return isOngoing(old) && isOngoing(changed) && sameTerms && sameResources
}

// ReservationEvent returns the accounting event for a reservation, as if it were changed or
// deleted at time to. It returns nil if the reservation has not started by then.
func (s *Snapshot) ReservationEvent(v *partition.Reservation, to job.Time) *accounting.Event {
	from, to := reservedInterval(v, to)
	if from >= to {
		return nil
	}
	e := &accounting.Event{Kind: accounting.Reserved, Name: v.Name, From: from, To: to, User: v.CreatedBy, Maint: v.IsMaintenance()}
	for i, id := range v.Nodes {
		n := s.Node(id)
		if n == nil {
			continue
		}
		e.Nodes = append(e.Nodes, n.Name)
		if i < len(v.Cores) {
			have, _ := e.TRES.Get("cpu")
			e.TRES = e.TRES.With("cpu", have+uint64(v.Cores[i])*uint64(n.Declared.CPUsPerCore()))
			continue
		}
		for _, a := range NodeTRES(n) {
			have, _ := e.TRES.Get(a.Name)
			e.TRES = e.TRES.With(a.Name, have+a.Count)
		}
	}
	for _, l := range v.Licenses {
		e.TRES = e.TRES.With("license/"+l.Name, uint64(l.Count))
	}
	return e
}

// recordEvent appends an accounting event to the outbox.
func (t *tables) recordEvent(e *accounting.Event) {
	t.appendOutbox(&outboxRow{event: e})
}
