package queue

import (
	"slices"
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
// Idle resources count in the third row, or draining for the job in turn would undo itself. Several sweeps each have only a
// part of what they get together, so markDominant judges them as one.
const (
	// maxCompared bounds the jobs in turn that are compared with the senior ones. The order further back decides little.
	maxCompared = 200
	// A user's senior jobs are a sweep if they would fill the partition sweepWaves times. A job counts as at most
	// 1/wideDivisor of it, because a few wide jobs run best one after the other.
	sweepWaves  = 4
	wideDivisor = 8
	// Lines yield to all other users if they have mostPercent of a partition together, or sweepPercent if they are several,
	// long and lasting, and all have wide jobs. See markDominant.
	mostPercent  = 75
	sweepPercent = 30
)

// seniority moves the senior jobs among one set of peers ahead.
type seniority struct {
	*turnTaker
	lines      []*seniorLine // by the age of their first jobs
	byUser     map[subjectInPartition]*seniorLine
	partitions map[int16]*partitionUse
	front      []Entry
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

// admitNewcomers lets each user who has nothing running take one place of the oldest senior line of a partition,
// if that is being served and is behind the user in turn. Without this, a wide job in turn could bring the whole sweep ahead of them.
// It returns the positions in ordered that it has put in front.
func (s *seniority) admitNewcomers(ordered []Entry) map[int]bool {
	admitted := map[int]bool{}
	for _, l := range s.lines {
		if l != l.use.lines[0] || l.yieldsToWider { // such a line passes no newcomer anyway
			continue
		}
		oldest := l.first
		if l.given < oldest.billing || !l.isSweep && 2*l.given < l.use.capacity {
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

// moveSeniorsBefore puts the senior jobs in front that do not yield to the entry whose turn it is. own is that entry's
// job if it is senior too, and yields only to older ones.
func (s *seniority) moveSeniorsBefore(inTurn *Entry, own *senior) {
	first := len(s.front)
	billing := s.billing(inTurn)
	line := s.byUser[s.userOf(inTurn)]
	for _, l := range s.lines {
		isOutsider := line == nil || !line.isDominant
		yields := l.isDominant && isOutsider && (l.yieldsToWider || billing <= l.first.billing)
		isLoneSenior := own != nil && !line.isLasting && line.billing <= line.use.capacity // it must not wait for a backlog to end
		if yields || l.isLasting && l.use.servesLasting && isLoneSenior {
			continue
		}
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
