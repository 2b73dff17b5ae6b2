package state

import (
	"fmt"
	"slices"
	"strings"

	"muster/conf/settings"
	"muster/internal/hostlist"
	"muster/job"
	"muster/partition"
)

// CreateNodes adds dynamic nodes (scontrol create NodeName=). It adds either all of them or none.
type CreateNodes struct {
	Nodes []partition.Node `wire:"1"` // definitions, with Dynamic set
}

// Kind implements Command.
func (*CreateNodes) Kind() Kind { return KindCreateNodes }

// apply adds the nodes. An administrator may do so even if the cluster sets no max_node_count.
func (c *CreateNodes) apply(m *Machine) Result {
	limit := m.work.cluster.NodeLimit()
	if m.work.cluster.Limits.MaxNodeCount == 0 {
		limit = settings.MaxNodeCount
	}
	if result := m.work.checkNodeCount(len(c.Nodes), limit); result.Code != OK {
		return result
	}
	seen := make(map[string]bool, len(c.Nodes))
	for i := range c.Nodes {
		n := &c.Nodes[i]
		if result := m.work.checkNewNodeName(n.Name); result.Code != OK {
			return result
		}
		if seen[n.Name] || n.Dynamic == nil {
			return Result{Code: Invalid, Text: fmt.Sprintf("node %s is listed twice or is not dynamic", n.Name)}
		}
		seen[n.Name] = true
	}
	m.addDynamicNodes(c.Nodes)
	return Result{}
}

// checkNodeCount fails with TooLarge if adding nodes would exceed the limit.
func (s *Snapshot) checkNodeCount(added, limit int) Result {
	if s.NodeCount()+added <= limit {
		return Result{}
	}
	return Result{Code: TooLarge, Text: fmt.Sprintf("the cluster has %d nodes and may have at most %d; "+
		"raise max_node_count in the [limits] table of cluster.toml, or delete nodes with scontrol delete", s.NodeCount(), limit)}
}

// checkNewNodeName fails if a new node cannot have the given name.
func (s *Snapshot) checkNewNodeName(name string) Result {
	switch {
	case s.NodeByName(name) != nil:
		return Result{Code: Exists, Text: fmt.Sprintf("node %s already exists", name)}
	case s.cluster.NodeSet(name) != nil:
		return Result{Code: Exists, Text: fmt.Sprintf("%s is the name of a node set", name)}
	case name == "" || strings.EqualFold(name, settings.AllNodes):
		return Result{Code: Invalid, Text: fmt.Sprintf("%q is not a valid node name", name)}
	}
	return Result{}
}

// addDynamicNodes adds nodes to the cluster and to the partitions that select them. Dynamic nodes
// follow the declared nodes, sorted by name.
func (m *Machine) addDynamicNodes(nodes []partition.Node) {
	order := slices.Clone(m.work.order)
	names := slices.Clone(m.work.names)
	declared := len(m.work.cluster.Nodes)
	var added []job.NodeID
	for _, n := range nodes {
		n.Scratch = m.work.cluster.Scratch.Base
		id := m.addNode(n)
		added = append(added, id)
		at, _ := slices.BinarySearchFunc(order[declared:], n.Name, func(other job.NodeID, name string) int {
			return hostlist.Compare(m.work.Node(other).Name, name)
		})
		order = slices.Insert(order, declared+at, id)
		at, _ = slices.BinarySearchFunc(names, n.Name, func(other nodeName, name string) int { return strings.Compare(other.name, name) })
		names = slices.Insert(names, at, nodeName{n.Name, id})
	}
	m.work.order = order
	m.work.names = names
	m.updateMembership(added)
}

// claimNodeName lets a host that presents a dynamic token become the named node, which is created
// if necessary. The host may replace an earlier host, such as itself before a reinstallation, only
// if that host is gone and had joined with the same token, or if the token lists the name. While the earlier host has jobs,
// the new one must have its address: the registration counts as proof that those jobs have stopped.
func (m *Machine) claimNodeName(token *JoinToken, name, address string) Result {
	grant := &partition.DynamicNode{TokenID: token.ID, FeatureLimit: token.FeatureLimit}
	isLimitedToFeatures := token.FeatureLimit.IsSet && token.Names == ""
	old := m.work.NodeByName(name)
	if old == nil {
		if result := m.work.checkNewNodeName(name); result.Code != OK {
			return result
		}
		if result := m.work.checkNodeCount(1, m.work.cluster.NodeLimit()); result.Code != OK {
			return result
		}
		// The name would get the host into a partition that its features could not.
		if isLimitedToFeatures && m.work.isListedInPartition(name) {
			return Result{Code: Exists, Text: fmt.Sprintf("a partition lists node %s, and the token is limited to features; "+
				"use a token from `muster token create --dynamic --names %[1]s`", name)}
		}
		m.addDynamicNodes([]partition.Node{{Name: name, Dynamic: grant}})
		return Result{}
	}
	isGone := old.State == partition.NodeUnknown || old.Flags&partition.NodeNotResponding != 0 || old.IsOff()
	// A table that leaves the hardware to its host may precede that host. It can select partitions, as a listed name does.
	isVacant := old.AwaitsHardware() && old.Dynamic == nil && !m.work.HasJoined(old)
	switch {
	case isVacant && !isLimitedToFeatures:
	case !old.DefinesItself():
		return Result{Code: Exists, Text: fmt.Sprintf("node %s is defined by an administrator, so it cannot join with a dynamic token; "+
			"use a token from `muster token create --names %[1]s`", name)}
	case old.Dynamic.TokenID != token.ID && token.Names == "":
		return Result{Code: Exists, Text: fmt.Sprintf("node %s joined with another token; "+
			"choose another name or, if it was reinstalled, use a token from `muster token create --names %[1]s`", name)}
	case !isGone:
		return Result{Code: InUse, Text: fmt.Sprintf("node %s is responding; "+
			"choose another name, or first run `scontrol delete nodename=%[1]s`", name)}
	}
	if result := m.work.checkJobsStopped(old, address); result.Code != OK {
		return result
	}
	n := *old
	n.Dynamic = grant
	m.putNode(n)
	return Result{}
}

// hasStartedJobs reports whether node n has jobs other than those that wait for it to power up. A
// diskless host joins each time it powers up, usually for a job.
func (s *Snapshot) hasStartedJobs(n *partition.Node) bool {
	for j := range s.JobsOnNode(n.ID) {
		if !n.IsOff() || !awaitsPower(j) {
			return true
		}
	}
	return false
}

// DeleteNodes removes dynamic nodes (scontrol delete NodeName=). It removes either all of them or
// none; see CheckNodeDeletion.
type DeleteNodes struct {
	Names []string `wire:"1"`
	// RevokeThrough is the issue time up to which the certificates of the nodes are revoked.
	RevokeThrough job.Time `wire:"2"`
}

// Kind implements Command.
func (*DeleteNodes) Kind() Kind { return KindDeleteNodes }

func (c *DeleteNodes) apply(m *Machine) Result {
	trust := *m.work.trust
	var ids []job.NodeID
	var nodes []*partition.Node
	for _, name := range c.Names {
		if result := m.work.CheckNodeDeletion(name); result.Code != OK {
			return result
		}
		n := m.work.NodeByName(name)
		ids = append(ids, n.ID)
		nodes = append(nodes, n)
	}
	m.revokeNodes(&trust, nodes, c.RevokeThrough)
	m.setTrust(&trust)
	slices.Sort(ids)
	ids = slices.Compact(ids)
	for _, id := range ids {
		m.removeNode(id)
	}
	m.setNodeOrder(slices.DeleteFunc(slices.Clone(m.work.order), func(id job.NodeID) bool { return m.work.Node(id) == nil }))
	m.updateMembership(ids)
	return Result{}
}

// CheckNodeDeletion returns why the named node cannot be deleted, or a result with code OK. As in
// Slurm, it must be dynamic, without jobs and outside of all reservations.
func (s *Snapshot) CheckNodeDeletion(name string) Result {
	n := s.NodeByName(name)
	switch {
	case n == nil:
		return Result{Code: NoSuchNode, Text: fmt.Sprintf("node %s does not exist", name)}
	case !n.IsDynamic() && n.DefinesItself():
		return Result{Code: WrongState, Text: fmt.Sprintf("node %s has a [[node]] table; remove that and run muster conf apply first", name)}
	case n.Dynamic == nil:
		return Result{Code: WrongState, Text: fmt.Sprintf("node %s is not dynamic; remove it from cluster.toml and run muster conf apply", name)}
	case s.NodeUse(n.ID) != nil:
		return Result{Code: InUse, Text: fmt.Sprintf("node %s has jobs; drain it and wait for them to finish", name)}
	}
	for _, v := range s.reservations {
		if v.members.Has(int(n.ID)) {
			return Result{Code: InUse, Text: fmt.Sprintf("node %s is part of reservation %s; update or delete the reservation first", name, v.Name)}
		}
	}
	return Result{}
}

// updateMembership updates the partitions after the given nodes were added, removed or given
// other features.
func (m *Machine) updateMembership(ids []job.NodeID) {
	if len(ids) == 0 {
		return
	}
	for _, row := range m.work.partitions {
		selector, _ := m.work.cluster.NodeSelector(row.NodeList) // validated when it was stored
		listed := nodeSet(m.nodeIDs(selector.Names))
		isOutdated := func(id job.NodeID) bool {
			n := m.work.Node(id)
			belongs := n != nil && (listed.Has(int(id)) || selector.Admits(n))
			return belongs != row.members.Has(int(id))
		}
		if !slices.ContainsFunc(ids, isOutdated) {
			continue
		}
		p := row.Partition
		p.Nodes = m.selectNodes(&selector)
		m.putPartition(p)
	}
}

// selectNodes returns the members of a partition: the listed nodes that exist, followed by the other
// selected nodes in the cluster's order.
func (m *Machine) selectNodes(selector *settings.NodeSelector) []job.NodeID {
	ids := m.nodeIDs(selector.Names)
	if !selector.IsOpen() {
		return ids
	}
	listed := nodeSet(ids)
	for n := range m.work.Nodes() {
		if selector.Admits(n) && !listed.Has(int(n.ID)) {
			ids = append(ids, n.ID)
		}
	}
	return ids
}

// ExpectsNodes reports whether p is going to have nodes whose hardware is not known yet: members that have not reported
// it or, while p is empty, nodes that may join.
func (s *Snapshot) ExpectsNodes(p *partition.Partition) bool {
	if len(p.Nodes) > 0 {
		return slices.ContainsFunc(p.Nodes, func(id job.NodeID) bool { return s.Node(id).IsExpected() })
	}
	selector, _ := s.cluster.NodeSelector(p.NodeList) // validated when it was stored
	return len(selector.Names) > 0 || selector.IsOpen() && s.cluster.AllowsDynamicNodes()
}

// isListedInPartition reports whether a partition selects a node by this name.
func (s *Snapshot) isListedInPartition(name string) bool {
	for p := range s.Partitions() {
		selector, _ := s.cluster.NodeSelector(p.NodeList) // validated when it was stored
		if slices.Contains(selector.Names, name) {
			return true
		}
	}
	return false
}
