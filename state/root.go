package state

import (
	"iter"
	"slices"
	"strings"

	"muster/accounting"
	"muster/internal/paged"
	"muster/job"
	"muster/partition"

	"github.com/tidwall/btree"
)

// Snapshot is an immutable version of the whole state. It is safe for concurrent use, and readers
// may keep it for as long as they like. Values returned by its methods must not be modified.
type Snapshot struct {
	index        uint64
	now          job.Time
	hash         Hash
	counters     counters
	cluster      *partition.Cluster
	clusterSum   Hash
	configs      []*configurationRow // configuration history; the last is current
	order        []job.NodeID        // nodes in the order of cluster.toml
	names        []nodeName          // sorted by name
	partitions   []*partitionRow
	reservations []*reservationRow // sorted by name
	licenses     []job.License     // licenses in use, sorted by name
	promises     []*promiseRow     // sorted by job ID
	jobs         paged.Table[jobRow]
	nodes        paged.Table[nodeRow]
	cpus         uint64 // total over all nodes
	uses         paged.Table[NodeUse]
	arrays       paged.Table[ArrayUse]
	outbox       paged.Table[outboxRow]
	answers      paged.Table[answer]
	mails        paged.Table[mailRow]
	crontabs     []*crontabRow // sorted by UID
	blobs        *blobCounts
	registry     *accounting.Registry
	trust        *Trust
	held         *btree.BTreeG[*heldRow]
	usage        *btree.BTreeG[*usageRow]
	shares       *fairShares
	relative     *relativeBook
	known        *nodeKinds
	accountUse   *accountUse
	indices      indices
}

type nodeName struct {
	name string
	id   job.NodeID
}

// NextJobID returns the ID that the next submitted job will get.
func (r *Snapshot) NextJob() job.ID { return r.counters.Job }

// Hash is a 128-bit hash of a record or of the whole state. All replicas have the same state hash
// at the same Raft index.
type Hash [16]byte

// Index returns the Raft index of the last applied entry.
func (r *Snapshot) Index() uint64 { return r.index }

// Now returns the state time: the timestamp of the last applied entry.
func (r *Snapshot) Now() job.Time { return r.now }

// Hash returns the state hash, which covers all tables.
func (r *Snapshot) Hash() Hash { return r.hash }

// Version returns the cluster version, which selects the behavior of Apply.
func (r *Snapshot) Version() uint32 { return r.counters.Version }

// Cluster returns the current configuration. It is empty before the first Configure.
func (r *Snapshot) Cluster() *partition.Cluster { return r.cluster }

// Job returns the job record with the given ID, or nil if it is not in memory.
func (r *Snapshot) Job(id job.ID) *job.Job {
	if row := r.jobs.Get(uint64(id)); row != nil {
		return &row.Job
	}
	return nil
}

// SLUIDFinder looks up jobs by SLUID for the duration of one RPC. There is no SLUID index: the
// first lookup scans the job table and the second builds a map, so any number of lookups costs at
// most two scans. The zero value is ready to use.
type SLUIDs struct {
	asked bool
	all   map[uint64]*job.Job // built on the second lookup
}

// Job returns the job with the given SLUID, or nil if there is none. Every call must pass the same
// snapshot.
func (s *SLUIDs) Job(r *Snapshot, id uint64) *job.Job {
	if !s.asked {
		s.asked = true
		for j := range r.Jobs() {
			if j.SLUID == id {
				return j
			}
		}
		return nil
	}
	if s.all == nil {
		s.all = map[uint64]*job.Job{}
		for j := range r.Jobs() {
			s.all[j.SLUID] = j
		}
	}
	return s.all[id]
}

// Jobs yields all job records in ascending ID order.
func (r *Snapshot) Jobs() iter.Seq[*job.Job] {
	return func(yield func(*job.Job) bool) {
		for _, row := range r.jobs.All() {
			if !yield(&row.Job) {
				return
			}
		}
	}
}

// JobCount returns the number of job records.
func (r *Snapshot) JobCount() int { return r.jobs.Len() }

// jobsForKeys yields the job that each index key refers to.
func (r *Snapshot) records(keys iter.Seq[key]) iter.Seq[*job.Job] {
	return func(yield func(*job.Job) bool) {
		for k := range keys {
			if j := r.Job(k.jobOf()); j != nil && !yield(j) {
				return
			}
		}
	}
}

// ArrayJobs yields the records of an array: individual tasks in ascending index order, then the
// meta records of tasks that have not started. There can be several meta records if parts of the
// array were held, updated or cancelled separately.
func (r *Snapshot) Array(id job.ID) iter.Seq[*job.Job] {
	return r.records(r.equal(byArray, uint64(id)))
}

// ArrayTask returns the record of an array task, which is either its own or the meta record that
// contains it. It returns nil if there is none.
func (r *Snapshot) ArrayTask(id job.ID, task uint32) *job.Job {
	from := key{uint64(id), uint64(task) << 32}
	var found *job.Job
	r.indexed(byArray).Ascend(from, func(k key) bool {
		if k.a == from.a && uint32(k.b>>32) == task {
			found = r.Job(k.jobOf())
		}
		return false
	})
	if found != nil {
		return found
	}
	from.b = uint64(job.NoTask) << 32
	r.indexed(byArray).Ascend(from, func(k key) bool {
		if k.a != from.a {
			return false
		}
		if j := r.Job(k.jobOf()); j.Array.Waiting.Has(int(task)) {
			found = j
		}
		return found == nil
	})
	return found
}

// JobsByUser yields a user's job records in ascending ID order.
func (r *Snapshot) JobsOfUser(uid uint32) iter.Seq[*job.Job] {
	return r.records(r.equal(byUser, uint64(uid)))
}

// JobsByName yields the job records of all users that have the given name, unfinished jobs first.
func (r *Snapshot) JobsNamed(name string) iter.Seq[*job.Job] {
	return func(yield func(*job.Job) bool) {
		for _, over := range []bool{false, true} {
			for j := range r.records(r.equal(byName, nameHash(name, over))) {
				if j.Request.Name == name && !yield(j) {
					return
				}
			}
		}
	}
}

// PendingJobs yields the pending jobs by descending priority, then ascending ID.
func (r *Snapshot) Waiting() iter.Seq[*job.Job] {
	return r.records(r.below(byQueue, 1<<32))
}

// PendingCount returns the number of pending records. An array meta record counts once.
func (r *Snapshot) WaitingCount() int { return r.indexed(byQueue).Len() }

// JobsOnNode yields the jobs that hold resources on a node, in ascending ID order.
func (r *Snapshot) OnNode(n job.NodeID) iter.Seq[*job.Job] {
	return r.records(r.equal(byNode, uint64(n)))
}

// AllocatedJobs yields the jobs that hold resources on any node, in ascending ID order.
func (r *Snapshot) Holding() iter.Seq[*job.Job] {
	return func(yield func(*job.Job) bool) {
		r.indexed(byHolding).Scan(func(k key) bool { return yield(r.Job(job.ID(k.a))) })
	}
}

// EndingBefore yields the running jobs whose time limit expires before t, earliest first.
func (r *Snapshot) EndingBefore(t job.Time) iter.Seq[*job.Job] {
	return r.records(r.below(byLimit, uint64(t)))
}

// FinishedBefore yields the purgeable jobs that ended before t, oldest first. An array is yielded
// once, as the record with the array's own ID, after all its tasks are terminal.
func (r *Snapshot) FinishedBefore(t job.Time) iter.Seq[*job.Job] {
	return r.records(r.below(byFinish, uint64(t)))
}

// Node returns the node with the given ID, or nil if there is none.
func (r *Snapshot) Node(id job.NodeID) *partition.Node {
	if row := r.nodes.Get(uint64(id)); row != nil {
		return &row.Node
	}
	return nil
}

// NodeByName returns the node with the given name, or nil if there is none.
func (r *Snapshot) NodeNamed(name string) *partition.Node {
	i, ok := slices.BinarySearchFunc(r.names, name, func(n nodeName, s string) int { return strings.Compare(n.name, s) })
	if !ok {
		return nil
	}
	return r.Node(r.names[i].id)
}

// TotalCPUs returns the number of CPUs of all nodes.
func (r *Snapshot) CPUs() uint64 { return r.cpus }

// Nodes yields all nodes in the order of cluster.toml.
func (r *Snapshot) Nodes() iter.Seq[*partition.Node] {
	return func(yield func(*partition.Node) bool) {
		for _, id := range r.order {
			if !yield(r.Node(id)) {
				return
			}
		}
	}
}

// NodeUse returns the resources that jobs hold on a node, or nil if the node is idle.
func (r *Snapshot) NodeUse(id job.NodeID) *NodeUse { return r.uses.Get(uint64(id)) }

// IsPending reports whether the job exists and is pending.
func (r *Snapshot) Waits(id job.ID) bool {
	j := r.Job(id)
	return j != nil && j.State == job.Pending
}

// ArrayCounts returns the task counts of an array, or the zero value if there is no such array.
func (r *Snapshot) ArrayUse(id job.ID) ArrayUse {
	if u := r.arrays.Get(uint64(id)); u != nil {
		return *u
	}
	return ArrayUse{}
}

// LicenseUse returns how many licenses of the given name jobs hold.
func (r *Snapshot) LicenseUse(name string) uint32 {
	for _, l := range r.licenses {
		if l.Name == name {
			return l.Count
		}
	}
	return 0
}

// Partition returns the named partition, or nil if there is none.
func (r *Snapshot) Partition(name string) *partition.Partition {
	if row := r.partition(name); row != nil {
		return &row.Partition
	}
	return nil
}

func (r *Snapshot) partition(name string) *partitionRow {
	for _, p := range r.partitions {
		if p.Name == name {
			return p
		}
	}
	return nil
}

// Partitions yields all partitions in the order of cluster.toml.
func (r *Snapshot) Partitions() iter.Seq[*partition.Partition] {
	return func(yield func(*partition.Partition) bool) {
		for _, p := range r.partitions {
			if !yield(&p.Partition) {
				return
			}
		}
	}
}

// Reservation returns the named reservation, or nil if there is none.
func (r *Snapshot) Reservation(name string) *partition.Reservation {
	for _, v := range r.reservations {
		if v.Name == name {
			return &v.Reservation
		}
	}
	return nil
}

// Reservations yields all reservations, sorted by name.
func (r *Snapshot) Reservations() iter.Seq[*partition.Reservation] {
	return func(yield func(*partition.Reservation) bool) {
		for _, v := range r.reservations {
			if !yield(&v.Reservation) {
				return
			}
		}
	}
}

// BlobRefs returns how many distinct job requests refer to a blob; at 0 the blob may be deleted.
// The count reflects the last applied command, which may be newer than this snapshot.
func (r *Snapshot) Blob(h job.Hash) int { return r.blobs.of(h) }

// Outbox yields the outbox records with their sequence numbers, starting at from. The outbox holds
// accounting records until all voters have written them to their ledgers.
func (r *Snapshot) Outbox(from uint64) iter.Seq2[uint64, accounting.Record] {
	return func(yield func(uint64, accounting.Record) bool) {
		for n, row := range r.outbox.From(from) {
			rec := accounting.Record{Event: row.event, Audit: row.audit, Correction: row.fix}
			if row.job != nil {
				rec.Job = &row.job.Job
			}
			if !yield(n, rec) {
				return
			}
		}
	}
}

// OutboxJobs is like Outbox but yields only job records.
func (r *Snapshot) OutboxJobs(from uint64) iter.Seq2[uint64, *job.Job] {
	return func(yield func(uint64, *job.Job) bool) {
		for n, rec := range r.Outbox(from) {
			if rec.Job != nil && !yield(n, rec.Job) {
				return
			}
		}
	}
}

// Corrections returns the history corrections in the outbox, starting at sequence number from.
func (r *Snapshot) Corrections(from uint64) accounting.Corrections {
	var all accounting.Corrections
	for _, row := range r.outbox.From(from) {
		if row.fix == nil {
			continue
		}
		if all == nil {
			all = accounting.Corrections{}
		}
		all.Add(row.fix)
	}
	return all
}

// OutboxRange returns the sequence number of the oldest outbox record and the next number to be
// assigned.
func (r *Snapshot) OutboxRange() (first, next uint64) {
	return r.counters.Out - uint64(r.outbox.Len()), r.counters.Out
}

// Mails yields the queued mails with their sequence numbers, oldest first.
func (r *Snapshot) Mails() iter.Seq2[uint64, *job.MailEvent] {
	return func(yield func(uint64, *job.MailEvent) bool) {
		for n, row := range r.mails.All() {
			if !yield(n, &row.event) {
				return
			}
		}
	}
}

// DroppedMails returns the number of mails dropped because the queue was full.
func (r *Snapshot) MailsLost() uint64 { return r.counters.MailLost }

// DiffJobs yields, in ascending order, the IDs of the jobs whose record differs from that in old.
// If old is nil, it yields all jobs. Pages that both snapshots share are skipped.
func (r *Snapshot) DiffJobs(old *Snapshot) iter.Seq[job.ID] {
	if old == nil {
		old = &Snapshot{}
	}
	return func(yield func(job.ID) bool) {
		for n := range r.jobs.Diff(&old.jobs) {
			if !yield(job.ID(n)) {
				return
			}
		}
	}
}

// DiffNodes is like DiffJobs for nodes.
func (r *Snapshot) DiffNodes(old *Snapshot) iter.Seq[job.NodeID] {
	if old == nil {
		old = &Snapshot{}
	}
	return func(yield func(job.NodeID) bool) {
		for n := range r.nodes.Diff(&old.nodes) {
			if !yield(job.NodeID(n)) {
				return
			}
		}
	}
}
