package state

import (
	"fmt"
	"sync"

	"muster/internal/wire"
	"muster/job"
)

// smallItemBytes is the size up to which an owner, a request or a blob is not charged to a quota.
// limits.max_jobs bounds the total of such items, and ordinary jobs then need only be counted.
const smallItemBytes = 2 << 10

// isLarge reports whether an owner, a request or a blob of the given size is charged to a quota.
func isLarge(size int) bool { return size > smallItemBytes }

// quotaUsage is the number of bytes that are charged to one user's quotas.
type quotaUsage struct {
	records int64 // owners, requests and steps; see limits.max_user_records
	blobs   int64 // scripts and environments; see limits.max_user_scripts
	rows    int64 // not bytes, but the number of job table and outbox rows; see StoresMoreThan
}

func (u *quotaUsage) add(other quotaUsage, sign int64) {
	u.records += sign * other.records
	u.blobs += sign * other.blobs
	u.rows += sign * other.rows
}

// quotaItem is a large owner, request or blob of one user. It is charged once, however many of the
// user's jobs share it.
type quotaItem struct {
	uid  uint32
	hash Hash
	cost quotaUsage
}

// quotaTable tracks the bytes that each user's job table and outbox rows hold. Like blobCounts, it
// is shared by all snapshots and reflects the last applied command.
type quotaTable struct {
	mu    sync.RWMutex
	users map[uint32]quotaUsage
	refs  map[quotaItem]int // number of rows that refer to each item
}

func newQuotaTable() *quotaTable {
	return &quotaTable{users: map[uint32]quotaUsage{}, refs: map[quotaItem]int{}}
}

// appendItems appends the large items of a job with the given owner and request to dst.
func appendItems(dst []quotaItem, o *ownerRow, q *requestRow) []quotaItem {
	b := &q.Batch
	for _, item := range [...]quotaItem{
		{o.UID, o.hash, quotaUsage{records: int64(o.size)}},
		{o.UID, q.hash, quotaUsage{records: int64(q.size)}},
		{o.UID, Hash(b.Script), quotaUsage{blobs: int64(b.ScriptSize)}},
		{o.UID, Hash(b.Environment), quotaUsage{blobs: int64(b.EnvironmentSize)}},
	} {
		if isLarge(int(item.cost.records + item.cost.blobs)) {
			dst = append(dst, item)
		}
	}
	return dst
}

// addRow charges a row to its owner if sign is 1, and refunds it if sign is -1.
func (t *quotaTable) addRow(r *jobRow, sign int) {
	t.charge(r.owner.UID, quotaUsage{records: int64(r.Attempt.StepBytes), rows: 1}, int64(sign))
	var buf [4]quotaItem
	for _, item := range appendItems(buf[:0], r.owner, r.request) {
		t.addItem(item, sign)
	}
}

func (t *quotaTable) addItem(item quotaItem, sign int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	before := t.refs[item]
	after := before + sign
	if after == 0 {
		delete(t.refs, item)
	} else {
		t.refs[item] = after
	}
	if before == 0 || after == 0 {
		t.chargeLocked(item.uid, item.cost, int64(sign))
	}
}

// addSteps charges a user for steps. A negative number of bytes is a refund.
func (t *quotaTable) addSteps(uid uint32, bytes int64) {
	if bytes != 0 {
		t.charge(uid, quotaUsage{records: bytes}, 1)
	}
}

func (t *quotaTable) charge(uid uint32, cost quotaUsage, sign int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.chargeLocked(uid, cost, sign)
}

func (t *quotaTable) chargeLocked(uid uint32, cost quotaUsage, sign int64) {
	u := t.users[uid]
	u.add(cost, sign)
	if u == (quotaUsage{}) {
		delete(t.users, uid)
	} else {
		t.users[uid] = u
	}
}

// growth returns by how much a user's usage would grow if one reference to each item of released
// were replaced with references to added.
func (t *quotaTable) growth(added, released []quotaItem) (sum quotaUsage) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	kept := map[quotaItem]bool{}
	for _, item := range added {
		if t.refs[item] == 0 && !kept[item] {
			sum.add(item.cost, 1)
		}
		kept[item] = true
	}
	for _, item := range released {
		if t.refs[item] == 1 && !kept[item] {
			sum.add(item.cost, -1)
		}
	}
	return sum
}

func (t *quotaTable) usage(uid uint32) quotaUsage {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.users[uid]
}

// checkQuota returns an error if growth would take a user over a quota. A user who is already over
// one, because it was lowered, may still make changes that do not add to it.
func (s *Snapshot) checkQuota(uid uint32, growth quotaUsage) error {
	used := s.quotas.usage(uid)
	limits := &s.cluster.Limits
	exceeds := func(used, growth int64, limitMB uint64) bool {
		return limitMB > 0 && growth > 0 && uint64(used+growth) > limitMB<<20
	}
	switch {
	case exceeds(used.records, growth.records, limits.MaxUserRecordsMB):
		return fmt.Errorf("the options and steps of this user's jobs would exceed %d MiB (limits.max_user_records); "+
			"wait for jobs to finish, or cancel some", limits.MaxUserRecordsMB)
	case exceeds(used.blobs, growth.blobs, limits.MaxUserScriptsMB):
		return fmt.Errorf("the scripts and environments of this user's jobs would exceed %d MiB (limits.max_user_scripts); "+
			"wait for jobs to finish, or cancel some", limits.MaxUserScriptsMB)
	}
	return nil
}

// endedDivisor discounts what ended jobs hold until they are purged. Canceling jobs thus makes room at once, while a loop
// of submitting and canceling still meets a bound.
const endedDivisor = 4

// StoresMoreThan reports whether a user's jobs and services hold more than the given number of bytes: all that the quotas
// count, and smallItemBytes for each job record. It visits the user's jobs only if they might.
func (s *Snapshot) StoresMoreThan(uid uint32, bytes int64) bool {
	used := s.quotas.usage(uid)
	total := used.records + used.blobs
	if total+used.rows*smallItemBytes <= bytes {
		return false
	}
	var ended int64
	isLive := map[quotaItem]bool{}
	var buf [4]quotaItem
	for j := range s.JobsByUser(uid) {
		r := s.jobs.Get(uint64(j.ID))
		total += smallItemBytes
		if r.IsTerminal() {
			ended += smallItemBytes + int64(r.Attempt.StepBytes)
		}
		for _, item := range appendItems(buf[:0], r.owner, r.request) {
			isLive[item] = isLive[item] || !r.IsTerminal()
		}
	}
	// order does not matter: the costs are summed
	for item, live := range isLive {
		if !live {
			ended += item.cost.records + item.cost.blobs
		}
	}
	return total-ended+ended/endedDivisor > bytes
}

// measure returns the size of an owner or request and, if it is large, its hash.
func (h *hasher) measure(table byte, m wire.Message) (Hash, int) {
	h.buf = h.coder.Append(h.buf[:0], m)
	size := len(h.buf) + h.coder.Overhead()
	if !isLarge(size) {
		return Hash{}, size
	}
	return h.hashRecord(table, 0, m), size
}

// measureJob returns rows for an owner and a request that are good for size checks only.
func (h *hasher) measureJob(owner *job.Owner, request *job.Request) (ownerRow, requestRow) {
	o := ownerRow{Owner: *owner}
	o.hash, o.size = h.measure(tableOwners, owner)
	q := requestRow{Request: *request}
	q.hash, q.size = h.measure(tableRequests, request)
	return o, q
}

// measureRequest makes a new row good for size checks.
func (t *tables) measureRequest(q *requestRow) {
	q.hash, q.size = t.hasher.measure(tableRequests, &q.Request)
}
