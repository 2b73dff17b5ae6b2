package state

import (
	"fmt"
	"slices"
	"strings"

	"muster/internal/bitset"
	"muster/job"
	"muster/partition"
)

// ConfigConflict is a running job that would no longer fit under a new configuration.
type Loss struct {
	Job  job.ID
	Node string
	Why  string
	// Fenced is set if the job's node would be removed and its partition guarantees that two
	// attempts never run at once. That cannot be verified for a removed node, so Force does not
	// override the conflict.
	Fenced bool
}

// ConfigConflicts returns what forcing the configuration c would break: the running jobs that
// would end, in the current order of their nodes, and the reservations that would lose a node.
func (r *Snapshot) Losses(c *partition.Cluster) (jobs []Loss, reservations []string) {
	next := make(map[string]*partition.Node, len(c.Nodes))
	for i := range c.Nodes {
		next[c.Nodes[i].Name] = &c.Nodes[i]
	}
	removed := bitset.Of()
	for n := range r.Nodes() {
		file := next[n.Name]
		if file == nil {
			removed.Add(int(n.ID))
		}
		why := r.noPlace(n, file, c)
		if why == "" {
			continue
		}
		for j := range r.OnNode(n.ID) {
			p := r.Partition(j.Alloc.Partition)
			fenced := file == nil && p != nil && p.Fence != partition.FenceTimeout
			if j.State.Active() || fenced {
				jobs = append(jobs, Loss{Job: j.ID, Node: n.Name, Why: why, Fenced: fenced})
			}
		}
	}
	for _, v := range r.reservations {
		if v.members.Overlaps(removed) {
			reservations = append(reservations, v.Name)
		}
	}
	return jobs, reservations
}

// checkNodeConflict returns why the jobs on node n could not continue under the configuration c,
// or "" if they could. def is the node's definition in c, or nil if it is removed.
func (r *Snapshot) noPlace(n, file *partition.Node, c *partition.Cluster) string {
	u := r.NodeUse(n.ID)
	if u == nil || u.Jobs == 0 {
		return ""
	}
	if file == nil {
		return "the node is removed"
	}
	before := r.fileNode(n.Name)
	after := declared(n, before, file)
	was := n.Size()
	size := after.Size()
	switch {
	// Jobs hold cores by index, and the indices mean something else in another topology.
	case was.Sockets != size.Sockets || was.CoresPerSocket != size.CoresPerSocket || was.ThreadsPerCore != size.ThreadsPerCore:
		return "the node has other sockets, cores or threads"
	case u.BusyCPUs(&size) > size.CPUs || u.Cores.Max() >= size.Cores()-int(size.CoreSpec) && size.CoreSpec > was.CoreSpec:
		return fmt.Sprintf("jobs hold %d CPUs, the node would have %d", u.BusyCPUs(&size), size.CPUs)
	case c.Policy.TrackMemory && u.MemoryMB > size.MemoryMB-min(size.MemSpecMB, size.MemoryMB):
		return fmt.Sprintf("jobs hold %d MB, the node would have %d", u.MemoryMB, size.MemoryMB-min(size.MemSpecMB, size.MemoryMB))
	}
	none := &NodeUse{}
	for i := range u.Devices {
		d := &u.Devices[i]
		if !mayHave(&after, none, &job.DeviceShare{Name: d.Name, Type: d.Type, Count: d.Count, Index: d.Index}) {
			return "jobs hold devices " + d.Name + " that the node would not have"
		}
	}
	return ""
}

// nodeDefinition returns a node as defined in the current configuration, or nil if it is not
// listed.
func (r *Snapshot) fileNode(name string) *partition.Node {
	i := slices.IndexFunc(r.cluster.Nodes, func(n partition.Node) bool { return n.Name == name })
	if i < 0 {
		return nil
	}
	return &r.cluster.Nodes[i]
}

// describeConflicts returns the error text for a configuration that is rejected because of
// conflicts.
func refuseLosses(jobs []Loss, reservations []string) string {
	const most = 10
	var parts []string
	for i, l := range jobs {
		if i == most {
			parts = append(parts, fmt.Sprintf("and %d more", len(jobs)-most))
			break
		}
		text := fmt.Sprintf("job %d on %s: %s", l.Job, l.Node, l.Why)
		if l.Fenced {
			text += ", and its partition is fenced: cancel it, and wait for its end"
		}
		parts = append(parts, text)
	}
	for _, name := range reservations {
		parts = append(parts, fmt.Sprintf("reservation %s has a node that is removed", name))
	}
	return strings.Join(parts, "; ")
}
