package readmodel

import (
	"cmp"
	"iter"
	"math"
	"slices"
	"strings"

	"muster/accounting"
	"muster/api"
	"muster/ctld/service"
	"muster/gres"
	"muster/job"
	"muster/partition"
	"muster/sched/demand"
	"muster/state"
)

// maxDemands bounds the kinds of waiting jobs that a sample compares with the free GPUs.
const maxDemands = 256

// gpuSample collects the uses of all GPUs at one time.
type gpuSample struct {
	snap  *state.Snapshot
	fleet *demand.Fleet
	uses  []accounting.GPUTime
	free  map[job.NodeID]*freeGPUs

	records  *Jobs
	upcoming map[job.NodeID]*partition.Reservation // the next one of each node
}

// freeGPUs are the GPUs of a node that nothing keeps from new jobs.
type freeGPUs struct {
	node           *partition.Node
	typ            int    // see demand.Fleet
	name           string // such as gpu:a100
	total, left    uint64 // in units of gres.WholeDevice; left has no use yet
	cpus, memoryMB int64  // that the node has left
}

// SampleGPUs returns the present use of every GPU, as if it lasted for a second. Only the leader knows it.
func SampleGPUs(core service.Core, snap *state.Snapshot) []accounting.GPUTime {
	if !state.FromNodes(snap, findGPUs).exist {
		return nil
	}
	s := &gpuSample{snap: snap, fleet: demand.NewFleet(snap.Nodes()), free: map[job.NodeID]*freeGPUs{}}
	s.records, s.upcoming = NewJobs(core, snap, 0), upcomingReservations(snap, core.Now())
	gpus, loads := NewGPUs(snap, core), NewLoads(core, snap)
	for n := range snap.Nodes() {
		if states := gpus.States(n); len(states) > 0 && n.State != partition.NodeUnknown && n.State != partition.NodeFuture {
			s.addNode(n, states, loads.nodeLoad(n.Name), gpus.isInMaintenance(n))
		}
	}
	if len(s.free) > 0 && s.fleet != nil {
		for _, d := range s.demands() {
			s.meet(d)
		}
	}
	for _, f := range s.free {
		s.add(accounting.GPUWithoutDemand, accounting.GPUParty{Type: f.name}, f.left)
	}
	return accounting.SumGPUTimes(s.uses)
}

// gpuPresence spares a cluster without GPUs all samples.
type gpuPresence struct{ exist bool }

func findGPUs(snap *state.Snapshot) gpuPresence {
	for n := range snap.Nodes() {
		if CountAccelerators(n) > 0 {
			return gpuPresence{exist: true}
		}
	}
	return gpuPresence{}
}

func upcomingReservations(snap *state.Snapshot, now job.Time) map[job.NodeID]*partition.Reservation {
	next := map[job.NodeID]*partition.Reservation{}
	for v := range snap.Reservations() {
		for i := 0; v.Start > now && i < len(v.Nodes); i++ {
			if known := next[v.Nodes[i]]; known == nil || v.Start < known.Start {
				next[v.Nodes[i]] = v
			}
		}
	}
	return next
}

// keptFor returns the party for which GPUs of a node are kept. If that is a job which only waits because it would not end before
// the node's next reservation, it is the reservation instead.
func (s *gpuSample) keptFor(n *partition.Node, by accounting.GPUParty) accounting.GPUParty {
	if v, j := s.upcoming[n.ID], s.snap.Job(by.Job); v != nil && j != nil && s.records.Reason(j) == job.ReasonReqNodeNotAvail {
		return accounting.GPUParty{Reservation: v.Name}
	}
	return by
}

func (g *GPUs) isInMaintenance(n *partition.Node) bool {
	return slices.ContainsFunc(g.reservations[n.ID], func(r *partition.Reservation) bool { return r.IsMaintenance() && len(r.Cores) == 0 })
}

func (s *gpuSample) add(use accounting.GPUUse, by accounting.GPUParty, thousandths uint64) {
	switch last := len(s.uses) - 1; {
	case thousandths == 0:
	case last >= 0 && s.uses[last].Use == use && s.uses[last].By == by:
		s.uses[last].MS += thousandths
	default:
		s.uses = append(s.uses, accounting.GPUTime{Use: use, By: by, MS: thousandths})
	}
}

// addNode adds the GPUs of a node that are not free, and notes the others. load may be nil.
func (s *gpuSample) addNode(n *partition.Node, states []GPUState, load *api.NodeLoad, isInMaintenance bool) {
	free := s.resourcesLeft(n)
	var whole, allocated, stranded uint64
	isDown := isInMaintenance || !state.IsInService(n)
	for _, g := range states {
		allocated += gres.WholeDevice - g.Unallocated
		switch {
		case g.Unallocated == 0:
		case isDown || healthObstacle(n.Health, g.Device) != 0:
			s.add(accounting.GPUDown, accounting.GPUParty{}, g.Unallocated)
		case g.Obstacle == api.GPUOutOfService: // as when the node is silent, but not down yet
			s.add(accounting.GPUUnknown, accounting.GPUParty{}, g.Unallocated)
		case g.IsStranded || g.Obstacle == 0 && (free.cpus <= 0 || free.memoryMB <= 0):
			stranded += g.Unallocated
		case g.Obstacle != 0:
			s.add(accounting.GPUKept, s.keptFor(n, g.KeptFor), g.Unallocated)
		default:
			free.total += g.Unallocated
			free.name = strings.TrimSuffix(g.Name+":"+g.Type, ":")
		}
	}
	if stranded > 0 {
		s.add(accounting.GPUStranded, s.strander(n), stranded)
	}
	for j := range s.snap.JobsOnNode(n.ID) {
		held := gres.WholeDevice * j.Alloc.Nodes[j.Alloc.ShareIndex(n.ID)].GPUs()
		whole += held
		var idle uint64
		if load != nil {
			if l := load.Find(j.ID, j.Attempt.Number); l != nil {
				idle = min(held, gres.WholeDevice*uint64(l.GPUs.Idle))
			}
		}
		s.add(accounting.GPUAllocatedIdle, accounting.GPUParty{Account: j.Account}, idle)
		s.add(accounting.GPUUsed, accounting.GPUParty{Account: j.Account}, held-idle)
	}
	s.add(accounting.GPUShared, accounting.GPUParty{}, allocated-min(allocated, whole))
	if free.left = free.total; free.total > 0 {
		s.free[n.ID] = free
	}
}

func (s *gpuSample) resourcesLeft(n *partition.Node) *freeGPUs {
	size := n.Size()
	free := &freeGPUs{node: n, cpus: int64(size.CPUs), memoryMB: math.MaxInt64}
	if s.snap.Cluster().Policy.TrackMemory {
		free.memoryMB = int64(size.MemoryMB)
	}
	if use := s.snap.NodeUse(n.ID); use != nil {
		free.cpus -= int64(use.BusyCPUs(&size))
		free.memoryMB -= int64(use.MemoryMB)
	}
	if s.fleet != nil {
		free.typ = s.fleet.Type(n)
	}
	return free
}

// strander returns the job on a node whose share of the CPUs or the memory most exceeds its share of the GPUs.
func (s *gpuSample) strander(n *partition.Node) accounting.GPUParty {
	size, gpus := n.Size(), CountAccelerators(n)
	var worst *job.Job
	var most float64
	for j := range s.snap.JobsOnNode(n.ID) {
		share := &j.Alloc.Nodes[j.Alloc.ShareIndex(n.ID)]
		taken := max(float64(share.CPUs)/float64(size.CPUs), float64(share.MemoryMB)/float64(max(1, size.MemoryMB)))
		if excess := taken - float64(share.GPUs())/float64(gpus); worst == nil || excess > most {
			worst, most = j, excess
		}
	}
	return jobParty(worst)
}

// jobParty names a job, which may be nil.
func jobParty(j *job.Job) accounting.GPUParty {
	if j == nil {
		return accounting.GPUParty{}
	}
	return accounting.GPUParty{Job: cmp.Or(j.Array.JobID, j.ID), Account: j.Account, User: j.Owner.User}
}

// gpuDemand stands for the waiting jobs that have the same needs on each node, and the same cause to wait.
type gpuDemand struct {
	perNode gres.Demand
	first   *job.Job
	use     accounting.GPUUse // of the free GPUs that would fit
	wanted  uint64            // by all of the jobs, in units of gres.WholeDevice
}

// demands returns what the first waiting jobs want. Those at a limit come last, because they could not take GPUs that the others wait for.
func (s *gpuSample) demands() (list []*gpuDemand) {
	type key struct {
		perNode                   gres.Demand
		use                       accounting.GPUUse
		partitions, account, user string
		pinned                    job.ID
	}
	byKey := map[key]*gpuDemand{}
	examined := 0
	for j := range s.snap.PendingJobs() {
		if examined++; examined > mixJobs || len(list) == maxDemands {
			break
		}
		k := key{perNode: s.fleet.Demand(j.Request)}
		if k.perNode.Count == 0 || j.Request.Reservation != "" { // the GPUs of a reservation are not free
			continue
		}
		switch reason := s.records.Reason(j); {
		case reason.WaitCause() == job.WaitLimits:
			k.use, k.account, k.user = accounting.GPUWithheld, j.Account, j.Owner.User
		case reason.WaitCause() == job.WaitPriority, reason.WaitCause() == job.WaitResources, reason == job.ReasonReqNodeNotAvail:
			k.use = accounting.GPUKept
		default:
			continue
		}
		k.partitions = strings.Join(j.Request.Partitions, ",")
		if p := &j.Request.Placement; len(p.Nodes)+len(p.Exclude) > 0 {
			k.pinned = j.ID
		}
		if byKey[k] == nil {
			byKey[k] = &gpuDemand{perNode: k.perNode, first: j, use: k.use}
			list = append(list, byKey[k])
		}
		byKey[k].wanted += uint64(j.TaskCount()) * uint64(j.Request.Size.LeastNodes()) * uint64(k.perNode.Count*k.perNode.Share)
	}
	slices.SortStableFunc(list, func(a, b *gpuDemand) int { return cmp.Compare(a.use, b.use) })
	return list
}

// meet gives a use to the free GPUs that would satisfy a demand. They are stranded if their node lacks the CPUs or the memory.
func (s *gpuSample) meet(d *gpuDemand) {
	by := jobParty(d.first)
	if d.use == accounting.GPUWithheld {
		by.Job = 0
	}
	for _, withRoom := range []bool{true, false} {
		for f := range s.candidates(d) {
			hasRoom := d.perNode.CPUs <= f.cpus && d.perNode.Memory <= f.memoryMB
			if hasRoom != withRoom || !hasRoom && (d.use == accounting.GPUWithheld || s.snap.NodeUse(f.node.ID) == nil) {
				continue
			}
			taken := min(f.left, d.wanted)
			f.left -= taken
			d.wanted -= taken
			if hasRoom {
				s.add(d.use, s.keptFor(f.node, by), taken)
			} else {
				s.add(accounting.GPUStranded, s.strander(f.node), taken)
			}
		}
	}
}

// candidates yields the nodes that the jobs of a demand may use and that have enough free GPUs, until it is met.
func (s *gpuSample) candidates(d *gpuDemand) iter.Seq[*freeGPUs] {
	q := d.first.Request
	named, excluded := nameSet(q.Placement.Nodes), nameSet(q.Placement.Exclude)
	needsNamed := len(named) >= int(q.Size.LeastNodes())
	return func(yield func(*freeGPUs) bool) {
		for _, name := range q.Partitions {
			p := s.snap.Partition(name)
			for i := 0; p != nil && i < len(p.Nodes) && d.wanted > 0; i++ {
				f := s.free[p.Nodes[i]]
				if f == nil || f.left == 0 || f.total < uint64(d.perNode.Count*d.perNode.Share) {
					continue
				}
				isOfType := d.perNode.Types == 0 || d.perNode.Types&(1<<f.typ) != 0
				if isOfType && !excluded[f.node.Name] && (!needsNamed || named[f.node.Name]) && !yield(f) {
					return
				}
			}
		}
	}
}

func nameSet(names []string) map[string]bool {
	set := map[string]bool{}
	for _, name := range names {
		set[name] = true
	}
	return set
}
