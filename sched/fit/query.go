package fit

import (
	"encoding/binary"
	"hash/fnv"
	"math"
	"slices"

	"muster/gres"
	"muster/internal/bitset"
	"muster/job"
	"muster/partition"
	"muster/partition/placement"
	"muster/sched/profile"
	"muster/sched/view"
)

// Target identifies a placement request: a job class and the nodes it may use.
type Target struct {
	Class       *view.Class
	Partition   int                    // index in the view
	Reservation *partition.Reservation // the advance reservation to run in, or nil
	// WaitsForSwitches is set while the job insists on its --switches limit.
	WaitsForSwitches bool
	// UsesSparePools is set if the job may use the nodes of spare pools.
	UsesSparePools bool
	// WaivesMaxNodes is set if the job's QOS exempts it from the partition's MaxNodes.
	WaivesMaxNodes bool

	ignoresTopology bool
	// task, if set, is the size that a running job's tasks have had since its start, whatever the configuration is now.
	task job.TaskSize
}

// Query is a Target prepared for searching. It also remembers the failed searches of the current
// cycle. Those hold for all jobs of the class, because a cycle only takes resources away.
//
// A query outside of advance reservations stays valid for as long as its Finder. Callers must not
// modify its fields.
type Query struct {
	Target    Target
	Partition *view.Partition
	Need      *placement.Requirements
	Nodes     *profile.NodeSet
	MinNodes  int
	Limit     job.Minutes
	MinLimit  job.Minutes // --time-min; 0 if not given

	memo        queryMemo
	filter      *profile.Filter // nil if the query reads every node's timeline
	set         *candidateSet
	feasibility feasibility
	network     *network       // nil if the partition has no topology
	perNode     profile.Amount // the least that the job takes of a node
	mostGPUs    int64          // an upper bound on its GPUs on a node
	totals      profile.Totals
	blockSize   int // upper bound on the block that the job may span, in nodes; 0 is none
	fingerprint uint64

	uneven          bool // the job takes different amounts of different kinds of nodes
	interchangeable bool // whether the job fits depends on what nodes have free, not on which they are
	firstFit        bool // the first nodes that suffice are the best
	uniform         bool // see takesUniformShares
	needsReserve    bool // see mayNeedReserve

	// Set only in derived queries.
	until      job.Time                    // when the job ends whatever its start; 0 if it is not running
	excluded   *bitset.Set                 // nodes to avoid
	extraCores func(node int) []sharedCore // allocated cores that the job may also use

	insistsOnShare bool // see insistingOnShare
}

// queryMemo holds what one cycle has found out about a query.
type queryMemo struct {
	cycle     uint32
	notBefore job.Time // no job of the class fits earlier with its full limit, on cores of its own
	freedSeen int      // entries of Finder.freed that notBefore allows for
	failedNow bool     // none fits now in any way
	noHorizon bool     // AllAtHorizon has failed
	fitsAt    int      // profile version at which one would have fit now
	shortages []job.PendingReason
	onIdle    *Slot // result of OnIdleNodes

	shortNodes      *bitset.Set // found unable to give the whole default share now; copies of the query share the set
	lacksWholeShare bool        // too few other nodes are left
}

// NewQuery prepares a target for searching.
func (f *Finder) NewQuery(t Target) *Query {
	r := t.Class.Request
	p := &f.view.Partitions[t.Partition]
	q := &Query{
		Target:    t,
		Partition: p,
		Need:      placement.NewRequirements(r, p.Partition, f.view.Policy),
		Limit:     p.TimeLimitFor(r),
		MinLimit:  r.Timing.MinLimit,
		network:   f.cluster.networkOf(p),
	}
	need := q.Need
	if t.task != (job.TaskSize{}) {
		need.SetTask(t.task)
	}
	need.Share.AcceptsFewer = need.Share.Cores && t.Reservation.ConfinesJobs() && len(t.Reservation.Cores) > 0 // it may never have more
	// With one partition, submission has already raised the request to the partition's minimum.
	if len(r.Partitions) > 1 && partition.GrowsToMinNodes(r, p.MinNodes) {
		need.MinNodes = max(need.MinNodes, int(p.MinNodes))
	}
	if p.MaxNodes != nil && !t.WaivesMaxNodes {
		need.MaxNodes = capMaxNodes(need, int(*p.MaxNodes))
	}

	q.set = f.cluster.capableOf(f.cluster.candidatesFor(t, need.MaxNodes), need)
	q.Nodes = q.set.nodes
	if t.ignoresTopology || p.AdoptsDomains && !q.gainsFromDomains() {
		q.network = nil
	}
	if need.TasksPerSocket > 0 {
		need.BindTasks(q.set.hosts)
	}
	q.MinNodes = max(1, need.MinNodes)
	if len(need.NodeCounts) > 0 {
		q.MinNodes = int(need.NodeCounts[0])
	}
	q.setTotals(&f.share)
	q.setPerNode(&f.share)
	q.needsReserve = q.mayNeedReserve(&f.share)
	f.setBlockSize(q)

	q.interchangeable = q.hasInterchangeableNodes()
	q.firstFit = q.interchangeable && !q.spansNetwork()
	if q.canUseGrid() {
		q.filter = f.profile.NewFilter(q.perNode, need.WholeNodes || need.Isolated)
		q.uniform = q.takesUniformShares()
	}
	f.Refresh(q)
	return q
}

// Refresh readies a query from an earlier cycle for the current one.
func (f *Finder) Refresh(q *Query) {
	if q.memo.cycle == f.cycle {
		return
	}
	q.memo = queryMemo{cycle: f.cycle, notBefore: f.earliestAllowed(q), failedNow: q.LacksRequiredNodes()}
	if q.set.memo.cycle != f.cycle {
		q.set.memo.reset(f.cycle)
	}
}

// earliestAllowed returns the earliest start that the query's advance reservation allows.
func (f *Finder) earliestAllowed(q *Query) job.Time {
	if r := q.Target.Reservation; r.ConfinesJobs() {
		return max(f.now, r.Start)
	}
	return f.now
}

// capMaxNodes applies the partition's limit to the upper end of a node count range.
func capMaxNodes(need *placement.Requirements, limit int) int {
	if need.MaxNodes != 0 {
		limit = min(limit, need.MaxNodes)
	}
	return max(need.MinNodes, limit)
}

// jobGPUs returns the GPUs requested with --gpus, capped so that sums cannot overflow.
func jobGPUs(need *placement.Requirements) int64 {
	return int64(min(need.GRES.Job.Count(gres.GPU), 1<<30))
}

func ceilDiv(a, b int) int { return (a + b - 1) / b }

// setTotals computes the totals of a job that asks for tasks or GPUs overall (-n 20000,
// --gpus=512), and raises MinNodes to the number of the largest nodes that it needs. Such a job
// can use nearly any node, so only its totals rule out start times.
func (q *Query) setTotals(share *placement.NodeShare) {
	need := q.Need
	if need.MaxNodes == 1 || need.Tasks <= 1 && jobGPUs(need) == 0 {
		return
	}
	maxTasks := 1
	maxGPUs := 1
	maxThreads := 1
	for h := range q.set.hosts {
		total := h.Total()
		maxTasks = max(maxTasks, need.Capacity(h, &total, need.Tasks, share))
		maxGPUs = max(maxGPUs, int(h.CountGPUs(&total)))
		maxThreads = max(maxThreads, h.Threads)
	}
	q.MinNodes = max(q.MinNodes, ceilDiv(need.Tasks, maxTasks), ceilDiv(int(jobGPUs(need)), maxGPUs))
	gpusPerTask := int64(min(need.GRES.Task.Count(gres.GPU), 1<<16))
	q.totals.GPUs = max(jobGPUs(need), int64(need.Tasks)*gpusPerTask)
	if !need.Overcommit {
		q.totals.Cores = int64(need.Tasks * need.Task.CPUCount() / maxThreads)
	}
}

// setPerNode computes the least that the job takes of any kind of node.
func (q *Query) setPerNode(share *placement.NodeShare) {
	need := q.Need
	var least profile.Amount
	for k, kind := range q.set.kinds {
		h := kind.host
		total := h.Total()
		if !need.ComputeShare(h, &total, need.MinTasksPerNode(), nil, share) {
			q.uneven = true
			return
		}
		a := profile.Amount{Cores: int64(max(share.Cores, ceilDiv(need.MinCPUs, h.Threads))), MemoryMB: share.MemoryMB}
		if !need.WholeNodes {
			a.GPUs = max(h.CountGPUs(&share.Resources), min(1, jobGPUs(need)))
		}
		gpus := h.CountGPUs(&share.Resources)
		if len(need.GRES.Task) > 0 || len(need.GRES.Job) > 0 { // the placement decides
			gpus = max(h.CountGPUs(&total), jobGPUs(need))
		}
		q.mostGPUs = max(q.mostGPUs, gpus)
		if k == 0 {
			least = a
		}
		q.uneven = q.uneven || a != least
		least = profile.Amount{Cores: min(least.Cores, a.Cores), MemoryMB: min(least.MemoryMB, a.MemoryMB), GPUs: min(least.GPUs, a.GPUs)}
	}
	if !need.TrackMemory {
		least.MemoryMB = math.MinInt64 // untracked free memory may be negative
	}
	q.perNode = least
}

func (q *Query) hasInterchangeableNodes() bool {
	need := q.Need
	features := q.Target.Class.Features
	simpleFeatures := features != nil && features.IsPerNode()
	fixedCount := len(need.NodeCounts) == 0 && (need.UseMinNodes || need.MaxNodes <= max(1, need.MinNodes))
	positionMatters := q.Partition.LLN || need.Contiguous || need.Spread || q.needsLocality() || q.borrowsReservations()
	devicesMatter := need.SocketBound() || q.set.restrictsCores || len(need.GRES.Job) > 0 || need.MustChooseGPUType(q.set.hosts)
	return simpleFeatures && fixedCount && !positionMatters && !devicesMatter
}

// canUseGrid is false for jobs that order their nodes in their own way, may enter advance
// reservations, or depend on more than the amounts that the grid tracks.
func (q *Query) canUseGrid() bool {
	ownOrder := q.namesNodes() || q.request().Placement.Prefer != ""
	entersReservations := q.Target.Reservation != nil || q.borrowsReservations()
	return len(q.Nodes.List) > 0 && !ownOrder && !entersReservations && !q.exclusiveTopo() && !q.Need.SocketBound()
}

func (q *Query) request() *job.Request { return q.Target.Class.Request }

func (q *Query) namesNodes() bool { return len(q.Nodes.Named) > 0 }

func (q *Query) borrowsReservations() bool {
	return q.Target.Reservation == nil && q.request().Signal.Resv
}

func (q *Query) access() profile.Access {
	if q.borrowsReservations() {
		return profile.Access{Borrower: q.request()}
	}
	return profile.Access{Reservation: q.Target.Reservation}
}

// LacksRequiredNodes reports whether a node of the job's --nodelist cannot be used.
func (q *Query) LacksRequiredNodes() bool { return len(q.set.missing) > 0 }

// WantsGRES reports whether the job requests any generic resource.
func (q *Query) WantsGRES() bool {
	g := &q.Need.GRES
	return len(g.Node)+len(g.Task)+len(g.Job) > 0
}

// UsesWholePartition reports whether every node of the partition suits the job.
func (q *Query) UsesWholePartition() bool {
	return !q.namesNodes() && len(q.Nodes.List)+len(q.set.unavailable)+len(q.set.pooled) == len(q.Partition.Nodes)
}

// PooledNodes returns the nodes that the job could use if they were not in a spare pool.
func (q *Query) PooledNodes() []int { return q.set.pooled }

// EndOf returns the latest end of a job, by its time limit or by its advance reservation.
func (q *Query) EndOf(start job.Time, limit job.Minutes) job.Time {
	end := min(view.EndOf(start, limit), view.OrNever(q.until))
	if r := q.Target.Reservation; r.ConfinesJobs() {
		return min(end, view.OrNever(r.End))
	}
	return end
}

// Fingerprint identifies the inputs of a placement other than the free resources. It is never 0.
func (q *Query) Fingerprint() uint64 {
	if q.fingerprint == 0 {
		b := append(make([]byte, 0, 256), view.ClassKey(q.request())...)
		b = q.Need.AppendKey(b)
		b = binary.AppendUvarint(b, uint64(q.Limit))
		h := fnv.New64a()
		h.Write(b)
		q.fingerprint = max(1, h.Sum64())
	}
	return q.fingerprint
}

func (q *Query) clone() *Query {
	c := *q
	return &c
}

// WithoutGrid returns a copy of q that reads every node's timeline, and so sees the tentative
// changes of Profile.Add.
func (q *Query) WithoutGrid() *Query {
	c := q.clone()
	c.filter = nil
	return c
}

// Reconsider is like WithoutGrid, and also forgets the cycle's failed searches, which do not hold
// after resources were added.
func (f *Finder) Reconsider(q *Query) *Query {
	c := q.WithoutGrid()
	c.memo = queryMemo{cycle: f.cycle, notBefore: f.earliestAllowed(q)}
	return c
}

// OnNodes is like WithoutGrid, and limits the copy to the given nodes and the required ones.
func (q *Query) OnNodes(keep func(node int) bool) *Query {
	c := q.WithoutGrid()
	c.Nodes = q.Nodes.Subset(keep)
	return c
}

// Excluding returns a copy of q that avoids the given nodes, or q itself if there are none.
func (q *Query) Excluding(nodes *bitset.Set) *Query {
	if nodes.Empty() {
		return q
	}
	c := q.clone()
	c.excluded = nodes.Clone()
	c.excluded.Union(q.excluded)
	return c
}

// WithMinLimit is like WithoutGrid, and gives the copy the job's --time-min as its time limit.
func (q *Query) WithMinLimit() *Query {
	c := q.WithoutGrid()
	c.Limit = q.MinLimit
	return c
}

// WithMaxNodes returns a query for the same request on at most the given number of nodes.
func (f *Finder) WithMaxNodes(q *Query, nodes int) *Query {
	r := *q.request()
	r.Size.MaxNodes = uint32(nodes)
	r.Size.NodeCounts = countsUpTo(r.Size.NodeCounts, nodes)
	t := q.Target
	t.Class = view.NewClass(&r)
	return f.NewQuery(t)
}

// WithGRESType returns a query for the same request on the same nodes, in which a GRES that has no
// type has the given one. It returns nil if the request has no such GRES.
func (f *Finder) WithGRESType(q *Query, name, typ string) *Query {
	r := *q.request()
	changed := false
	for _, spec := range []*gres.Spec{&r.GRES.PerNode, &r.GRES.PerJob, &r.GRES.PerSocket, &r.GRES.PerTask} {
		if i := slices.IndexFunc(*spec, func(item gres.Item) bool { return item.Name == name && item.Type == "" }); i >= 0 {
			*spec = slices.Clone(*spec)
			(*spec)[i].Type = typ
			changed = true
		}
	}
	if !changed {
		return nil
	}
	t := q.Target
	t.Class = view.NewClass(&r)
	return f.NewQuery(t).OnNodes(q.Nodes.Mask.Has).Excluding(q.excluded)
}

func countsUpTo(counts []uint32, limit int) []uint32 {
	return slices.DeleteFunc(slices.Clone(counts), func(n uint32) bool { return int(n) > limit })
}

// demand returns the conditions by which the profile narrows a search for the query.
func (q *Query) demand() *profile.Demand {
	d := &profile.Demand{
		Nodes:        q.Nodes,
		MinNodes:     q.MinNodes,
		Totals:       q.totals,
		Limit:        q.Limit,
		Need:         q.Need,
		Licenses:     &q.Target.Class.Licenses,
		Access:       q.access(),
		NeedsReserve: q.needsReserve,
		Filter:       q.filter,
		MostGPUs:     q.mostGPUs,
		FirstFit:     q.firstFit && !q.needsReserve && (q.Need.MaxNodes == 1 || q.Need.Tasks <= 1),
	}
	if q.filter != nil {
		d.Locality = q.locality()
	}
	return d
}

// AcceptsAnyNodes reports whether any nodes with enough free resources will do for the job.
func (q *Query) AcceptsAnyNodes() bool { return q.interchangeable && !q.namesNodes() }
