package queue

import (
	"cmp"
	"slices"

	"muster/job"
	"muster/sched/priority"
	"muster/sched/view"
)

// Turns alone would let a stream of lighter users keep a job waiting for weeks, above all a wide one. So a job that has
// waited for priority.SeniorWait is senior, and goes ahead of the turns. That in turn would give a long sweep every
// resource from its third day on, so a sweep yields again while it is being served. A short backlog does not: on a
// cluster with many wide jobs, it would never clear, because each job that passed it would drain the nodes once more.
//
// The measure of service is what the user was given: the billing of the user's running jobs that are at least as old as
// the senior job, and that started within priority.SeniorWait. Take 16 GPUs, a sweep, and a job whose turn it is:
//
//	the sweep's jobs   its user was given   the job in turn   first
//	8 GPUs             nothing              1 GPU             one job of the sweep, for which GPUs now drain
//	1 GPU              16 GPUs              1 GPU             the job in turn
//	1 GPU              10, and 6 are idle   16 GPUs           the job in turn, which fits into those together
//	1 GPU              4, and none is idle  8 GPUs            four jobs of the sweep
//
// Idle resources count in the third row, or draining for the job in turn would undo itself.
const (
	// maxCompared bounds the jobs in turn that are compared with the senior ones. The order further back decides little.
	maxCompared = 200
	// A user's senior jobs are a sweep if they would fill the partition sweepWaves times. A job counts as at most
	// 1/wideDivisor of it, because a few wide jobs run best one after the other.
	sweepWaves  = 4
	wideDivisor = 8
	// seriesPercent of a partition is a little less than the average of a user who has had all of it for four days, with
	// the default half-life of usage.
	seriesPercent = 30
)

// seniority moves the senior jobs among one set of peers ahead.
type seniority struct {
	*turnTaker
	lines      []*seniorLine // by the age of their first jobs
	byUser     map[subjectInPartition]*seniorLine
	partitions map[int16]*partitionUse
	front      []Entry
}

// senior is a senior job in one of its partitions.
type senior struct {
	entry    Entry
	queued   job.Time
	age      int    // rank by the time of waiting; 0 has waited longest
	billing  uint64 // of one task
	tasks    int    // that could start, and have not been moved ahead
	isMoved  bool   // its entry is in front
	isSplit  bool   // some of its tasks have a further entry in front
	maySplit bool
	other    *senior // the same job in another partition, or nil
}

// seniorLine holds one user's senior jobs in one partition, oldest first.
type seniorLine struct {
	jobs      []*senior
	use       *partitionUse
	isSweep   bool // see sweepWaves
	isLasting bool // the first job has been senior for priority.SeniorWait
	given     uint64
	younger   []*job.Job // running jobs that count as given only for later seniors, by submit time
}

// partitionUse describes the running jobs on a partition's nodes.
type partitionUse struct {
	capacity, idle uint64          // billing
	hasJobs        map[uint32]bool // by limits.Subject.Number
}

// putSeniorsFirst reorders ordered, which holds the turns of peers, and returns the result.
func (t *turnTaker) putSeniorsFirst(peers, ordered []Entry) []Entry {
	s := &seniority{turnTaker: t}
	if !s.findSeniors(peers) {
		return ordered
	}
	isInFront := s.admitNewcomers(ordered)
	compared := 0
	rest := make([]Entry, 0, len(ordered))
	for i, e := range ordered {
		own := s.seniorOf(&e)
		switch {
		case i < maxCompared && isInFront[i] || own != nil && own.isMoved:
		case compared == maxCompared:
			rest = append(rest, e)
		case !s.canStart(&e):
			s.front = append(s.front, e)
		default:
			compared++
			s.moveSeniorsBefore(&e, own)
			s.putInFront(e)
		}
	}
	result := append(s.front, rest...)
	for i := range result {
		e := &result[i]
		if own := s.seniorOf(e); own != nil && own.isSplit {
			e.Repeated = true
		}
	}
	return result
}

// seniorOf returns the senior job of an entry, or nil.
func (s *seniority) seniorOf(e *Entry) *senior {
	j := s.seniors[e.Index]
	for j != nil && j.entry.Partition != e.Partition {
		j = j.other
	}
	return j
}

func (s *seniority) canStart(e *Entry) bool {
	return e.Partition >= 0 && startable(e, &s.view.Pending[e.Index]) > 0
}

func (s *seniority) userOf(e *Entry) subjectInPartition {
	return subjectInPartition{s.view.Pending[e.Index].Summary.Subject, int32(e.Partition)}
}

func (s *seniority) billing(e *Entry) uint64 {
	return s.measures.billing(s.view, &s.view.Pending[e.Index], e.Partition)
}

// findSeniors fills the lines, and reports whether there are any.
func (s *seniority) findSeniors(peers []Entry) bool {
	var seniors []senior
	for i := range peers {
		e := &peers[i]
		p := &s.view.Pending[e.Index]
		switch {
		case !e.isReady:
		case !e.isSenior:
			s.isAging = true
		case s.canStart(e) && !s.hasPreempted[p.Summary.ID]:
			seniors = append(seniors, senior{entry: *e, queued: p.Summary.QueuedSince, billing: s.billing(e), tasks: startable(e, p), maySplit: p.Summary.InArray && !e.Repeated && s.maySplit})
		}
	}
	if len(seniors) == 0 {
		return false
	}
	slices.SortStableFunc(seniors, func(a, b senior) int { return cmp.Compare(a.queued, b.queued) })
	s.byUser = map[subjectInPartition]*seniorLine{}
	if s.seniors == nil {
		s.seniors = make([]*senior, len(s.view.Pending))
	}
	for i := range seniors {
		j := &seniors[i]
		j.age = i
		j.other = s.seniors[j.entry.Index]
		s.seniors[j.entry.Index] = j
		user := s.userOf(&j.entry)
		if s.byUser[user] == nil {
			s.byUser[user] = new(seniorLine)
			s.lines = append(s.lines, s.byUser[user])
		}
		s.byUser[user].jobs = append(s.byUser[user].jobs, j)
	}
	s.partitions = map[int16]*partitionUse{}
	for _, l := range s.lines {
		part := l.jobs[0].entry.Partition
		if s.partitions[part] == nil {
			s.partitions[part] = s.readRunningJobs(part)
		}
		l.use = s.partitions[part]
		var demand uint64
		for _, j := range l.jobs {
			demand += uint64(j.tasks) * min(j.billing, max(1, l.use.capacity/wideDivisor))
		}
		l.isLasting = priority.IsSenior(l.jobs[0].queued+priority.SeniorWait, s.now)
		l.isSweep = demand >= sweepWaves*l.use.capacity
		slices.SortFunc(l.younger, func(a, b *job.Job) int { return cmp.Compare(a.Times.Submit, b.Times.Submit) })
	}
	return true
}

// readRunningJobs measures a partition, and hands its lines the jobs that have started lately.
func (s *seniority) readRunningJobs(part int16) *partitionUse {
	capacity := s.measures.sizer(s.view, part).Capacity()
	use := &partitionUse{capacity: capacity, idle: capacity, hasJobs: map[uint32]bool{}}
	for _, node := range s.view.Partitions[part].Nodes {
		for i := range s.view.Nodes[node].Allocs {
			a := &s.view.Nodes[node].Allocs[i]
			if a.Record == nil || a.Share.Node != a.Record.Alloc.Nodes[0].Node { // a job counts once
				continue
			}
			use.idle -= min(use.idle, a.Record.Alloc.Billing)
			use.hasJobs[a.Subject] = true
			if l := s.byUser[subjectInPartition{a.Subject, int32(part)}]; l != nil && s.now-a.Record.Times.Start < priority.SeniorWait {
				l.younger = append(l.younger, a.Record)
			}
		}
	}
	return use
}

// next returns the line's oldest job that is not in front, or nil. It brings l.given up to date for that job.
func (l *seniorLine) next(v *view.View) *senior {
	for len(l.jobs) > 0 && l.jobs[0].tasks == 0 {
		l.jobs = l.jobs[1:]
	}
	if len(l.jobs) == 0 {
		return nil
	}
	submitted := v.Pending[l.jobs[0].entry.Index].Job.Times.Submit
	for len(l.younger) > 0 && l.younger[0].Times.Submit <= submitted {
		l.given += l.younger[0].Alloc.Billing
		l.younger = l.younger[1:]
	}
	return l.jobs[0]
}

// admitNewcomers lets each user who has nothing running take one place of the oldest senior line of a partition,
// if that is being served and is behind the user in turn. Without this, a wide job in turn could bring the whole sweep ahead of them.
// It returns the positions in ordered that it has put in front.
func (s *seniority) admitNewcomers(ordered []Entry) map[int]bool {
	admitted := map[int]bool{}
	isDone := map[*partitionUse]bool{}
	for _, l := range s.lines {
		if isDone[l.use] {
			continue
		}
		isDone[l.use] = true
		oldest := l.next(s.view) // it is the partition's first line, so nothing of it is in front yet
		if !s.isBeingServed(l, oldest) {
			continue
		}
		hasHadTurn := map[uint32]bool{}
		for i := range ordered[:min(len(ordered), maxCompared)] {
			e := &ordered[i]
			user := s.userOf(e)
			if user == s.userOf(&oldest.entry) {
				break
			}
			if e.Partition != oldest.entry.Partition || !s.canStart(e) || hasHadTurn[user.subject] {
				continue
			}
			hasHadTurn[user.subject] = true
			if !l.use.hasJobs[user.subject] && s.billing(e) <= oldest.billing {
				admitted[i] = true
				s.putInFront(*e)
			}
		}
	}
	return admitted
}

// isBeingServed reports whether a line, whose oldest job is j, keeps much of its partition busy.
func (s *seniority) isBeingServed(l *seniorLine, j *senior) bool {
	switch half := (l.use.capacity + 1) / 2; {
	case l.given >= j.billing:
		return l.isSweep || l.isLasting || l.given >= half
	case j.billing >= half: // the user has nothing running whenever such a job ends, so only past usage can tell
		isSeries := (len(l.jobs) > 1 || j.tasks > 1) && !slices.ContainsFunc(l.jobs, func(other *senior) bool { return other.billing < half })
		return l.isLasting && isSeries && 100*s.turns.AverageBilling(s.turnTaker.userOf(&j.entry)) >= seriesPercent*l.use.capacity
	}
	return false
}

// moveSeniorsBefore puts the senior jobs in front that do not yield to the entry whose turn it is. own is that entry's
// job if it is senior too, and yields only to older ones.
func (s *seniority) moveSeniorsBefore(inTurn *Entry, own *senior) {
	first := len(s.front)
	billing := s.billing(inTurn)
	for _, l := range s.lines {
		for j := l.next(s.view); j != nil && (own == nil || j.age < own.age); j = l.next(s.view) {
			lacking := l.lacks(j, billing)
			if lacking == 0 {
				break
			}
			e := j.entry
			if tasks := int((lacking + j.billing - 1) / j.billing); j.maySplit && (tasks < j.tasks || j.isSplit) {
				e.Tasks = int32(min(tasks, j.tasks))
				j.isSplit = true
			}
			s.putInFront(e)
		}
	}
	slices.SortStableFunc(s.front[first:], func(a, b Entry) int {
		return s.seniorOf(&a).age - s.seniorOf(&b).age
	})
}

// mayYield reports whether a line is a sweep, or has lasted and has most of the partition, as a sweep of few long jobs does.
func (l *seniorLine) mayYield() bool {
	return l.isSweep || l.isLasting && 4*(l.given+l.use.idle) >= 3*l.use.capacity
}

// lacks returns how much more the line's user must be given before j yields to a job with the given billing.
func (l *seniorLine) lacks(j *senior, inTurn uint64) uint64 {
	inTurn = min(inTurn, l.use.capacity)
	switch {
	case !l.mayYield():
		return uint64(j.tasks) * j.billing
	case j.billing >= inTurn:
		return j.billing - min(j.billing, l.given)
	case l.given+l.use.idle < inTurn:
		return inTurn - l.given
	}
	return 0
}

// putInFront appends an entry to s.front, and counts it as running for the comparisons that follow.
func (s *seniority) putInFront(e Entry) {
	s.front = append(s.front, e)
	tasks := startable(&e, &s.view.Pending[e.Index])
	if e.Tasks > 0 {
		tasks = min(tasks, int(e.Tasks))
	}
	if j := s.seniorOf(&e); j != nil {
		j.tasks -= min(j.tasks, tasks)
		j.isMoved = e.Tasks == 0
		j.isSplit = j.isSplit || e.Tasks > 0
	}
	billing := s.billing(&e)
	if l := s.byUser[s.userOf(&e)]; l != nil {
		l.given += uint64(tasks) * billing
	}
	if use := s.partitions[e.Partition]; use != nil {
		use.idle -= billing * min(uint64(tasks), use.idle/billing)
	}
}
