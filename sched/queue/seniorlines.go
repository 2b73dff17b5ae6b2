package queue

import (
	"cmp"
	"slices"

	"muster/job"
	"muster/sched/priority"
	"muster/sched/view"
)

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
	jobs          []*senior // next removes those that are in front
	first         *senior   // the oldest, even if it is in front
	use           *partitionUse
	tasks         int        // pending in jobs, even if an array's throttle holds them
	billing       uint64     // of those tasks
	demand        uint64     // the same, with wide jobs counted as in wideDivisor
	isLasting     bool       // the line has several tasks, and the first has been senior for priority.SeniorWait
	isSweep       bool       // see sweepWaves
	yieldsToWider bool       // it is dominant by what it holds now, and so also yields to jobs that need a drain
	isDominant    bool       // see markDominant
	given         uint64     // what the user was given, including the entries in front
	younger       []*job.Job // running jobs that count as given only for later seniors, by submit time
}

// partitionUse describes a partition's senior jobs, and the running jobs on its nodes.
type partitionUse struct {
	lines          []*seniorLine
	servesLasting  bool            // the lasting lines have used half of the partition while they waited
	capacity, idle uint64          // billing
	hasJobs        map[uint32]bool // by limits.Subject.Number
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
		case e.Partition >= 0 && !s.hasPreempted[p.Summary.ID]:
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
		slices.SortFunc(l.younger, func(a, b *job.Job) int { return cmp.Compare(a.Times.Submit, b.Times.Submit) })
		for _, j := range l.jobs {
			tasks := s.view.Pending[j.entry.Index].Job.TaskCount()
			l.tasks += tasks
			l.billing += uint64(tasks) * j.billing
			l.demand += uint64(tasks) * min(j.billing, max(1, l.use.capacity/wideDivisor))
		}
		l.first = l.jobs[0]
		l.isLasting = l.tasks > 1 && priority.IsSenior(l.first.queued+priority.SeniorWait, s.now)
		l.countGiven(s.view, l.first)
		l.isSweep = l.demand >= sweepWaves*l.use.capacity
		l.use.lines = append(l.use.lines, l)
	}
	for _, l := range s.lines {
		if l == l.use.lines[0] {
			s.markDominant(l.use)
		}
	}
	return true
}

// markDominant marks the lines that are a sweep together, and are being served together. Each may lack its part, but it
// lacks it because of the others, so they do not pass anyone else. There are two kinds of evidence:
//
//   - Lines of narrow jobs hold most of the partition, or will after the next starts.
//   - Lasting lines have used a good part of it while they waited. This finds long and wide jobs too, whose users have
//     nothing running whenever one ends.
func (s *seniority) markDominant(use *partitionUse) {
	var narrow, lasting []*seniorLine
	var demand, given, billing, used uint64
	for _, l := range use.lines {
		if l.tasks > 1 && 4*l.first.billing <= use.capacity {
			narrow = append(narrow, l)
			demand += l.demand
			given += l.given
		}
		if l.isLasting {
			lasting = append(lasting, l)
			billing += l.billing
			used += s.turns.AverageBilling(s.turnTaker.userOf(&l.first.entry), s.now.Sub(lasting[0].first.queued))
		}
	}
	use.servesLasting = 2*used >= use.capacity
	needed := mostPercent * use.capacity
	if len(narrow) == 0 && len(lasting) > 1 && billing >= sweepWaves*use.capacity {
		needed = sweepPercent * use.capacity
	}
	if demand < sweepWaves*use.capacity || 100*(given+use.idle) < mostPercent*use.capacity {
		narrow = nil
	}
	if 100*used < needed {
		lasting = nil
	}
	for _, l := range slices.Concat(narrow, lasting) {
		l.isDominant = true
	}
	for _, l := range narrow {
		l.yieldsToWider = true
	}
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
	l.countGiven(v, l.jobs[0])
	return l.jobs[0]
}

// countGiven adds the running jobs that are at least as old as j to l.given.
func (l *seniorLine) countGiven(v *view.View, j *senior) {
	submitted := v.Pending[j.entry.Index].Job.Times.Submit
	for len(l.younger) > 0 && l.younger[0].Times.Submit <= submitted {
		l.given += l.younger[0].Alloc.Billing
		l.younger = l.younger[1:]
	}
}

// lacks returns how much more the line's user must be given before j yields to a job with the given billing.
func (l *seniorLine) lacks(j *senior, inTurn uint64) uint64 {
	inTurn = min(inTurn, l.use.capacity)
	switch {
	case !l.isSweep:
		return uint64(j.tasks) * j.billing
	case j.billing >= inTurn:
		return j.billing - min(j.billing, l.given)
	case l.given+l.use.idle < inTurn:
		return inTurn - l.given
	}
	return 0
}
