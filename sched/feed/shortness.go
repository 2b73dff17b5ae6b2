package feed

import (
	"muster/job"
	"muster/partition"
	"muster/sched/priority"
	"muster/state"
)

// Shortness computes the shortness factors of the pending jobs of one snapshot, for display.
type Shortness struct {
	snap   *state.Snapshot
	sizers map[string]*priority.Sizer // by partition
}

// NewShortness returns the Shortness of a snapshot.
func NewShortness(snap *state.Snapshot) *Shortness {
	return &Shortness{snap: snap, sizers: map[string]*priority.Sizer{}}
}

// Factor returns a job's factor in one of its partitions, from 0 to priority.One. It returns false if the
// job has none, because of the queue order, a hold or an explicit priority.
func (s *Shortness) Factor(j *job.Job, part string, now job.Time) (uint64, bool) {
	if s.snap.Cluster().Policy.ShortnessWeight() == 0 || j.FixedPriority || j.Priority == 0 {
		return 0, false
	}
	if promise := s.snap.PromiseFor(j.ID); promise != nil && promise.HasPreempted {
		return priority.One, true
	}
	shape := s.shape(j.Request, part)
	if leader := s.snap.Job(j.Het.Leader); leader != nil {
		for _, component := range s.snap.Components(leader) {
			shape = shape.With(s.shape(component.Request, component.Request.Partitions[0]))
		}
	}
	return shape.Shortness(j.Times.QueuedSince(), now), true
}

func (s *Shortness) shape(r *job.Request, part string) priority.Shape {
	if s.sizers[part] == nil {
		p := s.snap.Partition(part)
		if p == nil {
			return priority.Shape{} // as in the queue
		}
		var nodes []*partition.Node
		for _, id := range p.Nodes {
			if n := s.snap.Node(id); n != nil {
				nodes = append(nodes, n)
			}
		}
		s.sizers[part] = priority.NewSizer(&s.snap.Cluster().Policy, p, nodes)
	}
	return s.sizers[part].Shape(r)
}
