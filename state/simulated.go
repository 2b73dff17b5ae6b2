package state

import (
	"iter"
	"slices"

	"muster/job"
)

// SimMachine is a faster Machine for simulations. It applies commands with the same effect but
// skips the work that only replication needs: commands are not encoded, the state is modified in
// place instead of being published after each entry, and the hash is computed on demand. It is not
// safe for concurrent use.
type Simulated struct {
	m        *Machine
	daemons  Envelope // empty envelope, as used for the daemons' own commands
	newer    bool     // the state has changed since the last published snapshot
	now, was Changes  // changes since, and returned by, the last call to Changes
	results  []Result // results of the last Apply
}

// NewSimMachine wraps m, which the caller must not use afterwards.
func NewSimulated(m *Machine) *Simulated {
	s := &Simulated{m: m}
	m.followed = &s.now
	m.work.indices = indices{} // built on demand; see Snapshot.jobIndex
	s.countForRules()
	return s
}

// Apply applies commands as one entry sent by a daemon. The machine takes ownership of everything
// the commands point to. The results are valid until the next call.
func (s *Simulated) Do(now job.Time, list []Command) []Result { return s.DoAfter(now, nil, list) }

// ApplyWithEnds is like Apply but first ends the given attempts. It returns results only for the
// commands.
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

// syncInUseTracking maintains the in-use counts only while accounting rules are enforced.
func (s *Simulated) countForRules() {
	was := s.m.uncounted
	s.m.uncounted = !s.m.work.Enforces()
	if was && !s.m.uncounted {
		s.m.countAllHeld()
	}
}

// Current returns the working state. It is modified by the next Apply, and its hash is not valid.
func (s *Simulated) Present() *Snapshot { return &s.m.work }

// Changes returns the changes since the previous call. The result, including the replaced job
// records in it, is valid until the next call.
func (s *Simulated) Changes() Changes {
	s.m.spareRows.tell()
	s.now.sort()
	s.now, s.was = Changes{Nodes: s.was.Nodes[:0], Jobs: s.was.Jobs[:0]}, s.now
	return s.was
}

// ChangedJobs yields the current records of the jobs that the next call to Changes will report, in
// no particular order and possibly with duplicates.
func (s *Simulated) ChangedJobs() iter.Seq[*job.Job] {
	return func(yield func(*job.Job) bool) {
		for _, c := range s.now.Jobs {
			if j := s.m.work.Job(c.ID); j != nil && !yield(j) {
				return
			}
		}
	}
}

// Snapshot publishes and returns an immutable snapshot of the current state, with a valid hash.
func (s *Simulated) Snapshot() *Snapshot {
	if s.newer {
		s.newer = false
		s.m.sumChanged()
		for k := range s.m.work.indices {
			s.m.work.indexed(indexKind(k)) // a published snapshot may be read concurrently, so build all indices
		}
		s.m.publish()
	}
	return s.m.Snapshot()
}

// AttemptEnd stands for the reports from all remaining nodes of an attempt that the script has
// exited and cleanup is complete.
type Finished struct {
	Job      job.ID
	Attempt  uint32
	TimedOut bool
}

// endAttempt has the same effect as the reports that e stands for. For an ordinary running job it
// stores a single new record instead of one per node.
func (s *Simulated) finished(e Finished, now job.Time) {
	m := s.m
	j := m.work.Job(e.Job)
	if j == nil || j.Attempt != e.Attempt || j.Alloc == nil {
		return
	}
	a := j.Alloc
	c := Report{Job: e.Job, Attempt: e.Attempt, Released: true, TimedOut: e.TimedOut, At: now}
	isOrdinary := j.State == job.Running && j.Het.Leader == 0 && a.OnNode(a.BatchNode) >= 0
	if !isOrdinary || anyShare(a, func(s *job.Share) bool { return s.Released || s.Leaving }) {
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

// reportEach applies the report c once for each unreleased node of a.
func (s *Simulated) reportEach(a *job.Allocation, c Report) {
	for i := range a.Nodes {
		if n := &a.Nodes[i]; !n.Released {
			c.Node = n.Name
			c.Ended = n.Node == a.BatchNode
			s.m.do(&s.daemons, &c)
		}
	}
}
