package fit

import (
	"iter"
	"slices"

	"muster/accounting"
	"muster/gres"
	"muster/internal/bitset"
	"muster/job"
	"muster/partition/placement"
	"muster/sched/view"
)

// Refusal says why a slot cannot be allocated. The zero value means that it can.
type Refusal struct {
	Reason job.PendingReason
	// If a reservation ahead needs the job's sockets, SocketsUntil is that reservation's start and
	// Node is the node. Otherwise SocketsUntil is 0.
	SocketsUntil job.Time
	Node         int

	fabric *fabric // in which the job lacks IMEX channels
	waits  bool    // it gets them once enough jobs there have ended
}

// Allocate chooses the cores and devices for a slot that starts now. It may add to the slot, and
// takes no resources: call Commit to start the job.
func (f *Finder) Allocate(id job.ID, q *Query, s *Slot) (job.Allocation, Refusal) {
	f.offerShards(q, s)
	alloc := job.Allocation{Partition: q.Partition.Name, Licenses: s.Licenses, Nodes: make([]job.Share, len(s.Nodes)), Task: q.Need.Task}
	if r := q.Target.Reservation; r != nil {
		alloc.Reservation = r.Name
		if r.ConfinesJobs() {
			alloc.ReservationEnd = r.End
		}
	}
	rails := f.allocator.countRails(s.Nodes)
	for i := range s.Nodes {
		a := &s.Nodes[i]
		share, ok := f.allocator.allocateShare(q, a, rails)
		if !ok { // only an inconsistent view causes this
			return alloc, Refusal{Reason: job.ReasonResources.With("cores or GRES that should be free are still allocated")}
		}
		if refusal := f.avoidClaimedSockets(id, q, s, a, rails, &share); refusal.Reason.IsSet() {
			return alloc, refusal
		}
		f.recordShortfall(q, s, a, &share)
		f.allocator.blockSharedGPU(s, a.Candidate, &share)
		rails.withdraw(&f.allocator, a.Candidate, &share)
		alloc.Nodes[i] = share
		alloc.CPUs += share.CPUs
		alloc.MemoryMB += share.MemoryMB
	}
	accounting.SetBilling(&alloc, q.Partition.Billing, f.view.Policy.Priority.Billing)
	alloc.BatchNode = alloc.Nodes[0].Node
	return alloc, Refusal{}
}

// Commit records that a job starts with the allocation that Allocate returned for the slot.
func (f *Finder) Commit(q *Query, s *Slot, alloc *job.Allocation) {
	f.Reserve(s)
	f.allocator.unbook(s) // the job now holds specific GPUs
	for i := range s.Nodes {
		node := s.Nodes[i].Candidate
		f.states.noteStart(node)
		f.power.unwoken.Remove(node)
		f.allocator.occupy(node, alloc.Partition, &alloc.Nodes[i], s.End)
		if q.Need.Isolated {
			f.owners.extend(node, s.End)
		}
	}
	f.owners.idleCores = nil
}

// Amounts returns a slot's allocation in counts only, without specific cores or devices.
func (f *Finder) Amounts(q *Query, s *Slot) job.Allocation {
	alloc := job.Allocation{Partition: q.Partition.Name, Licenses: s.Licenses, Nodes: make([]job.Share, len(s.Nodes))}
	for i := range s.Nodes {
		a := &s.Nodes[i]
		h := f.host(a.Candidate)
		share := job.Share{Node: h.Node.ID, CPUs: uint32(a.CPUs), MemoryMB: uint64(max(0, a.MemoryMB))}
		for k := range a.Devices {
			if count := requestedCount(h, a, k); count > 0 {
				share.GRES = append(share.GRES, job.GRESShare{Name: h.Kinds[k].Name, Type: h.Kinds[k].Type, Count: uint64(count)})
			}
		}
		alloc.Nodes[i] = share
		alloc.CPUs += share.CPUs
		alloc.MemoryMB += share.MemoryMB
	}
	accounting.SetBilling(&alloc, q.Partition.Billing, f.view.Policy.Priority.Billing)
	return alloc
}

// WithFullShare returns the amounts that an allocation would have if its nodes were idle; see placement.GPUShare.
func (f *Finder) WithFullShare(q *Query, alloc *job.Allocation) *job.Allocation {
	if !q.Need.Share.IsSet() {
		return alloc
	}
	s := Slot{Licenses: alloc.Licenses, Nodes: make([]placement.Assignment, len(alloc.Nodes))}
	for i := range alloc.Nodes {
		share, a := &alloc.Nodes[i], &s.Nodes[i]
		a.Candidate = f.cluster.byID[share.Node]
		h := f.host(a.Candidate)
		a.NodeShare = q.Need.WholeShare(h, placement.NodeShare{CPUs: int(share.CPUs), Resources: h.ResourcesOf(share)})
	}
	return new(f.Amounts(q, &s))
}

// requestedCount returns an assignment's devices of one kind, without the shards of its whole GPUs.
func requestedCount(h *placement.Host, a *placement.Assignment, kind int) int64 {
	if kind == h.ShardKind() && a.Devices[kind] != 0 {
		return h.RequestedShards(a.Devices)
	}
	return a.Devices[kind]
}

// Allocs yields the allocations on a node, including this cycle's starts. Those have no Job or
// Record.
func (f *Finder) Allocs(node int) iter.Seq[*view.NodeAlloc] { return f.allocator.allocs(node) }

// BusyCores returns the cores of a node that jobs hold, including this cycle's starts. The caller
// may modify the set to hand over the cores of suspended jobs.
func (f *Finder) BusyCores(node int) *bitset.Set {
	f.owners.idleCores = nil
	return f.allocator.busyCores(node)
}

// AssumeEnded makes placement treat a running job's specific cores as free from end on, and its
// devices too unless it is only suspended. The caller adjusts the profile.
func (f *Finder) AssumeEnded(id view.Part, end job.Time, suspended bool) {
	f.allocator.ending[id] = earlyEnd{at: end, suspended: suspended}
}

// AssumeRunning undoes AssumeEnded.
func (f *Finder) AssumeRunning(id view.Part) { delete(f.allocator.ending, id) }

// allocator tracks which cores and devices of each node are in use. The profile only counts them.
type allocator struct {
	view         *view.View
	now          job.Time
	nodes        []nodeUsage
	touched      []int                  // nodes whose usage is not the zero value
	ending       map[view.Part]earlyEnd // see AssumeEnded
	sharedStarts int                    // counts the starts that let other jobs share their cores
	open         bitset.Set             // buffer
}

// nodeUsage is a cycle's working copy of the usage of one node. Its parts are filled on demand.
type nodeUsage struct {
	touched     bool
	cores       *bitset.Set
	devices     []*bitset.Set
	started     []view.NodeAlloc
	sharedUntil []job.Time              // see allocator.sharedUntil
	bookings    []booking               // of sharded GPUs
	shareable   map[string][]sharedCore // by partition; see shareableCores
}

type earlyEnd struct {
	at        job.Time
	suspended bool
}

func (al *allocator) begin(v *view.View, now job.Time) {
	for _, node := range al.touched {
		al.nodes[node] = nodeUsage{}
	}
	*al = allocator{view: v, now: now, nodes: al.nodes, touched: al.touched[:0], ending: map[view.Part]earlyEnd{}}
}

// usage returns a node's usage for modification.
func (al *allocator) usage(node int) *nodeUsage {
	u := &al.nodes[node]
	if !u.touched {
		u.touched = true
		al.touched = append(al.touched, node)
	}
	return u
}

func (al *allocator) allocs(node int) iter.Seq[*view.NodeAlloc] {
	return func(yield func(*view.NodeAlloc) bool) {
		for _, list := range [...][]view.NodeAlloc{al.view.Nodes[node].Allocs, al.nodes[node].started} {
			for i := range list {
				if !yield(&list[i]) {
					return
				}
			}
		}
	}
}

// stillHolds reports whether a job holds its cores, and its devices, at a later time.
func (al *allocator) stillHolds(a *view.NodeAlloc, at job.Time) (cores, devices bool) {
	if view.AllocEnd(a.Until, al.now) <= at {
		return false, false
	}
	if end, ok := al.ending[a.Part()]; ok && end.at <= at {
		return false, end.suspended
	}
	return true, true
}

// busyCores returns the modifiable set of a node's allocated cores.
func (al *allocator) busyCores(node int) *bitset.Set {
	u := al.usage(node)
	if u.cores == nil {
		u.cores = al.view.Nodes[node].BusyCores.Clone()
	}
	return u.cores
}

// busyDevices returns the modifiable sets of a node's allocated devices, by kind.
func (al *allocator) busyDevices(node int) []*bitset.Set {
	n := &al.view.Nodes[node]
	u := al.usage(node)
	if u.devices == nil && len(n.Host.Kinds) > 0 {
		u.devices = n.Host.NewDeviceSets()
		for k, busy := range n.BusyDevices {
			u.devices[k].Union(busy)
		}
	}
	return u.devices
}

// startedAlloc describes a share that this cycle allocates.
func startedAlloc(partition string, share *job.Share, end job.Time) view.NodeAlloc {
	a := view.NodeAlloc{Share: share, Partition: partition, Until: end}
	a.Resources.Cores = share.Cores.Len()
	if end == view.Never {
		a.Until = 0
	}
	return a
}

// occupy records a started job's share of a node.
func (al *allocator) occupy(node int, partition string, share *job.Share, end job.Time) {
	h := al.view.Nodes[node].Host
	al.busyCores(node).Union(share.Cores)
	devices := al.busyDevices(node)
	for k := range share.GRES {
		h.MarkHeld(devices, &share.GRES[k])
	}
	u := al.usage(node)
	u.started = append(u.started, startedAlloc(partition, share, end))
	u.sharedUntil = nil
	if share.Shared {
		al.sharedStarts++
		u.shareable = nil
	}
}

// coreHints collects where a job's cores should lie, given its devices.
type coreHints struct {
	near      bitset.Set    // cores close to any of the devices
	perDevice []*bitset.Set // cores close to each device, if the job has several tasks
	sockets   []*bitset.Set // cores of each socket that the job is bound to
}

// allocateShare chooses the devices and cores of a job on one node.
func (al *allocator) allocateShare(q *Query, a *placement.Assignment, rails railVotes) (job.Share, bool) {
	need := q.Need
	h := al.view.Nodes[a.Candidate].Host
	share := job.Share{
		Node:      h.Node.ID,
		Name:      h.Node.Name,
		CPUs:      uint32(a.CPUs),
		MemoryMB:  uint64(max(0, a.MemoryMB)),
		Tasks:     uint32(a.Tasks),
		WholeNode: (need.WholeNodes || need.Isolated) && need.MaxCoreSharers == 0,
		Shared:    need.MaxCoreSharers > 0,
	}
	if need.WholeNodes && need.Tasks == 0 && need.TasksPerNode == 0 { // steps may use all CPUs
		share.Tasks = uint32(max(1, need.Task.TasksOn(a.CPUs, h.Threads)))
	}

	open := al.openCores(h, al.busyCores(a.Candidate))
	var hints coreHints
	for k := range a.Devices {
		kind := &h.Kinds[k]
		if kind.NoConsume && (need.WholeNodes || need.WantsGRES(kind)) {
			share.GRES = append(share.GRES, job.GRESShare{Name: kind.Name, Type: kind.Type})
		}
		count := requestedCount(h, a, k)
		if count == 0 {
			continue
		}
		device := job.GRESShare{Name: kind.Name, Type: kind.Type, Count: uint64(count)}
		if kind.Index != nil {
			selection := gres.Selection{Count: int(count), Cores: open, Fabric: rails != nil}
			if slices.Contains(h.Accelerators, k) {
				selection.Rails = rails
			}
			device.Index = al.chooseDevices(need, a, k, selection, &hints)
			if device.Index == nil {
				return share, false
			}
		}
		share.GRES = append(share.GRES, device)
	}
	share.Cores = chooseCores(need, h, a, al.permittedCores(q, a, open, &hints.near), &hints)
	return share, share.Cores != nil
}

// chooseDevices completes a selection for one kind of device and runs it. It returns nil if too few
// devices are free.
func (al *allocator) chooseDevices(need *placement.Requirements, a *placement.Assignment, k int, s gres.Selection, hints *coreHints) *bitset.Set {
	h := al.view.Nodes[a.Candidate].Host
	kind := &h.Kinds[k]
	s.Free = al.busyDevicesOf(a.Candidate).freeOf(h, k)
	s.NumCores = a.Cores
	s.CoresFirst = need.EnforceBinding
	s.SocketCores = int(h.Size.CoresPerSocket)
	if need.DisableBinding {
		s.Cores = nil
	}

	var chosen *bitset.Set
	switch k {
	case h.ShardKind():
		if a.Shards != nil {
			s.Free.Intersect(a.Shards)
		}
		chosen = h.Shards.Choose(s.Free, s.Count)
	case need.BoundKind(h, &a.NodeShare):
		chosen, hints.sockets = al.chooseGPUsBySocket(need, a, s)
	default:
		s.Free = unbookedGPUs(h, a, k, s.Free)
		chosen = kind.Layout.Choose(&s)
	}
	if chosen != nil && !need.DisableBinding {
		kind.Layout.AddNearbyCores(chosen, &hints.near)
		if a.Tasks > 1 {
			hints.perDevice = kind.Layout.AppendAffinities(hints.perDevice, chosen)
		}
	}
	return chosen
}

// openCores returns the cores of a host that are not busy. The result is valid until the next call.
func (al *allocator) openCores(h *placement.Host, busy *bitset.Set) *bitset.Set {
	al.open.Clear()
	al.open.AddRange(0, h.Cores)
	al.open.Subtract(busy)
	return &al.open
}

// chooseCores returns a job's cores on one node, or nil if too few are open.
func chooseCores(need *placement.Requirements, h *placement.Host, a *placement.Assignment, open *bitset.Set, hints *coreHints) *bitset.Set {
	count := a.Cores
	if need.Isolated {
		count = ceilDiv(a.CPUs, h.Threads)
	}
	if need.WholeNodes && need.MaxCoreSharers == 0 {
		count = h.Cores
	}
	shared := a.SharedCores
	if hints.sockets != nil && need.EnforceBinding {
		// These are idle cores of a node that the user has exclusively, so others do as well.
		count += shared.Len()
		shared = nil
	}

	preferred := &hints.near
	switch {
	case hints.sockets != nil:
		preferred = coresOnSockets(open, preferred, hints.sockets, count)
	case need.TasksPerSocket > 0 && a.Tasks > need.TasksPerSocket:
		preferred = coresAcrossSockets(h, open, preferred, count, need.MaxCoresPerSocket(h, a.Tasks, count))
	case len(hints.perDevice) > 1:
		preferred = coresPerDevice(open, preferred, hints.perDevice, count)
	}
	cores := pickCores(open, preferred, count)
	if shared != nil && (cores != nil || count == 0) {
		cores = cores.Clone()
		cores.Union(shared)
	}
	return cores
}

// preferredFirst yields the members of open that are in preferred, and then the others.
func preferredFirst(open, preferred *bitset.Set) iter.Seq[int] {
	return func(yield func(int) bool) {
		for _, wanted := range [...]bool{true, false} {
			for i := range open.All {
				if preferred.Has(i) == wanted && !yield(i) {
					return
				}
			}
		}
	}
}

// pickCores takes the lowest open cores, preferred ones first. It returns nil if there are too few.
func pickCores(open, preferred *bitset.Set, count int) *bitset.Set {
	if count <= 0 {
		return nil
	}
	if preferred.Empty() {
		return open.Lowest(count)
	}
	cores := &bitset.Set{}
	for core := range preferredFirst(open, preferred) {
		cores.Add(core)
		count--
		if count == 0 {
			return cores
		}
	}
	return nil
}

// coresAcrossSockets takes up to count open cores, at most perSocket from each socket
// (--ntasks-per-socket).
func coresAcrossSockets(h *placement.Host, open, preferred *bitset.Set, count, perSocket int) *bitset.Set {
	cores := &bitset.Set{}
	taken := map[int]int{}
	for core := range preferredFirst(open, preferred) {
		if socket := core / int(h.Size.CoresPerSocket); count > 0 && taken[socket] < perSocket {
			cores.Add(core)
			taken[socket]++
			count--
		}
	}
	return cores
}

// coresPerDevice takes up to count open cores, an equal part close to each device, so that each
// task can run near its own. Any shortfall comes from the cores in near.
func coresPerDevice(open, near *bitset.Set, perDevice []*bitset.Set, count int) *bitset.Set {
	cores := &bitset.Set{}
	taken := 0
	fill := func(from *bitset.Set, upTo int) {
		for core := from.Next(0); core >= 0 && taken < upTo; core = from.Next(core + 1) {
			if open.Has(core) && !cores.Has(core) {
				cores.Add(core)
				taken++
			}
		}
	}
	for i, close := range perDevice {
		fill(close, ceilDiv(count*(i+1), len(perDevice)))
	}
	fill(near, count)
	return cores
}

// unbookedGPUs returns those free devices of a kind that no reservation needs, if they suffice, and
// otherwise all of them.
func unbookedGPUs(h *placement.Host, a *placement.Assignment, kind int, free *bitset.Set) *bitset.Set {
	if a.Shards == nil || !slices.Contains(h.GPUs, kind) {
		return free
	}
	unbooked := free.Clone()
	for gpu, index := range h.Shards.GPUs {
		if h.Shards.CountAt(gpu, a.Shards) == 0 {
			unbooked.Remove(index)
		}
	}
	if int64(unbooked.Len()) < a.Devices[kind] {
		return free
	}
	return unbooked
}
