package state

import (
	"slices"

	"muster/job"
	"muster/partition"
)

// When a job has ended, each of its nodes reports that it is free. A new record for each report would cost the
// square of the number of nodes: seconds for thousands, in which the controller does nothing else. So such reports
// that follow each other in an entry are gathered, and each job gets one new record for them. The state is then just
// what it would be had they been applied one by one. The same goes for nodes that say that they have staged a job's
// data, and for those that one command takes away from it.

// fewShares is the number of nodes up to which gathering saves nothing.
const fewShares = 3

// mostGathered bounds the jobs that reports are gathered for at a time, since they are searched one by one.
const mostGathered = 64

// releasing is the next allocation of a job.
type releasing struct {
	job   job.ID
	alloc *job.Allocation // a copy that no record has yet
	left  int             // shares that are not released
}

// gather takes in a report that changes no more of a job than one share. It is false for any other, which must be
// applied after putGathered.
func (m *Machine) gather(c *Report) bool {
	j := m.work.Job(c.Job)
	if j == nil || j.Attempt != c.Attempt || j.Alloc == nil || len(j.Alloc.Nodes) <= fewShares {
		return false
	}
	n := m.work.NodeNamed(c.Node)
	if n == nil || c.BootID != "" && c.BootID != n.BootID {
		return false
	}
	if c.Staged {
		return m.gatherStaged(j, n, c)
	}
	return m.gatherRelease(j, n, c)
}

// completing tells whether a job has ended and waits for its nodes.
func completing(j *job.Job) bool { return !j.State.Active() && j.Flags&job.Completing != 0 }

// gatherRelease is gather for a node of a completing job, but not for its last one or the end of its script.
func (m *Machine) gatherRelease(j *job.Job, n *partition.Node, c *Report) bool {
	script := c.Ended && (j.Alloc.BatchNode == n.ID || j.Alloc.BatchNode == 0)
	if !completing(j) || script || c.Joules > 0 && m.roundsUsage(j) {
		return false
	}
	r := m.releasingOf(j)
	s := r.shareOn(n.ID)
	if s == nil || s.Released || s.Leaving || r.left == 1 || r.alloc.Joules+c.Joules < c.Joules {
		return false
	}
	if c.Drain != "" {
		m.drainItself(n, c.Drain)
	}
	if c.Released || c.Failed {
		s.Released = true
		r.left--
		r.alloc.Joules += c.Joules
	}
	return true
}

// gatherStaged is gather for a node that has the data of a job while others still copy it.
func (m *Machine) gatherStaged(j *job.Job, n *partition.Node, c *Report) bool {
	if !j.State.Active() || j.Alloc.Booting || c.Ended || c.Failed || c.TimedOut || c.Released || c.Drain != "" {
		return false
	}
	r := m.releasingOf(j)
	s := r.shareOn(n.ID)
	if s == nil || s.Released || !anyShare(r.alloc, func(o *job.Share) bool { return o != s && o.Staging }) {
		return false
	}
	s.Staging = false
	return true
}

// gatherLoss is loseShare for a node of a completing job, but not for its last one. If it is false, loseShare must
// be called after putGathered.
func (m *Machine) gatherLoss(j *job.Job, n *partition.Node, gone bool) bool {
	if !completing(j) || j.Alloc.Booting || len(j.Alloc.Nodes) <= fewShares {
		return false
	}
	r := m.releasingOf(j)
	s := r.shareOn(n.ID)
	switch {
	case !gone, s.Released: // released: the command names the node twice
		return true
	case s.Leaving, r.left == 1:
		return false
	}
	s.Released = true
	r.left--
	return true
}

// roundsUsage tells whether what a job is charged for a sum may differ from the sum of its charges.
func (m *Machine) roundsUsage(j *job.Job) bool {
	q := m.work.registry.QOSNamed(j.QOS)
	if q == nil {
		return false
	}
	factor, set := q.UsageFactor.Get()
	return set && factor%1000 != 0
}

// releasingOf is what is gathered for a job; it begins that if need be.
func (m *Machine) releasingOf(j *job.Job) *releasing {
	for i := range m.gathered {
		if m.gathered[i].job == j.ID {
			return &m.gathered[i]
		}
	}
	if len(m.gathered) == mostGathered {
		m.putGathered()
	}
	next := *j.Alloc
	next.Nodes = slices.Clone(next.Nodes)
	m.gathered = append(m.gathered, releasing{job: j.ID, alloc: &next, left: next.Unreleased()})
	return &m.gathered[len(m.gathered)-1]
}

// shareOn finds the share of a node, nil if there is none.
func (r *releasing) shareOn(id job.NodeID) *job.Share {
	if at := r.alloc.OnNode(id); at >= 0 {
		return &r.alloc.Nodes[at]
	}
	return nil
}

// putGathered gives the jobs their new records.
func (m *Machine) putGathered() {
	for _, g := range m.gathered {
		r := m.edit(g.job)
		r.Alloc = g.alloc
		m.put(r)
	}
	clear(m.gathered)
	m.gathered = m.gathered[:0]
}
