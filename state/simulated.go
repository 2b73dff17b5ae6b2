package state

import (
	"iter"
	"slices"

	"muster/job"
)

// Simulated is a machine for simulations, which one goroutine has for itself. It does what
// one that applies entries does, but for what only a cluster of controllers needs: commands are
// not coded, the state is changed in place and not kept as a new root after each entry, and its
// hash is worked out when somebody asks for it.
type Simulated struct {
	m        *Machine
	daemons  Envelope // says who sends the commands
	newer    bool     // something was done since the last root was made
	now, was Changes
	results  []Result // of the last Do
}

// NewSimulated takes over a machine.
func NewSimulated(m *Machine) *Simulated {
	s := &Simulated{m: m}
	m.followed = &s.now
	m.work.indices = indices{} // see Root.indexed
	s.countForRules()
	return s
}

// Do applies commands as one entry of the daemons' own. What the commands point to belongs to
// the machine from then on. The results hold until the next call.
func (s *Simulated) Do(now job.Time, list []Command) []Result { return s.DoAfter(now, nil, list) }

// DoAfter is Do for an entry that begins with the ends of some attempts. The results are those of the commands.
func (s *Simulated) DoAfter(now job.Time, ends []Finished, list []Command) []Result {
	m := s.m
	m.advance(m.work.index+1, now)
	for _, e := range ends {
		s.finished(e, now)
	}
	results := s.results[:0]
	for _, c := range list {
		results = append(results, m.do(&s.daemons, c))
		if c.Kind() == KindConfigure {
			s.countForRules()
		}
	}
	m.putGathered()
	s.newer = true
	s.results = results
	return results
}

// countForRules has what accounts and QOS hold counted only while rules look at it.
func (s *Simulated) countForRules() {
	was := s.m.uncounted
	s.m.uncounted = !s.m.work.Enforces()
	if was && !s.m.uncounted {
		s.m.countAllHeld()
	}
}

// Present is the state as it is. It changes with the next Do, and has no right hash.
func (s *Simulated) Present() *Snapshot { return &s.m.work }

// Changes is what has changed since the call before. It holds until the next one, and so do the
// records that are no longer in the state.
func (s *Simulated) Changes() Changes {
	s.m.tell()
	s.now.sort()
	s.now, s.was = Changes{Nodes: s.was.Nodes[:0], Jobs: s.was.Jobs[:0]}, s.now
	return s.was
}

// ChangedJobs lists the records that the next Changes will, in any order, and some more than once.
func (s *Simulated) ChangedJobs() iter.Seq[*job.Job] {
	return func(yield func(*job.Job) bool) {
		for _, c := range s.now.Jobs {
			if j := s.m.work.Job(c.ID); j != nil && !yield(j) {
				return
			}
		}
	}
}

// Snapshot is the state as it is, to be kept, with its hash.
func (s *Simulated) Snapshot() *Snapshot {
	if s.newer {
		s.newer = false
		s.m.sumChanged()
		for k := range s.m.work.indices {
			s.m.work.indexed(indexKind(k)) // others may read a root that is kept
		}
		s.m.publish()
	}
	return s.m.Snapshot()
}

// Finished stands for the reports of all nodes that an attempt still holds: its script has ended,
// and nothing of it is left.
type Finished struct {
	Job      job.ID
	Attempt  uint32
	TimedOut bool
}

// finished does what these reports do. An ordinary running job gets one new record for all of them.
func (s *Simulated) finished(e Finished, now job.Time) {
	m := s.m
	j := m.work.Job(e.Job)
	if j == nil || j.Attempt != e.Attempt || j.Alloc == nil {
		return
	}
	a := j.Alloc
	c := Report{Job: e.Job, Attempt: e.Attempt, Released: true, TimedOut: e.TimedOut, At: now}
	if j.State != job.Running || j.Het.Leader != 0 || a.OnNode(a.BatchNode) < 0 || anyShare(a, func(s *job.Share) bool { return s.Released || s.Leaving }) {
		s.reportEach(a, c)
		return
	}
	m.putGathered()
	m.by = s.daemons.By
	m.fault = nil
	r := m.edit(e.Job)
	next := *a
	c.Ended = true
	m.takeEnd(r, &c, true)
	r.Alloc = &next
	next.Nodes = slices.Clone(a.Nodes)
	for i := range next.Nodes {
		next.Nodes[i].Released = true
	}
	m.finish(r)
	m.wake()
}

// reportEach has the nodes that are not released say the same, one after the other.
func (s *Simulated) reportEach(a *job.Allocation, c Report) {
	for i := range a.Nodes {
		if n := &a.Nodes[i]; !n.Released {
			c.Node = n.Name
			c.Ended = n.Node == a.BatchNode
			s.m.do(&s.daemons, &c)
		}
	}
}
