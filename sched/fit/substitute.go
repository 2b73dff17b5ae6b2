package fit

import (
	"slices"

	"muster/gres"
	"muster/internal/bitset"
	"muster/job"
	"muster/partition"
	"muster/partition/placement"
	"muster/sched/profile"
	"muster/sched/view"
)

// Substitution places single shares of a running job on other nodes, from now until the job's time
// limit. It is valid for one cycle.
type Substitution struct {
	finder *Finder
	job    *job.Job
	query  *Query
	end    job.Time
	// alternative is the part of a constraint such as [a|b] that the job's nodes meet; nil if the
	// constraint applies to each node separately.
	alternative *partition.Expr
	leaves      bitset.Set // topology leaves that contain a node of the job
	workLeaves  bitset.Set // those of leaves that contain a working node
}

// Vacancy is a share of a running job that needs another node.
type Vacancy struct {
	*Substitution
	share   *job.Share
	need    *Query           // for the share alone
	leaf    int              // of the failed node; -1 if it is in no topology
	root    int              // of the failed node; see network.root
	domain  partition.Domain // that the replacement must be in; "" allows any
	counted []partition.Expr // features with a count, such as a*2, that the failed node provided
}

// NewSubstitution prepares the replacement of a running job's nodes. It returns nil if the job's
// partition or advance reservation no longer exists.
func (f *Finder) NewSubstitution(j *job.Job) *Substitution {
	request := *j.EffectiveRequest().WithSpares()
	request.Partitions = j.Partitions()
	request.Placement.Nodes = nil // --nodelist does not forbid a replacement
	target := Target{Class: view.NewClass(&request), Partition: f.view.PartitionIndex(j.Alloc.Partition), UsesSparePools: true, task: j.Alloc.Task}
	for _, r := range f.view.Reservations {
		if r.Name == j.Alloc.Reservation {
			target.Reservation = r
		}
	}
	if target.Partition < 0 || target.Class.Invalid != "" || target.Reservation == nil && j.Alloc.Reservation != "" {
		return nil
	}
	s := &Substitution{finder: f, job: j, query: f.NewQuery(target), end: view.AllocEnd(j.Times.LimitEnd, f.now)}
	var hosts []*placement.Host
	for _, share := range j.Alloc.Nodes {
		node, ok := f.NodeIndex(share.Node)
		if !ok {
			continue
		}
		hosts = append(hosts, f.host(node))
		if leaf := s.leafOf(node); leaf >= 0 {
			s.leaves.Add(leaf)
			if share.IsWorking() {
				s.workLeaves.Add(leaf)
			}
		}
	}
	if features := target.Class.Features; !features.IsPerNode() {
		s.alternative = commonAlternative(features, hosts)
	}
	return s
}

// commonAlternative returns the first alternative of a constraint that all hosts meet, or nil.
func commonAlternative(c *partition.Constraint, hosts []*placement.Host) *partition.Expr {
	for i := range c.Any {
		lacksFeatures := func(h *placement.Host) bool { return !c.Any[i].Matches(h.Node.ActiveFeatures()) }
		if !slices.ContainsFunc(hosts, lacksFeatures) {
			return &c.Any[i]
		}
	}
	return nil
}

// Nodes returns the available nodes that meet the job's constraints, whether or not they have room.
func (s *Substitution) Nodes() []int { return s.query.Nodes.List }

// UnavailableNodes returns the nodes that meet the job's constraints, but are out of service or too degraded.
func (s *Substitution) UnavailableNodes() []int { return s.query.set.unavailable }

// IsPreferred reports whether a node has the features of the job's --prefer and lies in its advance
// reservation, where the job has either.
func (s *Substitution) IsPreferred(node int) bool {
	h := s.finder.host(node)
	if s.query.prefersReservedNodes() && !slices.Contains(s.finder.profile.ReservationsOn(node), s.query.Target.Reservation) {
		return false
	}
	return !s.query.isFallback(h)
}

func (s *Substitution) leafOf(node int) int {
	if s.query.network == nil {
		return -1
	}
	return s.query.network.leafOf[node]
}

// Vacancy prepares the replacement of one of the job's shares.
func (s *Substitution) Vacancy(share *job.Share) *Vacancy {
	v := &Vacancy{Substitution: s, share: share, need: s.query.WithoutGrid(), leaf: -1}
	v.need.Need = requirementsOfShare(s.query.Need, share)
	if v.need.Need.MaxCoreSharers > 0 && !v.need.Need.EnforceBinding {
		v.need.extraCores = func(node int) []sharedCore { return s.finder.allocator.shareableCores(node, s.query) }
	}
	failed, ok := s.finder.NodeIndex(share.Node)
	if !ok {
		return v
	}
	anchor, domain := s.locate(failed, share)
	v.leaf = s.leafOf(anchor)
	v.root = s.query.network.root(anchor)
	v.domain = domain
	for _, c := range s.query.Target.Class.Features.Counts {
		if c.Expr.Matches(s.finder.host(failed).Node.ActiveFeatures()) {
			v.counted = append(v.counted, c.Expr)
		}
	}
	return v
}

// locate returns the node whose place in the network a replacement of a share takes, and the NVLink domain that it
// must be in, or "". A node that is the job's only worker in its domain can be replaced anywhere. If it
// belongs to a segment, it has left the segment's domain, and the replacement joins the others.
func (s *Substitution) locate(failed int, share *job.Share) (anchor int, domain partition.Domain) {
	f := s.finder
	domain = f.host(failed).Node.ConfiningDomain(s.job.Request, share)
	if domain == "" {
		return failed, ""
	}
	anchor = -1
	workers := s.job.Alloc.Workers()
	hasSegments := s.query.segmentSize(len(workers)) > 1
	for i := range workers {
		peer := &workers[i]
		node, ok := f.NodeIndex(peer.Node)
		switch {
		case !ok || node == failed || !peer.HasRank() || hasSegments && peer.Segment != share.Segment:
		case f.host(node).Node.Domain == domain:
			return failed, domain
		case anchor < 0 && !peer.HasFailed() && hasSegments:
			anchor = node
		}
	}
	if anchor < 0 {
		return failed, ""
	}
	return anchor, f.host(anchor).Node.Domain
}

// Confinement names the block, NVLink domain or network that a replacement must be in, or returns "" if there is none.
func (v *Vacancy) Confinement() string {
	n := v.query.network
	switch {
	case v.domain != "":
		return "NVLink domain " + v.domain.Name()
	case v.leaf >= 0 && v.query.segmentSize(len(v.job.Alloc.Workers())) > 1:
		return "block " + n.topology.Leaves[v.leaf].Name
	case v.root > 0 && len(v.job.Alloc.Nodes) > 1:
		return "the network below switch " + n.topology.Leaves[v.leaf].Root()
	}
	return ""
}

// requirementsOfShare narrows a job's requirements to one node with the tasks and GRES of a share.
// CPUs and memory follow from these as they did when the job started.
func requirementsOfShare(whole *placement.Requirements, share *job.Share) *placement.Requirements {
	need := *whole
	need.MinNodes = 1
	need.MaxNodes = 1
	need.NodeCounts = nil
	need.Tasks = int(max(1, share.Tasks))
	need.AllocateMinCPUs = whole.AllocateMinCPUs || whole.Tasks == 0
	var devices gres.Spec
	for _, d := range share.GRES {
		if d.Count > 0 {
			devices = append(devices, gres.Item{Name: d.Name, Type: d.Type, Count: d.Count})
		}
	}
	for _, item := range whole.GRES.Node {
		if devices.Count(item.Name) == 0 { // not consumable
			devices = append(devices, item)
		}
	}
	need.GRES = placement.GRESRequirements{Node: devices}
	return &need
}

// Distance returns how far a node is from the failed node in the network: 0 in the same leaf or
// without a topology, 1 in another leaf of the job, and more with each level of switches or block
// groups between the two. ok is false if the job's NVLink domain, blocks or segments rule the node out.
func (v *Vacancy) Distance(node int) (distance int, ok bool) {
	q := v.query
	if v.domain != "" && v.finder.host(node).Node.Domain != v.domain {
		return 0, false
	}
	leaf := v.leafOf(node)
	if q.network == nil || leaf == v.leaf {
		return 0, true
	}
	workers := len(v.job.Alloc.Workers())
	segment := q.segmentSize(workers)
	switch {
	case len(v.job.Alloc.Nodes) > 1 && q.network.root(node) != v.root:
		return 0, false
	case segment > 1 && v.leaf >= 0:
		return 0, false
	case segment == 1 && q.request().Placement.SpreadSegments && leaf >= 0 && v.workLeaves.Has(leaf):
		return 0, false
	case leaf >= 0 && v.leaves.Has(leaf):
		return 1, true
	case q.exclusiveTopo() || segment == 0 && workers > 1 && q.usesBlocks():
		return 0, false
	}
	if v.leaf >= 0 {
		for level, unit := range q.network.leafUnits[v.leaf] {
			if slices.Contains(q.network.unitsOf(node), unit) {
				return 1 + level, true
			}
		}
	}
	return 2 + len(q.network.unitSizes), true
}

// HasRoom reports whether a node from Nodes has room for the share now.
func (v *Vacancy) HasRoom(node int) bool { return v.fit(node, false) }

// IsShortOn reports whether a node that has room would give much less than the job's default share.
func (v *Vacancy) IsShortOn(node int) bool {
	return v.need.Need.Share.IsSet() && v.finder.HasShortShare(v.SlotOn(node))
}

// Query returns the query with which a victim search places the share, on those nodes that pass keep and
// would suit the share without their jobs.
func (v *Vacancy) Query(keep func(node int) bool) *Query {
	q := v.need.OnNodes(func(node int) bool {
		_, isInReach := v.Distance(node)
		return isInReach && keep(node) && v.fit(node, true)
	})
	// The choice of nodes has applied what concerns the job as a whole, and the job has its licenses.
	request := *q.request()
	request.Licenses = ""
	request.Placement = job.Placement{}
	q.Target.Class = view.NewClass(&request)
	q.network = nil
	q.extraCores = nil
	q.interchangeable = true
	q.MinNodes = 1
	q.Limit = job.Unlimited
	q.until = v.end
	return q
}

// fit reports whether a node has room for the share, with or without its jobs. It leaves the resulting share in
// the Finder's buffer.
func (v *Vacancy) fit(node int, assumeIdle bool) bool {
	f := v.finder
	q := v.need
	h := f.host(node)
	features := h.Node.ActiveFeatures()
	lacksCounted := slices.ContainsFunc(v.counted, func(e partition.Expr) bool { return !e.Matches(features) })
	if lacksCounted || v.alternative != nil && !v.alternative.Matches(features) || f.isBlocked(q, node, f.now, v.end) {
		return false
	}
	if !assumeIdle && !f.hasChannelFor(v.job, v.share, node) {
		return false
	}
	var c *placement.Candidate
	// With --exclusive=topo, the profile counts the idle nodes in the job's own leaves as allocated.
	if assumeIdle || q.exclusiveTopo() && f.states.isIdle(node) {
		c = &placement.Candidate{Host: h, Free: h.Total()}
	} else {
		c = f.addCandidate(q, node, false, f.now, v.end)
		f.dropLastCandidate()
	}
	if q.Need.Capacity(h, &c.Free, q.Need.Tasks, &f.share) < q.Need.Tasks {
		return false
	}
	q.Need.Enlarge(c, &f.share)
	return true
}

// Take allocates the share on a node, with the GPU indexes of the failed node where possible, and
// removes its resources from the profile. It returns false if the node has no room.
func (v *Vacancy) Take(node int) (job.Share, bool) {
	f := v.finder
	if !v.HasRoom(node) {
		return job.Share{}, false
	}
	_, s := v.SlotOn(node)
	share, ok := f.allocator.allocateShare(v.need, &s.Nodes[0], v.rails(f.host(node)))
	if !ok {
		return job.Share{}, false
	}
	f.recordShortfall(v.need, s, &s.Nodes[0], &share)
	f.allocator.blockSharedGPU(s, node, &share)
	share.Segment = v.share.Segment
	f.takeChannelFor(v.job, &share, node)
	f.Commit(v.need, s, &job.Allocation{Partition: v.job.Alloc.Partition, Nodes: []job.Share{share}})
	return share, true
}

// SlotOn returns the placement of the share on a node that has room, and its query.
func (v *Vacancy) SlotOn(node int) (*Query, *Slot) {
	f := v.finder
	v.fit(node, false)
	a := placement.Assignment{Candidate: node, NodeShare: f.share}
	a.Devices = slices.Clone(a.Devices)
	s := &Slot{Start: f.now, End: v.end, Nodes: []placement.Assignment{a}, pool: f.poolOf(v.need)}
	if v.need.extraCores != nil {
		f.assignSharedCores(v.need, s)
	}
	f.offerShards(v.need, s)
	return v.need, s
}

// HoldNode keeps other jobs off a node from now until the given time.
func (f *Finder) HoldNode(node int, until job.Time) {
	s := Slot{Start: f.now, End: until}
	s.block(node, s.Start, f.host(node).Total())
	f.profile.Reserve(s.extra[0])
}

// Hold is like Reserve, and also allows no backfill before the slot, because its job takes the resources as soon
// as they are free.
func (f *Finder) Hold(s *Slot) {
	f.Reserve(s)
	if s.Start > f.now {
		f.profile.Reserve(profile.Claim{Start: f.now, End: s.Start, Nodes: s.Nodes})
	}
}

// rails returns one vote for each accelerator index of the failed share, or nil if it has none.
func (v *Vacancy) rails(h *placement.Host) railVotes {
	var votes railVotes
	for _, d := range v.share.GRES {
		if len(h.Accelerators) == 0 || d.Name != h.Kinds[h.Accelerators[0]].Name {
			continue
		}
		for index := range d.Index.All {
			for len(votes) <= index {
				votes = append(votes, 0)
			}
			votes[index] = 1
		}
	}
	return votes
}

// IsReservedAgainst reports whether advance reservations need any of what a running job holds on a node at a time. Nothing
// else may have been taken from the profile yet.
func (f *Finder) IsReservedAgainst(j *job.Job, node int, at job.Time) bool {
	var access profile.Access
	if i := slices.IndexFunc(f.view.Reservations, func(r *partition.Reservation) bool { return r.Name == j.Alloc.Reservation }); i >= 0 {
		access.Reservation = f.view.Reservations[i]
	} else if j.Request.Signal.Resv {
		access.Borrower = j.Request
	}
	var free placement.Resources
	f.profile.Node(node).MinFree(at, at+1, &free)
	isOverbooked := free.Cores < 0 || slices.ContainsFunc(free.Devices, func(n int64) bool { return n < 0 })
	return isOverbooked || f.profile.Conflict(node, at, at+1, access) != nil
}
