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
	if why := checkCluster(&c.Cluster); why != "" {
		return Result{Code: Invalid, Text: why}
	}
	jobs, reservations := m.work.Losses(&c.Cluster)
	fenced := slices.ContainsFunc(jobs, func(l Loss) bool { return l.Fenced })
	if fenced || len(jobs)+len(reservations) > 0 && !c.Force {
		return Result{Code: InUse, Text: refuseLosses(jobs, reservations)}
	}
	before := m.work.cluster
	m.work.hash.sub(m.work.clusterSum)
	m.work.cluster = &c.Cluster
	m.work.clusterSum = m.sum.of(tableCluster, 0, &c.Cluster)
	m.work.hash.add(m.work.clusterSum)
	if m.work.registry.Serial == 0 {
		m.setBook(accounting.Initial())
	}
	for _, name := range reservations {
		m.reservationStretch(m.work.Reservation(name)) // while the reservation still has all its nodes
	}
	m.configureNodes(before, &c.Cluster, jobs)
	m.configurePartitions(&c.Cluster)
	m.dropReserved(reservations)
	m.rememberConfiguration(c)
	return Result{}
}

// validateCluster returns why a configuration is invalid, or "" if it is valid.
func checkCluster(c *partition.Cluster) string {
	if len(wire.Encode(nil, c)) == 0 {
		return "a cluster file that says nothing"
	}
	if why := checkNames(c); why != "" {
		return why
	}
	for i := range c.Partitions {
		if _, why := expandNodes(c, &c.Partitions[i]); why != "" {
			return why
		}
	}
	return ""
}

func checkNames(c *partition.Cluster) string {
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
	known := make(map[string]bool, len(c.Nodes))
	for i := range c.Nodes {
		known[c.Nodes[i].Name] = true
	}
	for _, n := range names {
		if !known[n] {
			return nil, fmt.Sprintf("partition %s: node %s is not in the cluster file", p.Name, n)
		}
	}
	return names, ""
}

// configureNodes updates the node table to match the new configuration c. Existing nodes keep
// their ID and state. The jobs in conflicts no longer fit and are failed.
func (m *Machine) configureNodes(before, c *partition.Cluster, lost []Loss) {
	was := make(map[string]*partition.Node, len(before.Nodes))
	for i := range before.Nodes {
		was[before.Nodes[i].Name] = &before.Nodes[i]
	}
	keep := map[job.NodeID]bool{}
	order := make([]job.NodeID, 0, len(c.Nodes))
	for i := range c.Nodes {
		n := c.Nodes[i]
		if old := m.work.NodeNamed(n.Name); old != nil {
			n = declared(old, was[n.Name], &n)
		} else {
			n.ID = m.work.counters.Node
			m.work.counters.Node++
		}
		keep[n.ID] = true
		order = append(order, n.ID)
		m.putNode(n)
	}
	for _, l := range lost {
		n := m.work.NodeNamed(l.Node)
		r := m.edit(l.Job)
		if keep[n.ID] && r.State.Active() { // the node reports later when it has cleaned up
			m.failOn(r, n)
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
		m.nodeStretch(&row.Node)
		m.work.hash.sub(row.sum)
		m.work.cpus -= uint64(row.Size().CPUs)
		m.work.nodes.Set(m.epoch, uint64(id), nil)
	}
	m.work.order = order
	m.renewRelative()
	m.renewKinds()
	m.nameNodes()
}

// indexNodeNames rebuilds the sorted name index that NodeByName searches.
func (m *Machine) nameNodes() {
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
func declared(old, before, file *partition.Node) partition.Node {
	n := *old
	n.Declared = file.Declared
	n.Weight = file.Weight
	n.Features = file.Features
	n.Active = file.Active
	n.Scratch = file.Scratch
	keepReported := before != nil && old.BootID != ""
	if !keepReported || !sameGres(before, file) {
		n.Gres = declaredGres(old, file)
	}
	if len(file.Address) > 0 && (!keepReported || !slices.Equal(before.Address, file.Address)) {
		n.Address = file.Address
	}
	return n
}

// reconfigureGres returns the GRES inventory of a node whose GRES definition has changed.
func declaredGres(old, file *partition.Node) gres.Inventory {
	switch {
	case len(file.Gres.Devices)+len(file.Gres.Counts) > 0 && old.BootID != "":
		return file.Gres.With(&old.Gres)
	case old.Gres.Found && old.BootID != "":
		return file.Gres.With(&old.Gres) // none configured; keep what the node detected
	}
	return file.Gres
}

func sameGres(a, b *partition.Node) bool {
	return bytes.Equal(wire.Encode(nil, &a.Gres), wire.Encode(nil, &b.Gres))
}
