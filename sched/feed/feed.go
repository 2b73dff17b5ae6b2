// Package feed connects the scheduler to the replicated state.
//
// A [Feed] maintains a [view.View] incrementally from successive state snapshots. In the other
// direction, [Commands] and [Promises] convert the resulting [sched.Plan] into state commands. The
// controller and the simulator both use this package.
package feed

import (
	"cmp"
	"slices"

	"muster/conf/settings"
	"muster/internal/bitset"
	"muster/job"
	"muster/partition"
	"muster/partition/placement"
	"muster/sched/limits"
	"muster/sched/view"
	"muster/state"
)

// Feed builds scheduler views from successive snapshots. It is not safe for concurrent use.
//
// A view is valid only until the next update, which reuses its memory: copying a long queue would
// cost more than applying the changes. Plans made from a view remain valid.
type Feed struct {
	exclude func(*job.Job) bool // see NewExcluding; may be nil
	survey  survey              // see Shorten

	snap           *state.Snapshot   // passed to the last Update
	cluster        *settings.Cluster // configuration of the view; nil before the first update
	view           view.View
	nodeIndex      map[job.NodeID]int       // index of each node in view.Nodes
	pending        map[job.ID]*pendingEntry // cached data of each pending job
	watched        map[job.ID]bool          // see mayNeedNodes
	classes        map[string]*classRef     // by view.ClassKey
	idleClasses    int                      // classes without pending jobs
	freeNumbers    []int                    // class numbers available for reuse
	storedPromises []*state.PromisedStart   // stored form of view.Promises
	subjects       map[limits.Subject]*limits.Subject
	limitCache     *limits.Cache
	changed        []bool // by node index: modified in the current update
	dirty          []int  // indices of the modified nodes
	// By node index: all allocations are simple (see isSimple), so Busy is updated incrementally.
	simple         []bool
	dependents     []dependent                // sorted by job ID
	classByRequest map[*job.Request]*classRef // cache in front of classes
	removals       []int                      // updateQueue buffer: indices of entries to remove
	insertions     []view.PendingJob          // updateQueue buffer: entries to insert
	moves          []move                     // merge buffer
	freeEntries    []*pendingEntry            // entries available for reuse
}

// pendingEntry caches the derived data of a pending job.
type pendingEntry struct {
	request *job.Request
	class   *classRef
	job     *job.Job // the record from which info was computed
	info    view.JobInfo
}

// classRef is a class with the number of pending jobs that use it.
type classRef struct {
	class *view.Class
	refs  int
}

// New returns an empty Feed.
func New() *Feed { return &Feed{} }

// NewExcluding returns an empty Feed that leaves the pending jobs for which exclude returns true
// out of the queue. exclude must always give the same answer for the same record.
func NewExcluding(exclude func(*job.Job) bool) *Feed { return &Feed{exclude: exclude} }

// Update returns the view of a snapshot. It is fast if the snapshot shares most of its memory with
// the previous one, and rebuilds the view after a restore.
func (f *Feed) Update(snap *state.Snapshot) *view.View {
	var changes state.Changes
	if f.snap != nil {
		changes = snap.ChangesSince(f.snap)
	}
	f.snap = snap
	v := *f.Apply(snap, &changes) // a copy, so that the caller may replace its promises
	return &v
}

// Apply is like Update for a caller that tracks the changes since the last view. snap may be the
// previous snapshot, modified in place. Do not mix calls of Update and Apply on one Feed.
func (f *Feed) Apply(snap *state.Snapshot, changes *state.Changes) *view.View {
	if f.cluster == nil || f.configChanged(snap) || !f.applyChanges(snap, changes) {
		f.rebuild(snap)
		f.rebuildQueue(snap)
		f.updatePromises(snap)
	} else if changes.Promises {
		f.updatePromises(snap)
	}
	f.cluster = snap.Cluster()
	f.view.Shortlist = f.survey.list
	f.view.Policy = &f.cluster.Policy
	f.view.Licenses = snap.UsableLicenses()
	f.view.Topologies = snap.Topologies()
	f.view.Reservations = f.view.Reservations[:0:0]
	for r := range snap.Reservations() {
		f.view.Reservations = append(f.view.Reservations, r)
	}
	f.updateRunning(snap)
	f.view.Limits = nil
	f.view.Registry = snap.Registry().ForJobs()
	f.view.Usage = nil
	if f.cluster.Policy.Priority.TakeTurns {
		f.view.Usage = snap
	}
	if !snap.Registry().HasGuarantees() {
		f.view.Capacity = nil
	} else if f.view.Capacity == nil || len(changes.Nodes) > 0 {
		f.view.Capacity = snap.Capacity()
	}
	if snap.EnforcesAccounting() {
		rules := snap.Rules()
		rules.Fair = snap
		f.view.Limits = &limits.Accounts{Rules: rules, Uses: snap, Cache: f.limitCache}
	}
	return &f.view
}

// updatePromises converts the snapshot's promises for the view, reusing those that are unchanged.
func (f *Feed) updatePromises(snap *state.Snapshot) {
	list := snap.Promises()
	out := make([]view.Promise, len(list))
	at := 0 // index in the previous lists, which are also sorted by job
	for i, p := range list {
		for at < len(f.storedPromises) && f.storedPromises[at].Job < p.Job {
			at++
		}
		if at < len(f.storedPromises) && f.storedPromises[at] == p {
			out[i] = f.view.Promises[at]
			continue
		}
		out[i] = fromState(p)
	}
	f.storedPromises = list
	f.view.Promises = out
}

// fromState converts a stored promise to the scheduler's form.
func fromState(p *state.PromisedStart) view.Promise {
	out := view.Promise{Job: p.Job, Task: p.Task, Start: p.Start, Partition: p.Partition, Cover: view.Cover(p.Cover), Turn: p.Turn, Licenses: p.Licenses, Fingerprint: p.Fingerprint, Limit: p.Limit,
		HasPreempted: p.HasPreempted, Tentative: p.Tentative, Nodes: make([]view.PromisedNode, 0, len(p.Nodes))}
	for k := range p.Nodes {
		out.Nodes = append(out.Nodes, shareFromState(&p.Nodes[k]))
	}
	for i := range p.NextTasks {
		out.NextTasks = append(out.NextTasks, fromState(taskPromise(&p.NextTasks[i])))
	}
	return out
}

func shareFromState(s *state.PromisedShare) view.PromisedNode {
	n := view.PromisedNode{Node: s.Node}
	n.BookedGPUs = s.Booked
	n.Tasks = int(s.Tasks)
	n.CPUs = int(s.CPUs)
	n.Cores = int(s.Cores)
	n.MemoryMB = int64(s.MemoryMB)
	for _, d := range s.GRES {
		n.Devices = append(n.Devices, int64(d))
	}
	return n
}

// configChanged reports whether the configuration, a topology or any partition changed since the last view.
func (f *Feed) configChanged(snap *state.Snapshot) bool {
	if snap.Cluster() != f.cluster || !slices.Equal(snap.Topologies(), f.view.Topologies) {
		return true
	}
	i := 0
	for p := range snap.Partitions() {
		if i == len(f.view.Partitions) || f.view.Partitions[i].Partition != p {
			return true
		}
		i++
	}
	return i != len(f.view.Partitions)
}

// rebuild recomputes the nodes, partitions and allocations from scratch.
func (f *Feed) rebuild(snap *state.Snapshot) {
	*f = Feed{
		nodeIndex: map[job.NodeID]int{}, pending: make(map[job.ID]*pendingEntry, f.expectedLength(snap)), subjects: map[limits.Subject]*limits.Subject{}, limitCache: &limits.Cache{},
		classes: map[string]*classRef{}, classByRequest: map[*job.Request]*classRef{}, watched: map[job.ID]bool{}, snap: f.snap, exclude: f.exclude, survey: f.survey,
	}
	for n := range snap.Nodes() {
		f.view.Nodes = append(f.view.Nodes, newNode(snap, n, len(f.view.Nodes)))
	}
	f.changed = make([]bool, len(f.view.Nodes))
	f.sortNodes(snap)
	for j := range snap.AllocatedJobs() {
		f.addJob(j)
	}
	f.flushNodes()
}

// sortNodes orders the nodes by rank and recomputes everything that refers to their indices. No node may
// be dirty.
func (f *Feed) sortNodes(snap *state.Snapshot) {
	slices.SortFunc(f.view.Nodes, func(a, b view.Node) int {
		return cmp.Or(cmp.Compare(a.Host.Rank, b.Host.Rank), cmp.Compare(a.Position, b.Position))
	})
	f.simple = make([]bool, len(f.view.Nodes))
	for i := range f.view.Nodes {
		f.nodeIndex[f.view.Nodes[i].Host.Node.ID] = i
	}
	f.view.Partitions = nil // a new slice invalidates the scheduler's cache
	for p := range snap.Partitions() {
		f.view.Partitions = append(f.view.Partitions, f.partitionView(snap, p))
	}
}

func newNode(snap *state.Snapshot, n *partition.Node, position int) view.Node {
	h := placement.NewUsableHost(n)
	node := view.Node{Position: position, Host: h, Version: 1, BusyCores: &bitset.Set{}, BusyDevices: make([]*bitset.Set, len(h.Kinds))}
	if h.Rank.Power() > 0 {
		timers := snap.PowerTimers(n)
		node.SuspendTimeout = job.Time(timers.SuspendTimeout) * view.Second
		node.ResumeTimeout = job.Time(timers.ResumeTimeout) * view.Second
	}
	return node
}

// partitionView resolves a partition's nodes to their indices in the view.
func (f *Feed) partitionView(snap *state.Snapshot, p *partition.Partition) view.Partition {
	out := view.Partition{Partition: p, AdoptsDomains: p.Topology == "" && snap.TopologyOf(p) != nil}
	for _, id := range p.Nodes {
		if i, ok := f.nodeIndex[id]; ok {
			out.Nodes = append(out.Nodes, i)
		}
	}
	slices.Sort(out.Nodes)
	return out
}

// applyChanges updates the view incrementally. It returns false if the view must be rebuilt.
func (f *Feed) applyChanges(snap *state.Snapshot, changes *state.Changes) bool {
	ranksChanged := false
	for _, id := range changes.Nodes {
		n := snap.Node(id)
		at, known := f.nodeIndex[id]
		if n == nil || !known {
			return false
		}
		ranksChanged = ranksChanged || placement.RankOf(n) != f.view.Nodes[at].Host.Rank
		f.replaceNode(snap, at, n)
	}
	for _, c := range changes.Jobs { // release first: other jobs may now hold the same cores
		if c.Old != nil && holdsResources(c.Old) {
			f.removeJob(c.Old)
		}
	}
	for _, c := range changes.Jobs {
		j := snap.Job(c.ID)
		if j != nil && holdsResources(j) {
			f.addJob(j)
		}
		if c.Old == nil || c.Old.State != job.Pending {
			continue // only pending jobs have cached entries
		}
		stillPending := j != nil && j.State == job.Pending
		if s := f.pending[c.ID]; s != nil && (!stillPending || j.EffectiveRequest() != s.request) {
			f.dropEntry(c.ID, s)
		}
	}
	f.flushNodes()
	if ranksChanged {
		f.sortNodes(snap)
	}
	f.updateQueue(snap, changes.Jobs)
	return true
}
