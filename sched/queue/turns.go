package queue

import (
	"slices"

	"muster/accounting"
	"muster/job"
	"muster/sched/view"
)

const (
	// turnGrowth keeps the number of a user's turns logarithmic: a turn has as many tasks as this fraction, as a
	// divisor, of those before it, and at least one.
	turnGrowth = 8
	// maxSplits bounds the entries that turns add to a queue. A cycle plans no more tasks than that.
	maxSplits = 1000
)

// turnTaker implements priority.take_turns. It interleaves the users' jobs by fair share, and counts each job
// as running for the turns behind it, so that users share whatever one cycle has to give.
type turnTaker struct {
	view     *view.View
	measures *balancer
	turns    *accounting.Turns
	now      job.Time
	splits   int  // that remain
	maySplit bool // arrays may get several entries
	isAging  bool // some ready job is not senior yet

	hasPreempted map[job.ID]bool
	seniors      []*senior // by index in View.Pending; nil until one is found
	users        map[subjectInPartition]*accounting.Contender

	// Buffers.
	lines   []line // by Contender.Number; all are empty between two sets of peers
	ordered []Entry
}

// line is a user's part of the queue.
type line struct {
	waiting []waitingEntry
	next    int // index in waiting
	begun   int // tasks of that entry that have had their turn
	served  int // all tasks that have had their turn
}

// waitingEntry holds what a turn needs to know, because reading jobs in the order of the turns misses the CPU's cache.
type waitingEntry struct {
	entry    Entry
	position int32  // among its peers
	tasks    int32  // that could start if there were room
	billing  uint64 // of one task
}

// subjectInPartition determines the contender of a job.
type subjectInPartition struct {
	subject   uint32 // limits.Subject.Number
	partition int32
}

// takeTurns orders entries by tier, then by the points of their standing, and then by turns. The jobs of one user
// keep their order. An array gets an entry for each of its turns. Jobs that have waited long then move ahead; see seniority.
func (b *Builder) takeTurns(v *view.View, now job.Time, entries []Entry) []Entry {
	b.turnTaker.isAging = false
	points := func(e *Entry) uint64 { return b.standings.points(e.standing) }
	tier := func(e *Entry) uint64 { return uint64(v.Tier(int(e.Partition))) }
	if slices.ContainsFunc(entries, func(e Entry) bool { return points(&e) != points(&entries[0]) }) {
		b.sorter.sort(entries, func(e *Entry) uint64 { return ^(tier(e)<<32 | points(e)) })
	}
	if !slices.ContainsFunc(entries, func(e Entry) bool {
		subject := v.Pending[e.Index].Summary.Subject
		return subject == 0 || subject != v.Pending[entries[0].Index].Summary.Subject
	}) {
		return entries // a lone user
	}

	t := &b.turnTaker
	*t = turnTaker{
		view: v, now: now, measures: &b.balancer, turns: accounting.NewTurns(v.Registry, v.Usage, &v.Policy.Priority),
		hasPreempted: preemptors(v), users: map[subjectInPartition]*accounting.Contender{}, lines: t.lines, ordered: t.ordered[:0],
	}
	if !v.HasGuarantees() { // the order of the guarantees splits arrays itself
		t.splits = maxSplits
		t.maySplit = true
	}
	for rest := entries; len(rest) > 0; {
		end := 1
		for end < len(rest) && points(&rest[end]) == points(&rest[0]) && tier(&rest[end]) == tier(&rest[0]) && !rest[0].fixedPriority {
			end++
		}
		t.interleave(rest[:end])
		rest = rest[end:]
	}
	ordered := t.ordered
	t.ordered = entries
	return ordered
}

// interleave appends peers to t.ordered.
func (t *turnTaker) interleave(peers []Entry) {
	for i := range peers {
		e := &peers[i]
		// Seniority protects the jobs that have waited long. Reservations for all of them, in the order of the
		// turns, would idle the cluster for jobs that other turns then pass anyway.
		e.Overdue = false
		p := &t.view.Pending[e.Index]
		if t.hasPreempted[p.Summary.ID] { // or another user would take what its victims leave
			t.ordered = append(t.ordered, *e)
			continue
		}
		user := t.userOf(e)
		l := &t.lines[user.Number]
		w := waitingEntry{entry: *e, position: int32(i), tasks: int32(startable(e, p)), billing: t.measures.billing(t.view, p, e.Partition)}
		if len(l.waiting) == 0 {
			t.turns.Join(user, i)
		} else if e.Repeated && l.waiting[len(l.waiting)-1].entry.Index == e.Index {
			w.tasks = 0 // the job has been counted in another partition
		}
		l.waiting = append(l.waiting, w)
	}
	first := len(t.ordered)
	for user := t.turns.Next(); user != nil; user = t.turns.Next() {
		l := &t.lines[user.Number]
		billing := t.serve(l)
		if l.next < len(l.waiting) {
			t.turns.Take(billing, int(l.waiting[l.next].position))
			continue
		}
		t.turns.Take(billing, accounting.NoPosition)
		*l = line{waiting: l.waiting[:0]}
	}
	if len(peers) > 1 {
		t.ordered = append(t.ordered[:first], t.putSeniorsFirst(peers, t.ordered[first:])...)
	}
}

func (t *turnTaker) userOf(e *Entry) *accounting.Contender {
	p := &t.view.Pending[e.Index]
	key := subjectInPartition{p.Summary.Subject, int32(e.Partition)}
	if user := t.users[key]; user != nil && key.subject != 0 { // 0 stands for all unnumbered subjects
		return user
	}
	var partition string
	if e.Partition >= 0 {
		partition = t.view.Partitions[e.Partition].Name
	}
	user := t.turns.User(p.Info.Subject.Account, p.Info.Subject.User, partition)
	t.users[key] = user
	for user.Number >= len(t.lines) {
		t.lines = append(t.lines, line{})
	}
	return user
}

// serve appends the entries of one turn to t.ordered, and returns their billing.
func (t *turnTaker) serve(l *line) (billing uint64) {
	for goal := l.served + max(1, l.served/turnGrowth); l.served < goal && l.next < len(l.waiting); {
		w := &l.waiting[l.next]
		e := w.entry
		tasks := int(w.tasks) - l.begun
		isContinued := l.begun > 0
		if !e.Repeated && t.splits > 0 && tasks > goal-l.served {
			tasks = goal - l.served
			e.Tasks = int32(tasks)
			l.begun += tasks
		} else {
			l.begun = 0
			l.next++
		}
		t.emit(e, isContinued)
		l.served += tasks
		billing += uint64(tasks) * w.billing
	}
	return billing
}

// emit adds an entry to t.ordered. isContinued means that earlier tasks of its array have had their turn. If those
// are directly ahead, they share their entry.
//
// Example: an array has had a turn of 2 tasks. If another user's job follows, the array's next 3 tasks get an entry of their
// own. Otherwise the first entry grows to 5 tasks.
func (t *turnTaker) emit(e Entry, isContinued bool) {
	followsOwnTasks := isContinued && t.ordered[len(t.ordered)-1].Index == e.Index
	if !followsOwnTasks {
		e.Repeated = e.Repeated || isContinued || e.Tasks > 0
		t.ordered = append(t.ordered, e)
		if isContinued {
			t.splits--
		}
		return
	}
	last := &t.ordered[len(t.ordered)-1]
	last.Tasks += e.Tasks
	if hasAllRemaining := e.Tasks == 0; hasAllRemaining {
		last.Tasks = 0
	}
}

// startable returns how many tasks of an entry's job could start if there were room.
func startable(e *Entry, p *view.PendingJob) int {
	switch {
	case !e.isReady:
		return 0
	case !p.Summary.InArray:
		return 1
	case p.Summary.Throttle > 0:
		return min(p.Job.TaskCount(), max(0, int(p.Summary.Throttle)-int(p.ActiveTasks)))
	}
	return p.Job.TaskCount()
}
