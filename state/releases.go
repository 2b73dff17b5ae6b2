package state

import (
	"slices"

	"muster/job"
)

// When a job has ended, each of its nodes reports that it is free. A new record for each report would cost the
// square of the number of nodes: seconds for thousands, in which the controller does nothing else. So such reports
// that follow each other in an entry are gathered, and each job gets one new record for them. The state is then just
// what it would be had they been applied one by one.

// fewShares is the number of nodes up to which gathering saves nothing.
const fewShares = 3

// mostGathered bounds the jobs that reports are gathered for at a time, since they are searched one by one.
const mostGathered = 64

// releasing is the next allocation of a completing job.
type releasing struct {
	job   job.ID
	alloc *job.Allocation // a copy that no record has yet
	left  int             // shares that are not released
	last  int             // place of the share that was found last
}

// gather takes in a report that does no more than release a node of a completing job, and not its last one. It
// is false for any other, which must be applied after putGathered.
func (m *Machine) gather(c *Report) bool {
	if c.Ended || c.Failed || c.Staged || c.Drain != "" {
		return false
	}
	j := m.work.Job(c.Job)
	if j == nil || j.Attempt != c.Attempt || j.State.Active() || j.Flags&job.Completing == 0 || j.Alloc == nil || len(j.Alloc.Nodes) <= fewShares {
		return false
	}
	n := m.work.NodeNamed(c.Node)
	if n == nil || c.BootID != "" && c.BootID != n.BootID || c.Joules > 0 && m.roundsUsage(j) {
		return false
	}
	r := m.releasingOf(j)
	s := r.shareOn(n.ID)
	if s == nil || s.Released || s.Leaving || r.left == 1 || r.alloc.Joules+c.Joules < c.Joules {
		return false
	}
	if c.Released {
		s.Released = true
		r.left--
		r.alloc.Joules += c.Joules
	}
	return true
}

// roundsUsage tells whether what a job is charged for a sum may differ from the sum of its charges.
func (m *Machine) roundsUsage(j *job.Job) bool {
	q := m.work.book.QOSNamed(j.QOS)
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

// shareOn finds the share of a node, nil if there is none. Nodes often report in their order.
func (r *releasing) shareOn(id job.NodeID) *job.Share {
	shares := r.alloc.Nodes
	for range shares {
		if r.last++; r.last == len(shares) {
			r.last = 0
		}
		if shares[r.last].Node == id {
			return &shares[r.last]
		}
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
