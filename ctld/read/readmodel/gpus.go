package readmodel

import (
	"cmp"
	"slices"

	"muster/accounting"
	"muster/api"
	"muster/ctld/service"
	"muster/gres"
	"muster/health"
	"muster/job"
	"muster/partition"
	"muster/partition/placement"
	"muster/sched"
	"muster/sched/view"
	"muster/state"
)

// GPUs determines which GPUs a new job can get. Every count of free GPUs comes from it.
type GPUs struct {
	snap         *state.Snapshot
	reservations map[job.NodeID][]*partition.Reservation // those in effect
	promises     map[job.NodeID][]promisedShare
}

// promisedShare is what a pending job will take of a node.
type promisedShare struct {
	start job.Time
	kind  int // index in gres.Inventory.Kinds
	count int
	job   job.ID
}

// GPUState is the state of one GPU, MIG slice or other accelerator.
type GPUState struct {
	*gres.Device
	Unallocated uint64 // in units of gres.WholeDevice
	Obstacle    api.GPUObstacle
	// With the obstacle GPUReserved, IsStranded is set if jobs have taken the GPU's cores or memory. Otherwise, KeptFor says for
	// which job, reservation or spare pool it is kept.
	IsStranded bool
	KeptFor    accounting.GPUParty
	KeptUntil  job.Time // the planned start of KeptFor.Job, or 0 if it has none
}

// IsFaulty reports whether a fault of the device itself, and not only the state of its node n, keeps new jobs off it.
func (s *GPUState) IsFaulty(n *partition.Node) bool {
	if n.Health == nil {
		return false
	}
	worst := worstOfDevice(n.Health, s.Device)
	return worst != nil && !worst.IsOutsideUse()
}

// Planner is the part of service.Core that knows the scheduler's plan.
type Planner interface {
	Now() job.Time
	Diagnosis(job.ID) (sched.Diagnosis, bool)
	JobsKeepingDevices() []job.ID
}

// NewGPUs returns the GPUs of snap.
func NewGPUs(snap *state.Snapshot, plan Planner) *GPUs {
	g := &GPUs{snap: snap, reservations: map[job.NodeID][]*partition.Reservation{}, promises: map[job.NodeID][]promisedShare{}}
	for resv := range snap.Reservations() {
		if resv.Active(plan.Now()) {
			for _, id := range resv.Nodes {
				g.reservations[id] = append(g.reservations[id], resv)
			}
		}
	}
	for _, p := range snap.Promises() {
		if !p.Tentative {
			for _, share := range p.Nodes {
				for k, count := range share.GRES {
					g.promises[share.Node] = append(g.promises[share.Node], promisedShare{p.Start, k, int(count), p.Job})
				}
			}
		}
	}
	for _, id := range plan.JobsKeepingDevices() {
		if !snap.IsPending(id) {
			continue
		}
		d, _ := plan.Diagnosis(id) // without one, nothing is kept for the job
		for _, kept := range d.Kept {
			g.promises[kept.Node] = append(g.promises[kept.Node], promisedShare{view.Never, int(kept.Kind), int(kept.Count), id})
		}
	}
	return g
}

// States returns the state of each of a node's accelerators.
func (g *GPUs) States(n *partition.Node) []GPUState {
	var obstacle api.GPUObstacle
	var keptFor accounting.GPUParty
	whole := slices.IndexFunc(g.reservations[n.ID], func(r *partition.Reservation) bool { return len(r.Cores) == 0 })
	switch {
	case !n.Available():
		obstacle = api.GPUOutOfService
	case n.SpareState.IsReady():
		obstacle, keptFor.SparePool = api.GPUReserved, n.SparePool
	case whole >= 0:
		obstacle, keptFor.Reservation = api.GPUReserved, g.reservations[n.ID][whole].Name
	}
	var states []GPUState
	shards := n.GRES.Shards()
	for i := range n.GRES.Devices {
		if d := &n.GRES.Devices[i]; gres.IsAccelerator(d.Name) {
			states = append(states, GPUState{Device: d, Unallocated: unallocated(d, g.snap.NodeUse(n.ID), &shards),
				Obstacle: max(obstacle, healthObstacle(n.Health, d)), KeptFor: keptFor})
		}
	}
	if len(g.reservations[n.ID])+len(g.promises[n.ID]) > 0 {
		g.reserveByCount(n, states)
	}
	g.reserveStarved(n, states)
	return states
}

// reserveStarved marks the idle GPUs whose reserve of cores or memory a large job has taken; see placement.Reserve.
func (g *GPUs) reserveStarved(n *partition.Node, states []GPUState) {
	use, policy := g.snap.NodeUse(n.ID), &g.snap.Cluster().Policy
	isIdle := func(s GPUState) bool {
		return s.Name == gres.GPU && s.Obstacle == 0 && s.Unallocated == gres.WholeDevice
	}
	if use == nil || !policy.GPUNodeReserves || !slices.ContainsFunc(states, isIdle) {
		return
	}
	h := placement.NewHost(n)
	req := placement.Requirements{HasReserves: true, TrackMemory: policy.TrackMemory, SmallJobMemoryPerCPU: policy.SmallJobMemoryPerCPU()}
	each := req.GPUReserve(h)
	left := placement.Reserve{Cores: h.Cores - use.Cores.Len(), MemoryMB: h.Total().MemoryMB - int64(use.MemoryMB)}
	for i := range states {
		if !isIdle(states[i]) {
			continue
		}
		left.Cores -= each.Cores
		left.MemoryMB -= each.MemoryMB
		if left.Cores < 0 || each.MemoryMB > 0 && left.MemoryMB < 0 {
			states[i].Obstacle, states[i].IsStranded = api.GPUReserved, true
		}
	}
}

// unallocated returns the part of a device that no job holds. use may be nil.
func unallocated(d *gres.Device, use *state.NodeUse, shards *gres.Shards) uint64 {
	left := gres.WholeDevice
	if use == nil {
		return gres.WholeDevice
	}
	for _, u := range use.GRES {
		switch {
		case u.Name == d.Name && u.Index.Has(d.Index):
			return 0
		case gres.IsShard(u.Name) && d.IsLinked():
			left -= shards.CountOnGPU(d.Index, u.Index) * gres.WholeDevice / max(1, shards.PerGPU)
		}
	}
	return uint64(max(0, left))
}

func healthObstacle(status *health.Status, d *gres.Device) api.GPUObstacle {
	if !status.BlocksDevice(d.Name, d.Index) {
		return 0
	}
	if worst := worstOfDevice(status, d); worst != nil && worst.IsOutsideUse() {
		return api.GPUUsedOutside
	}
	return api.GPUOutOfService
}

// worstOfDevice returns the most serious condition that blocks a device, or nil. Any fault outranks use outside Muster.
func worstOfDevice(status *health.Status, d *gres.Device) (worst *health.Condition) {
	for i := range status.Conditions {
		c := &status.Conditions[i]
		blocks := c.Blocks() && c.Finding.GRES == d.Name && slices.Contains(c.Finding.Indexes, uint32(d.Index))
		if blocks && (worst == nil || worst.IsOutsideUse() || !c.IsOutsideUse() && c.Compare(worst) > 0) {
			worst = c
		}
	}
	return worst
}

// reserveByCount marks as many free GPUs as reservations and planned starts need. These name no particular devices.
func (g *GPUs) reserveByCount(n *partition.Node, states []GPUState) {
	reserve := func(it gres.Item, count int, keptFor accounting.GPUParty, until job.Time) {
		for i := len(states) - 1; i >= 0 && count > 0; i-- {
			if s := &states[i]; s.Obstacle == 0 && s.Unallocated == gres.WholeDevice && accepts(it, s.Name, s.Type) {
				s.Obstacle, s.KeptFor, s.KeptUntil = api.GPUReserved, keptFor, until
				count--
			}
		}
	}
	for _, resv := range g.reservations[n.ID] {
		for _, it := range resv.GRESOn(n.ID) {
			held := g.countHeld(n, it, func(j *job.Job) bool { return j.Alloc.Reservation == resv.Name })
			reserve(it, int(it.Count)-held, accounting.GPUParty{Reservation: resv.Name}, 0)
		}
	}
	for k, kind := range n.GRES.Kinds() {
		it := gres.Item{Name: kind.Name, Type: cmp.Or(kind.Type, gres.NoType)}
		lacking := 0 // beyond the GPUs that jobs will have returned by then
		var waiting promisedShare
		for _, p := range g.promises[n.ID] {
			if p.kind == k && p.count > lacking {
				endsInTime := func(j *job.Job) bool { return j.Times.LimitEnd != 0 && j.Times.LimitEnd <= p.start }
				if more := p.count - g.countHeld(n, it, endsInTime); more > lacking {
					lacking, waiting = more, p
				}
			}
		}
		if waiting.start == view.Never {
			waiting.start = 0
		}
		reserve(it, lacking, jobParty(g.snap.Job(waiting.job)), waiting.start)
	}
}

// countHeld returns how many of the node's devices that satisfy an item are held by the jobs that match.
func (g *GPUs) countHeld(n *partition.Node, it gres.Item, match func(*job.Job) bool) (count int) {
	for j := range g.snap.JobsOnNode(n.ID) {
		for _, held := range j.Alloc.Nodes[j.Alloc.ShareIndex(n.ID)].GRES {
			if match(j) && accepts(it, held.Name, held.Type) {
				count += int(held.Count)
			}
		}
	}
	return count
}

func accepts(it gres.Item, name, typ string) bool {
	return it.Accepts(&gres.Kind{Name: name, Type: typ, Slice: gres.IsSliceType(typ)})
}

// CountByType sums up the states of GPUs.
func CountByType(states []GPUState) (counts []api.GPUCount) {
	for _, s := range states {
		c := api.GPUCount{GRES: s.Name, Type: s.Type, Allocated: gres.WholeDevice - s.Unallocated}
		switch s.Obstacle {
		case api.GPUReserved:
			c.Reserved = s.Unallocated
		case api.GPUUsedOutside:
			c.UsedOutside = s.Unallocated
		case api.GPUOutOfService:
			c.OutOfService = s.Unallocated
		default:
			c.Free = s.Unallocated
		}
		counts = api.AddGPUCounts(counts, c)
	}
	return counts
}

// Annotate sets the obstacles of a node's readings and, as far as r's caller may know them, their causes.
func (g *GPUs) Annotate(r *service.Request, n *partition.Node, readings []api.GPUReading) {
	for _, s := range g.States(n) {
		at := slices.IndexFunc(readings, func(reading api.GPUReading) bool {
			return reading.GRES == s.Name && slices.Contains(reading.Indexes, uint32(s.Index))
		})
		if at < 0 || s.Obstacle <= readings[at].Obstacle {
			continue
		}
		readings[at].Obstacle = s.Obstacle
		if s.Obstacle != api.GPUReserved && !r.IsPrivate(g.snap, "nodes") {
			readings[at].Cause = g.cause(r, n, &s)
		}
	}
}

func (g *GPUs) cause(r *service.Request, n *partition.Node, s *GPUState) string {
	var worst *health.Condition
	if n.Health != nil {
		worst = worstOfDevice(n.Health, s.Device)
	}
	switch {
	case s.Obstacle == api.GPUUsedOutside:
		return newOutsideUse(g.snap, r, n, worst).By
	case worst != nil && !worst.IsOutsideUse():
		return worst.Finding.Summary
	}
	return n.WithHealth().Reason
}

// OutsideUses returns the GPUs of a node that are used outside Muster. If match is not nil, it must hold for one of a GPU's
// devices.
func OutsideUses(snap *state.Snapshot, r *service.Request, n *partition.Node, match func(*gres.Device) bool) (uses []api.OutsideUse) {
	if n.Health == nil {
		return nil
	}
	for i := range n.Health.Conditions {
		c := &n.Health.Conditions[i]
		isMatch := func(d gres.Device) bool {
			return d.Name == c.Finding.GRES && slices.Contains(c.Finding.Indexes, uint32(d.Index)) && (match == nil || match(&d))
		}
		if c.IsOutsideUse() && slices.ContainsFunc(n.GRES.Devices, isMatch) {
			uses = append(uses, newOutsideUse(snap, r, n, c))
		}
	}
	return uses
}

func newOutsideUse(snap *state.Snapshot, r *service.Request, n *partition.Node, c *health.Condition) api.OutsideUse {
	shown := *c
	RedactCondition(&shown, r.IsPrivate(snap, "jobs"))
	return api.OutsideUse{Node: n.Name, GPU: shown.Finding.Device, By: shown.Finding.Evidence}
}
