package feed

import (
	"cmp"
	"maps"
	"slices"
	"sort"

	"muster/job"
	"muster/sched"
	"muster/sched/limits"
	"muster/state"
)

// rebuildQueue recomputes the list of pending jobs.
func (f *Feed) queue(snap *state.Snapshot) {
	list := make([]sched.PendingJob, 0, snap.WaitingCount()+16)
	f.varying = f.varying[:0]
	for j := range snap.Waiting() {
		if varies(j) {
			f.varying = append(f.varying, varyingOf(snap, j))
		}
		if w, ok := f.waits(snap, j); ok {
			list = append(list, w)
		}
	}
	slices.SortFunc(f.varying, func(a, b varying) int { return cmp.Compare(a.id, b.id) })
	f.view.Pending = list
}

// dependent is a pending job whose queue entry also depends on other records: a throttled array or
// the leader of a heterogeneous job.
type varying struct {
	id     job.ID
	array  job.ID // 0 for the leader of a heterogeneous job
	active uint32 // running tasks of the array when the entry was built
}

func varyingOf(snap *state.Snapshot, j *job.Job) varying {
	if j.Het.Leader == j.ID {
		return varying{id: j.ID}
	}
	return varying{j.ID, j.Array.JobID, snap.ArrayUse(j.Array.JobID).Active}
}

// isDependent reports whether a job's queue entry also depends on other records.
func varies(j *job.Job) bool { return j.Het.Leader == j.ID || j.Array.JobID != 0 && j.Array.Limit > 0 }

// queueEntry returns the queue entry of a pending job, or false if the job is not currently
// scheduled on its own.
func (f *Feed) waits(snap *state.Snapshot, j *job.Job) (sched.PendingJob, bool) {
	if j.Flags&job.Revoked != 0 || j.Het.Leader != 0 && j.Het.Leader != j.ID {
		return sched.PendingJob{}, false // components are scheduled with their leader
	}
	s := f.shapeOf(j)
	w := sched.PendingJob{Job: j, Class: s.use.class, Number: uint32(s.use.class.Number), Info: &s.known, JobSummary: s.known.Summary}
	if j.Array.JobID != 0 && j.Array.Limit > 0 {
		w.Active = snap.ArrayUse(j.Array.JobID).Active
	}
	if j.Het.Leader == j.ID {
		w.Parts = f.parts(snap, j)
		if w.Parts == nil {
			return w, false
		}
	}
	return w, true
}

// updateQueue applies job changes, sorted by ID, to the list of pending jobs.
func (f *Feed) requeue(snap *state.Snapshot, changed []state.JobChange) {
	if len(f.varying) > 0 {
		changed = f.withVarying(snap, changed)
	}
	if len(changed) > 64+len(f.view.Pending)/4 {
		f.queue(snap)
		return
	}
	old := f.view.Pending
	out := f.out[:0]
	in := f.in[:0]
	for _, c := range changed {
		at := -1
		was := false
		if c.Was != nil && c.Was.State == job.Pending {
			at, was = f.placeOf(c.Was)
		}
		j := snap.Job(c.ID)
		pending := j != nil && j.State == job.Pending
		f.vary(snap, c.ID, pending && varies(j))
		var w sched.PendingJob
		is := false
		if pending {
			w, is = f.waits(snap, j)
		}
		unchanged := was && is && old[at].Job == j
		if unchanged && len(w.Parts) == 0 && old[at].Active == w.Active {
			continue
		}
		if was {
			out = append(out, at)
		}
		if is {
			in = append(in, w)
		}
	}
	if len(out)+len(in) > 0 {
		f.merge(out, in)
	}
	f.out = out
	f.in = in
}

// withDependents adds to changed the dependent jobs whose entries may be stale.
func (f *Feed) withVarying(snap *state.Snapshot, changed []state.JobChange) []state.JobChange {
	all := slices.Clone(changed)
	for _, v := range f.varying {
		if v.array == 0 || snap.ArrayUse(v.array).Active != v.active {
			all = append(all, state.JobChange{ID: v.id, Was: snap.Job(v.id)})
		}
	}
	slices.SortStableFunc(all, func(a, b state.JobChange) int { return cmp.Compare(a.ID, b.ID) })
	return slices.CompactFunc(all, func(a, b state.JobChange) bool { return a.ID == b.ID })
}

// setDependent adds a job to f.dependents, refreshes it or removes it.
func (f *Feed) vary(snap *state.Snapshot, id job.ID, does bool) {
	at, did := slices.BinarySearchFunc(f.varying, id, func(v varying, id job.ID) int { return cmp.Compare(v.id, id) })
	switch {
	case does && did:
		f.varying[at] = varyingOf(snap, snap.Job(id))
	case does:
		f.varying = slices.Insert(f.varying, at, varyingOf(snap, snap.Job(id)))
	case did:
		f.varying = slices.Delete(f.varying, at, at+1)
	}
}

// compareQueueOrder orders jobs by descending priority, then by ascending ID.
func byQueue(a, b *job.Job) int {
	return cmp.Or(cmp.Compare(b.Priority, a.Priority), cmp.Compare(a.ID, b.ID))
}

// move shifts the queue entries [from, end) to index to.
type move struct {
	from, end, to int
	behind        *sched.PendingJob // new entry to insert after them, or nil
}

// merge removes the queue entries at the indices in out and inserts those in in, moving each
// remaining entry at most once.
func (f *Feed) merge(out []int, in []sched.PendingJob) {
	length := len(f.view.Pending) - len(out) + len(in)
	moves := f.movesFor(out, in)
	list := slices.Grow(f.view.Pending, len(in))[:max(length, len(f.view.Pending))]
	for _, m := range moves {
		if m.to < m.from {
			copy(list[m.to:], list[m.from:m.end])
		}
	}
	for _, m := range slices.Backward(moves) {
		if m.to > m.from {
			copy(list[m.to:], list[m.from:m.end])
		}
	}
	for _, m := range moves {
		if m.behind != nil {
			list[m.to+m.end-m.from] = *m.behind
		}
	}
	clear(list[length:]) // let the removed records be collected
	f.view.Pending = list[:length]
}

// computeMoves splits the queue into the runs between removals and insertions.
func (f *Feed) movesFor(out []int, in []sched.PendingJob) []move {
	old := f.view.Pending
	slices.Sort(out)
	slices.SortFunc(in, func(a, b sched.PendingJob) int { return byQueue(a.Job, b.Job) })
	f.moves = f.moves[:0]
	from, to := 0, 0
	upTo := func(end int, behind *sched.PendingJob) {
		for ; len(out) > 0 && out[0] < end; out = out[1:] {
			f.moves = append(f.moves, move{from, out[0], to, nil})
			to += out[0] - from
			from = out[0] + 1
		}
		f.moves = append(f.moves, move{from, end, to, behind})
		to += end - from + 1
		from = end
	}
	for i := range in {
		at, _ := f.placeOf(in[i].Job)
		upTo(at, &in[i])
	}
	upTo(len(old), nil)
	return f.moves
}

// queueIndex returns the index at which a job is, or would be, in the queue.
func (f *Feed) placeOf(j *job.Job) (at int, found bool) {
	list := f.view.Pending
	return sort.Find(len(list), func(i int) int {
		return cmp.Or(cmp.Compare(list[i].Priority, j.Priority), cmp.Compare(j.ID, list[i].ID))
	})
}

// hetComponents returns the components of a heterogeneous job, omitting those that have finished.
// It returns nil if a component is still running, since the job cannot start as a whole yet.
func (f *Feed) parts(snap *state.Snapshot, leader *job.Job) []sched.Part {
	out := make([]sched.Part, 0, len(leader.Het.IDs))
	for _, id := range leader.Het.IDs {
		j := snap.Job(id)
		if j == nil || j.Terminal() {
			continue
		}
		if j.State != job.Pending {
			return nil
		}
		out = append(out, sched.Part{Job: j, Class: f.shapeOf(j).use.class})
	}
	return out
}

// entryFor returns the cached entry of a pending job, creating it or refreshing it if the record
// changed.
func (f *Feed) shapeOf(j *job.Job) *shape {
	s := f.waiting[j.ID]
	if s == nil {
		if last := len(f.free) - 1; last >= 0 {
			s = f.free[last]
			f.free = f.free[:last]
		} else {
			s = &shape{}
		}
		s.request = j.Request
		s.use = f.classOf(j)
		f.waiting[j.ID] = s
	}
	if s.job != j {
		s.job = j
		s.known = sched.NewJobInfo(j, f.payerOf(j))
	}
	return s
}

// internSubject returns the shared Subject of all jobs that count against the same limits as j.
func (f *Feed) payerOf(j *job.Job) *limits.Subject {
	key := limits.PayerOf(j)
	p := f.payers[key]
	if p == nil {
		of := key
		p = &of
		f.payers[key] = p
		p.Number = len(f.payers)
	}
	return p
}

// maxCachedRequests limits the cache from request pointers, which many jobs share, to classes.
const mostAsked = 10_000

// acquireClass returns the class of a pending job and increments its reference count.
func (f *Feed) classOf(j *job.Job) *classUse {
	use := f.asked[j.Request]
	if use == nil {
		use = f.classFor(j)
		if len(f.asked) >= mostAsked {
			clear(f.asked)
		}
		f.asked[j.Request] = use
	}
	if use.refs == 0 {
		f.idle--
	}
	use.refs++
	return use
}

// lookupClass returns the class of a job, creating it if necessary.
func (f *Feed) classFor(j *job.Job) *classUse {
	key := sched.Key(j.Request)
	use := f.classes[key]
	if use == nil {
		use = &classUse{key: key, class: sched.NewClass(j.Request)}
		if last := len(f.numbers) - 1; last >= 0 {
			use.class.Number = f.numbers[last]
			f.numbers = f.numbers[:last]
		} else {
			use.class.Number = len(f.classes) + 1
		}
		f.classes[key] = use
		f.idle++
	}
	return use
}

// maxIdleClasses is how many unused classes are kept, since users often resubmit similar jobs.
const mostIdle = 1000

// dropEntry discards the cached entry of a job that is no longer pending or has a new request.
func (f *Feed) drop(id job.ID, s *shape) {
	delete(f.waiting, id)
	if len(f.free) < mostIdle {
		s.job = nil
		f.free = append(f.free, s)
	}
	s.use.refs--
	if s.use.refs > 0 {
		return
	}
	f.idle++
	if f.idle > mostIdle {
		f.dropIdle()
	}
}

// dropIdleClasses discards all classes that have no pending jobs.
func (f *Feed) dropIdle() {
	maps.DeleteFunc(f.classes, func(_ string, use *classUse) bool {
		if use.refs == 0 {
			f.numbers = append(f.numbers, use.class.Number)
		}
		return use.refs == 0
	})
	slices.Sort(f.numbers) // map order is random
	clear(f.asked)
	f.idle = 0
}
