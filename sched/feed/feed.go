// Package feed keeps the planner's view of the cluster up to date from the roots
// of state, by what differs between them.
package feed

import (
	"cmp"
	"slices"

	"muster/internal/bitset"
	"muster/job"
	"muster/partition"
	"muster/partition/placement"
	"muster/sched"
	"muster/sched/limits"
	"muster/state"
)

// Feed makes views of successive roots. One goroutine owns it. A view is good until the next one, which is
// made in its memory: a copy of a long queue would cost more than all that changes. Plans of it may be kept.
type Feed struct {
	snap     *state.Snapshot    // of the last Update
	cluster  *partition.Cluster // that the view is of; nil: there is none yet
	view     sched.View
	places   map[job.NodeID]int   // of each node in view.Nodes
	waiting  map[job.ID]*shape    // pending records with their class
	classes  map[string]*classUse // by sched.Key
	idle     int                  // classes that nobody waits for
	numbers  []int                // of classes that are gone
	planned  []*state.Planned     // of view.Promises
	payers   map[limits.Subject]*limits.Subject
	compiled *limits.Compiled
	changed  []bool    // by place: the node is under change
	dirty    []int     // places of these
	simple   []bool    // by place: each job there has cores of its own and no devices, so Busy follows job by job
	varying  []varying // by ascending id
	asked    map[*job.Request]*classUse
	out      []int              // places of entries that leave the queue; working memory of requeue
	in       []sched.PendingJob // those that come, the same
	moves    []move             // working memory of merge
	free     []*shape           // of records that wait no more
}

// shape is what is kept of a pending record.
type shape struct {
	request *job.Request
	use     *classUse
	job     *job.Job // the record that known is of
	known   sched.JobInfo
}

// classUse counts the pending records of a class.
type classUse struct {
	key   string
	class *sched.Class
	refs  int
}

// New makes a feed that has seen nothing.
func New() *Feed { return &Feed{} }

// Update brings the view up to a root. The roots must be successive ones of one
// machine; after a restored snapshot use a new feed.
func (f *Feed) Update(snap *state.Snapshot) *sched.View {
	var changes state.Changes
	if f.snap != nil {
		changes = snap.ChangesSince(f.snap)
	}
	f.snap = snap
	view := *f.Follow(snap, &changes) // the caller may give it other promises
	return &view
}

// Follow is Update for who knows what has changed since the last view. The root may be the same
// one, changed in place. A feed serves either Update or Follow.
func (f *Feed) Follow(snap *state.Snapshot, changes *state.Changes) *sched.View {
	if f.cluster == nil || f.reshaped(snap) || !f.follow(snap, changes) {
		f.rebuild(snap)
		f.queue(snap)
		f.promise(snap)
	} else if changes.Promises {
		f.promise(snap)
	}
	f.cluster = snap.Cluster()
	f.view.Policy = &f.cluster.Policy
	f.view.Licenses = f.cluster.Licenses
	f.view.Topologies = f.cluster.Topologies
	f.view.Reservations = f.view.Reservations[:0:0]
	for r := range snap.Reservations() {
		f.view.Reservations = append(f.view.Reservations, r)
	}
	f.view.Limits = nil
	f.view.Registry = snap.Registry()
	if snap.Enforces() {
		rules := snap.Rules()
		rules.Fair = snap
		f.view.Limits = &limits.Accounts{Rules: rules, Uses: snap, Known: f.compiled}
	}
	return &f.view
}

// promise lists the promised starts as the planner takes them. Those that have not changed stay.
func (f *Feed) promise(snap *state.Snapshot) {
	list := snap.Promises()
	out := make([]sched.Promise, len(list))
	at := 0 // in the lists before, which are by job, too
	for i, p := range list {
		for at < len(f.planned) && f.planned[at].Job < p.Job {
			at++
		}
		if at < len(f.planned) && f.planned[at] == p {
			out[i] = f.view.Promises[at]
			continue
		}
		out[i] = promised(p)
	}
	f.planned = list
	f.view.Promises = out
}

// promised is a promise of state as the planner takes it.
func promised(p *state.Planned) sched.Promise {
	out := sched.Promise{Job: p.Job, Task: p.Task, Start: p.Start, Partition: p.Partition, Licenses: p.Licenses, Shape: p.Shape, Limit: p.Limit, Rank: p.Rank,
		Cleared: p.Cleared, Nodes: make([]sched.PromisedNode, 0, len(p.Nodes))}
	for k := range p.Nodes {
		out.Nodes = append(out.Nodes, promisedOn(&p.Nodes[k]))
	}
	for i := range p.Further {
		out.Further = append(out.Further, promised(ofTask(&p.Further[i])))
	}
	return out
}

func promisedOn(s *state.PlannedShare) sched.PromisedNode {
	n := sched.PromisedNode{Node: s.Node}
	n.Booked = s.Booked
	n.Tasks = int(s.Tasks)
	n.CPUs = int(s.CPUs)
	n.Cores = int(s.Cores)
	n.MemoryMB = int64(s.MemoryMB)
	for _, d := range s.Devices {
		n.Devices = append(n.Devices, int64(d))
	}
	return n
}

// reshaped tells whether the nodes or partitions are others than before.
func (f *Feed) reshaped(snap *state.Snapshot) bool {
	if snap.Cluster() != f.cluster {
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

// rebuild makes everything anew.
func (f *Feed) rebuild(snap *state.Snapshot) {
	*f = Feed{
		places: map[job.NodeID]int{}, waiting: make(map[job.ID]*shape, snap.WaitingCount()), payers: map[limits.Subject]*limits.Subject{}, compiled: &limits.Compiled{},
		classes: map[string]*classUse{}, asked: map[*job.Request]*classUse{}, snap: f.snap,
	}
	for n := range snap.Nodes() {
		f.view.Nodes = append(f.view.Nodes, newNode(n, len(f.view.Nodes)))
	}
	slices.SortStableFunc(f.view.Nodes, func(a, b sched.Node) int { return cmp.Compare(a.Host.Node.Weight, b.Host.Node.Weight) })
	f.view.Versions = make([]uint64, (len(f.view.Nodes)+63)/64)
	f.changed = make([]bool, len(f.view.Nodes))
	f.simple = make([]bool, len(f.view.Nodes))
	for i := range f.view.Nodes {
		f.places[f.view.Nodes[i].Host.Node.ID] = i
	}
	for p := range snap.Partitions() {
		f.view.Partitions = append(f.view.Partitions, f.partition(p))
	}
	for j := range snap.Holding() {
		f.hold(j)
	}
	f.settle()
}

func newNode(n *partition.Node, place int) sched.Node {
	h := placement.NewHost(n)
	return sched.Node{Place: place, Host: h, Version: 1, Busy: &bitset.Set{}, Held: make([]*bitset.Set, len(h.Kinds))}
}

// partition looks up where a partition's nodes are in the view.
func (f *Feed) partition(p *partition.Partition) sched.Partition {
	out := sched.Partition{Partition: p}
	for _, id := range p.Nodes {
		if i, ok := f.places[id]; ok {
			out.Nodes = append(out.Nodes, i)
		}
	}
	slices.Sort(out.Nodes)
	return out
}

// follow applies what has changed; false if the view must be made anew.
func (f *Feed) follow(snap *state.Snapshot, changes *state.Changes) bool {
	for _, id := range changes.Nodes {
		n := snap.Node(id)
		at, known := f.places[id]
		if n == nil || !known || n.Weight != f.view.Nodes[at].Host.Node.Weight {
			return false
		}
		f.renew(at, n)
	}
	for _, c := range changes.Jobs { // first, since others may have their cores by now
		if c.Was != nil && holds(c.Was) {
			f.release(c.Was)
		}
	}
	for _, c := range changes.Jobs {
		j := snap.Job(c.ID)
		if j != nil && holds(j) {
			f.hold(j)
		}
		if c.Was == nil || c.Was.State != job.Pending {
			continue // then nothing is kept of it as of one that waits
		}
		if s := f.waiting[c.ID]; s != nil && (j == nil || j.State != job.Pending || j.Request != s.request) {
			f.drop(c.ID, s)
		}
	}
	f.settle()
	f.requeue(snap, changes.Jobs)
	return true
}
