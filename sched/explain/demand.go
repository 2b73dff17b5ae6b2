package explain

import (
	"slices"

	"muster/accounting"
	"muster/gres"
	"muster/job"
	"muster/partition"
	"muster/partition/placement"
	"muster/sched/view"
)

// demand is the request of a job, or of one heterogeneous job component, resolved for a partition.
type demand struct {
	job       *job.Job
	partition *view.Partition
	need      *placement.Requirements
	limit     job.Minutes
	minNodes  int
	nodes     []int // usable nodes
	pooled    []int // see Resolved.Pooled
	usage     accounting.InUse
	slot      *Slot // its backfill reservation; nil if it has none

	usable map[job.NodeID]bool // see mayUse
}

// newDemands returns a demand for each component of the job. Of several partitions it takes the one
// in which the job is planned, or else the first with usable nodes.
func newDemands(c *Cycle) []*demand {
	components := c.Job.Components
	if len(components) == 0 {
		components = []view.PendingJob{*c.Job}
	}
	var demands []*demand
	for i := range components {
		j := components[i].Job
		if components[i].Class.Invalid != "" {
			continue
		}
		if own := slices.IndexFunc(c.Own, func(s Slot) bool { return s.Job == j.ID }); own >= 0 {
			d := newDemand(c, &components[i], c.Own[own].Partition)
			d.slot = &c.Own[own]
			demands = append(demands, d)
			continue
		}
		var best *demand
		for _, name := range j.Request.Partitions {
			if p := c.View.PartitionIndex(name); p >= 0 && (best == nil || len(best.nodes) == 0) {
				best = newDemand(c, &components[i], p)
			}
		}
		if best != nil {
			demands = append(demands, best)
		}
	}
	return demands
}

func newDemand(c *Cycle, component *view.PendingJob, partition int) *demand {
	p := &c.View.Partitions[partition]
	resolved := c.Prober.Resolve(component, partition)
	return &demand{
		job:       component.Job,
		partition: p,
		need:      resolved.Need,
		limit:     p.TimeLimitFor(component.Job.Request),
		minNodes:  resolved.MinNodes,
		nodes:     resolved.Nodes,
		pooled:    resolved.Pooled,
		usage:     accounting.EnforcedUse(component.Job.Request, resolved.Usage),
	}
}

// needsIdleNodes reports whether the job cannot share a node with other jobs.
func (d *demand) needsIdleNodes() bool { return d.need.WholeNodes || d.need.Isolated }

// minTasks returns the fewest tasks that each of the job's nodes must be able to run.
func (d *demand) minTasks() int {
	if n := d.need; n.Tasks > 0 && n.Tasks == n.TasksPerNode*n.MaxNodes {
		return n.TasksPerNode
	}
	return d.need.MinTasksPerNode()
}

// isRequired reports whether --nodelist makes the job use the node.
func (d *demand) isRequired(n *partition.Node) bool {
	r := d.job.Request
	return !placement.ChoosesFromNodelist(r) && slices.Contains(r.Placement.Nodes, n.Name)
}

// place places the job on the given nodes, which have the given free resources, without regard to
// the topology. It returns nil if they do not suffice.
func (d *demand) place(v *view.View, nodes []int, free func(node int) placement.Resources) []placement.Assignment {
	candidates := make([]placement.Candidate, len(nodes))
	required := 0
	for k, i := range nodes {
		n := &v.Nodes[i]
		candidates[k] = placement.Candidate{Host: n.Host, Free: free(i), Index: i, Position: n.Position, Required: d.isRequired(n.Host.Node)}
		if candidates[k].Required {
			required++
		}
	}
	named := d.job.Request.Placement.Nodes
	if !placement.ChoosesFromNodelist(d.job.Request) && required < len(slices.Compact(slices.Sorted(slices.Values(named)))) {
		return nil
	}
	var placer placement.Placer
	placed, _, ok := placer.Place(d.need, candidates)
	if !ok {
		return nil
	}
	for k := range placed {
		placed[k].Candidate = nodes[placed[k].Candidate]
	}
	return placed
}

// placeOnIdle is like place for nodes without jobs.
func (d *demand) placeOnIdle(v *view.View, nodes []int) []placement.Assignment {
	return d.place(v, nodes, func(i int) placement.Resources { return v.Nodes[i].Host.Total() })
}

// nodesWithRoom returns the usable nodes on which running jobs leave room for a part of the job,
// in the order of d.nodes.
func (d *demand) nodesWithRoom(v *view.View) []int {
	var nodes []int
	var share placement.NodeShare
	for _, i := range d.nodes {
		n := &v.Nodes[i]
		if d.needsIdleNodes() && len(n.Allocs) > 0 {
			continue
		}
		free := freeNow(n)
		if d.need.SocketBoundOn(n.Host) {
			free.Sockets = n.Host.FreeBySocket(n.BusyCores, n.BusyDevices)
		}
		if d.need.Capacity(n.Host, &free, d.minTasks(), &share) < d.minTasks() {
			continue
		}
		if d.need.GRES.Job.Count(gres.GPU) == 0 || n.Host.CountGPUs(&free) > 0 {
			nodes = append(nodes, i)
		}
	}
	return nodes
}

// freeNow returns the resources of a node that no job holds.
func freeNow(n *view.Node) placement.Resources {
	free := cloneResources(n.Host.Total())
	for i := range n.Allocs {
		subtract(&free, &n.Allocs[i].Resources)
	}
	free.Cores = max(0, free.Cores) // oversubscribed cores are subtracted once per job
	return free
}

func cloneResources(r placement.Resources) placement.Resources {
	r.Devices = slices.Clone(r.Devices)
	return r
}

func subtract(from, r *placement.Resources) {
	from.Cores -= r.Cores
	from.MemoryMB -= r.MemoryMB
	for k, count := range r.Devices {
		from.Devices[k] -= count
	}
}
