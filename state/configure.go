package state

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"muster/accounting"
	"muster/gres"
	"muster/internal/hostlist"
	"muster/internal/wire"
	"muster/job"
	"muster/partition"
)

// apply validates the new configuration and installs it atomically.
func (c *Configure) apply(m *Machine) Result {
	if serial := m.work.Configuration().Serial; c.Base != 0 && c.Base != serial {
		return Result{Code: Conflict, Text: fmt.Sprintf("the configuration is number %d by now, and this was made from number %d", serial, c.Base)}
	}
	if reason := validateCluster(&c.Cluster); reason != "" {
		return Result{Code: Invalid, Text: reason}
	}
	jobs, reservations := m.work.Losses(&c.Cluster)
	fenced := slices.ContainsFunc(jobs, func(l Loss) bool { return l.Fenced })
	if fenced || len(jobs)+len(reservations) > 0 && !c.Force {
		return Result{Code: InUse, Text: describeConflicts(jobs, reservations)}
	}
	before := m.work.cluster
	m.work.hash.sub(m.work.clusterHash)
	m.work.cluster = &c.Cluster
	m.work.clusterHash = m.hasher.hashRecord(tableCluster, 0, &c.Cluster)
	m.work.hash.add(m.work.clusterHash)
	if m.work.registry.Serial == 0 {
		m.setRegistry(accounting.Initial())
	}
	for _, name := range reservations {
		m.recordReservationEvent(m.work.Reservation(name)) // while the reservation still has all its nodes
	}
	m.configureNodes(before, &c.Cluster, jobs)
	m.configurePartitions(&c.Cluster)
	m.pruneReservations(reservations)
	m.recordConfiguration(c)
	return Result{}
}

// validateCluster returns why a configuration is invalid, or "" if it is valid.
func validateCluster(c *partition.Cluster) string {
	if len(wire.Encode(nil, c)) == 0 {
		return "a cluster file that says nothing"
	}
	if reason := validateNames(c); reason != "" {
		return reason
	}
	for i := range c.Partitions {
		if _, reason := expandNodes(c, &c.Partitions[i]); reason != "" {
			return reason
		}
	}
	return ""
}

func validateNames(c *partition.Cluster) string {
	seen := make(map[string]bool, len(c.Nodes))
	for i := range c.Nodes {
		name := c.Nodes[i].Name
		if name == "" || seen[name] {
			return fmt.Sprintf("node name %q is empty or used twice", name)
		}
		seen[name] = true
	}
	parts := map[string]bool{}
	for i := range c.Partitions {
		name := c.Partitions[i].Name
		if name == "" || parts[name] {
			return fmt.Sprintf("partition name %q is empty or used twice", name)
		}
		parts[name] = true
	}
	return ""
}

// expandNodes returns the names of a partition's nodes, or an error text if its node list is
// invalid.
func expandNodes(c *partition.Cluster, p *partition.Partition) ([]string, string) {
	if strings.EqualFold(p.NodeList, "ALL") {
		names := make([]string, len(c.Nodes))
		for i := range c.Nodes {
			names[i] = c.Nodes[i].Name
		}
		return names, ""
	}
	if p.NodeList == "" {
		return nil, ""
	}
	names, err := hostlist.Expand(p.NodeList)
	if err != nil {
		return nil, fmt.Sprintf("partition %s: nodes: %v", p.Name, err)
	}
	found := make(map[string]bool, len(c.Nodes))
	for i := range c.Nodes {
		found[c.Nodes[i].Name] = true
	}
	for _, n := range names {
		if !found[n] {
			return nil, fmt.Sprintf("partition %s: node %s is not in the cluster file", p.Name, n)
		}
	}
	return names, ""
}

// configureNodes updates the node table to match the new configuration c. Existing nodes keep
// their ID and state. The jobs in conflicts no longer fit and are failed.
func (m *Machine) configureNodes(before, c *partition.Cluster, conflicts []Loss) {
	oldDefs := make(map[string]*partition.Node, len(before.Nodes))
	for i := range before.Nodes {
		oldDefs[before.Nodes[i].Name] = &before.Nodes[i]
	}
	keep := map[job.NodeID]bool{}
	order := make([]job.NodeID, 0, len(c.Nodes))
	for i := range c.Nodes {
		n := c.Nodes[i]
		if old := m.work.NodeNamed(n.Name); old != nil {
			n = reconfigureNode(old, oldDefs[n.Name], &n)
		} else {
			n.ID = m.work.counters.Node
			m.work.counters.Node++
		}
		keep[n.ID] = true
		order = append(order, n.ID)
		m.putNode(n)
	}
	for _, l := range conflicts {
		n := m.work.NodeNamed(l.Node)
		r := m.edit(l.Job)
		if keep[n.ID] && r.State.Active() { // the node reports later when it has cleaned up
			m.failOnNode(r, n)
			m.finish(r)
		}
	}
	for _, id := range m.work.order {
		if keep[id] {
			continue
		}
		row := m.work.nodes.Get(uint64(id))
		for _, on := range m.jobsOn(id) {
			m.loseShare(m.edit(on), &row.Node, true)
		}
		m.recordNodeEvent(&row.Node)
		m.work.hash.sub(row.hash)
		m.work.cpus -= uint64(row.Size().CPUs)
		m.work.nodes.Set(m.epoch, uint64(id), nil)
	}
	m.work.order = order
	m.invalidateAbsoluteLimits()
	m.invalidateNodeCache()
	m.indexNodeNames()
}

// indexNodeNames rebuilds the sorted name index that NodeByName searches.
func (m *Machine) indexNodeNames() {
	names := make([]nodeName, 0, len(m.work.order))
	for _, id := range m.work.order {
		names = append(names, nodeName{m.work.Node(id).Name, id})
	}
	slices.SortFunc(names, func(a, b nodeName) int { return strings.Compare(a.name, b.name) })
	m.work.names = names
}

// reconfigureNode returns the existing node old updated with its definition in the new
// configuration. oldDef is its definition in the current configuration, or nil. The GRES and
// addresses that the node reported are kept unless their definition has changed.
func reconfigureNode(old, oldDef, def *partition.Node) partition.Node {
	n := *old
	n.Declared = def.Declared
	n.Weight = def.Weight
	n.Features = def.Features
	n.Active = def.Active
	n.Scratch = def.Scratch
	keepReported := oldDef != nil && old.BootID != ""
	if !keepReported || !sameGres(oldDef, def) {
		n.Gres = reconfigureGres(old, def)
	}
	if len(def.Address) > 0 && (!keepReported || !slices.Equal(oldDef.Address, def.Address)) {
		n.Address = def.Address
	}
	return n
}

// reconfigureGres returns the GRES inventory of a node whose GRES definition has changed.
func reconfigureGres(old, def *partition.Node) gres.Inventory {
	switch {
	case len(def.Gres.Devices)+len(def.Gres.Counts) > 0 && old.BootID != "":
		return def.Gres.With(&old.Gres)
	case old.Gres.Found && old.BootID != "":
		return def.Gres.With(&old.Gres) // none configured; keep what the node detected
	}
	return def.Gres
}

func sameGres(a, b *partition.Node) bool {
	return bytes.Equal(wire.Encode(nil, &a.Gres), wire.Encode(nil, &b.Gres))
}
