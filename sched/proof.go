package sched

import (
	"muster/job"
	"slices"
)

// maxProofs bounds how many proofs are kept for one part of a partition.
const maxProofs = 96

// proof says that a job which asks for so much could not start before a column.
// Then nor can one that asks for at least as much of everything: a cycle only takes
// away.
type proof struct {
	cores, memory, gpus int64 // on each node
	gpu                 string
	whole               bool
	least               int // nodes
	length              job.Time
	column              int
}

// within tells whether p asks for no more than q of anything.
func (p *proof) within(q *proof) bool {
	return p.cores <= q.cores && p.memory <= q.memory && p.gpus <= q.gpus && (q.whole || !p.whole) &&
		(p.gpu == "" || p.gpu == q.gpu) && p.least <= q.least && p.length <= q.length
}

// asks is the proof that a trial would give; ok is false for one that asks for more
// than a proof can say, or for different amounts of different nodes.
func (t *trial) asks() (p proof, ok bool) {
	if t.rows == nil && t.min.cores == 0 && !t.uneven { // only those on the grid are measured from the start
		t.measure()
	}
	if t.uneven || t.named || t.resv != nil || !t.rising || !t.anywhere || t.need.Tasks > 0 && t.need.MaxNodes != 1 || len(t.class.Licenses.List) > 0 || len(t.need.GRES.Task) > 0 {
		return p, false
	}
	p = proof{cores: t.min.cores, gpus: t.min.gpus, whole: t.need.WholeNodes || t.need.Isolated, least: t.least, length: t.length()}
	if t.need.TrackMemory {
		p.memory = t.min.memory
	}
	for i, it := range t.need.GRES.Node {
		if it.Name != "gpu" || i > 0 {
			return p, false
		}
		p.gpu = it.Type
	}
	return p, true
}

// proofs are what was proven for one part of a partition.
type proofs []proof

// after is the first column that no proof rules out for what asks for q.
func (l proofs) after(q *proof) int {
	col := 0
	for i := range l {
		if p := &l[i]; p.column > col && p.within(q) {
			col = p.column
		}
	}
	return col
}

// with adds a proof in place of one that says less, if there is room for it.
func (l proofs) with(p proof) proofs {
	low := 0
	for i := range l {
		q := &l[i]
		if q.within(&p) && q.column >= p.column {
			return l
		}
		if p.within(q) && p.column >= q.column {
			*q = p
			return l
		}
		if q.column < l[low].column {
			low = i
		}
	}
	if len(l) < maxProofs {
		return append(l, p)
	}
	if l[low].column < p.column {
		l[low] = p
	}
	return l
}

// proven is the first column that no proof rules out for a trial.
func (f *finder) proven(t *trial) int {
	if q, ok := t.asks(); ok {
		return t.proofs.after(&q)
	}
	return 0
}

// prove notes where a job of a trial found its place.
func (f *finder) prove(t *trial, col int) {
	if p, ok := t.asks(); ok && !f.careful() && !t.skips {
		p.column = col
		t.proofs = t.proofs.with(p)
	}
}

// atOnce is at for a start at once. That one of a part of a partition found no room
// proves it for all that ask for more there.
func (f *finder) atOnce(t *trial) (s spot, fits bool) {
	if t.rows != nil && t.after <= f.now && !f.careful() && !f.anyNow(t) {
		return s, false
	}
	if t.rows == nil && len(t.musts) == 0 && t.resv == nil && f.tooFull(t, f.now) { // as place would find
		f.steps += len(t.nodes)
		return s, false
	}
	f.unless(&t.refused, t, func() bool {
		s, fits = f.at(t, f.now, t.limit, false)
		return fits
	})
	return s, fits
}

// unless tells whether a job of a trial passes a test of what is free now, and
// asks it only if there is no proof that it does not.
func (f *finder) unless(known *proofs, t *trial, test func() bool) bool {
	if t.rows == nil {
		return test()
	}
	q, ok := t.asks()
	if !ok || t.after > f.now || f.careful() {
		return test()
	}
	if known.after(&q) > 0 {
		return false
	}
	fits := test()
	if !fits {
		q.column = 1
		*known = known.with(q)
	}
	return fits
}

// fitsNow tells whether a job could start at once, for one that something else holds. Any nodes will do for that,
// and room for one proves it for all that ask for less, until something is given away.
func (f *finder) fitsNow(t *trial) bool {
	if t.fittingAt != f.taken {
		t.fitting, t.fittingAt = t.fitting[:0], f.taken
	}
	q, comparable := t.asks()
	for i := 0; comparable && i < len(t.fitting); i++ {
		if q.within(&t.fitting[i]) {
			return true
		}
	}
	steps, network, plain := f.steps, t.network, t.plain
	if t.anywhere {
		t.network, t.plain = nil, true
	}
	_, fits := f.atOnce(t)
	f.steps, t.network, t.plain = steps, network, plain // reasons take no steps from planned starts
	if fits && comparable && t.rows != nil && len(t.fitting) < maxProofs {
		t.fitting = append(slices.DeleteFunc(t.fitting, func(p proof) bool { return p.within(&q) }), q)
	}
	return fits
}
