package state

import (
	"bytes"
	"fmt"
	"slices"

	"muster/accounting"
	"muster/conf/settings"
	"muster/gres"
	"muster/internal/hostlist"
	"muster/internal/wire"
	"muster/job"
	"muster/job/lifecycle"
	"muster/partition"
)

// Configure replaces the cluster configuration. Nodes and partitions that the new one
// does not list are removed, and the certificates of those nodes are revoked. KeepsWithoutTable
// has the exceptions. See also KeptPartitionStates.
//
// If running jobs would no longer fit, the command fails with InUse unless Force is set, in which
// case those jobs end as NODE_FAIL. Force does not apply to fenced jobs on removed nodes (see
// ConfigConflict.Fenced). Removing a node that has joined also needs Force, because its revocation
// cannot be undone.
type Configure struct {
	Cluster    settings.Cluster `wire:"1"`
	BaseSerial uint64           `wire:"2"` // serial of the configuration that was edited; 0 skips the check
	Force      bool             `wire:"3"`
	RollbackTo uint64           `wire:"4"` // serial of the earlier configuration being restored, or 0
	// ControllersOnly states that only the [[controller]] tables changed. Nodes and partitions then
	// keep the changes made with scontrol.
	ControllersOnly bool `wire:"235"`
	// RevokeThrough is the issue time up to which the certificates of removed nodes are revoked.
	RevokeThrough job.Time `wire:"90"`
}

// Kind implements Command.
func (*Configure) Kind() Kind { return KindConfigure }

// apply validates the new configuration and installs it atomically.
func (c *Configure) apply(m *Machine) Result {
	if serial := m.work.Configuration().Serial; c.BaseSerial != 0 && c.BaseSerial != serial {
		return Result{Code: Conflict, Text: fmt.Sprintf("the configuration is now version %d, but this change is based on version %d", serial, c.BaseSerial)}
	}
	if reason := validateCluster(&c.Cluster); reason != "" {
		return Result{Code: Invalid, Text: reason}
	}
	if c.ControllersOnly {
		next := c.Cluster
		next.Power.Exclusions = m.work.cluster.Power.Exclusions
		m.setCluster(&next)
		previous := m.work.Configuration()
		m.appendConfiguration(Configuration{
			Serial: previous.Serial + 1, At: m.work.now, By: m.actor,
			Forced: c.Force, RollbackTo: c.RollbackTo, Source: c.Cluster.Source, Defaults: c.Cluster.Defaults,
			Tariffs: withTariff(previous.Tariffs, &c.Cluster.Pricing, m.work.now),
		})
		return Result{}
	}
	for _, set := range c.Cluster.NodeSets {
		if n := m.work.NodeByName(set.Name); n != nil && n.Dynamic != nil {
			return Result{Code: Invalid, Text: fmt.Sprintf("node set %s has the name of a dynamic node; rename the set or delete the node", set.Name)}
		}
	}
	if err := m.work.CheckNodeTables(&c.Cluster); err != nil {
		return Result{Code: Invalid, Text: err.Error()}
	}
	jobs, reservations := m.work.ConfigConflicts(&c.Cluster)
	fenced := slices.ContainsFunc(jobs, func(l ConfigConflict) bool { return l.Fenced })
	removed := m.work.NodesRemovedBy(&c.Cluster)
	var joined []string
	for _, n := range removed {
		if m.work.HasJoined(n) {
			joined = append(joined, n.Name)
		}
	}
	if fenced || len(jobs)+len(reservations)+len(joined) > 0 && !c.Force {
		return Result{Code: InUse, Text: describeConflicts(jobs, reservations, joined)}
	}
	m.configureTrust(c, removed)
	kept := m.work.KeptPartitionStates(&c.Cluster)
	beginsToEnforce := c.Cluster.Policy.EnforceDefined && !m.work.cluster.Policy.EnforceDefined
	m.setCluster(&c.Cluster)
	m.work.counters.Job = max(m.work.counters.Job, c.Cluster.Limits.FirstJobID)
	if m.work.registry.Serial == 0 {
		m.setRegistry(accounting.NewRegistry())
	}
	for _, name := range reservations {
		m.recordReservationEvent(m.work.Reservation(name)) // while the reservation still has all its nodes
	}
	m.configureNodes(&c.Cluster, jobs)
	m.configurePartitions(&c.Cluster, kept)
	if beginsToEnforce {
		m.adoptPendingJobs()
	}
	m.pruneReservations(reservations)
	m.configurePower()
	m.forgetRemovedTests()
	m.reevaluateHealth()
	previous := m.work.Configuration()
	m.appendConfiguration(Configuration{
		Serial: previous.Serial + 1, At: m.work.now, By: m.actor,
		Forced: c.Force, RollbackTo: c.RollbackTo, Source: c.Cluster.Source, Defaults: c.Cluster.Defaults,
		Tariffs: withTariff(previous.Tariffs, &c.Cluster.Pricing, m.work.now),
	})
	return Result{}
}

// KeepsWithoutTable reports whether n survives a configuration that has no table for it: it joined with a dynamic
// token, or scontrol created it and its host has joined.
func (s *Snapshot) KeepsWithoutTable(n *partition.Node) bool {
	return n.DefinesItself() || n.Dynamic != nil && s.HasJoined(n)
}

// NodesRemovedBy returns the nodes that a new configuration removes.
func (s *Snapshot) NodesRemovedBy(next *settings.Cluster) []*partition.Node {
	tables := next.NodeTables()
	var removed []*partition.Node
	for n := range s.Nodes() {
		if tables[n.Name] == nil && !s.KeepsWithoutTable(n) {
			removed = append(removed, n)
		}
	}
	return removed
}

// configureTrust ends the credentials that the new configuration no longer backs: the certificates of
// removed nodes, and the sessions from an identity provider whose settings change.
func (m *Machine) configureTrust(c *Configure, removed []*partition.Node) {
	trust := *m.work.trust
	m.revokeNodes(&trust, removed, c.RevokeThrough)
	if old := &m.work.cluster.HTTP.OIDC; !old.IdentifiesLike(&c.Cluster.HTTP.OIDC) {
		trust.deleteSessions(func(s WebSession) bool { return s.Owner.Origin.Includes(job.RoleProvider, old.Issuer) })
	}
	m.setTrust(&trust)
}

// validateCluster returns why a configuration is invalid, or "" if it is valid.
func validateCluster(c *settings.Cluster) string {
	if len(wire.Encode(nil, c)) == 0 {
		return "the configuration is empty"
	}
	if reason := validateNames(c); reason != "" {
		return reason
	}
	for i := range c.Partitions {
		if reason := validateNodeList(c, &c.Partitions[i], func(string) bool { return true }); reason != "" {
			return reason
		}
	}
	return ""
}

// validateNames returns an error text if a node or partition name is empty or duplicated.
func validateNames(c *settings.Cluster) string {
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

// validateNodeList returns an error text if a partition's node list is malformed or names a node that
// does not exist.
func validateNodeList(c *settings.Cluster, p *partition.Partition, exists func(name string) bool) string {
	selector, err := c.NodeSelector(p.NodeList)
	if err != nil {
		return fmt.Sprintf("partition %s: nodes: %v", p.Name, err)
	}
	for _, name := range selector.Names {
		if !exists(name) {
			return fmt.Sprintf("partition %s: node %s is not defined in the configuration", p.Name, name)
		}
	}
	return ""
}

// configureNodes updates the node table to match the new configuration c. Existing nodes keep
// their ID and state. The jobs in conflicts no longer fit and are failed.
func (m *Machine) configureNodes(c *settings.Cluster, conflicts []ConfigConflict) {
	tables := c.NodeTables()
	keep := map[job.NodeID]bool{}
	var dynamic []job.NodeID
	for old := range m.work.Nodes() {
		def := tables[old.Name]
		if def == nil && !m.work.KeepsWithoutTable(old) {
			continue
		}
		n, _ := ReconfigureNode(old, def, c) // see CheckNodeTables
		m.putNode(n)
		keep[n.ID] = true
		if def == nil {
			dynamic = append(dynamic, n.ID)
		}
	}
	order := make([]job.NodeID, 0, len(c.Nodes)+len(dynamic))
	for def := range c.DeclaredNodes() {
		if n := m.work.NodeByName(def.Name); n != nil {
			order = append(order, n.ID)
		} else {
			order = append(order, m.addNode(*def))
		}
	}
	slices.SortFunc(dynamic, func(a, b job.NodeID) int { return hostlist.Compare(m.work.Node(a).Name, m.work.Node(b).Name) })
	order = append(order, dynamic...)
	for _, l := range conflicts {
		n := m.work.NodeByName(l.Node)
		r := m.edit(l.Job)
		if keep[n.ID] && r.State.IsActive() { // the node reports later when it has cleaned up
			why := job.Interruption{Cause: job.CauseNodeDown, Node: n.Name, Evidence: "the new configuration took resources from the job"}
			m.interrupt(r, lifecycle.Event{Why: why, LosesAllocation: true})
			m.finish(r)
		}
	}
	for _, id := range m.work.order {
		if !keep[id] {
			m.removeNode(id)
		}
	}
	m.setNodeOrder(order)
}

// addNode stores a new node and returns its ID. The caller must add it to the order and the name index.
func (m *Machine) addNode(n partition.Node) job.NodeID {
	if !n.DefinesItself() {
		n.Table = n.AsSpec()
		n.Omitted = 0
	}
	n.Weight = n.Spec().Weight
	n, _ = n.Define(n.Table, nil, &m.work.cluster.Policy) // only a report can make it fail
	n.ID = m.work.counters.Node
	m.work.counters.Node++
	n.SetReason(n.Reason, partition.ControllerUser, m.work.now)
	m.putNode(n)
	return n.ID
}

// removeNode deletes a node's record and ends its jobs. The caller must then call setNodeOrder.
func (m *Machine) removeNode(id job.NodeID) {
	for _, on := range m.jobsOn(id) {
		m.loseShare(m.edit(on), m.work.Node(id), removalInterruption(m.work.Node(id)), true)
	}
	n := m.work.Node(id) // the end of a health test changes it
	m.forgetHealth(n)
	m.recordNodeRemoval(n)
	m.deleteNode(id)
}

func sameGRES(a, b *gres.Inventory) bool {
	return bytes.Equal(wire.Encode(nil, a), wire.Encode(nil, b))
}

// KeptPartitionStates returns, by name, the states from scontrol that outlast the configuration next: those of the
// partitions for which it declares the same state as the current one. An undeclared partition counts as declared UP.
func (s *Snapshot) KeptPartitionStates(next *settings.Cluster) map[string]partition.PartitionState {
	if s.Version() < 2 {
		return nil
	}
	declared := map[string]partition.PartitionState{}
	for i := range s.cluster.Partitions {
		declared[s.cluster.Partitions[i].Name] = s.cluster.Partitions[i].State
	}
	kept := map[string]partition.PartitionState{}
	for i := range next.Partitions {
		p := &next.Partitions[i]
		if live := s.Partition(p.Name); live != nil && live.State != p.State && declared[p.Name] == p.State {
			kept[p.Name] = live.State
		}
	}
	return kept
}

// configurePartitions replaces all partitions with those of the configuration c, in the kept states.
func (m *Machine) configurePartitions(c *settings.Cluster, kept map[string]partition.PartitionState) {
	list := slices.Clone(c.Partitions)
	for i := range list {
		if state, ok := kept[list[i].Name]; ok {
			list[i].State = state
		}
		selector, _ := c.NodeSelector(list[i].NodeList) // see validateCluster
		list[i].Nodes = m.selectNodes(&selector)
	}
	m.replacePartitions(list)
}

// pruneReservations removes deleted nodes from the named reservations, and deletes a reservation
// that has no nodes left.
func (m *Machine) pruneReservations(names []string) {
	for _, name := range names {
		v := *m.work.Reservation(name)
		m.dropDeletedNodes(&v)
		if len(v.Nodes) == 0 {
			m.deleteReservation(name)
			continue
		}
		v.Since = m.work.now
		m.putReservation(v)
	}
}

// dropDeletedNodes removes nodes that no longer exist, along with their cores, from a reservation.
func (m *Machine) dropDeletedNodes(v *partition.Reservation) {
	nodes := v.Nodes
	cores := v.Cores
	names := []string{}
	v.Nodes = nil
	v.Cores = nil
	for i, id := range nodes {
		if m.work.Node(id) == nil {
			if i < len(cores) {
				v.CoreCount -= cores[i]
			}
			continue
		}
		v.Nodes = append(v.Nodes, id)
		names = append(names, m.work.Node(id).Name)
		if i < len(cores) {
			v.Cores = append(v.Cores, cores[i])
		}
	}
	v.NodeList = hostlist.Compress(names)
}

// SetNodeConfigStatus records which nodes have failed to apply the current configuration and which
// have caught up. A node with a stale configuration gets no new jobs.
type SetNodeConfigStatus struct {
	Serial  uint64       `wire:"1"` // the command fails with Stale if this is not the current serial
	Stale   []job.NodeID `wire:"2"` // nodes that have not applied the configuration
	Current []job.NodeID `wire:"3"` // nodes that have applied it
}

// Kind implements Command.
func (*SetNodeConfigStatus) Kind() Kind { return KindSetNodeConfigStatus }

// apply sets or clears the NodeConfigStale flag on the listed nodes.
func (c *SetNodeConfigStatus) apply(m *Machine) Result {
	if current := m.work.Configuration().Serial; c.Serial != current {
		return Result{Code: Stale, Text: fmt.Sprintf("the current configuration is version %d, not %d", current, c.Serial)}
	}
	mark := func(list []job.NodeID, stale bool) {
		for _, id := range list {
			old := m.work.Node(id)
			if old == nil || old.IsOff() || stale == (old.Flags&partition.NodeConfigStale != 0) {
				continue
			}
			n := *old
			if stale {
				n.MarkConfigStale(m.work.now)
			} else {
				n.MarkConfigCurrent()
			}
			m.putNode(n)
		}
	}
	mark(c.Stale, true)
	mark(c.Current, false)
	return Result{}
}

// withTariff appends the prices to list if they have changed.
func withTariff(list []partition.Tariff, pricing *settings.Pricing, now job.Time) []partition.Tariff {
	var last partition.Tariff
	if len(list) > 0 {
		last = list[len(list)-1]
	}
	next := partition.Tariff{Since: now, Prices: pricing.Prices, Currency: pricing.Currency}
	if len(next.Prices) == 0 { // jobs are free in any currency
		next.Currency = last.Currency
	}
	if slices.Equal(last.Prices, next.Prices) && last.Currency == next.Currency {
		return list
	}
	return append(slices.Clip(list), next)
}
