package views

import (
	"context"
	"hash/maphash"
	"iter"
	"sync"

	"muster/api"
	"muster/api/viewrpc"
	"muster/ctld/service"
	"muster/job"
	"muster/state"
)

func lastChangeMethods() []service.Method {
	seed := maphash.MakeSeed()
	trackers := map[string]*changeTracker{
		"jobs":         {seed: seed, differs: jobsDiffer, digest: digestDiagnoses},
		"nodes":        {seed: seed, differs: nodesDiffer, digest: digestActiveReservations},
		"partitions":   {seed: seed, differs: nodeRecordsDiffer, digest: digestPartitions},
		"reservations": {seed: seed, differs: nodeRecordsDiffer, digest: digestReservations},
	}
	handle := func(_ context.Context, core service.Core, _ *service.Request, q *viewrpc.LastChangeQuery) (*viewrpc.LastChange, error) {
		tracker := trackers[q.List]
		if tracker == nil {
			return nil, api.Errorf(api.ErrInvalid, "unknown list %q", q.List)
		}
		return tracker.observe(core), nil
	}
	return []service.Method{service.View(viewrpc.MethodLastChange, handle)}
}

// changeTracker dates the changes of a list by comparing successive observations. It costs nothing while
// no client polls.
type changeTracker struct {
	seed maphash.Seed
	// differs compares the large tables of the state that the list shows.
	differs func(old, snap *state.Snapshot) bool
	// digest hashes the list's other inputs, which may change without a command.
	digest func(h *maphash.Hash, core service.Core, snap *state.Snapshot, now job.Time)

	mu       sync.Mutex
	snap     *state.Snapshot // of the last observation
	sum      uint64
	observed job.Time
	changed  job.Time
}

func (t *changeTracker) observe(core service.Core) *viewrpc.LastChange {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := core.Now() // read first, so that any change that the snapshot lacks is later
	snap := core.Snapshot()
	var h maphash.Hash
	h.SetSeed(t.seed)
	t.digest(&h, core, snap, now)
	// The configuration and the accounts also determine which records a user may see.
	hasNewState := t.snap == nil || t.snap.Cluster() != snap.Cluster() || t.snap.Registry() != snap.Registry() || t.differs(t.snap, snap)
	switch {
	case hasNewState:
		// A command is stamped before it commits, possibly before the last observation.
		t.changed = max(snap.Now(), t.observed)
	case h.Sum64() != t.sum:
		t.changed = now
	}
	t.snap = snap
	t.sum = h.Sum64()
	t.observed = now
	return &viewrpc.LastChange{Now: now, Changed: t.changed}
}

func hasElements[T any](seq iter.Seq[T]) bool {
	for range seq {
		return true
	}
	return false
}

func jobsDiffer(old, snap *state.Snapshot) bool { return hasElements(snap.DiffJobs(old)) }

func nodeRecordsDiffer(old, snap *state.Snapshot) bool { return hasElements(snap.DiffNodes(old)) }

func nodesDiffer(old, snap *state.Snapshot) bool {
	if nodeRecordsDiffer(old, snap) || !snap.SamePromises(old) {
		return true
	}
	for id := range snap.DiffJobs(old) {
		for _, j := range []*job.Job{old.Job(id), snap.Job(id)} {
			if j != nil && j.Alloc != nil {
				return true
			}
		}
	}
	return false
}

func digestDiagnoses(h *maphash.Hash, core service.Core, snap *state.Snapshot, now job.Time) {
	digestActiveReservations(h, core, snap, now)
	for j := range snap.PendingJobs() {
		diagnosis, _ := core.Diagnosis(j.ID)
		maphash.WriteComparable(h, diagnosis.Planned)
		if len(diagnosis.Reasons) > 0 {
			maphash.WriteComparable(h, diagnosis.Reasons[0])
		}
		for _, node := range diagnosis.Nodes {
			maphash.WriteComparable(h, node)
		}
	}
}

// digestPartitions hashes pointers: records are immutable, and the tracker keeps the old ones alive.
func digestPartitions(h *maphash.Hash, _ service.Core, snap *state.Snapshot, _ job.Time) {
	for p := range snap.Partitions() {
		maphash.WriteComparable(h, p)
	}
}

func digestActiveReservations(h *maphash.Hash, core service.Core, snap *state.Snapshot, now job.Time) {
	digestPartitions(h, core, snap, now)
	for r := range snap.Reservations() {
		maphash.WriteComparable(h, r)
		maphash.WriteComparable(h, r.Active(now))
	}
}

func digestReservations(h *maphash.Hash, _ service.Core, snap *state.Snapshot, now job.Time) {
	for r := range snap.Reservations() {
		maphash.WriteComparable(h, r)
		maphash.WriteComparable(h, r.At(now).Start.Unix()) // a floating reservation moves with the clock
	}
}
