package readmodel

import (
	"slices"

	"muster/api"
	"muster/ctld/service"
	"muster/gres"
	"muster/health"
	"muster/job"
	"muster/partition"
	"muster/partition/placement"
	"muster/state"
)

// Nodes converts the nodes and partitions of one snapshot to API records.
type Nodes struct {
	core       service.Core
	snap       *state.Snapshot
	now        job.Time
	partitions map[job.NodeID][]string
	planned    map[job.NodeID]bool
	resv       map[job.NodeID]*partition.Reservation

	HiddenReservations map[string]bool // names that the caller may not see
}

// NewNodes returns records of the nodes and partitions in snap.
func NewNodes(core service.Core, snap *state.Snapshot) *Nodes {
	n := &Nodes{
		core:       core,
		snap:       snap,
		now:        core.Now(),
		partitions: map[job.NodeID][]string{},
		planned:    map[job.NodeID]bool{},
		resv:       map[job.NodeID]*partition.Reservation{},

		HiddenReservations: map[string]bool{},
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

// InPartition reports whether node is in the named partition.
func (n *Nodes) InPartition(node *partition.Node, name string) bool {
	return slices.Contains(n.partitions[node.ID], name)
}

// Record converts a node to its API record.
func (n *Nodes) Record(node *partition.Node) api.NodeRecord {
	node = node.WithHealth()
	r := api.NodeRecord{
		Name: node.Name, Shape: node.Declared, Reported: node.Reported,
		Features: node.Features, Active: node.Active, Partitions: n.partitions[node.ID],
		Weight: node.Weight, Comment: node.Comment, Extra: node.Extra,
		Reason: node.Reason, ReasonBy: node.ReasonBy, ReasonAt: node.ReasonAt,
		Port: node.Port, HostName: node.HostName, OS: node.OS, Arch: node.Arch, Version: slurmVersion(node),
		RollbackAt: node.RollbackAt, BootTime: node.BootTime, Started: node.Started, LastSeen: node.LastSeen,
		NoConsume: node.GRES.NoConsume, CPUBind: node.CPUBind, InstanceID: node.InstanceID, InstanceType: node.InstanceType,
	}
	if len(node.Address) > 0 {
		r.Address = node.Address[0]
	}
	r.SuspendTime = n.snap.PowerTimers(node).SuspendTime
	r.GRES = Inventory(&node.GRES)
	r.GRESUsed.Details = n.gresDetails(node, r.GRES)
	if node.Declared.RestrictedCoresPerGPU > 0 {
		r.Restricted = gres.FormatIndex(placement.NewHost(node).Restricted)
	}
	r.GRESDrain = drainedGRES(node, r.GRES)
	r.NodeLive, r.HasLive = n.core.Live(node.Name)
	if node.IsOff() {
		r.NodeLive = api.NodeLive{LastBusy: r.LastBusy}
		r.HasLive = false
	}
	if use := n.snap.NodeUse(node.ID); use != nil {
		n.fillUsage(&r, node, use)
	}
	n.fillState(&r, node)
	return r
}

// Status is a cheaper Record that has only the state, reason, partitions and allocated resources.
func (n *Nodes) Status(node *partition.Node) api.NodeRecord {
	node = node.WithHealth()
	r := api.NodeRecord{Name: node.Name, Reason: node.Reason, Partitions: n.partitions[node.ID]}
	if use := n.snap.NodeUse(node.ID); use != nil {
		n.fillUsage(&r, node, use)
	}
	n.fillState(&r, node)
	return r
}

// fillUsage fills in the resources that jobs hold on the node. As in Slurm, those of completing
// jobs are shown as free although they cannot be allocated yet.
func (n *Nodes) fillUsage(r *api.NodeRecord, node *partition.Node, use *state.NodeUse) {
	var completing job.Resources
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
	r.Used = job.Resources{MemoryMB: use.MemoryMB - completing.MemoryMB}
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
func (n *Nodes) fillState(r *api.NodeRecord, node *partition.Node) {
	r.Flags = api.NodeFlag(node.Flags)
	if node.IsDynamic() {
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
	default:
		bases := [...]api.NodeBase{partition.Idle: api.NodeIdle, partition.Mixed: api.NodeMixed, partition.Allocated: api.NodeAllocated}
		r.Base = bases[node.Size().Occupancy(r.Used.CPUs)]
	}
	if r.IsUnheard && r.Base == api.NodeIdle && node.IsReady() { // it gets no jobs yet
		r.Base = api.NodeUnknown
		r.Flags |= api.NodeNoResponse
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
		if !n.HiddenReservations[res.Name] {
			r.Reservation = res.Name
		}
		r.Flags |= api.NodeReserved
		if slices.Contains(res.Flags, "MAINT") {
			r.Flags |= api.NodeMaint
		}
	}
}

// Inventory counts a node's GRES by name and type.
func Inventory(inv *gres.Inventory) []gres.Item {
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

// Health returns the health of a node. hideJobs removes the evidence, which may name a job's process.
func (n *Nodes) Health(node *partition.Node, hideJobs bool) api.NodeHealth {
	record := n.Record(node)
	h := api.NodeHealth{Name: node.Name, Blocked: node.BlockedByHealth(), Base: record.Base, Flags: record.Flags, Facts: node.Facts}
	if node.ReasonCause == partition.CauseProblem {
		h.Blocked = true
		h.Problem = node.Reason
	}
	if node.Health == nil {
		return h
	}
	h.Status = *node.Health
	h.Status.Cleared = nil // part of the history, which may be private
	h.Status.Conditions = slices.Clone(h.Status.Conditions)
	for i := range h.Status.Conditions {
		RedactCondition(&h.Status.Conditions[i], hideJobs)
	}
	return h
}

// RedactCondition removes the users and the holder from c and, with hideJobs, the evidence.
func RedactCondition(c *health.Condition, hideJobs bool) {
	c.Users = nil
	c.Holder = nil
	if hideJobs {
		c.Finding.Evidence = ""
	}
}

// slurmVersion returns the version that Slurm's commands show for a node, or "" if it has never registered.
// Programs parse it as a release of Slurm.
func slurmVersion(n *partition.Node) string {
	if n.Version == "" {
		return ""
	}
	return api.SlurmVersion
}
