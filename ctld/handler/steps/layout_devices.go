package steps

import (
	"slices"

	"muster/api"
	"muster/gres"
	"muster/internal/bitset"
	"muster/job"
)

// devices chooses the devices of the step on a node: what it asks for by node or
// by task, or all that the job has there. As in Slurm, those that a job has only because
// its nodes are its alone are for steps that ask for them.
func (p *stepPlan) devices(j *job.Job, n *stepNode) error {
	if p.req.NoDevices {
		return nil
	}
	want, asked := p.wanted(n, n.part.Tasks)
	if g := &j.Request.Gres; !asked && len(g.PerNode)+len(g.PerJob)+len(g.PerSocket)+len(g.PerTask) == 0 {
		return nil
	}
	free := n.room.Devices
	for k := range n.share.Devices {
		d := &n.share.Devices[k]
		if !asked {
			n.part.Devices = append(n.part.Devices, *d)
			continue
		}
		at := slices.IndexFunc(want, func(it gres.Item) bool { return it.Name == d.Name && (it.Type == "" || it.Type == d.Type) })
		if at < 0 || want[at].Count == 0 {
			continue
		}
		take := min(want[at].Count, d.Count)
		want[at].Count -= take
		n.part.Devices = append(n.part.Devices, pickDevices(d, take, free[d.Name]))
	}
	for _, it := range want {
		if it.Count > 0 && len(p.req.Gres.PerTask) > 0 && slices.ContainsFunc(n.share.Devices, func(d job.DeviceShare) bool { return d.Name == it.Name }) {
			return tooMany("the job has not so many %s on node %s", it.Name, n.share.Name)
		}
		if it.Count > 0 {
			return &api.Error{Kind: api.ErrInvalid, Text: textStepGres, Hint: "the job has not so many " + it.Name + " on node " + n.share.Name}
		}
	}
	return nil
}

// wanted are the devices that a node's part of the step asks for; n is nil where only those of
// each task matter.
func (p *stepPlan) wanted(n *stepNode, tasks uint32) (want gres.Spec, asked bool) {
	q := &p.req.Gres
	p.perTask = nil
	for _, it := range q.PerTask {
		p.perTask = append(p.perTask, job.DeviceShare{Name: it.Name, Type: it.Type, Count: it.Count})
		it.Count *= uint64(tasks)
		want = append(want, it)
	}
	// Of each kind the count by task goes before that by node, and this before that of the step.
	for _, it := range q.PerNode {
		if q.PerTask.Count(it.Name) == 0 {
			want = append(want, it)
		}
	}
	for _, it := range q.PerJob {
		if n != nil && q.PerTask.Count(it.Name)+q.PerNode.Count(it.Name) == 0 {
			it.Count = p.partOf(it, n)
			want = append(want, it)
		}
	}
	return want, len(want) > 0
}

// devicesOf is how many devices of a kind, and a type if one is named, the job has on a node.
func devicesOf(s *job.Share, kind gres.Item) uint64 {
	has := uint64(0)
	for _, d := range s.Devices {
		if d.Name == kind.Name && (kind.Type == "" || d.Type == kind.Type) {
			has += d.Count
		}
	}
	return has
}

// partOf is how many of the devices that the whole step wants are on one of its nodes.
func (p *stepPlan) partOf(want gres.Item, n *stepNode) uint64 {
	if p.jobGPUs {
		return devicesOf(n.share, want)
	}
	if p.dealt[want] == nil {
		p.dealt[want] = p.deal(want)
	}
	i, _ := slices.BinarySearchFunc(p.nodes, n.at, func(o stepNode, at int) int { return o.at - at })
	return p.dealt[want][i]
}

// deal is partOf for all nodes: devices are dealt out one by one to the nodes that have some, free ones
// first. What none has is wanted of the last one.
func (p *stepPlan) deal(want gres.Item) []uint64 {
	has := make([]uint64, len(p.nodes))
	free := make([]uint64, len(p.nodes))
	for i := range p.nodes {
		has[i] = devicesOf(p.nodes[i].share, want)
		free[i] = has[i]
		if set := p.nodes[i].room.Devices[want.Name]; set != nil && !p.req.Overlap {
			free[i] = min(has[i], uint64(max(1, set.Len()))) // no node is to go without
		}
	}
	part := make([]uint64, len(p.nodes))
	left := want.Count
	for _, most := range [][]uint64{free, has} {
		for before := left + 1; left > 0 && left < before; {
			before = left
			for i := range part {
				if left > 0 && part[i] < most[i] {
					part[i]++
					left--
				}
			}
		}
	}
	part[len(part)-1] += left
	return part
}

// pickDevices takes some of a kind of device, free ones first.
func pickDevices(d *job.DeviceShare, count uint64, free *bitset.Set) job.DeviceShare {
	out := job.DeviceShare{Name: d.Name, Type: d.Type, Count: count}
	if d.Index == nil {
		return out
	}
	out.Index = bitset.Of()
	for _, freeOnly := range []bool{true, false} {
		for x := range d.Index.All {
			if uint64(out.Index.Len()) < count && !out.Index.Has(x) && (!freeOnly || free.Has(x)) {
				out.Index.Add(x)
			}
		}
	}
	return out
}
