package state

import (
	"muster/internal/wire"
	"muster/job"
)

// Fields is the newest generation of fields that commands have in this program. A replica of an earlier commit
// drops fields that it does not know, and its state would come to differ from that of the others. So a leader
// leaves new ones out (LeaveOut) until all controllers say that they know them. Who gives a command a new field
// counts this up, adds a line here, and has LeaveOut take the field out:
//
//	1: Ranges of StepEnd; Last in the Waits of Start
//	2: QOSTier in the Priority of Configure
//	3: UserTop there, and Roles in the Gres of its nodes; Nice of Reprioritize; Limit of Promise;
//	   MaxStartDelay of Reservation; EvenInGrace of StepCreate, and Ports of its Step; Ports in the Programs of Configure
//	4: Shift of Reservation; EvenInGrace of End; Booked in the nodes of Promise
//	5: Rank of Promise
//	6: PriorityOffsets of NewJob, Offsets of Reprioritize; Linked in the devices of Configure; Further and Cleared of Promise
//	7: Until in the Alloc of Start; Hold of Reservation; Relicense and Licenses of Update
const Fields = 7

// newestFields is the last generation in which a kind of command got fields; 0 if it never did.
func newestFields(kind Kind) uint32 {
	switch kind {
	case KindStepEnd:
		return 1
	case KindStep:
		return 3
	case KindEnd:
		return 4
	case KindPromise, KindSubmit, KindSetCrontab, KindReprioritize, KindConfigure:
		return 6
	case KindStart, KindStartHet, KindReservation, KindUpdate:
		return 7
	}
	return 0
}

// LeaveOut takes those fields out of a command that replicas of a generation do not know.
func LeaveOut(e Envelope, known uint32) Envelope {
	if known >= newestFields(e.Kind) {
		return e
	}
	c := newCommand(e.Kind)
	if wire.Decode(e.Body, c) != nil {
		return e // which every replica refuses alike
	}
	switch c := c.(type) {
	case *Configure:
		c.leaveOut(known)
	case *Reprioritize:
		for i := range c.List {
			c.List[i].Offsets = nil
			if known < 3 {
				c.List[i].SetNice, c.List[i].Nice = false, 0
			}
		}
	case *Submit:
		leaveOutOffsets(c.Jobs)
	case *SetCrontab:
		leaveOutOffsets(c.Jobs)
	case *Reservation:
		c.leaveOut(known)
	case *Update:
		c.Relicense = false
		c.Licenses = nil
	case *End:
		c.EvenInGrace = false
	case *Promise:
		for i := range c.Set {
			c.Set[i].leaveOut(known)
		}
	case *StepCreate:
		c.EvenInGrace = false
		c.Step.Ports = job.Ports{}
	case *StepEnd:
		c.Ranges = nil
	case *Start:
		c.leaveOut(known)
	case *StartHet:
		for i := range c.Components {
			c.Components[i].leaveOut(known)
		}
	}
	e.Body = wire.Encode(nil, c)
	return e
}

func leaveOutOffsets(jobs []NewJob) {
	for i := range jobs {
		jobs[i].PriorityOffsets = nil
	}
}

func (s *Start) leaveOut(known uint32) {
	s.Alloc.Until = 0
	if known < 1 && s.Waits != nil {
		s.Waits.Last = 0
	}
}

func (r *Reservation) leaveOut(known uint32) {
	r.Hold = false
	if known >= 4 {
		return
	}
	r.Value.Shift = 0
	if known < 3 {
		r.Value.MaxStartDelay = 0
	}
}

func (c *Configure) leaveOut(known uint32) {
	for i := range c.Cluster.Nodes {
		devices := c.Cluster.Nodes[i].Gres.Devices
		for k := range devices {
			devices[k].Linked = false
		}
	}
	if known >= 3 {
		return
	}
	if known < 2 {
		c.Cluster.Policy.Priority.QOSTier = false
	}
	c.Cluster.Policy.Priority.UserTop = false
	c.Cluster.Programs.Ports = job.Ports{}
	for i := range c.Cluster.Nodes {
		c.Cluster.Nodes[i].Gres.Roles = nil
	}
}

func (p *Planned) leaveOut(known uint32) {
	p.Further = nil
	p.Cleared = false
	if known >= 5 {
		return
	}
	p.Rank = 0
	if known >= 4 {
		return
	}
	if known < 3 {
		p.Limit = 0
	}
	for i := range p.Nodes {
		p.Nodes[i].Booked = 0
	}
}
