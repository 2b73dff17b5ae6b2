package diagnoses

import (
	"muster/api/pb"
	"muster/internal/wire"
	"muster/job"
	"muster/sched"
)

// A message is sent once it has maxPerMessage diagnoses or maxMessageBytes of them.
const (
	maxPerMessage   = 2000
	maxMessageBytes = 1 << 20
)

// Sender is the leader's end of one Plans stream. It is not safe for concurrent use.
type Sender struct {
	cache   *Cache
	send    func(*pb.PlansReply) error
	version uint64 // last version sent
}

// NewSender returns a sender that writes the contents of cache to send.
func NewSender(cache *Cache, send func(*pb.PlansReply) error) *Sender {
	return &Sender{cache: cache, send: send}
}

// SendChanges sends the diagnoses that changed since the previous call, or the
// whole table if the follower has none yet or is too far behind. The caller must
// follow it with a progress message (one with Index set), which marks the end of
// the table.
func (s *Sender) SendChanges() error {
	changes := s.cache.since(s.version)
	if changes.version == s.version {
		return nil
	}
	s.version = changes.version

	m := &pb.PlansReply{Full: changes.full, RemovedJobs: changes.removed}
	var coder wire.Coder
	one := wireList{Diagnoses: make([]wireDiagnosis, 1)}
	count := 0
	for _, d := range changes.updated {
		one.Diagnoses[0].Diagnosis = d
		m.Diagnoses = coder.Append(m.Diagnoses, &one)
		count++
		if count == maxPerMessage || len(m.Diagnoses) >= maxMessageBytes {
			if err := s.send(m); err != nil {
				return err
			}
			m = &pb.PlansReply{}
			count = 0
		}
	}
	return s.send(m)
}

// Receiver is a follower's end of one Plans stream. It is not safe for concurrent use.
type Receiver struct {
	cache   *Cache
	partial map[job.ID]sched.Diagnosis // full table being received; nil if there is none
}

// NewReceiver returns a receiver that updates cache.
func NewReceiver(cache *Cache) *Receiver { return &Receiver{cache: cache} }

// Apply handles one message from the leader. Changes take effect immediately. A
// full table replaces the cache when the progress message after it arrives.
func (r *Receiver) Apply(m *pb.PlansReply) error {
	if m.Full {
		r.partial = map[job.ID]sched.Diagnosis{}
	}
	if len(m.Diagnoses)+len(m.RemovedJobs) > 0 {
		var list wireList
		if err := wire.Decode(m.Diagnoses, &list); err != nil {
			return err
		}
		if r.partial == nil {
			r.cache.patch(list.Diagnoses, m.RemovedJobs)
		} else {
			for _, d := range list.Diagnoses {
				r.partial[d.Job] = d.Diagnosis
			}
		}
	}
	if m.Index != 0 && r.partial != nil {
		r.cache.replace(r.partial)
		r.partial = nil
	}
	return nil
}
