package queue

import (
	"slices"

	"muster/partition/placement"
	"muster/sched/view"
)

// wholePartition is the size of a job that takes all of some resource of its partition.
const wholePartition = 1000

// sizer measures jobs against the idle nodes of one partition.
type sizer struct {
	idle     []placement.Candidate
	capacity usage
	placer   placement.Placer
}

func newSizer(v *view.View, p *view.Partition) *sizer {
	s := &sizer{idle: make([]placement.Candidate, len(p.Nodes))}
	for i, node := range p.Nodes {
		host := v.Nodes[node].Host
		s.idle[i] = placement.Candidate{Host: host, Free: host.Total(), Index: node, Position: i}
		s.capacity.add(host, host.Total())
	}
	return s
}

// size returns a job's dominant share: the largest share that it takes of the partition's cores,
// memory or any GRES, from 0 to wholePartition. It measures the job's smallest allocation on idle
// nodes, so requests for the same resources have the same size however they are spelled.
func (s *sizer) size(req placement.Requirements) int64 {
	req.UseMinNodes = true
	req.Spread = false
	placed := s.placeOnIdleNodes(&req)
	if placed == nil {
		return wholePartition
	}
	var used usage
	for _, a := range placed {
		used.add(s.idle[a.Candidate].Host, a.Resources)
	}

	size := shareOf(used.cores, s.capacity.cores)
	if req.TrackMemory {
		size = max(size, shareOf(used.memoryMB, s.capacity.memoryMB))
	}
	for _, g := range used.gres {
		size = max(size, shareOf(g.count, s.capacity.find(g.name, g.slice).count))
	}
	return size
}

// placeOnIdleNodes returns an allocation for the job, or nil if it does not fit. It doubles the
// number of nodes on offer, so a small job costs little in a large partition.
func (s *sizer) placeOnIdleNodes(req *placement.Requirements) []placement.Assignment {
	for count := req.MinNodes; ; count *= 2 {
		placed, _, ok := s.placer.Place(req, s.idle[:min(count, len(s.idle))])
		if ok {
			return placed
		}
		if count >= len(s.idle) {
			return nil
		}
	}
}

func shareOf(used, capacity int64) int64 {
	return wholePartition * used / max(1, capacity)
}

// usage is a sum of resources over nodes.
type usage struct {
	cores    int64
	memoryMB int64
	gres     []gresCount
}

// gresCount is an amount of one GRES, of any type. MIG slices count apart from whole GPUs.
type gresCount struct {
	name  string
	slice bool
	count int64
}

func (u *usage) add(host *placement.Host, r placement.Resources) {
	u.cores += int64(r.Cores)
	u.memoryMB += r.MemoryMB
	for kind, count := range r.Devices {
		u.find(host.Kinds[kind].Name, host.Kinds[kind].Slice).count += count
	}
}

// find returns the entry for a GRES, which it adds if necessary.
func (u *usage) find(name string, slice bool) *gresCount {
	i := slices.IndexFunc(u.gres, func(g gresCount) bool { return g.name == name && g.slice == slice })
	if i < 0 {
		i = len(u.gres)
		u.gres = append(u.gres, gresCount{name: name, slice: slice})
	}
	return &u.gres[i]
}
