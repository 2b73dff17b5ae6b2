package sched

import (
	"slices"

	"muster/accounting"
	"muster/gres"
	"muster/internal/bitset"
	"muster/job"
	"muster/partition/placement"
)

// holdings are the cores and devices of each node that jobs have, those that a plan starts
// included.
type holdings struct {
	view      *View
	now       job.Time
	round     uint32              // see Memory
	group     []int32             // the same
	busy      []busyCores         // by place in view.Nodes
	held      [][]*bitset.Set     // devices, the same; nil: as in the view
	open      *bitset.Set         // see openCores
	shared    map[int][]job.Time  // by node, see sharedUntil
	begun     map[int][]NodeAlloc // by node, see noteBegun
	allBegun  bool                // begun is of all nodes, see noteAllBegun
	plan      *Plan               // that is being made
	booked    map[int][]booking   // by node
	packing   packing
	partCores map[partNode]int // cores that this plan's starts hold, by partition
	lends     int              // counts this plan's starts that let others on their cores
	lastLent  lending
	idleOwn   map[uint32]map[int][]lent // see coresOfOwn, by uid; until the next start
	lenders   map[int][]lender          // these starts by node
	lent      map[int][]*[]lent         // see lentCores, by place of the partition, then of the node; nil: not worked out
}

// busyCores are the cores that are held on a node in one plan. In others they are as in the view.
type busyCores struct {
	round uint32
	cores bitset.Set
}

// partNode names a partition's part of a node.
type partNode struct {
	node int
	part string
}

func newHoldings(m *Cache, v *View, now job.Time) holdings {
	if len(m.busy) != len(v.Nodes) {
		m.busy, m.held = make([]busyCores, len(v.Nodes)), make([][]*bitset.Set, len(v.Nodes))
	}
	if m.devices {
		clear(m.held)
	}
	return holdings{view: v, now: now, round: m.round, group: m.group, busy: m.busy, held: m.held, open: &m.open}
}

// allocation names the cores and devices of a placement that starts now. It is
// false when a node's cores or devices do not match the counts, which only a
// wrong view can cause.
func (hd *holdings) allocation(t *trial, s *spot) (job.Allocation, bool) {
	a := job.Allocation{Partition: t.part.Name, Licenses: s.licenses, Nodes: make([]job.Share, len(s.placed))}
	if t.resv != nil {
		a.Reservation = t.resv.Name
	}
	if t.resv.ConfinesJobs() {
		a.ReservationEnd = t.resv.End
	}
	for i := range s.placed {
		p, share := &s.placed[i], &a.Nodes[i]
		if i > 0 && hd.getsTheSame(&s.placed[i-1], p) {
			n := hd.view.Nodes[p.Candidate].Host.Node
			*share = a.Nodes[i-1]
			share.Node, share.Name = n.ID, n.Name
		} else {
			var ok bool
			if *share, ok = hd.share(t.need, p, len(s.placed) > 1); !ok {
				return a, false
			}
			hd.openGPU(s, p, share)
		}
		a.CPUs += share.CPUs
		a.MemoryMB += share.MemoryMB
	}
	accounting.SetBilling(&a, t.part.Billing, hd.view.Policy.Priority.Billing)
	a.BatchNode = a.Nodes[0].Node
	return a, true
}

// getsTheSame tells whether a job is sure to get the same cores of two nodes, and no devices.
func (hd *holdings) getsTheSame(a, b *placement.Assignment) bool {
	return hd.group[a.Candidate] == hd.group[b.Candidate] && len(hd.view.Nodes[b.Candidate].Host.Kinds) == 0 && a.SharedCores == nil && b.SharedCores == nil &&
		a.Tasks == b.Tasks && a.CPUs == b.CPUs && sameAmount(&a.Resources, &b.Resources) && hd.busyCores(a.Candidate).Equal(hd.busyCores(b.Candidate))
}

// amounts is the allocation of a later start in counts alone: it names no cores or devices.
func (v *View) amounts(t *trial, s *spot) job.Allocation {
	a := job.Allocation{Partition: t.part.Name, Licenses: s.licenses, Nodes: make([]job.Share, 0, len(s.placed))}
	for i := range s.placed {
		p := &s.placed[i]
		h := v.Nodes[p.Candidate].Host
		share := job.Share{Node: h.Node.ID, CPUs: uint32(p.CPUs), MemoryMB: uint64(max(0, p.MemoryMB))}
		for k, count := range p.Devices {
			if k == h.ShardKind() {
				count = h.RequestedShards(p.Devices)
			}
			if count > 0 {
				share.GRES = append(share.GRES, job.GRESShare{Name: h.Kinds[k].Name, Type: h.Kinds[k].Type, Count: uint64(count)})
			}
		}
		a.CPUs, a.MemoryMB, a.Nodes = a.CPUs+share.CPUs, a.MemoryMB+share.MemoryMB, append(a.Nodes, share)
	}
	accounting.SetBilling(&a, t.part.Billing, v.Policy.Priority.Billing)
	return a
}

// share names the cores and devices of a job on one node; spans says that it has
// more nodes.
func (hd *holdings) share(n *placement.Requirements, p *placement.Assignment, spans bool) (job.Share, bool) {
	node := &hd.view.Nodes[p.Candidate]
	h := node.Host
	s := job.Share{
		Node: h.Node.ID, Name: h.Node.Name, CPUs: uint32(p.CPUs), MemoryMB: uint64(max(0, p.MemoryMB)),
		Tasks: uint32(p.Tasks), WholeNode: (n.WholeNodes || n.Isolated) && n.MaxCoreSharers == 0, Shared: n.MaxCoreSharers > 0,
	}
	if n.WholeNodes && n.Tasks == 0 && n.TasksPerNode == 0 { // the node's CPUs are all for the script's steps
		s.Tasks = uint32(max(1, p.CPUs/n.CPUsPerTask))
	}
	busy := hd.busyCores(p.Candidate)
	open := hd.openCores(h, busy, n)
	var near bitset.Set       // cores beside the devices
	var sockets []*bitset.Set // cores of those that the job is tied to
	var sides []*bitset.Set   // cores near each device, if there are several tasks
	held := hd.heldDevices(p.Candidate)
	for k, count := range p.Devices {
		kind := &h.Kinds[k]
		if kind.NoConsume && (n.WholeNodes || n.WantsGRES(kind)) {
			s.GRES = append(s.GRES, job.GRESShare{Name: kind.Name, Type: kind.Type})
		}
		if count == 0 {
			continue
		}
		if k == h.ShardKind() {
			if count = h.RequestedShards(p.Devices); count == 0 {
				continue
			}
		}
		d := job.GRESShare{Name: kind.Name, Type: kind.Type, Count: uint64(count)}
		if kind.Index != nil {
			free := kind.Index.Clone()
			free.Subtract(held[k])
			w := gres.Selection{Free: free, Count: int(count), Cores: open, NumCores: p.Cores, Fabric: spans, CoresFirst: n.EnforceBinding, SocketCores: int(h.Size.CoresPerSocket)}
			if n.DisableBinding {
				w.Cores = nil
			}
			switch k {
			case h.ShardKind():
				d.Index = hd.shards(p, free, int(count))
			case n.BoundKind(h, &p.NodeShare):
				d.Index, sockets = hd.gpusOnSockets(n, p, w)
			default:
				w.Free = offeredGPUs(h, p, k, free)
				d.Index = kind.Layout.Choose(&w)
			}
			if d.Index == nil {
				return s, false
			}
			if !n.DisableBinding {
				kind.Layout.AddNearbyCores(d.Index, &near)
				if p.Tasks > 1 {
					sides = kind.Layout.AppendAffinities(sides, d.Index)
				}
			}
		}
		s.GRES = append(s.GRES, d)
	}
	want := p.Cores
	if n.Isolated {
		want = (p.CPUs + h.Threads - 1) / h.Threads
	}
	if s.WholeNode && n.WholeNodes {
		want = topCore(h, n)
	}
	beside := p.SharedCores
	if sockets != nil && n.EnforceBinding { // those are idle cores of its user's node: others do as well
		want, beside = want+beside.Len(), nil
	}
	switch {
	case sockets != nil:
		near.Copy(coresOnSockets(open, &near, sockets, want))
	case n.TasksPerSocket > 0 && p.Tasks > n.TasksPerSocket:
		near.Copy(coresBySocket(h, open, &near, want, n.MaxCoresPerSocket(h, p.Tasks, want)))
	case len(sides) > 1:
		near.Copy(coresByDevice(open, &near, sides, want))
	}
	if s.Cores = pickCores(open, &near, want); beside != nil && (s.Cores != nil || want == 0) {
		s.Cores = s.Cores.Clone()
		s.Cores.Union(beside)
	}
	return s, s.Cores != nil
}

// topCore is one more than the highest core that a job may have; one for which
// cores are set aside (--core-spec) leaves the highest.
func topCore(h *placement.Host, n *placement.Requirements) int {
	top := h.Cores
	if n.WholeNodes && n.CoreSpec > int(h.Size.CoreSpec) {
		top -= n.CoreSpec - int(h.Size.CoreSpec)
	}
	return max(0, top)
}

// openCores are the free cores that a job may have. The next call overwrites them.
func (hd *holdings) openCores(h *placement.Host, busy *bitset.Set, n *placement.Requirements) *bitset.Set {
	hd.open.Clear()
	hd.open.AddRange(0, topCore(h, n))
	hd.open.Subtract(busy)
	return hd.open
}

// pickCores takes cores near the job's devices first, then the others, the lowest
// first. It returns nil if there are too few.
func pickCores(open, near *bitset.Set, count int) *bitset.Set {
	if count <= 0 {
		return nil
	}
	if near.Empty() {
		return open.Lowest(count)
	}
	out, left := &bitset.Set{}, count
	for _, beside := range []bool{true, false} {
		for i := range open.All {
			if near.Has(i) != beside {
				continue
			}
			out.Add(i)
			if left--; left == 0 {
				return out
			}
		}
	}
	return nil
}

// busyCores is the set of cores held on a node, this plan's starts included; the
// caller may change it.
func (hd *holdings) busyCores(node int) *bitset.Set {
	b := &hd.busy[node]
	if b.round != hd.round {
		b.round = hd.round
		b.cores.Copy(hd.view.Nodes[node].Busy)
	}
	return &b.cores
}

// heldOf is the devices of one kind that are held on a node; the caller must not change it.
func (hd *holdings) heldOf(node, kind int) *bitset.Set {
	held := hd.held[node]
	if held == nil {
		held = hd.view.Nodes[node].Held
	}
	if kind >= len(held) {
		return nil
	}
	return held[kind]
}

// heldDevices is the devices held on a node, by kind; the caller may change them.
func (hd *holdings) heldDevices(node int) []*bitset.Set {
	n := &hd.view.Nodes[node]
	if hd.held[node] == nil && len(n.Host.Kinds) > 0 {
		held := make([]*bitset.Set, len(n.Host.Kinds))
		for k := range held {
			held[k] = &bitset.Set{}
			if k < len(n.Held) {
				held[k] = n.Held[k].Clone()
			}
		}
		hd.held[node] = held
	}
	return hd.held[node]
}

// occupy notes the cores and devices of a start as held.
func (hd *holdings) occupy(s *spot, a *job.Allocation) {
	hd.idleOwn = nil
	hd.book(s, 1, false)                                                                                      // what it was promised it now holds
	capped := slices.ContainsFunc(hd.view.Partitions, func(p Partition) bool { return p.MaxCPUsPerNode > 0 }) // else nobody asks for partCores
	for i := range a.Nodes {
		at := s.placed[i].Candidate
		share := &a.Nodes[i]
		hd.busyCores(at).Union(share.Cores)
		if capped {
			if hd.partCores == nil {
				hd.partCores = map[partNode]int{}
			}
			hd.partCores[partNode{at, a.Partition}] += share.Cores.Len()
		}
		hd.lend(at, a.Partition, share, s.end)
		hd.noteBegun(at, share, s.end)
		hd.packing.changed(at)
		if gpu := sharedGPU(hd.view.Nodes[at].Host, share); gpu >= 0 {
			until := hd.sharedUntil(at)
			until[gpu] = max(until[gpu], s.end)
		}
		held := hd.heldDevices(at)
		for k := range share.GRES {
			hd.view.Nodes[at].Host.MarkHeld(held, &share.GRES[k])
		}
	}
}
