package state

import (
	"math/bits"
	"slices"

	"muster/accounting"
	"muster/job"
	"muster/partition"
)

// A node's resources can count in several records at once: a job's, a reservation's for maintenance, and the node's own
// while it is out of service. Each of these is a claim, and they end independently. The one that ends first records what it has in
// common with the others, so that reports can give every second to one column. A job outranks maintenance, and that a fault.

// claim is the time during which a record counts resources of one node as other than idle.
type claim struct {
	from, to    job.Time
	tres        accounting.TRESList
	isMaint     bool
	reservation string // "" for the node's own claim
}

// maxClaims bounds the claims of a node that are compared, because each subset of them is.
const maxClaims = 4

// claimsOn returns the claims on a node other than those of jobs, the lowest rank first.
func (s *Snapshot) claimsOn(n *partition.Node, now job.Time) (claims []claim) {
	if n == nil || s.Version() < 2 {
		return nil
	}
	n = n.WithHealth()
	switch kind := nodeEventKind(n); kind {
	case 0:
		return nil
	case accounting.NodeInService:
		if blocked := blockedTRES(n); blocked != nil {
			claims = append(claims, claim{from: n.Since, to: now, tres: blocked})
		}
	default:
		claims = append(claims, claim{from: n.Since, to: now, tres: NodeTRES(n), isMaint: kind == accounting.NodePoweredDown})
	}
	for v := range s.Reservations() {
		from, to := reservedInterval(v, now)
		if v.IsMaintenance() && from < to && len(v.Cores) == 0 && len(claims) < maxClaims && slices.Contains(v.Nodes, n.ID) {
			claims = append(claims, claim{from: from, to: to, tres: NodeTRES(n), isMaint: true, reservation: v.Name})
		}
	}
	return claims
}

// overlaps returns the events for each combination of claims on a node, by the principle of inclusion and exclusion. With
// held, that claim of a job is part of each. With ending other than -1, the claim with that index is.
func overlaps(node string, claims []claim, held *claim, ending int) (events []*accounting.Event) {
	for set := uint(1); set < 1<<len(claims); set++ {
		if ending >= 0 && set&(1<<ending) == 0 {
			continue
		}
		var members []claim
		for i := range claims {
			if set&(1<<i) != 0 {
				members = append(members, claims[i])
			}
		}
		if held != nil {
			members = append(members, *held)
		}
		lowest := &claims[bits.TrailingZeros(set)]
		e := &accounting.Event{Kind: accounting.Overlap, Name: node, From: lowest.from, To: lowest.to, TRES: lowest.tres,
			Maint: lowest.isMaint, Reservation: lowest.reservation, OfJob: held != nil, IsReversed: len(members)%2 == 1}
		for _, c := range members[1:] {
			e.From, e.To, e.TRES = max(e.From, c.from), min(e.To, c.to), commonTRES(e.TRES, c.tres)
		}
		if len(members) > 1 && e.From < e.To && len(e.TRES) > 0 {
			events = append(events, e)
		}
	}
	return events
}

func commonTRES(a, b accounting.TRESList) (common accounting.TRESList) {
	for _, x := range a {
		if n, _ := b.Get(x.Name); n > 0 {
			common = common.With(x.Name, min(n, x.Count))
		}
	}
	return common
}

// jobOverlaps returns the overlaps of a job's share of a node until a time. For ending, see overlaps.
func jobOverlaps(n *partition.Node, claims []claim, j *job.Job, share *job.Share, until job.Time, ending int) []*accounting.Event {
	held := claim{from: j.Times.Start, to: until, tres: accounting.TRESList{{Name: "cpu", Count: uint64(share.CPUs)}, {Name: "mem", Count: share.MemoryMB}, {Name: "node", Count: 1}}}
	var blocked accounting.TRESList
	for _, g := range share.GRES {
		held.tres = held.tres.PlusGRES(g.Name, g.Type, g.Count)
		for _, d := range n.GRES.Devices {
			if d.Name == g.Name && g.Index.Has(d.Index) && n.Health.BlocksDevice(d.Name, d.Index) {
				blocked = blocked.PlusGRES(d.Name, d.Type, 1)
			}
		}
	}
	if claims[0].reservation == "" && IsInService(n) {
		claims = slices.Clone(claims)
		claims[0].tres = blocked // the job's other devices are not those that count as down
	}
	return overlaps(n.Name, claims, &held, ending)
}

// heldUntil returns the end of the time that is charged to a job's attempt so far.
func heldUntil(j *job.Job, now job.Time) job.Time {
	if j = j.AsAccounted(); !j.State.IsActive() && j.Times.End != 0 {
		return j.Times.End
	}
	return j.ConfirmedUntil(now)
}

// nodeOverlaps returns the overlaps on a node with and without each of its jobs. For ending, see overlaps.
func (s *Snapshot) nodeOverlaps(n *partition.Node, claims []claim, now job.Time, ending int) []*accounting.Event {
	if len(claims) == 0 {
		return nil
	}
	events := overlaps(n.Name, claims, nil, ending)
	for j := range s.JobsOnNode(n.ID) {
		events = append(events, jobOverlaps(n, claims, j, &j.Alloc.Nodes[j.Alloc.ShareIndex(n.ID)], heldUntil(j, now), ending)...)
	}
	return events
}

// OpenOverlaps returns the overlaps on a node that are not recorded yet, as if all its claims ended now.
func (s *Snapshot) OpenOverlaps(n *partition.Node, now job.Time) []*accounting.Event {
	return s.nodeOverlaps(n, s.claimsOn(n, now), now, -1)
}

// recordOverlaps records the overlaps of a claim that ends: that of the named reservation, or with "" the node's own.
func (t *tables) recordOverlaps(n *partition.Node, reservation string) {
	claims := t.work.claimsOn(n, t.work.now)
	if ending := slices.IndexFunc(claims, func(c claim) bool { return c.reservation == reservation }); ending >= 0 {
		for _, e := range t.work.nodeOverlaps(n, claims, t.work.now, ending) {
			t.recordEvent(e)
		}
	}
}

// recordReleasedOverlaps records the overlaps of the shares that a job gives up.
func (t *tables) recordReleasedOverlaps(old, updated *job.Job) {
	if old == nil || old.Alloc == nil || old.Alloc == updated.Alloc {
		return
	}
	var kept []job.Share
	if updated.Alloc != nil {
		kept = updated.Alloc.Nodes
	}
	for i := range old.Alloc.Nodes {
		share := &old.Alloc.Nodes[i]
		continues := func(s job.Share) bool { return s.Node == share.Node && s.HoldsResources() }
		if !share.HoldsResources() || i < len(kept) && continues(kept[i]) {
			continue
		}
		n := t.work.Node(share.Node)
		claims := t.work.claimsOn(n, t.work.now)
		if len(claims) == 0 || slices.ContainsFunc(kept, continues) {
			continue
		}
		until := min(heldUntil(old, t.work.now), heldUntil(updated, t.work.now))
		if old.IsUnconfirmed() { // the node's report has settled when the job ended
			until = heldUntil(updated, t.work.now)
		}
		for _, e := range jobOverlaps(n, claims, old, share, until, -1) {
			t.recordEvent(e)
		}
	}
}
