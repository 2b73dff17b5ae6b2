package state

// Skipped takes the place of a command that an administrator removed from the log because it
// crashed the controllers. No daemon proposes it.
type Skipped struct {
	Original Kind   `wire:"1"` // kind of the removed command; 0 if the entry was undecodable
	Jobs     uint32 `wire:"2"` // number of jobs that it would have submitted
}

// Kind implements Command.
func (*Skipped) Kind() Kind { return KindSkipped }

// apply uses up the IDs of the jobs that were not submitted, so that later jobs keep theirs.
func (c *Skipped) apply(m *Machine) Result {
	for range c.Jobs {
		m.nextJobID()
		m.nextSLUID()
	}
	return Result{Code: Invalid, Text: "an administrator removed this request from the log because it crashed the controllers"}
}

// Skip replaces the envelope's command with Skipped. The request ID stays, so that a retry gets
// the stored result instead of being applied. Skipping twice changes nothing.
func (e *Envelope) Skip() {
	if e.Kind == KindSkipped {
		return
	}
	skipped := &Skipped{Original: e.Kind}
	if e.Kind == KindSubmit {
		if c, err := e.Decode(); err == nil {
			skipped.Jobs = uint32(len(c.(*Submit).Jobs))
		}
	}
	replacement := NewEnvelope(skipped, e.Actor, e.RequestID)
	replacement.FirstSent = e.FirstSent
	replacement.Digest = e.Digest
	*e = replacement
}

// NextSLUID returns the SLUID that the next job record will get.
func (s *Snapshot) NextSLUID() uint64 { return s.counters.SLUID }

// raiseCounters applies an entry's lower bounds on job IDs.
func (m *Machine) raiseCounters(e *Entry) {
	m.work.counters.Job = max(m.work.counters.Job, e.MinJobID)
	m.work.counters.SLUID = max(m.work.counters.SLUID, e.MinSLUID)
}
