package state

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"muster/conf/settings"
	"muster/gres"
	"muster/job"
	"muster/partition"
)

// putReported stores a registering node as its report defines it. The node keeps its definition if the new one is
// impossible, or if its jobs would not fit, in which case putReported returns why.
func (m *Machine) putReported(n partition.Node, report *partition.NodeReport) (conflict string) {
	next, err := n.Define(n.Table, report, &m.work.cluster.Policy)
	// Lost hardware is more often a fault than intended. A cloud node is another machine each time.
	isComparable := n.Report != nil && n.Flags&partition.NodeCloud == 0 && claimText(&n) == claimText(&next)
	if err == nil && isComparable && hasLostAllGPUs(&n, report) { // no drain, because their driver may only be late
		err = errors.New("it detects none of its GPUs; load their driver or, if they were removed, declare gres = [] and restart noded")
	}
	if err != nil {
		n.SetProblem(err.Error(), m.work.now)
	} else if isResized(&n, &next) {
		conflict = m.work.checkResize(&n, &next, m.work.cluster)
	}
	if err != nil || conflict != "" {
		m.putNode(n)
		return conflict
	}
	if claim := report.Claim; claim != nil && n.Claim() == nil && (claim.Down || claim.Drain) && !n.IsDisabled() {
		if claim.Down {
			next.SetDown()
		} else {
			next.Drain()
		}
		next.SetReason(claim.Reason, partition.ControllerUser, m.work.now)
	}
	if isComparable && !next.HasLastingDrain() {
		if lost := describeLostHardware(&n, &next); lost != "" {
			next.Drain()
			next.SetReason("has fewer resources than before: "+lost, partition.ControllerUser, m.work.now)
		}
	}
	m.putNode(next)
	if !slices.Equal(n.Features, next.Features) {
		m.updateMembership([]job.NodeID{n.ID})
	}
	return ""
}

// retryReport repeats putReported after the node has lost the attempts that it no longer has. Jobs that only waited for
// it to power up give way.
func (m *Machine) retryReport(id job.NodeID, report *partition.NodeReport) {
	m.releaseJobsAwaitingPower(id)
	n := *m.work.Node(id)
	if conflict := m.putReported(n, report); conflict != "" {
		n.SetProblem("new definition not applied: "+conflict+"; restart noded when the node has no jobs", m.work.now)
		m.putNode(n)
	}
}

func claimText(n *partition.Node) string {
	if claim := n.Claim(); claim != nil {
		return claim.Text
	}
	return ""
}

// isResized reports whether a node's processors, memory or declared GRES have changed.
func isResized(before, after *partition.Node) bool {
	size := after.Declared
	size.TmpDiskMB = before.Declared.TmpDiskMB
	old, next := before.Spec(), after.Spec()
	return size != before.Declared || !sameGRES(&old.GRES, &next.GRES)
}

// ReconfigureNode returns node old as applying the configuration c would leave it. def is its element of c.Nodes, or nil
// if it has none. Changes made with scontrol update are reverted. ReconfigureNode
// fails if the table is impossible for the hardware that the node has reported.
func ReconfigureNode(old, def *partition.Node, c *settings.Cluster) (partition.Node, error) {
	n := *old
	spec := old.Spec()
	n.Weight = spec.Weight
	n.Features = spec.Features
	n.Active = spec.Features
	n.CPUBind = ""
	n.GRES = *old.FullGRES()
	n.GRESOverride = nil
	if !c.Power.IsEnabled() && n.Flags&partition.NodeCloud == 0 { // otherwise a resume program may have set it
		n.OverrideAddress("")
	}
	var table *partition.NodeSpec
	switch {
	case def != nil:
		table = def.AsSpec()
	case old.IsDynamic():
		n.Scratch = c.Scratch.Base
		return n.Define(n.Table, n.Report, &c.Policy)
	default:
		def = &partition.Node{Scratch: c.Scratch.Base}
	}
	if !n.DefinesItself() { // the table replaces that of scontrol create
		n.Dynamic = nil
	}
	n.Scratch = def.Scratch
	n.NoStaging = def.NoStaging
	n.GPUMonitor = def.GPUMonitor
	n.SuspendTime = def.SuspendTime
	n.ConfigureCloud(def)
	return n.Define(table, n.Report, &c.Policy)
}

// CheckNodeTables returns an error if the configuration c is impossible for the hardware that a node has reported.
func (s *Snapshot) CheckNodeTables(c *settings.Cluster) error {
	tables := c.NodeTables()
	for n := range s.Nodes() {
		def := tables[n.Name]
		if def == nil && !s.KeepsWithoutTable(n) { // it is removed
			continue
		}
		if _, err := ReconfigureNode(n, def, c); err != nil {
			return fmt.Errorf("node %s: %w", n.Name, err)
		}
	}
	return nil
}

// hasLostAllGPUs reports whether n offers accelerators and had detected some, but report has none. Declared ones that were
// never detected may be of a kind that Muster cannot detect.
func hasLostAllGPUs(n *partition.Node, report *partition.NodeReport) bool {
	hasAny := func(inventory *gres.Inventory) bool {
		return slices.ContainsFunc(inventory.Devices, func(d gres.Device) bool { return gres.IsAccelerator(d.Name) })
	}
	return hasAny(n.FullGRES()) && hasAny(&n.Report.GRES) && !hasAny(&report.GRES)
}

// hasLostMemory reports whether a node's memory has decreased by more than the tolerance.
func hasLostMemory(before, after *partition.Node) bool {
	return after.Declared.MemoryMB < before.Declared.MemoryMB*partition.MinMemoryPercent/100
}

// describeLostHardware lists the resources that a node has lost with the report of after, or returns "".
func describeLostHardware(before, after *partition.Node) string {
	var list []string
	isChosen := after.Report.IsLimited
	if !isChosen && after.Declared.CPUs < before.Declared.CPUs {
		list = append(list, fmt.Sprintf("CPUs %d of %d", after.Declared.CPUs, before.Declared.CPUs))
	}
	if !isChosen && hasLostMemory(before, after) {
		list = append(list, fmt.Sprintf("RealMemory %d of %d", after.Declared.MemoryMB, before.Declared.MemoryMB))
	}
	for _, name := range gres.AcceleratorNames() {
		count := after.FullGRES().Totals().Count(name)
		if earlier := before.FullGRES().Totals().Count(name); count < earlier && !hasGainedDevices(before, after) {
			list = append(list, fmt.Sprintf("gres/%s %d of %d", name, count, earlier))
		}
	}
	return strings.Join(list, ", ")
}

// hasGainedDevices reports whether a node has more GPUs of some type than before, as after they were partitioned differently.
func hasGainedDevices(before, after *partition.Node) bool {
	earlier := before.FullGRES().Totals()
	return slices.ContainsFunc(after.FullGRES().Totals(), func(now gres.Item) bool {
		covers := func(it gres.Item) bool { return it.Name == now.Name && it.Type == now.Type && it.Count >= now.Count }
		return now.Name == gres.GPU && now.Type != "" && !slices.ContainsFunc(earlier, covers)
	})
}
