package job

import (
	"muster/internal/bitset"
	"muster/internal/wire"
)

// StepPart is what a step holds of its job's share of one node.
type StepPart struct {
	CPUs     uint32
	Tasks    uint32
	MemoryMB uint64
	Devices  []DeviceShare
	Cores    *bitset.Set // of the share's; nil where they do not matter
}

// Code implements wire.Message.
func (p *StepPart) Code(c *wire.Coder) {
	wire.Uint(c, 1, &p.CPUs)
	wire.Uint(c, 2, &p.Tasks)
	c.Uint64(3, &p.MemoryMB)
	wire.Slice(c, 4, &p.Devices)
	wire.Pointer(c, 5, &p.Cores)
}

// Active tells whether the step has not ended.
func (s *Step) Active() bool { return s.State.Active() }

// InGrace tells whether the job was preempted and still runs, for its grace time. It may begin
// steps meanwhile, as one that saves its work does.
func (j *Job) InGrace() bool { return j.State.Active() && j.Cancel != nil && j.Cancel.Grace > 0 }

// StepRoom is what no running step holds of a job's share of a node.
type StepRoom struct {
	Share    *Share
	CPUs     uint32
	MemoryMB uint64
	Devices  map[string]*bitset.Set // numbers by name
	Cores    *bitset.Set
}

// RoomsForStep is what no running step holds of the job's shares of some nodes, or with nil
// of all. A step with --overlap holds nothing in this sense.
func (j *Job) RoomsForStep(only map[NodeID]bool) map[NodeID]*StepRoom {
	rooms := map[NodeID]*StepRoom{}
	for i := range j.Alloc.Nodes {
		if share := &j.Alloc.Nodes[i]; only == nil || only[share.Node] {
			rooms[share.Node] = roomOf(share)
		}
	}
	for k := range j.Steps {
		s := &j.Steps[k]
		if !s.Active() || s.Overlap {
			continue
		}
		for n := range min(len(s.Parts), len(s.Nodes)) {
			if room := rooms[s.Nodes[n]]; room != nil {
				room.take(&s.Parts[n])
			}
		}
	}
	return rooms
}

// roomOf is all of a share.
func roomOf(share *Share) *StepRoom {
	room := &StepRoom{Share: share, CPUs: share.CPUs, MemoryMB: share.MemoryMB, Devices: map[string]*bitset.Set{}, Cores: &bitset.Set{}}
	room.Cores.Union(share.Cores)
	for _, d := range share.Devices {
		if d.Index == nil {
			continue
		}
		if room.Devices[d.Name] == nil {
			room.Devices[d.Name] = bitset.Of()
		}
		room.Devices[d.Name].Union(d.Index)
	}
	return room
}

// take takes away what a step holds.
func (r *StepRoom) take(p *StepPart) {
	r.CPUs -= min(r.CPUs, p.CPUs)
	r.MemoryMB -= min(r.MemoryMB, p.MemoryMB)
	r.Cores.Subtract(p.Cores)
	for _, d := range p.Devices {
		if have := r.Devices[d.Name]; have != nil && d.Index != nil {
			have.Subtract(d.Index)
		}
	}
}
