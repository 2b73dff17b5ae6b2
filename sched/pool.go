package sched

import (
	"cmp"
	"slices"

	"muster/gres"
	"muster/job"
	"muster/partition"
	"muster/partition/placement"
)

// pool is what a reservation keeps of licences, and of cores and devices where it has no
// whole nodes, for its jobs. Lines have all of it taken out, so that nobody else gets it. Its jobs take
// from the pool when they start. Jobs in a reservation of cores have no planned starts:
// nobody else can take what it keeps for them. With FLEX they are planned on what lies outside of it.
type pool struct {
	parts    map[int]*part // by node; nil: it has whole nodes
	licenses []job.License
	flex     bool // its jobs may have cores and devices from outside, too
}

// pooled is what a start has taken from a pool.
type pooled struct {
	licenses []job.License
	rooms    []placement.Resources // by place in spot.placed; nil: the pool has whole nodes
}

// part is what a reservation has of a node.
type part struct {
	left  placement.Resources // now; without devices if it has none of its own
	bound []bool              // kinds of devices of which its jobs get no others
}

// lend changes what is free on a node for everybody to what is free for the jobs of the pool.
func (p *pool) lend(node int, free *placement.Resources) {
	outside := func(n int64) int64 {
		if p.flex {
			return max(0, n)
		}
		return 0
	}
	free.Cores = int(outside(int64(free.Cores)))
	x := p.parts[node]
	if x == nil {
		return
	}
	free.Cores += x.left.Cores
	for k, bound := range x.bound {
		if bound {
			free.Devices[k] = outside(free.Devices[k]) + x.left.Devices[k]
		}
	}
}

// covers is how much of a job's room the part has left; no part has nothing.
func (p *part) covers(r *placement.Resources) placement.Resources {
	if p == nil {
		return placement.Resources{}
	}
	has := placement.Resources{Cores: min(p.left.Cores, r.Cores), Devices: make([]int64, min(len(p.bound), len(r.Devices)))}
	for k := range has.Devices {
		has.Devices[k] = min(p.left.Devices[k], r.Devices[k])
	}
	return has
}

// added is a room with the cores and devices of another, or with sign -1 without them.
func added(r placement.Resources, other *placement.Resources, sign int) placement.Resources {
	r.Cores += sign * other.Cores
	r.Devices = slices.Clone(r.Devices)
	for k, n := range other.Devices {
		r.Devices[k] += int64(sign) * n
	}
	return r
}

// bindsTo tells for each kind of a node's devices whether a list has some of the same name;
// shards go with GPUs.
func bindsTo(h *placement.Host, list gres.Spec) []bool {
	if len(list) == 0 {
		return nil
	}
	out := make([]bool, len(h.Kinds))
	for k := range h.Kinds {
		name := h.Kinds[k].Name
		out[k] = list.Count(name) > 0 || name == gres.Shard && list.Count("gpu") > 0
	}
	return out
}

// occurrencesKept is of how many occurrences ahead a recurring reservation keeps what is in
// its pool.
const occurrencesKept = 8

// fillPools makes the pools, and takes what they keep out of the lines.
func (f *finder) fillPools() {
	for _, own := range f.view.Reservations {
		r := f.asOfNow(own)
		if r.End != 0 && r.End <= f.now || len(r.Cores)+len(r.Licenses) == 0 {
			continue
		}
		p := &pool{flex: !r.ConfinesJobs()}
		if f.pools == nil {
			f.pools = map[*partition.Reservation]*pool{}
		}
		f.pools[own] = p
		if len(r.Cores) > 0 {
			p.parts = map[int]*part{}
		}
		for k, count := range r.Cores {
			if at, known := f.placeOf(r.Nodes[k]); known {
				h, devices := f.view.Nodes[at].Host, r.GRESOn(r.Nodes[k])
				p.parts[at] = &part{left: f.keepPart(at, r, h.ResourcesFor(int(count), devices)), bound: bindsTo(h, devices)}
			}
		}
		p.licenses = f.keepLicenses(r)
	}
}

// poolOf is what the reservation of a trial keeps for its jobs now; nil if nothing.
func (f *finder) poolOf(t *trial) *pool {
	if f.pools == nil || t.resv == nil || !t.resv.Active(f.now) {
		return nil
	}
	return f.pools[t.resv]
}

// keepPart takes a part of a node out of its line for a reservation, and tells how much of it
// none of its jobs has.
func (f *finder) keepPart(at int, r *partition.Reservation, all placement.Resources) (left placement.Resources) {
	left, end := all, endless(r.End)
	left.Devices = slices.Clone(all.Devices)
	for _, h := range f.view.Nodes[at].holdsIn(r) {
		has := placement.Resources{Cores: min(left.Cores, h.Resources.Cores), Devices: make([]int64, len(left.Devices))}
		left.Cores -= has.Cores
		for k := range has.Devices {
			has.Devices[k] = min(left.Devices[k], h.Resources.Devices[k])
			left.Devices[k] -= has.Devices[k]
		}
		if until := holdEnd(h.Until, f.now); until < end { // then it is the reservation's again
			f.keepOn(at, r, max(until, r.Start), end, &has)
		}
	}
	f.keepOn(at, r, max(r.Start, f.now), end, &left)
	ahead(r, func(from, to job.Time) { f.keepOn(at, r, from, to, &all) })
	return f.view.Nodes[at].idlePartOf(left)
}

// idlePartOf lowers the cores and devices of a room to what no job holds. Jobs of an overlapping reservation may
// have some of a pool, or those that it has ignored.
func (n *Node) idlePartOf(r placement.Resources) placement.Resources {
	r.Cores = max(0, min(r.Cores, n.Host.Cores-n.Busy.Len()))
	for k := range r.Devices {
		idle := n.Host.Total().Devices[k]
		for i := range n.Allocs {
			idle -= n.Allocs[i].Resources.Devices[k]
		}
		r.Devices[k] = max(0, min(r.Devices[k], idle))
	}
	return r
}

// holdsIn lists what jobs of a reservation hold of a node, the longest first: where they have more than its pool,
// what ends first is what they have from outside.
func (n *Node) holdsIn(r *partition.Reservation) (list []*NodeAlloc) {
	for i := range n.Allocs {
		if h := &n.Allocs[i]; h.Of != nil && h.Of.Alloc != nil && h.Of.Alloc.Reservation == r.Name {
			list = append(list, h)
		}
	}
	slices.SortStableFunc(list, func(a, b *NodeAlloc) int { return cmp.Compare(endless(b.Until), endless(a.Until)) })
	return list
}

// keepOn takes room out of a node's line for a reservation, except while the node is under maintenance: the
// jobs of that may have all of it, and no others any.
func (f *finder) keepOn(node int, r *partition.Reservation, from, to job.Time, room *placement.Resources) {
	for range occurrencesKept {
		start, end := f.maintenance(node, r, from, to)
		if start == never {
			break
		}
		if from < start {
			f.lines[node].change(from, start, room, -1)
		}
		if from = end; from >= to {
			return
		}
	}
	f.lines[node].change(from, to, room, -1)
}

// maintenance is the first MAINT reservation of a whole node that goes before another one in a stretch of
// time. Its start is never if there is none.
func (f *finder) maintenance(node int, over *partition.Reservation, from, to job.Time) (start, end job.Time) {
	if start = never; f.reserved == nil {
		return start, end
	}
	for _, r := range f.reserved[node] {
		if s, e, ok := r.Occurrence(from, to); ok && s < start && r.IsMaintenance() && r.Excludes(over) {
			start, end = s, endless(e)
		}
	}
	return start, end
}

// fitsPool tells whether a job of a trial would have room in a reservation of cores that no other job used. It
// is true for jobs that are not held to one.
func (f *finder) fitsPool(t *trial) bool {
	r := t.resv
	if !r.ConfinesJobs() || len(r.Cores) == 0 {
		return true
	}
	idle := pool{parts: map[int]*part{}}
	for k, id := range r.Nodes {
		if at, known := f.placeOf(id); known {
			h := f.view.Nodes[at].Host
			idle.parts[at] = &part{left: h.ResourcesFor(int(r.Cores[k]), r.GRESOn(id)), bound: bindsTo(h, r.GRESOn(id))}
		}
	}
	cands := f.emptyNodes(t, slices.Concat(t.nodes, t.missing))
	for i := range cands {
		x := &cands[i]
		x.Free.Devices = slices.Clone(x.Free.Devices)
		idle.lend(x.Index, &x.Free)
	}
	keep := f.cands
	defer func() { f.cands = keep }()
	f.cands = cands
	_, ok := f.choose(t)
	return ok
}

// keepLicenses does the same for its licences.
func (f *finder) keepLicenses(r *partition.Reservation) []job.License {
	if len(r.Licenses) == 0 {
		return nil
	}
	left, end := slices.Clone(r.Licenses), endless(r.End)
	keep := func(from, to job.Time, list []job.License) {
		room := f.view.licenseRoom(list)
		f.licenses.change(from, to, &room, -1)
	}
	for i := range f.view.LicenseAllocs {
		h := &f.view.LicenseAllocs[i]
		if h.Reservation != r.Name {
			continue
		}
		has := common(left, h.Licenses)
		left = less(left, has, 1)
		if until := holdEnd(h.Until, f.now); until < end {
			keep(max(until, r.Start), end, has)
		}
	}
	keep(max(r.Start, f.now), end, left)
	ahead(r, func(from, to job.Time) { keep(from, to, r.Licenses) })
	return left
}

// ahead calls f for occurrences of a reservation after the next one.
func ahead(r *partition.Reservation, f func(from, to job.Time)) {
	if r.Period <= 0 || r.End == 0 {
		return
	}
	for k := range job.Time(occurrencesKept) {
		f(r.Start+(k+1)*r.Period, r.End+(k+1)*r.Period)
	}
}

// endless is the end of a reservation; 0 is never.
func endless(end job.Time) job.Time {
	if end == 0 {
		return never
	}
	return end
}

// common is what two lists both have.
func common(a, b []job.License) (out []job.License) {
	for _, x := range a {
		for _, y := range b {
			if n := min(x.Count, y.Count); x.Name == y.Name && n > 0 {
				out = append(out, job.License{Name: x.Name, Count: n})
			}
		}
	}
	return out
}

// less takes the licences of one list off another, or with sign -1 adds them.
func less(from, list []job.License, sign int) []job.License {
	out := slices.Clone(from)
	for _, x := range list {
		for i := range out {
			if out[i].Name == x.Name {
				out[i].Count = uint32(int(out[i].Count) - sign*int(x.Count))
			}
		}
	}
	return out
}

// hasParts tells whether the reservation has parts of nodes, not whole ones.
func (p *pool) hasParts() bool { return p != nil && p.parts != nil }

// licensesOf is how many licences of a name a pool has left; no pool has none.
func (p *pool) licensesOf(name string) int64 {
	if p == nil {
		return 0
	}
	for _, l := range p.licenses {
		if l.Name == name {
			return int64(l.Count)
		}
	}
	return 0
}

// covers is how much of a start the pool has left.
func (p *pool) covers(s *spot) *pooled {
	has := &pooled{licenses: common(p.licenses, s.licenses)}
	if p.hasParts() {
		for i := range s.placed {
			has.rooms = append(has.rooms, p.parts[s.placed[i].Candidate].covers(&s.placed[i].Resources))
		}
	}
	return has
}

// take takes what a start has of a pool out of it, or with sign 1 gives it back, and returns
// what is left for the lines.
func (p *pool) take(s *spot, sign int) *spot {
	if p != nil && sign < 0 {
		s.pooled = p.covers(s)
	}
	if p == nil || s.pooled == nil {
		return s
	}
	rest := *s
	rest.pool, rest.placed = nil, slices.Clone(s.placed)
	p.licenses, rest.licenses = less(p.licenses, s.pooled.licenses, -sign), less(s.licenses, s.pooled.licenses, 1)
	for i := range s.pooled.rooms {
		has, x := &s.pooled.rooms[i], &rest.placed[i]
		if from := p.parts[x.Candidate]; from != nil {
			from.left, x.Resources = added(from.left, has, sign), added(x.Resources, has, -1)
		}
	}
	return &rest
}
