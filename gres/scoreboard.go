package gres

import (
	"encoding/binary"
	"slices"
	"strconv"
)

// Scoreboard scores nodes for a request by how useful their remaining resources will be to a
// workload Mix. Nodes with equal free resources, which are the majority in a cluster, are
// evaluated only once. A Scoreboard is not safe for concurrent use.
type Scoreboard struct {
	mix     *Mix
	states  []NodeFree // indexed by FreeID
	loss    []int64    // Mix.Loss of each state
	ids     map[string]FreeID
	scorers map[Demand]*Scorer
	key     []byte // scratch buffer
	// Evaluations counts the calls of Mix.Loss, which dominate the cost of scoring.
	Evaluations int
}

// FreeID identifies a distinct NodeFree value within a Scoreboard. The zero ID has nothing free.
type FreeID int32

// Fit is the best placement of a request on one node.
type Fit struct {
	Fits   bool
	cached bool
	Device int16 // for a single-device request, the index in NodeFree.Free
	Score  int32 // higher is better
}

// scoreStep is the resolution of scores, in thousandths of a device. Smaller differences in loss
// are ties, which the caller's node order breaks, so that nodes fill up one at a time.
const scoreStep = 25

// NewScoreboard returns a Scoreboard for the workload mix.
func NewScoreboard(mix *Mix) *Scoreboard {
	b := &Scoreboard{mix: mix, ids: map[string]FreeID{}, scorers: map[Demand]*Scorer{}}
	b.Intern(&NodeFree{})
	return b
}

// Intern returns the ID of r's current value. The Scoreboard keeps a copy.
func (b *Scoreboard) Intern(r *NodeFree) FreeID {
	b.key = binary.AppendVarint(binary.AppendVarint(append(b.key[:0], byte(r.Type)), r.CPUs), r.Memory)
	b.key = strconv.AppendBool(b.key, r.Idle)
	b.key = binary.AppendVarint(binary.AppendVarint(b.key, r.PerDevice.MilliCPUs), r.PerDevice.Memory)
	for _, free := range r.Free {
		b.key = binary.AppendUvarint(b.key, uint64(free))
	}
	id, known := b.ids[string(b.key)]
	if !known {
		id = FreeID(len(b.states))
		b.ids[string(b.key)] = id
		clone := *r
		clone.Free = slices.Clone(r.Free)
		b.states = append(b.states, clone)
		b.loss = append(b.loss, b.evaluateLoss(r))
	}
	return id
}

func (b *Scoreboard) evaluateLoss(r *NodeFree) int64 {
	b.Evaluations++
	return b.mix.Loss(r)
}

// Scorer scores the nodes of a Scoreboard for one request shape and caches the results.
type Scorer struct {
	board  *Scoreboard
	demand Demand
	fits   []Fit    // indexed by FreeID
	after  NodeFree // scratch buffer
}

// ScorerFor returns the Scorer for a request shape.
func (b *Scoreboard) ScorerFor(a Demand) *Scorer {
	s := b.scorers[a]
	if s == nil {
		s = &Scorer{board: b, demand: a}
		b.scorers[a] = s
	}
	return s
}

// BestFit returns the best placement of the request on a node with the given free resources.
func (s *Scorer) BestFit(id FreeID) Fit {
	if int(id) >= len(s.fits) || !s.fits[id].cached {
		s.evaluate(id)
	}
	return s.fits[id]
}

// evaluate computes and caches the Fit for id.
func (s *Scorer) evaluate(id FreeID) {
	s.fits = append(s.fits, make([]Fit, len(s.board.states)-len(s.fits))...)
	o := &s.fits[id]
	r := &s.board.states[id]
	o.cached = true
	if !r.Fits(&s.demand) {
		return
	}
	if s.demand.Count != 1 {
		o.Fits = true
		o.Score = s.score(id, 0)
		return
	}
	for i, free := range r.Free {
		if int(free) < s.demand.Share || slices.Contains(r.Free[:i], free) {
			continue
		}
		if score := s.score(id, i); !o.Fits || score > o.Score {
			o.Fits = true
			o.Score = score
			o.Device = int16(i)
		}
	}
}

// score returns by how many scoreSteps the node's loss falls if the request is placed on it.
func (s *Scorer) score(id FreeID, device int) int32 {
	r := &s.board.states[id]
	s.after = NodeFree{CPUs: r.CPUs, Memory: r.Memory, Type: r.Type, PerDevice: r.PerDevice, Free: append(s.after.Free[:0], r.Free...)}
	s.after.Allocate(&s.demand, device)
	return int32(floorDiv(s.board.loss[id]-s.board.evaluateLoss(&s.after), scoreStep))
}

// Allocate subtracts a request that fits, using the first devices at or after index device that
// have enough free.
func (r *NodeFree) Allocate(a *Demand, device int) {
	r.Idle = false
	cpus, memory := a.CPUs, a.Memory
	if a.TakesCPUs || a.TakesMemory {
		free, _ := r.devicesWithFree(WholeDevice)
		count, all := int64(a.Count), int64(max(1, free))
		if a.TakesCPUs {
			cpus = max(cpus, min(count*r.PerDevice.MilliCPUs/1000, count*r.CPUs/all))
		}
		if a.TakesMemory {
			memory = max(memory, min(count*r.PerDevice.Memory, count*r.Memory/all))
		}
	}
	r.CPUs -= cpus
	r.Memory -= memory
	for left := a.Count; left > 0; device++ {
		if int(r.Free[device]) >= a.Share {
			r.Free[device] -= int32(a.Share)
			left--
		}
	}
}

func floorDiv(a, b int64) int64 {
	q := a / b
	if a%b != 0 && a < 0 {
		q--
	}
	return q
}
