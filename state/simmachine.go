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
type SimMachine struct {
	m                 *Machine
	envelope          Envelope // empty envelope, as used for the daemons' own commands
	dirty             bool     // the state has changed since the last published snapshot
	pending, reported Changes  // changes since, and returned by, the last call to Changes
	results           []Result // results of the last Apply
}

// NewSimMachine wraps m, which the caller must not use afterwards.
func NewSimMachine(m *Machine) *SimMachine {
	s := &SimMachine{m: m}
	m.changes = &s.pending
	m.work.indices = indices{} // built on demand; see Snapshot.jobIndex
	s.syncInUseTracking()
	return s
}

// Apply applies commands as one entry sent by a daemon. The machine takes ownership of everything
// the commands point to. The results are valid until the next call.
func (s *SimMachine) Apply(now job.Time, list []Command) []Result {
	return s.ApplyWithEnds(now, nil, list)
}

// ApplyWithEnds is like Apply but first ends the given attempts. It returns results only for the
// commands.
func (s *SimMachine) ApplyWithEnds(now job.Time, ends []AttemptEnd, list []Command) []Result {
	m := s.m
	m.advance(m.work.index+1, now)
	for _, e := range ends {
		s.endAttempt(e, now)
	}
	results := s.results[:0]
	for _, c := range list {
		results = append(results, m.execute(&s.envelope, c))
		if c.Kind() == KindConfigure || c.Kind() == KindUpdateRegistry {
			s.syncInUseTracking()
		}
	}
	m.flushBatched()
	s.dirty = true
	s.results = results
	return results
}

// syncInUseTracking maintains the in-use counts only while accounting rules are enforced or users take turns.
func (s *SimMachine) syncInUseTracking() {
	wasSkipped := s.m.skipInUse
	s.m.skipInUse = !s.m.work.EnforcesAccounting() && !s.m.work.takesTurns()
	if wasSkipped && !s.m.skipInUse {
		s.m.rebuildInUse()
	}
}

// Current returns the working state. It is modified by the next Apply, and its hash is not valid.
func (s *SimMachine) Current() *Snapshot { return &s.m.work }

// Changes returns the changes since the previous call. The result, including the replaced job
// records in it, is valid until the next call.
func (s *SimMachine) Changes() Changes {
	s.m.rowPool.rotate()
	s.pending.normalize()
	s.pending, s.reported = Changes{Nodes: s.reported.Nodes[:0], Jobs: s.reported.Jobs[:0]}, s.pending
	return s.reported
}

// ChangedJobs yields the current records of the jobs that the next call to Changes will report, in
// no particular order and possibly with duplicates.
func (s *SimMachine) ChangedJobs() iter.Seq[*job.Job] {
	return func(yield func(*job.Job) bool) {
		for _, c := range s.pending.Jobs {
			if j := s.m.work.Job(c.ID); j != nil && !yield(j) {
				return
			}
		}
	}
}

// Snapshot publishes and returns an immutable snapshot of the current state, with a valid hash.
func (s *SimMachine) Snapshot() *Snapshot {
	if s.dirty {
		s.dirty = false
		s.m.updateHash()
		for k := range s.m.work.indices {
			s.m.work.jobIndex(indexKind(k)) // a published snapshot may be read concurrently, so build all indices
		}
		s.m.publish()
	}
	return s.m.Snapshot()
}

// AttemptEnd stands for the reports from all remaining nodes of an attempt that the script has
// exited and cleanup is complete.
type AttemptEnd struct {
	Job      job.ID
	Attempt  uint32
	TimedOut bool
}

// endAttempt has the same effect as the reports that e stands for. For an ordinary running job it
// stores a single new record instead of one per node.
func (s *SimMachine) endAttempt(e AttemptEnd, now job.Time) {
	m := s.m
	j := m.work.Job(e.Job)
	if j == nil || j.Attempt.Number != e.Attempt || j.Alloc == nil {
		return
	}
	a := j.Alloc
	c := AttemptReport{Job: e.Job, Attempt: e.Attempt, Released: true, TimedOut: e.TimedOut, At: now}
	isOrdinary := j.State == job.Running && j.Het.Leader == 0 && a.ShareIndex(a.BatchNode) >= 0
	if !isOrdinary || slices.ContainsFunc(a.Nodes, func(s job.Share) bool { return !s.IsRetained() }) {
		s.reportEach(a, c)
		return
	}
	m.flushBatched()
	m.actor = s.envelope.Actor
	m.transitionErr = nil
	r := m.edit(e.Job)
	next := *a
	c.Ended = true
	m.endFromReport(r, &c, true)
	r.Alloc = &next
	next.Nodes = slices.Clone(a.Nodes)
	for i := range next.Nodes {
		next.Nodes[i].Release()
	}
	m.finish(r)
	m.processWakeups()
}

// reportEach applies the report c once for each unreleased node of a.
func (s *SimMachine) reportEach(a *job.Allocation, c AttemptReport) {
	for i := range a.Nodes {
		if n := &a.Nodes[i]; n.HoldsResources() {
			c.Node = n.Name
			c.Ended = n.Node == a.BatchNode
			s.m.execute(&s.envelope, &c)
		}
	}
}
