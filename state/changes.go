package state

import (
	"cmp"
	"slices"

	"muster/job"
)

// Changes are what differs between two moments, as far as a view of the planner follows from it.
type Changes struct {
	Nodes    []job.NodeID // ascending
	Jobs     []JobChange  // by ascending id
	Promises bool
}

// JobChange names a record that is another one now, or gone. Was is the one before, nil if
// there was none.
type JobChange struct {
	ID  job.ID
	Was *job.Job
}

// ChangesSince is what differs from an older root.
func (r *Snapshot) ChangesSince(old *Snapshot) Changes {
	c := Changes{Nodes: slices.Collect(r.DiffNodes(old)), Promises: !r.SamePromises(old)}
	for id := range r.DiffJobs(old) {
		c.Jobs = append(c.Jobs, JobChange{id, old.Job(id)})
	}
	return c
}

// job notes that a record is replaced, if anybody follows.
func (c *Changes) job(id job.ID, was *job.Job) {
	if c != nil {
		c.Jobs = append(c.Jobs, JobChange{id, was})
	}
}

// node is job for a node.
func (c *Changes) node(id job.NodeID) {
	if c != nil {
		c.Nodes = append(c.Nodes, id)
	}
}

// promise notes that some promise is another one or gone, if anybody follows.
func (c *Changes) promise() {
	if c != nil {
		c.Promises = true
	}
}

// sort brings what was noted one by one into order: of several changes of a job the first
// says what was before.
func (c *Changes) sort() {
	slices.Sort(c.Nodes)
	c.Nodes = slices.Compact(c.Nodes)
	at := 1
	for at < len(c.Jobs) && c.Jobs[at-1].ID < c.Jobs[at].ID {
		at++
	}
	if at >= len(c.Jobs) {
		return // as most often: few have changed
	}
	slices.SortStableFunc(c.Jobs, func(a, b JobChange) int { return cmp.Compare(a.ID, b.ID) })
	c.Jobs = slices.CompactFunc(c.Jobs, func(a, b JobChange) bool { return a.ID == b.ID })
}
