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
	view       *view.View
	byPriority bool                       // preemption compares priorities
	ranker     *priority.Ranker           // nil if no weight applies
	subjects   map[uint64]subjectStanding // by subject and partition
}

// subjectStanding is what all jobs of a limits.Subject have in common in one partition.
type subjectStanding struct {
	points int64
	qos    *accounting.QOS // may be nil
}

// reset prepares s for a view.
func (s *standings) reset(v *view.View) {
	*s = standings{view: v, byPriority: v.Preempts() && v.ComparesPriorities(), subjects: map[uint64]subjectStanding{}}
	w := &v.Policy.Priority
	if w.Multifactor && v.Registry != nil && max(w.QOS, w.Partition, w.Assoc) > 0 {
		partitions := make([]*partition.Partition, len(v.Partitions))
		for i := range v.Partitions {
			partitions[i] = v.Partitions[i].Partition
		}
		siteWeights := &partition.Priority{QOS: w.QOS, Partition: w.Partition, Assoc: w.Assoc}
		s.ranker = priority.New(siteWeights, partitions, 0, v.Registry, nil)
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
	points := min(max(subject.points+int64(summary.Adjustment)-math.MinInt32, 0), math.MaxUint32)
	result := standing(points) << 32
	if subject.qos != nil {
		result |= standing(subject.qos.Priority)
	}
	return result
}

func (s *standings) subjectOf(e *Entry) subjectStanding {
	p := &s.view.Pending[e.Index]
	key := uint64(p.Summary.Subject)<<16 | uint64(uint16(e.Partition))
	subject, cached := s.subjects[key]
	if cached && p.Summary.Subject != 0 {
		return subject
	}
	subject = subjectStanding{qos: s.view.QOS(p.Job.QOS)}
	if s.ranker != nil && e.Partition >= 0 {
		subject.points = s.ranker.SitePoints(p.Job, s.view.Partitions[e.Partition].Name)
	}
	s.subjects[key] = subject
	return subject
}

// Outranks reports whether the site ranks an entry of the last queue above one that is behind it: by
// anything stronger than priority, by an explicit priority, or by its standing.
func (b *Builder) Outranks(ahead, behind *Entry) bool {
	s := &b.standings
	v := s.view
	if !inSameBand(v, ahead, behind) || v.Pending[behind.Index].Summary.FixedPriority || s.of(ahead) > s.of(behind) {
		return true
	}
	x := s.subjectOf(ahead).qos
	y := s.subjectOf(behind).qos
	return x != y && (outranks(v, x, y) || x != nil && y != nil && x.Priority > y.Priority)
}

// inSameBand reports whether two entries are ordered by nothing stronger than their QOS and priorities.
func inSameBand(v *view.View, a, b *Entry) bool {
	sameTier := v.Tier(int(a.Partition)) == v.Tier(int(b.Partition))
	return sameTier && a.inReservation == b.inReservation && a.expedited == b.expedited
}
