package queue

import (
	"math"

	"muster/accounting"
	"muster/partition"
	"muster/sched/priority"
	"muster/sched/view"
)

// standing is how high the site ranks a job within a partition tier, regardless of its age, size and
// fair share. Neither shortness nor backfill lets a job delay one ahead of it that has a higher standing.
//
// The upper 32 bits hold the job's priority points for its QOS, partition, association, site factor and
// nice value. The lower ones hold the priority of its QOS, which may have no weight.
type standing uint64

// standings computes the standings of the jobs of one view.
type standings struct {
	view            *view.View
	registry        *accounting.Registry // for which subjects is valid
	byPriority      bool                 // preemption compares priorities
	ranker          *priority.Ranker     // nil if no weight applies
	subjects        []subjectStanding    // by limits.Subject.Number
	partitionPoints []int64              // set with ranker
}

// subjectStanding is what all jobs of a limits.Subject have in common.
type subjectStanding struct {
	points      int64
	qos         *accounting.QOS // may be nil
	qosPriority uint32
	isKnown     bool
}

// reset prepares s for a view.
func (s *standings) reset(v *view.View) {
	w := &v.Policy.Priority
	// The points for an association can differ between the jobs of a subject, so they must not outlast a view.
	if v.Registry != s.registry || w.Assoc > 0 {
		s.subjects = s.subjects[:0]
	}
	*s = standings{view: v, registry: v.Registry, byPriority: v.Preempts() && v.ComparesPriorities(), subjects: s.subjects}
	if w.Multifactor && v.Registry != nil && max(w.QOS, w.Partition, w.Assoc) > 0 {
		partitions := make([]*partition.Partition, len(v.Partitions))
		for i := range v.Partitions {
			partitions[i] = v.Partitions[i].Partition
		}
		siteWeights := &partition.Priority{QOS: w.QOS, Partition: w.Partition, Assoc: w.Assoc}
		s.ranker = priority.New(siteWeights, partitions, 0, v.Registry, nil)
		for _, p := range partitions {
			s.partitionPoints = append(s.partitionPoints, s.ranker.PartitionPoints(p.Name))
		}
	}
}

func (s *standings) of(e *Entry) standing {
	summary := &s.view.Pending[e.Index].Summary
	switch {
	case s.byPriority:
		// A job that passed one of a higher priority would become its victim, again and again.
		return standing(priorityOf(s.view, e))
	case summary.FixedPriority && (summary.LoweredPriority || summary.Priority <= priority.Min):
		return 0
	case summary.FixedPriority:
		return math.MaxUint64
	}
	subject := s.subjectOf(e)
	points := subject.points + int64(summary.Adjustment)
	if s.ranker != nil && e.Partition >= 0 {
		points += s.partitionPoints[e.Partition]
	}
	return standing(min(points-math.MinInt32, math.MaxUint32))<<32 | standing(subject.qosPriority)
}

// points returns the part of a standing that is made of priority points. It has 32 bits.
func (s *standings) points(of standing) uint64 {
	if s.byPriority {
		return uint64(of)
	}
	return uint64(of) >> 32
}

func (s *standings) subjectOf(e *Entry) subjectStanding {
	p := &s.view.Pending[e.Index]
	number := int(p.Summary.Subject) // all unnumbered subjects take turns in element 0
	for number >= len(s.subjects) {
		s.subjects = append(s.subjects, subjectStanding{})
	}
	subject := &s.subjects[number]
	if subject.isKnown {
		return *subject
	}
	*subject = subjectStanding{qos: s.view.QOS(p.Job.QOS), isKnown: number != 0}
	if subject.qos != nil {
		subject.qosPriority = subject.qos.Priority
	}
	if s.ranker != nil {
		subject.points = s.ranker.SubjectPoints(p.Job)
	}
	return *subject
}

// markInversions sets Entry.PrecedesHigher. An explicit priority ranks a job only above those behind it.
func markInversions(v *view.View, entries []Entry) {
	var highest standing // behind the entry, in its band
	for i := len(entries) - 1; i >= 0; i-- {
		e := &entries[i]
		if i+1 < len(entries) && !inSameBand(v, e, &entries[i+1]) {
			highest = 0
		}
		if e.isReady && !e.fixedPriority {
			e.PrecedesHigher = e.standing < highest
			highest = max(highest, e.standing)
		}
	}
}

// Outranks reports whether the site ranks an entry of the last queue above one that is behind it: by
// anything stronger than priority, by an explicit priority, or by its standing.
func (b *Builder) Outranks(ahead, behind *Entry) bool {
	s := &b.standings
	v := s.view
	if !inSameBand(v, ahead, behind) || behind.fixedPriority || ahead.standing > behind.standing {
		return true
	}
	x := s.subjectOf(ahead)
	y := s.subjectOf(behind)
	return x.qosPriority > y.qosPriority || x.qos != y.qos && outranks(v, x.qos, y.qos)
}

// inSameBand reports whether two entries are ordered by nothing stronger than their QOS and priorities.
func inSameBand(v *view.View, a, b *Entry) bool {
	sameTier := v.Tier(int(a.Partition)) == v.Tier(int(b.Partition))
	return sameTier && a.inReservation == b.inReservation && a.expedited == b.expedited
}

// outranks reports whether jobs of one QOS precede those of another regardless of priority.
func outranks(v *view.View, ahead, behind *accounting.QOS) bool {
	if ahead == nil || behind == nil {
		return v.Policy.Priority.QOSTier
	}
	if v.Policy.Priority.QOSTier && ahead.Priority > behind.Priority {
		return true
	}
	allowed, byPriority := ahead.CanPreempt(behind.Name, &v.Policy.Preempt)
	return v.PreemptsByQOS() && allowed && !byPriority
}
