// Package diagnoses caches the scheduler's latest diagnosis of each pending job (its
// pending reasons and expected start) and replicates the cache to followers.
//
// Diagnoses change too often to go through Raft. The leader publishes each plan to
// its Cache, and a Sender streams the changes to a Receiver on each follower.
package diagnoses

import (
	"maps"
	"slices"
	"sync"

	"muster/job"
	"muster/sched"
)

// Cache holds the latest diagnosis of each pending job. The zero value is an empty
// cache. It is safe for concurrent use.
type Cache struct {
	// writing serializes the changes, so that Publish can compare two whole queues without blocking readers. The
	// fields below are written with both locks held, and may be read with either.
	writing sync.Mutex

	mu      sync.RWMutex
	byJob   map[job.ID]sched.Diagnosis
	keeping map[job.ID]bool   // jobs whose diagnosis has Kept
	ordered []sched.Diagnosis // in queue order; nil if the contents came from another controller
	version uint64            // incremented on every change
	history [][]job.ID        // jobs changed by each recent version, oldest first
	changes int               // total length of history
}

// Get returns the diagnosis of a job, or false if it has none.
func (c *Cache) Get(id job.ID) (sched.Diagnosis, bool) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	d, ok := c.byJob[id]
	return d, ok
}

// KeepingDevices returns the jobs whose diagnosis has Kept, in ascending ID order.
func (c *Cache) KeepingDevices() []job.ID {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return slices.Sorted(maps.Keys(c.keeping))
}

// Publish updates the cache from a plan computed on this controller.
func (c *Cache) Publish(plan *sched.Plan) {
	c.writing.Lock()
	defer c.writing.Unlock()
	updated, removed := sched.Differences(c.listLocked(), plan.Diagnoses)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ordered = plan.Diagnoses
	if len(updated)+len(removed) == 0 {
		return
	}
	c.nextVersionLocked()
	for _, id := range removed {
		c.deleteLocked(id)
	}
	changed := removed
	for _, d := range updated {
		c.setLocked(d)
		changed = append(changed, d.Job)
	}
	c.releaseIfEmptyLocked()
	c.history = append(c.history, changed)
	c.changes += len(changed)
	for c.changes > len(c.byJob) { // then the whole table is cheaper to send
		c.changes -= len(c.history[0])
		c.history[0] = nil
		c.history = c.history[1:]
	}
}

// replace sets the contents to a full table received from the leader.
func (c *Cache) replace(table map[job.ID]sched.Diagnosis) {
	keeping := map[job.ID]bool{}
	for id, d := range table {
		if len(d.Kept) > 0 {
			keeping[id] = true
		}
	}
	c.writing.Lock()
	defer c.writing.Unlock()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.byJob = table
	c.keeping = keeping
	c.ordered = nil
	c.history, c.changes = nil, 0
	c.version++
}

// patch applies changes received from the leader.
func (c *Cache) patch(updated []wireDiagnosis, removed []uint32) {
	c.writing.Lock()
	defer c.writing.Unlock()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.nextVersionLocked()
	c.ordered = nil
	c.history, c.changes = nil, 0
	for _, d := range updated {
		c.setLocked(&d.Diagnosis)
	}
	for _, id := range removed {
		c.deleteLocked(job.ID(id))
	}
	c.releaseIfEmptyLocked()
}

func (c *Cache) setLocked(d *sched.Diagnosis) {
	c.byJob[d.Job] = *d
	if len(d.Kept) > 0 {
		c.keeping[d.Job] = true
	} else {
		delete(c.keeping, d.Job)
	}
}

func (c *Cache) deleteLocked(id job.ID) {
	delete(c.byJob, id)
	delete(c.keeping, id)
}

// listLocked returns all diagnoses. Either mutex suffices. The result must not be modified.
func (c *Cache) listLocked() []sched.Diagnosis {
	if c.ordered != nil {
		return c.ordered
	}
	return slices.Collect(maps.Values(c.byJob))
}

// nextVersionLocked increments the version and prepares the maps for writing.
func (c *Cache) nextVersionLocked() {
	if c.byJob == nil {
		c.byJob = map[job.ID]sched.Diagnosis{}
		c.keeping = map[job.ID]bool{}
	}
	c.version++
}

// releaseIfEmptyLocked frees an empty table, because maps never shrink.
func (c *Cache) releaseIfEmptyLocked() {
	if len(c.byJob) == 0 {
		c.byJob = nil
		c.ordered = nil
	}
}

// delta brings a follower's cache up to a version.
type delta struct {
	version uint64
	full    bool // updated is the whole table
	updated []sched.Diagnosis
	removed []uint32 // jobs that no longer have a diagnosis
}

// since returns the changes made after version. It returns the whole table if
// version is 0 or older than the history.
func (c *Cache) since(version uint64) delta {
	c.mu.RLock()
	defer c.mu.RUnlock()
	behind := c.version - version
	if version == 0 || behind > uint64(len(c.history)) {
		return delta{version: c.version, full: true, updated: c.listLocked()}
	}
	out := delta{version: c.version}
	ids := slices.Concat(c.history[uint64(len(c.history))-behind:]...)
	slices.Sort(ids)
	for _, id := range slices.Compact(ids) {
		if d, ok := c.byJob[id]; ok {
			out.updated = append(out.updated, d)
		} else {
			out.removed = append(out.removed, uint32(id))
		}
	}
	return out
}
