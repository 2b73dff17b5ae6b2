package state

import (
	"cmp"
	"slices"

	"muster/job"
)

// Changes lists the differences between two versions of the state that affect the scheduler's
// view.
type Changes struct {
	Nodes    []job.NodeID // sorted by ID
	Jobs     []JobChange  // sorted by ID
	Promises bool         // whether any promise changed
}

// JobChange identifies a job record that was added, replaced or removed. Old is the previous
// record, or nil if there was none.
type JobChange struct {
	ID  job.ID
	Old *job.Job
}

// ChangesSince returns the differences from an older snapshot.
func (s *Snapshot) ChangesSince(old *Snapshot) Changes {
	c := Changes{Nodes: slices.Collect(s.DiffNodes(old)), Promises: !s.SamePromises(old)}
	for id := range s.DiffJobs(old) {
		c.Jobs = append(c.Jobs, JobChange{id, old.Job(id)})
	}
	return c
}

// addJob records that a job record was replaced. It does nothing if c is nil.
func (c *Changes) addJob(id job.ID, old *job.Job) {
	if c != nil {
		c.Jobs = append(c.Jobs, JobChange{id, old})
	}
}

// addNode records that a node changed. It does nothing if c is nil.
func (c *Changes) addNode(id job.NodeID) {
	if c != nil {
		c.Nodes = append(c.Nodes, id)
	}
}

// markPromises records that a promise changed. It does nothing if c is nil.
func (c *Changes) markPromises() {
	if c != nil {
		c.Promises = true
	}
}

// normalize sorts the recorded changes and removes duplicates. If a job changed several times, the
// first change is kept, since it holds the original record.
func (c *Changes) normalize() {
	slices.Sort(c.Nodes)
	c.Nodes = slices.Compact(c.Nodes)
	at := 1
	for at < len(c.Jobs) && c.Jobs[at-1].ID < c.Jobs[at].ID {
		at++
	}
	if at >= len(c.Jobs) {
		return // already sorted, the common case when few jobs changed
	}
	slices.SortStableFunc(c.Jobs, func(a, b JobChange) int { return cmp.Compare(a.ID, b.ID) })
	c.Jobs = slices.CompactFunc(c.Jobs, func(a, b JobChange) bool { return a.ID == b.ID })
}
