package query

import (
	"context"
	"slices"

	"muster/api"
	"muster/ctld/service"
	"muster/gres"
	"muster/internal/hostlist"
	"muster/job"
	"muster/partition"
	"muster/state"
)

// chunkNodes is the number of node records per response chunk.
const chunkNodes = 512

// listNodes serves sinfo and scontrol show node.
func listNodes(ctx context.Context, core service.Core, r *service.Request) error {
	var q api.NodeQuery
	if err := r.Decode(&q); err != nil {
		return err
	}
	snap := core.Snapshot()
	r.Index = snap.Index()
	ownNode := snap.NodeByName(r.Caller.RootOf)
	hidesNodes := r.IsPrivate(snap, "nodes")
	if hidesNodes && ownNode == nil {
		return errPrivate()
	}
	n := newNodeView(core, snap)
	for res := range snap.Reservations() {
		n.hiddenReservations[res.Name] = r.HidesReservation(snap, res.Name)
	}
	var frag *fragmentationModel
	if q.WithFrag {
		frag = newFragmentationModel(snap)
	}
	list := api.NodeList{Now: n.now, Cluster: snap.Cluster().Name}
	for p := range snap.Partitions() {
		isOwn := ownNode != nil && n.inAnyPartition(ownNode, map[string]bool{p.Name: true})
		if r.IsPrivate(snap, "partitions") && !isOwn {
			continue
		}
		list.Partitions = append(list.Partitions, n.partitionRecord(p, true))
	}
	names, partitions := toSet(q.Names), toSet(q.Partitions)
	for node := range snap.Nodes() {
		if names != nil && !names[node.Name] || hidesNodes && node.ID != ownNode.ID {
			continue
		}
		if len(q.Partitions) > 0 && !n.inAnyPartition(node, partitions) {
			continue
		}
		if len(list.Nodes) == chunkNodes {
			if err := r.Reply(&list); err != nil {
				return err
			}
			list = api.NodeList{}
			if err := ctx.Err(); err != nil {
				return err
			}
		}
		record := n.record(node)
		if record.Flags&api.NodePoweringUp != 0 {
			record.Flags |= api.NodeNoResponse // as in Slurm; Muster's own displays do not count it as a fault
		}
		if q.WithAddresses {
			record.Addresses = node.Address
		}
		if frag != nil {
			a, b := frag.forNode(node)
			record.FragGPU = uint64(a)
			record.FreeGPU = uint64(b)
		}
		list.Nodes = append(list.Nodes, record)
	}
	return r.Reply(&list)
}

// nodeView converts the nodes and partitions of one snapshot to API records.
type nodeView struct {
	core       service.Core
	snap       *state.Snapshot
	now        job.Time
	partitions map[job.NodeID][]string
	planned    map[job.NodeID]bool
	resv       map[job.NodeID]*partition.Reservation

	hiddenReservations map[string]bool // names that the caller may not see
}

func newNodeView(core service.Core, snap *state.Snapshot) *nodeView {
	n := &nodeView{
		core:       core,
		snap:       snap,
		now:        core.Now(),
		partitions: map[job.NodeID][]string{},
		planned:    map[job.NodeID]bool{},
		resv:       map[job.NodeID]*partition.Reservation{},

		hiddenReservations: map[string]bool{},
	}
	for p := range snap.Partitions() {
		for _, id := range p.Nodes {
			n.partitions[id] = append(n.partitions[id], p.Name)
		}
	}
	for _, promise := range snap.Promises() {
		for _, s := range promise.Nodes {
			n.planned[s.Node] = true
		}
	}
	for res := range snap.Reservations() {
		if res.Active(n.now) && len(res.Cores) == 0 {
			for _, id := range res.Nodes {
				n.resv[id] = res
			}
		}
	}
	return n
}

func (n *nodeView) inAnyPartition(node *partition.Node, names map[string]bool) bool {
	for _, p := range n.partitions[node.ID] {
		if names[p] {
			return true
		}
	}
	return false
}

// record converts a node to its API record.
func (n *nodeView) record(node *partition.Node) api.NodeRecord {
	node = node.WithHealth()
	r := api.NodeRecord{
		Name: node.Name, Shape: toNodeShape(node.Declared), Reported: toNodeShape(node.Reported),
		Features: node.Features, Active: node.Active, Partitions: n.partitions[node.ID],
		Weight: node.Weight, Comment: node.Comment, Extra: node.Extra,
		Reason: node.Reason, ReasonBy: node.ReasonBy, ReasonAt: node.ReasonAt,
		Port: node.Port, HostName: node.HostName, OS: node.OS, Arch: node.Arch, Version: node.Version,
		BootTime: node.BootTime, Started: node.Started, LastSeen: node.LastSeen,
		NoConsume: node.GRES.NoConsume, CPUBind: node.CPUBind, InstanceID: node.InstanceID, InstanceType: node.InstanceType,
	}
	if len(node.Address) > 0 {
		r.Address = node.Address[0]
	}
	r.SuspendTime = n.snap.PowerTimers(node).SuspendTime
	r.GRES = inventory(&node.GRES)
	r.GRESUsed.Details = n.gresDetails(node, r.GRES)
	r.GRESDrain = drainedGRES(node, r.GRES)
	r.NodeLive, r.HasLive = n.core.Live(node.Name)
	if node.IsOff() {
		r.NodeLive = api.NodeLive{LastBusy: r.LastBusy}
		r.HasLive = false
	}
	r.LastBusy = max(r.LastBusy, node.LastBusy)
	if use := n.snap.NodeUse(node.ID); use != nil {
		n.fillUsage(&r, node, use)
	}
	n.fillState(&r, node)
	return r
}

// fillUsage fills in the resources that jobs hold on the node. As in Slurm, those of completing
// jobs are shown as free although they cannot be allocated yet.
func (n *nodeView) fillUsage(r *api.NodeRecord, node *partition.Node, use *state.NodeUse) {
	var completing api.Resources
	whole := use.WholeNode
	for j := range n.snap.JobsOnNode(node.ID) {
		if j.Flags&job.Completing == 0 {
			continue
		}
		s := &j.Alloc.Nodes[j.Alloc.ShareIndex(node.ID)]
		completing.CPUs += s.CPUs
		completing.MemoryMB += s.MemoryMB
		if s.WholeNode {
			whole--
		}
		for _, d := range s.GRES {
			completing.GRES = completing.GRES.With(d.Name, d.Type, d.Count)
		}
	}
	r.Used = api.Resources{MemoryMB: use.MemoryMB - completing.MemoryMB}
	if size := node.Size(); whole > 0 {
		r.Used.CPUs = node.Declared.CPUs
	} else if busy := use.BusyCPUs(&size); busy > completing.CPUs {
		r.Used.CPUs = busy - completing.CPUs
	}
	for _, d := range use.GRES {
		count := d.Count
		for _, l := range completing.GRES {
			if l.Name == d.Name && l.Type == d.Type {
				count -= l.Count
			}
		}
		if count > 0 {
			r.Used.GRES = r.Used.GRES.With(d.Name, d.Type, count)
			r.GRESUsed.Counts = append(r.GRESUsed.Counts, gres.Item{Name: d.Name, Type: d.Type, Count: count})
		}
	}
}

// fillState derives the node state that Slurm shows from the node's jobs, promises and
// reservations.
func (n *nodeView) fillState(r *api.NodeRecord, node *partition.Node) {
	r.Flags = api.NodeFlag(node.Flags)
	if node.Dynamic != nil {
		r.Flags |= api.NodeDynamic
	}
	for j := range n.snap.JobsOnNode(node.ID) {
		if j.Flags&job.Completing != 0 {
			r.Flags |= api.NodeCompleting
		}
		if p := n.snap.Partition(j.Alloc.Partition); p != nil && p.IsUserExclusive(j.Request) {
			r.Owner = j.Owner.User
			r.OwnerUID = j.Owner.UID
		}
	}
	switch {
	case node.State == partition.NodeDown:
		r.Base = api.NodeDown
	case node.State == partition.NodeFuture:
		r.Base = api.NodeFuture
	case node.State == partition.NodeUnknown:
		r.Base = api.NodeUnknown
	case r.Used.CPUs == 0:
		r.Base = api.NodeIdle
	case r.Used.CPUs >= toNodeShape(node.Declared).EffectiveCPUs():
		r.Base = api.NodeAllocated
	default:
		r.Base = api.NodeMixed
	}
	if n.planned[node.ID] && (r.Base == api.NodeIdle || r.Base == api.NodeMixed) {
		r.Flags |= api.NodePlanned
	}
	r.SparePool = node.SparePool
	r.SpareState = node.SpareState.String()
	if node.SpareState.IsReady() {
		r.Flags |= api.NodeReserved
	}
	if res := n.resv[node.ID]; res != nil {
		if !n.hiddenReservations[res.Name] {
			r.Reservation = res.Name
		}
		r.Flags |= api.NodeReserved
		if slices.Contains(res.Flags, "MAINT") {
			r.Flags |= api.NodeMaint
		}
	}
}

// inventory counts a node's GRES by name and type.
func inventory(inv *gres.Inventory) []gres.Item {
	var items []gres.Item
	for _, d := range inv.Devices {
		i := slices.IndexFunc(items, func(it gres.Item) bool { return it.Name == d.Name && it.Type == d.Type })
		if i < 0 {
			items = append(items, gres.Item{Name: d.Name, Type: d.Type})
			i = len(items) - 1
		}
		items[i].Count++
	}
	return append(items, inv.Counts...)
}

func toNodeShape(s partition.Hardware) api.NodeShape {
	return api.NodeShape{
		Boards: s.Boards, Sockets: s.Sockets, CoresPerSocket: s.CoresPerSocket, ThreadsPerCore: s.ThreadsPerCore,
		CPUs: s.CPUs, MemoryMB: s.MemoryMB, TmpDiskMB: s.TmpDiskMB, CoreSpec: s.CoreSpec, MemSpecMB: s.MemSpecMB,
	}
}

// partitionRecord converts a partition to its API record. withNodeNames also lists its nodes
// individually.
func (n *nodeView) partitionRecord(p *partition.Partition, withNodeNames bool) api.PartitionRecord {
	r := api.PartitionRecord{
		Name: p.Name, NodeSets: n.snap.Cluster().NodeSetsIn(p.NodeList), Default: p.Default, State: PartitionStateName(p.State),
		MaxTime: p.MaxTime, DefaultTime: p.DefaultTime, MaxNodes: p.MaxNodes, MinNodes: p.MinNodes,
		PriorityTier: p.PriorityTier, JobFactor: p.JobFactor, MaxCPUsNode: p.MaxCPUsPerNode,
		DefMemory: api.JobMemory{Per: p.DefMemory.Per, MB: p.DefMemory.MB}, MaxMemory: api.JobMemory{Per: p.MaxMemory.Per, MB: p.MaxMemory.MB},
		OverSubscribe: p.OverSubscribe, AllowAccounts: p.AllowAccounts, DenyAccounts: p.DenyAccounts,
		AllowGroups: p.AllowGroups, AllowQOS: p.AllowQOS, DenyQOS: p.DenyQOS, QOS: p.QOS,
		Hidden: p.Hidden, RootOnly: p.RootOnly, ReqResv: p.ReqResv, DisableRoot: p.DisableRoot, LLN: p.LLN,
		PreemptMode: n.preemptMode(p), GraceTime: p.GraceTime, Alternate: p.Alternate, Billing: partition.FormatBillingWeights(p.Billing),
		GPUDefaults: p.GPUDefaults, CPUBind: p.CPUBind, SpareNodes: p.SpareNodes, AllocNodes: p.AllocNodes,
	}
	r.Power = api.PartitionPower{
		Enabled:        n.snap.Cluster().Power.IsEnabled(),
		SuspendTime:    p.Power.SuspendTime,
		SuspendTimeout: p.Power.SuspendTimeout,
		ResumeTimeout:  p.Power.ResumeTimeout,
		DownOnIdle:     p.Power.DownOnIdle,
	}
	var spares []string
	list := make([]string, 0, len(p.Nodes))
	for _, id := range p.Nodes {
		node := n.snap.Node(id)
		if node == nil {
			continue
		}
		list = append(list, node.Name)
		if node.SparePool == p.Name && node.SpareState.IsReady() {
			spares = append(spares, node.Name)
		}
		r.Total.Nodes++
		r.Total.CPUs += node.Declared.CPUs
		r.Total.MemoryMB += node.Declared.MemoryMB
		for _, it := range inventory(&node.GRES) {
			r.Total.GRES = r.Total.GRES.With(it.Name, it.Type, it.Count)
		}
	}
	r.Total.Billing = uint64(r.Total.CPUs)
	if withNodeNames {
		r.NodeNames = slices.Clone(list)
	}
	hostlist.Sort(list)
	r.Nodes = hostlist.Compress(list)
	hostlist.Sort(spares)
	r.SparePool = hostlist.Compress(spares)
	return r
}

// preemptMode returns the partition's preemption mode, or the cluster's if it has none.
func (n *nodeView) preemptMode(p *partition.Partition) string {
	if m, _ := partition.ParsePreemptMode(p.PreemptMode); m != partition.PreemptUnset {
		return formatPreemptMode(m)
	}
	return preemptMode(&n.snap.Cluster().Policy)
}

// PartitionStateName returns Slurm's name for a partition state.
func PartitionStateName(s partition.PartitionState) string {
	switch s {
	case partition.PartitionDown:
		return "DOWN"
	case partition.PartitionDrain:
		return "DRAIN"
	case partition.PartitionInactive:
		return "INACTIVE"
	}
	return "UP"
}
