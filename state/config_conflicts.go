package state

import (
	"fmt"
	"strings"

	"muster/conf/settings"
	"muster/internal/bitset"
	"muster/internal/hostlist"
	"muster/job"
	"muster/partition"
)

// ConfigConflict is a running job that would no longer fit under a new configuration.
type ConfigConflict struct {
	Job    job.ID
	Node   string
	Reason string
	// Fenced is set if the job's node would be removed and two of its
	// attempts must never run at once. That cannot be verified for a removed node, so Force does not
	// override the conflict.
	Fenced bool
}

// ConfigConflicts returns what forcing the configuration c would break: the running jobs that
// would end, in the current order of their nodes, and the reservations that would lose a node.
func (s *Snapshot) ConfigConflicts(c *settings.Cluster) (jobs []ConfigConflict, reservations []string) {
	next := c.NodeTables()
	removed := bitset.Of()
	for n := range s.Nodes() {
		def := next[n.Name]
		isRemoved := def == nil && !s.KeepsWithoutTable(n)
		if isRemoved {
			removed.Add(int(n.ID))
		}
		reason := s.checkNodeConflict(n, def, c)
		if reason == "" {
			continue
		}
		for j := range s.JobsOnNode(n.ID) {
			fenced := isRemoved && (j.Alloc.Lease != 0 || s.FenceWait(j, n) != AwaitsNothing)
			if j.State.IsActive() || fenced {
				jobs = append(jobs, ConfigConflict{Job: j.ID, Node: n.Name, Reason: reason, Fenced: fenced})
			}
		}
	}
	for _, v := range s.reservations {
		if v.members.Overlaps(removed) {
			reservations = append(reservations, v.Name)
		}
	}
	return jobs, reservations
}

// checkNodeConflict returns why the jobs on node n could not continue under the configuration c,
// or "" if they could. def is the node's definition in c, or nil if it has none.
func (s *Snapshot) checkNodeConflict(n, def *partition.Node, c *settings.Cluster) string {
	u := s.NodeUse(n.ID)
	if u == nil || u.Jobs == 0 {
		return ""
	}
	if def == nil && !s.KeepsWithoutTable(n) {
		return "the node would be removed"
	}
	after, err := ReconfigureNode(n, def, c)
	if err != nil {
		return err.Error()
	}
	return s.checkResize(n, &after, c)
}

// checkResize returns why the jobs on node n could not continue if its record were replaced by after,
// or "" if they could.
func (s *Snapshot) checkResize(n, after *partition.Node, c *settings.Cluster) string {
	u := s.NodeUse(n.ID)
	if u == nil {
		return ""
	}
	oldSize := n.Size()
	size := after.Size()
	switch {
	// Jobs hold cores by index, and the indices mean something else in another topology.
	case oldSize.Sockets != size.Sockets || oldSize.CoresPerSocket != size.CoresPerSocket || oldSize.ThreadsPerCore != size.ThreadsPerCore:
		return "the node's sockets, cores or threads would change"
	case u.BusyCPUs(&size) > size.CPUs || u.Cores.Max() >= size.EffectiveCores() && size.CoreSpec > oldSize.CoreSpec:
		return fmt.Sprintf("jobs hold %d CPUs, the node would have %d", u.BusyCPUs(&size), size.CPUs)
	case c.Policy.TrackMemory && u.MemoryMB > size.EffectiveMemoryMB():
		return fmt.Sprintf("jobs hold %d MB, the node would have %d", u.MemoryMB, size.EffectiveMemoryMB())
	}
	if name := missingGRES(after, u); name != "" {
		return "jobs hold GRES " + name + " that the node would not have"
	}
	return ""
}

// missingGRES returns the name of a GRES in u that node n cannot provide, or "" if there is none.
// u may be nil.
func missingGRES(n *partition.Node, u *NodeUse) string {
	if u == nil {
		return ""
	}
	none := &NodeUse{}
	for i := range u.GRES {
		d := &u.GRES[i]
		if !isGRESAvailable(n, none, &job.GRESShare{Name: d.Name, Type: d.Type, Count: d.Count, Index: d.Index}) {
			return d.Name
		}
	}
	return ""
}

// describeConflicts returns the error text for a configuration that is rejected because of
// conflicts.
func describeConflicts(jobs []ConfigConflict, reservations, joinedNodes []string) string {
	const maxListed = 10
	var parts []string
	for i, l := range jobs {
		if i == maxListed {
			parts = append(parts, fmt.Sprintf("and %d more", len(jobs)-maxListed))
			break
		}
		text := fmt.Sprintf("job %d on %s: %s", l.Job, l.Node, l.Reason)
		if l.Fenced {
			text += ", and its partition is fenced: cancel the job and wait for it to end"
		}
		parts = append(parts, text)
	}
	for _, name := range reservations {
		parts = append(parts, fmt.Sprintf("reservation %s includes a node that would be removed", name))
	}
	if len(joinedNodes) > 0 {
		parts = append(parts, "it would permanently revoke the certificate of each node that it removes: "+hostlist.Compress(joinedNodes))
	}
	return strings.Join(parts, "; ")
}
