package state

import (
	"encoding/binary"
	"slices"

	"muster/job"
)

// jobParts caches the hashes of the parts of a job that runs steps, so that starting or ending one
// encodes neither the allocation nor the other steps. Both are replaced and never modified, so their
// addresses tell whether a hash is current. A jobParts is immutable.
type jobParts struct {
	alloc        *job.Allocation
	allocHash    Hash
	steps        []job.Step
	stepsHash    Hash // sum over steps
	withoutSteps Hash // of everything else in the record
}

// isHashedInParts reports whether the row is hashed by hashParts when it is stored in table.
func (r *jobRow) isHashedInParts(table byte) bool {
	return table == tableJobs && r.State.IsActive() && r.Alloc != nil && r.Attempt.StepSeq > 0
}

func (p *jobParts) covers(steps []job.Step) bool {
	return p != nil && len(p.steps) == len(steps) && (len(steps) == 0 || &p.steps[0] == &steps[0])
}

// hashParts updates r.parts and returns the hash of the row.
func (h *hasher) hashParts(r *jobRow) Hash {
	p := &jobParts{alloc: r.Alloc, steps: r.Attempt.Steps}
	if r.parts != nil && r.parts.alloc == p.alloc {
		p.allocHash = r.parts.allocHash
	} else {
		p.allocHash = h.hashRecord(tableJobs, 0, p.alloc)
	}
	if r.parts.covers(p.steps) {
		p.stepsHash = r.parts.stepsHash
	} else {
		for i := range p.steps {
			p.stepsHash.add(h.hashRecord(tableSteps, 0, &p.steps[i]))
		}
	}
	rest := r.Job
	rest.Alloc = nil
	rest.Attempt.Steps = nil
	rest.Attempt.StepSeq = 0
	rest.Attempt.StepBytes = 0
	h.buf = h.appendJob(append(h.buf[:0], p.allocHash[:]...), &rest)
	p.withoutSteps = h.finish()
	r.parts = p

	h.begin(tableJobs, uint64(r.ID))
	h.buf = append(h.buf, p.withoutSteps[:]...)
	h.buf = append(h.buf, p.stepsHash[:]...)
	h.buf = binary.LittleEndian.AppendUint32(h.buf, r.Attempt.StepSeq)
	h.buf = binary.LittleEndian.AppendUint32(h.buf, r.Attempt.StepBytes)
	return h.finishJob(r)
}

// replaceSteps replaces Steps[from:to] of a row that is being edited.
func (t *tables) replaceSteps(r *jobRow, from, to int, added ...job.Step) {
	old := r.Attempt.Steps
	r.Attempt.Steps = slices.Concat(old[:from], added, old[to:])
	if !r.parts.covers(old) {
		return
	}
	p := *r.parts
	p.steps = r.Attempt.Steps
	for i := from; i < to; i++ {
		p.stepsHash.sub(t.hasher.hashRecord(tableSteps, 0, &old[i]))
	}
	for i := range added {
		p.stepsHash.add(t.hasher.hashRecord(tableSteps, 0, &p.steps[from+i]))
	}
	r.parts = &p
}

// DiffersOnlyInSteps reports whether a job runs in both snapshots, has had a step in both, and is
// the same apart from its steps.
func (s *Snapshot) DiffersOnlyInSteps(old *Snapshot, id job.ID) bool {
	hasParts := func(r *jobRow) bool { return r != nil && r.hashed && r.parts != nil }
	a := old.jobs.Get(uint64(id))
	b := s.jobs.Get(uint64(id))
	return hasParts(a) && hasParts(b) && a.parts.withoutSteps == b.parts.withoutSteps && a.owner == b.owner && a.request == b.request
}
