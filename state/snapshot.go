package state

import (
	"iter"
	"slices"
	"strings"
	"sync/atomic"

	"muster/accounting"
	"muster/conf/settings"
	"muster/event"
	"muster/health"
	"muster/internal/paged"
	"muster/internal/taskset"
	"muster/internal/version"
	"muster/job"
	"muster/partition"
)

// Snapshot is an immutable version of the whole state. It is safe for concurrent use, and readers
// may keep it for as long as they like. Values returned by its methods must not be modified.
type Snapshot struct {
	index          uint64
	now            job.Time
	hash           Hash
	counters       counters
	cluster        *settings.Cluster
	clusterHash    Hash
	configs        []*configurationRow // configuration history; the last is current
	order          []job.NodeID        // see Nodes
	names          []nodeName          // sorted by name
	partitions     []*partitionRow
	reservations   []*reservationRow // sorted by name
	licenses       []job.License     // licenses in use, sorted by name
	promises       []*promiseRow     // sorted by job ID
	jobs           paged.Table[jobRow]
	nodes          paged.Table[nodeRow]
	cpus           uint64 // total over all nodes
	uses           paged.Table[NodeUse]
	channels       paged.Table[int] // number of unreleased shares with each IMEX channel
	arrays         paged.Table[ArrayCounts]
	taskSetBytes   int // total of largeSetBytes over the job table
	deferred       paged.Table[deferredWakeup]
	outbox         paged.Table[outboxRow]
	results        paged.Table[resultRow]
	mails          paged.Table[mailRow]
	endings        paged.Table[mailRow]
	destinations   []*destinationRow // sorted by UID
	events         eventLog
	alerts         ring[event.Alert, *event.Alert]
	crontabs       []*crontabRow // sorted by UID
	services       paged.Table[serviceRow]
	blobs          *blobCounts
	quotas         *quotaTable
	registry       *accounting.Registry
	trust          *Trust
	breakers       health.Breakers
	rollout        *Rollout     // nil until the first one starts
	idleNotices    *idleNotices // nil until the first one
	inUse          tree[*inUseRow]
	usage          tree[*usageRow]
	fairShares     *fairShareCache
	absoluteLimits *absoluteLimitsCache
	nodeCache      *nodeCache
	accountUsage   *accountUsageCache
	indices        indices
	scanned        *atomic.Uint64 // see ScannedRecords
}

type nodeName struct {
	name string
	id   job.NodeID
}

// NextJobID returns the ID that the next submitted job will get.
func (s *Snapshot) NextJobID() job.ID { return s.counters.Job }

// Index returns the Raft index of the last applied entry.
func (s *Snapshot) Index() uint64 { return s.index }

// Now returns the state time: the timestamp of the last applied entry.
func (s *Snapshot) Now() job.Time { return s.now }

// Hash returns the state hash, which covers all tables.
func (s *Snapshot) Hash() Hash { return s.hash }

// Version returns the cluster version, which selects the behavior of Apply.
func (s *Snapshot) Version() version.Cluster { return s.counters.Version }

// Cluster returns the current configuration. It is empty before the first Configure.
func (s *Snapshot) Cluster() *settings.Cluster { return s.cluster }

// Job returns the job record with the given ID, or nil if it is not in memory.
func (s *Snapshot) Job(id job.ID) *job.Job {
	if row := s.jobs.Get(uint64(id)); row != nil {
		return &row.Job
	}
	return nil
}

// JobBySLUID returns the job that has the given SLUID or RecordSLUID, or nil if there is none.
func (s *Snapshot) JobBySLUID(sluid uint64) *job.Job {
	for k := range s.keysEqual(bySLUID, sluid) {
		return s.Job(k.jobID())
	}
	return nil
}

// ScannedRecords returns the total length of the lists that were requested from Jobs, Candidates, JobsByUser,
// PendingJobs, AllocatedJobs and Nodes, and from DiffJobs and DiffNodes without an old snapshot, by any reader of any snapshot of
// this Machine. It measures work that grows with the cluster, and is not part of the state.
func (s *Snapshot) ScannedRecords() uint64 { return s.scanned.Load() }

func (s *Snapshot) countScan(records int) { s.scanned.Add(uint64(records)) }

// Jobs yields all job records in ascending ID order.
func (s *Snapshot) Jobs() iter.Seq[*job.Job] {
	s.countScan(s.JobCount())
	return func(yield func(*job.Job) bool) {
		for _, row := range paged.All(&s.jobs) {
			if !yield(&row.Job) {
				return
			}
		}
	}
}

// JobCount returns the number of job records.
func (s *Snapshot) JobCount() int { return s.jobs.Len() }

// jobsForKeys yields the job that each index key refers to.
func (s *Snapshot) jobsForKeys(keys iter.Seq[indexKey]) iter.Seq[*job.Job] {
	return func(yield func(*job.Job) bool) {
		for k := range keys {
			if j := s.Job(k.jobID()); j != nil && !yield(j) {
				return
			}
		}
	}
}

// ArrayJobs yields the records of an array: individual tasks in ascending index order, then the
// meta records of tasks that have not started. There can be several meta records if parts of the
// array were held, updated or cancelled separately.
func (s *Snapshot) ArrayJobs(id job.ID) iter.Seq[*job.Job] {
	return s.jobsForKeys(s.keysEqual(byArray, uint64(id)))
}

// ArrayTask returns the record of an array task, which is either its own or the meta record that
// contains it. It returns nil if there is none.
func (s *Snapshot) ArrayTask(id job.ID, task uint32) *job.Job {
	from := indexKey{uint64(id), uint64(task) << 32}
	var found *job.Job
	btreeOf(s.jobIndex(byArray)).Ascend(from, func(k indexKey) bool {
		if k.a == from.a && uint32(k.b>>32) == task {
			found = s.Job(k.jobID())
		}
		return false
	})
	if found != nil {
		return found
	}
	from.b = uint64(job.NoTask) << 32
	btreeOf(s.jobIndex(byArray)).Ascend(from, func(k indexKey) bool {
		if k.a != from.a {
			return false
		}
		if j := s.Job(k.jobID()); j.Array.Pending.Has(int(task)) {
			found = j
		}
		return found == nil
	})
	return found
}

// TaskRecords yields the records of an array that hold any of the given tasks, in the order of
// ArrayJobs. nil selects all tasks. Besides those records it visits only the array's meta records.
func (s *Snapshot) TaskRecords(id job.ID, tasks *taskset.Set) iter.Seq[*job.Job] {
	if tasks == nil {
		return s.ArrayJobs(id)
	}
	return func(yield func(*job.Job) bool) {
		// seek is the index at which to resume after a record that is not selected.
		for seek := nextOrNoTask(tasks, 0); ; {
			again := false
			btreeOf(s.jobIndex(byArray)).Ascend(indexKey{uint64(id), uint64(seek) << 32}, func(k indexKey) bool {
				task := uint32(k.b >> 32)
				switch {
				case k.a != uint64(id):
					return false
				case task == job.NoTask:
					j := s.Job(k.jobID())
					return !j.Array.Pending.Overlaps(tasks) || yield(j)
				case tasks.Has(int(task)):
					return yield(s.Job(k.jobID()))
				}
				seek, again = nextOrNoTask(tasks, task), true
				return false
			})
			if !again {
				return
			}
		}
	}
}

// nextOrNoTask returns the first index in tasks that is at least from, or job.NoTask.
func nextOrNoTask(tasks *taskset.Set, from uint32) uint32 {
	if next := tasks.Next(int(from)); next >= 0 && next < int(job.NoTask) {
		return uint32(next)
	}
	return job.NoTask
}

// SearchWork estimates the cost of finding tasks with TaskRecords, apart from the records found,
// as the number of index keys, records and runs of task sets that are visited.
func (s *Snapshot) SearchWork(id job.ID, tasks *taskset.Set) int {
	if tasks == nil {
		return 0
	}
	counts := s.ArrayCounts(id)
	runs := 1 + tasks.Bytes()/bytesPerWork
	perGroup := min(runs, 1+int(counts.total())/max(int(counts.Groups), 1))
	return min(tasks.Len(), s.JobCount())/8 + int(counts.Groups)*perGroup
}

// JobsByUser yields a user's job records in ascending ID order.
func (s *Snapshot) JobsByUser(uid uint32) iter.Seq[*job.Job] {
	ids, _ := s.lookUpIDs([]indexLookup{{byUser, uint64(uid)}}, s.JobCount())
	return s.jobsWithIDs(ids)
}

// JobsByName yields the job records of all users that have the given name, unfinished jobs first.
func (s *Snapshot) JobsByName(name string) iter.Seq[*job.Job] {
	return func(yield func(*job.Job) bool) {
		for _, terminal := range []bool{false, true} {
			for j := range s.jobsForKeys(s.keysEqual(byName, nameHash(name, terminal))) {
				if j.Request.Name == name && !yield(j) {
					return
				}
			}
		}
	}
}

// JobsWithIncidents yields the jobs that have CurrentIncidents, in ascending ID order.
func (s *Snapshot) JobsWithIncidents() iter.Seq[*job.Job] {
	return s.jobsForKeys(s.keysEqual(byIncident, 0))
}

// PendingJobs yields the pending jobs by descending priority, then ascending ID.
func (s *Snapshot) PendingJobs() iter.Seq[*job.Job] {
	s.countScan(s.PendingCount())
	return s.jobsForKeys(s.keysBelow(byQueue, 1<<32))
}

// PendingCount returns the number of pending records. An array meta record counts once.
func (s *Snapshot) PendingCount() int { return btreeOf(s.jobIndex(byQueue)).Len() }

// JobsOnNode yields the jobs that hold resources on a node, in ascending ID order.
func (s *Snapshot) JobsOnNode(n job.NodeID) iter.Seq[*job.Job] {
	return s.jobsForKeys(s.keysEqual(byNode, uint64(n)))
}

// AllocatedCount returns the number of jobs that hold resources.
func (s *Snapshot) AllocatedCount() int { return btreeOf(s.jobIndex(byAllocated)).Len() }

// AllocatedJobs yields the jobs that hold resources on any node, in ascending ID order.
func (s *Snapshot) AllocatedJobs() iter.Seq[*job.Job] {
	s.countScan(s.AllocatedCount())
	return func(yield func(*job.Job) bool) {
		btreeOf(s.jobIndex(byAllocated)).Scan(func(k indexKey) bool { return yield(s.Job(job.ID(k.a))) })
	}
}

// EndingBefore yields the jobs whose time limit runs and expires before t, earliest first.
func (s *Snapshot) EndingBefore(t job.Time) iter.Seq[*job.Job] {
	return s.jobsForKeys(s.keysBelow(byLimit, uint64(t)))
}

// FinishedBefore yields the purgeable jobs that ended before t, oldest first. An array is yielded
// once, as the record with the array's own ID, after all its tasks are terminal.
func (s *Snapshot) FinishedBefore(t job.Time) iter.Seq[*job.Job] {
	return s.jobsForKeys(s.keysBelow(byFinish, uint64(t)))
}

// Node returns the node with the given ID, or nil if there is none.
func (s *Snapshot) Node(id job.NodeID) *partition.Node {
	if row := s.nodes.Get(uint64(id)); row != nil {
		return &row.Node
	}
	return nil
}

// NodeByName returns the node with the given name, or nil if there is none.
func (s *Snapshot) NodeByName(name string) *partition.Node {
	i, ok := slices.BinarySearchFunc(s.names, name, func(n nodeName, target string) int { return strings.Compare(n.name, target) })
	if !ok {
		return nil
	}
	return s.Node(s.names[i].id)
}

// TotalCPUs returns the number of CPUs of all nodes.
func (s *Snapshot) TotalCPUs() uint64 { return s.cpus }

// Nodes yields the declared nodes in the order of cluster.toml, and then the dynamic nodes by name.
func (s *Snapshot) Nodes() iter.Seq[*partition.Node] {
	s.countScan(len(s.order))
	return func(yield func(*partition.Node) bool) {
		for _, id := range s.order {
			if !yield(s.Node(id)) {
				return
			}
		}
	}
}

// NodeUse returns the resources that jobs hold on a node, or nil if the node is idle.
func (s *Snapshot) NodeUse(id job.NodeID) *NodeUse { return s.uses.Get(uint64(id)) }

// IsPending reports whether the job exists and is pending.
func (s *Snapshot) IsPending(id job.ID) bool {
	j := s.Job(id)
	return j != nil && j.State == job.Pending
}

// ArrayCounts returns the task counts of an array, or the zero value if there is no such array.
func (s *Snapshot) ArrayCounts(id job.ID) ArrayCounts {
	if u := s.arrays.Get(uint64(id)); u != nil {
		return *u
	}
	return ArrayCounts{}
}

// LicenseUse returns how many licenses of the given name jobs hold.
func (s *Snapshot) LicenseUse(name string) uint32 {
	for _, l := range s.licenses {
		if l.Name == name {
			return l.Count
		}
	}
	return 0
}

// Partition returns the named partition, or nil if there is none.
func (s *Snapshot) Partition(name string) *partition.Partition {
	if row := s.partition(name); row != nil {
		return &row.Partition
	}
	return nil
}

func (s *Snapshot) partition(name string) *partitionRow {
	for _, p := range s.partitions {
		if p.Name == name {
			return p
		}
	}
	return nil
}

// Partitions yields all partitions in the order of cluster.toml.
func (s *Snapshot) Partitions() iter.Seq[*partition.Partition] {
	return func(yield func(*partition.Partition) bool) {
		for _, p := range s.partitions {
			if !yield(&p.Partition) {
				return
			}
		}
	}
}

// Reservation returns the named reservation, or nil if there is none.
func (s *Snapshot) Reservation(name string) *partition.Reservation {
	for _, v := range s.reservations {
		if v.Name == name {
			return &v.Reservation
		}
	}
	return nil
}

// Reservations yields all reservations, sorted by name.
func (s *Snapshot) Reservations() iter.Seq[*partition.Reservation] {
	return func(yield func(*partition.Reservation) bool) {
		for _, v := range s.reservations {
			if !yield(&v.Reservation) {
				return
			}
		}
	}
}

// BlobRefs returns how many distinct job requests and service templates refer to a blob; at 0 the blob may be deleted.
// The count reflects the last applied command, which may be newer than this snapshot.
func (s *Snapshot) BlobRefs(h job.Hash) int { return s.blobs.get(h) }

// Outbox yields the outbox records with their sequence numbers, starting at from. The outbox holds
// accounting records until all voters have written them to their ledgers.
func (s *Snapshot) Outbox(from uint64) iter.Seq2[uint64, accounting.Record] {
	return func(yield func(uint64, accounting.Record) bool) {
		for n, row := range paged.From(&s.outbox, from) {
			rec := accounting.Record{Event: row.event, Audit: row.audit, Correction: row.correction, Health: row.transition, Incident: row.incident}
			if row.job != nil {
				rec.Job = row.job.WithoutArrayList()
			}
			if !yield(n, rec) {
				return
			}
		}
	}
}

// OutboxJobs is like Outbox but yields only job records.
func (s *Snapshot) OutboxJobs(from uint64) iter.Seq2[uint64, *job.Job] {
	return func(yield func(uint64, *job.Job) bool) {
		for n, rec := range s.Outbox(from) {
			if rec.Job != nil && !yield(n, rec.Job) {
				return
			}
		}
	}
}

// Corrections returns the history corrections in the outbox, starting at sequence number from.
func (s *Snapshot) Corrections(from uint64) accounting.Corrections {
	var all accounting.Corrections
	for _, row := range paged.From(&s.outbox, from) {
		if row.correction == nil {
			continue
		}
		if all == nil {
			all = accounting.Corrections{}
		}
		all.Add(row.correction)
	}
	return all
}

// OutboxRange returns the sequence number of the oldest outbox record and the next number to be
// assigned.
func (s *Snapshot) OutboxRange() (first, next uint64) {
	return s.counters.Outbox - uint64(s.outbox.Len()), s.counters.Outbox
}

// Mails yields the queued mails with their sequence numbers, oldest first.
func (s *Snapshot) Mails() iter.Seq2[uint64, *job.MailEvent] {
	return func(yield func(uint64, *job.MailEvent) bool) {
		for n, row := range paged.All(&s.mails) {
			if !yield(n, &row.event) {
				return
			}
		}
	}
}

// DroppedMails returns the number of mails dropped because the queue was full.
func (s *Snapshot) DroppedMails() uint64 { return s.counters.MailDropped }

// DiffJobs yields, in ascending order, the IDs of the jobs whose record differs from that in old.
// If old is nil, it yields all jobs. Pages that both snapshots share are skipped.
func (s *Snapshot) DiffJobs(old *Snapshot) iter.Seq[job.ID] {
	if old == nil {
		s.countScan(s.JobCount())
		old = &Snapshot{}
	}
	return func(yield func(job.ID) bool) {
		for n := range paged.Diff(&s.jobs, &old.jobs) {
			if !yield(job.ID(n)) {
				return
			}
		}
	}
}

// DiffNodes is like DiffJobs for nodes.
func (s *Snapshot) DiffNodes(old *Snapshot) iter.Seq[job.NodeID] {
	if old == nil {
		s.countScan(s.NodeCount())
		old = &Snapshot{}
	}
	return func(yield func(job.NodeID) bool) {
		for n := range paged.Diff(&s.nodes, &old.nodes) {
			if !yield(job.NodeID(n)) {
				return
			}
		}
	}
}

// DiffNodeUses is like DiffJobs for the results of NodeUse.
func (s *Snapshot) DiffNodeUses(old *Snapshot) iter.Seq[job.NodeID] {
	if old == nil {
		old = &Snapshot{}
	}
	return func(yield func(job.NodeID) bool) {
		for n := range paged.Diff(&s.uses, &old.uses) {
			if !yield(job.NodeID(n)) {
				return
			}
		}
	}
}

// SamePartitions reports whether no partition has changed since old.
func (s *Snapshot) SamePartitions(old *Snapshot) bool {
	return slices.Equal(s.partitions, old.partitions)
}

// SameLayout reports whether the configuration, the node records, the partitions and the reservations are as in old,
// which may be nil.
func (s *Snapshot) SameLayout(old *Snapshot) bool {
	if old == nil || s.cluster != old.cluster || !s.SamePartitions(old) || !slices.Equal(s.reservations, old.reservations) {
		return false
	}
	for range s.DiffNodes(old) {
		return false
	}
	return true
}

// NodeCount returns the number of nodes, declared and dynamic.
func (s *Snapshot) NodeCount() int { return len(s.order) }

// LastOutage returns the times of the last entry before and the first entry after the most recent
// outage of the controllers or step of state time. Both are 0 if there was none.
func (s *Snapshot) LastOutage() (start, end job.Time) {
	return s.counters.OutageStart, s.counters.OutageEnd
}
