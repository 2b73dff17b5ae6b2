// Package profile implements the availability profile: the free resources of every node, and the
// free licenses, over time.
//
// A cycle calls [Profile.Reset] with the running jobs, and then uses three operations:
// [Profile.EarliestFit] finds when a job's demand can be met, [Profile.Reserve] takes resources for
// an interval, and [Profile.Release] returns them. The profile counts resources; choosing among the
// nodes that have enough is left to the caller.
//
// On large clusters a grid speeds up searches. It rounds future starts to its columns, and uses
// bit sets to rule out 64 nodes at a time.
package profile

import (
	"slices"

	"muster/job"
	"muster/partition/placement"
	"muster/sched/view"
)

// Profile is the availability profile of a cluster. It can be reused for successive views with the
// same nodes, and is not safe for concurrent use.
type Profile struct {
	// Steps counts the search work since Reset. A step is about one look at one node. The count
	// does not depend on cached data, so budgets in steps keep cycles reproducible.
	Steps int

	view     *view.View
	now      job.Time
	groups   []int32 // of each node; see New
	version  int
	pool     segmentPool
	nodes    []Timeline
	origins  []origin // of nodes
	licenses Timeline // its devices are the licenses, indexed like View.Licenses
	calendar calendar
	grid     *grid // nil if the cluster has none
	indexed  bool  // the grid is up to date

	scratch placement.Resources
}

// origin records what a node's timeline was built from, so that the next cycle can reuse it.
type origin struct {
	host       *placement.Host
	version    uint64   // view.Node.Version
	validFrom  job.Time // a rebuild at any time in this range would give the same timeline
	validUntil job.Time
	pristine   Timeline // unmodified copy; kept only for timelines that are shared anyway
	rising     bool     // free resources never decrease; computed only with a grid
	level      level    // of the first segment; computed only with a grid
}

// New returns a profile for the nodes of v. groups numbers each node, from 0, so that nodes with
// the same number have equivalent hardware and state.
func New(v *view.View, groups []int32, useGrid bool) *Profile {
	p := &Profile{groups: groups, nodes: make([]Timeline, len(v.Nodes)), origins: make([]origin, len(v.Nodes))}
	if useGrid {
		p.grid = newGrid(p, v)
	}
	return p
}

// Reset starts a cycle with the resources that the running jobs in v leave free from now on. Make
// any further adjustments with Subtract and SubtractLicenses, and then call BuildIndex.
func (p *Profile) Reset(v *view.View, now job.Time, nodeIndex func(job.NodeID) (int, bool)) {
	p.view = v
	p.now = now
	p.Steps = 0
	p.version++
	p.indexed = false
	p.calendar = newCalendar(v, now, nodeIndex)
	for node := range p.nodes {
		p.resetNode(node)
	}

	total := placement.Resources{Devices: make([]int64, len(v.Licenses))}
	for i, l := range v.Licenses {
		total.Devices[i] = int64(l.Total)
	}
	p.licenses.reset(&p.pool, now, &total)
	for i := range v.LicenseAllocs {
		a := &v.LicenseAllocs[i]
		p.SubtractLicenses(now, view.AllocEnd(a.Until, now), a.Licenses)
	}
}

// BuildIndex prepares the grid, if there is one, for searches.
func (p *Profile) BuildIndex() {
	if p.grid != nil {
		p.grid.build()
		p.indexed = true
	}
}

// resetNode restores or rebuilds a node's timeline. Lower nodes must have been reset.
func (p *Profile) resetNode(node int) {
	n := &p.view.Nodes[node]
	t := &p.nodes[node]
	o := &p.origins[node]
	sameAllocs := n.Version != 0 && n.Version == o.version && n.Host == o.host
	current := sameAllocs && o.validFrom <= p.now && p.now <= o.validUntil
	if current && t.modified && o.pristine.seg != nil {
		t.share(&o.pristine)
		t.modified = false
	}
	if current && !t.modified {
		t.seg.starts[0] = p.now
		return
	}

	o.pristine.drop()
	p.buildTimeline(t, n)
	*o = origin{host: n.Host, version: n.Version, validFrom: p.now, validUntil: t.seg.nextChange(p.now) - view.Overrun}
	if node > 0 && p.groups[node] == p.groups[node-1] && t.equal(&p.nodes[node-1]) {
		previous := &p.origins[node-1]
		t.share(&p.nodes[node-1])
		previous.pristine.share(t)
		o.pristine.share(t)
		o.rising = previous.rising
		o.level = previous.level
	} else if p.grid != nil {
		o.rising = t.seg.nextDecrease(p.now, view.Never) == view.Never
		o.level = p.grid.scale.levelOf(node, t.seg.at(0)).usable()
	}
}

// buildTimeline computes the resources that are free now, and adds a segment for each job's end.
func (p *Profile) buildTimeline(t *Timeline, n *view.Node) {
	total := n.Host.Total()
	t.reset(&p.pool, p.now, &total)
	s := t.seg
	for i := range n.Allocs {
		s.addTo(0, &n.Allocs[i].Resources, -1)
	}
	for i := range n.Allocs {
		a := &n.Allocs[i]
		end := view.AllocEnd(a.Until, p.now)
		s.add(end, view.Never, &a.Resources, 1)
	}
}

// Claim is a set of resources during the interval [Start, End).
type Claim struct {
	Start, End job.Time
	Nodes      []placement.Assignment // Candidate is the node's index
	Licenses   []job.License
}

// Reserve takes a claim's resources. It does not check that they are free.
func (p *Profile) Reserve(c Claim) {
	p.apply(&c, -1)
	if p.indexed {
		p.grid.lower(&c)
	}
}

// Release undoes Reserve.
func (p *Profile) Release(c Claim) {
	p.apply(&c, 1)
	if p.indexed {
		p.grid.raise(&c)
	}
}

func (p *Profile) apply(c *Claim, sign int) {
	p.version++
	addToAll(p.nodes, c, sign)
	if p.indexed {
		for i := range c.Nodes {
			p.grid.invalidateGaps(c.Nodes[i].Candidate)
		}
	}
	if len(c.Licenses) > 0 {
		r := p.licenseResources(c.Licenses)
		p.licenses.add(c.Start, c.End, &r, sign)
	}
}

// Add frees resources on one node during [from, to). It is meant for tentative changes: searches
// with a Filter may miss the change until Reindex is called for the node.
func (p *Profile) Add(node int, from, to job.Time, r *placement.Resources) {
	p.adjust(node, from, to, r, 1)
}

// Subtract is the opposite of Add.
func (p *Profile) Subtract(node int, from, to job.Time, r *placement.Resources) {
	p.adjust(node, from, to, r, -1)
}

func (p *Profile) adjust(node int, from, to job.Time, r *placement.Resources, sign int) {
	p.version++
	p.nodes[node].add(from, to, r, sign)
	if p.indexed {
		p.grid.invalidateGaps(node)
	}
}

// Reindex updates the grid after Add or Subtract.
func (p *Profile) Reindex(node int) {
	if p.indexed {
		p.grid.redraw(node)
	}
}

// Probe calls f with a node's timeline, and then undoes the changes that f made to it.
func (p *Profile) Probe(node int, f func(*Timeline)) {
	t := &p.nodes[node]
	saved := *t
	saved.seg.refs++ // makes the first change copy the segments
	f(t)
	t.drop()
	*t = saved
}

// Version returns a number that changes whenever the profile does.
func (p *Profile) Version() int { return p.version }

// Node returns a node's timeline, for reading.
func (p *Profile) Node(node int) *Timeline { return &p.nodes[node] }

// Horizon returns the time from which no start can be planned.
func (p *Profile) Horizon() job.Time {
	if p.grid != nil {
		return p.grid.starts[numColumns-1]
	}
	return farFuture
}

// SameAvailability reports whether two nodes are known to have the same free resources and
// advance reservations at all times. A false result means nothing.
func (p *Profile) SameAvailability(a, b int) bool {
	return p.nodes[a].seg == p.nodes[b].seg && p.calendar.sameOn(a, b)
}

// equivalent reports whether two nodes have the same hardware and advance reservations.
func (p *Profile) equivalent(a, b int) bool {
	return p.groups[a] == p.groups[b] && p.calendar.sameOn(a, b)
}

// AddLicenses frees licenses during [from, to).
func (p *Profile) AddLicenses(from, to job.Time, list []job.License) {
	r := p.licenseResources(list)
	p.licenses.add(from, to, &r, 1)
}

// SubtractLicenses takes licenses during [from, to).
func (p *Profile) SubtractLicenses(from, to job.Time, list []job.License) {
	r := p.licenseResources(list)
	p.licenses.add(from, to, &r, -1)
}

func (p *Profile) licenseResources(list []job.License) placement.Resources {
	r := placement.Resources{Devices: make([]int64, len(p.view.Licenses))}
	for _, l := range list {
		if i := p.licenseIndex(l.Name); i >= 0 {
			r.Devices[i] += int64(l.Count)
		}
	}
	return r
}

func (p *Profile) licenseIndex(name string) int {
	for i := range p.view.Licenses {
		if p.view.Licenses[i].Name == name {
			return i
		}
	}
	return -1
}

// ChooseLicenses returns licenses that are free during [from, to): the first alternative of list
// if anyOne is set, and otherwise all of list. Those in extra count as free, too.
func (p *Profile) ChooseLicenses(list []job.License, anyOne bool, extra []job.License, from, to job.Time) ([]job.License, bool) {
	if len(list) == 0 {
		return nil, true
	}
	p.licenses.MinFree(from, to, &p.scratch)
	isShort := func(l job.License) bool {
		i := p.licenseIndex(l.Name)
		if i < 0 {
			return true
		}
		free := max(0, p.scratch.Devices[i])
		for _, e := range extra {
			if e.Name == l.Name {
				free += int64(e.Count)
			}
		}
		return free < int64(l.Count)
	}
	if !anyOne {
		return list, !slices.ContainsFunc(list, isShort)
	}
	for _, l := range list {
		if !isShort(l) {
			return []job.License{l}, true
		}
	}
	return nil, false
}
