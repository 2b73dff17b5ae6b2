package state

import (
	"fmt"
	"slices"

	"muster/gres"
	"muster/health"
	"muster/job"
	"muster/partition"
)

// AdvanceRepair moves a node's repairs along the repair ladder, as far as the current state allows.
type AdvanceRepair struct {
	Node job.NodeID `wire:"1"`
	// MayStart allows a step to start. The leader uses it to bound concurrent repairs.
	MayStart bool `wire:"2"`
	// Ended, if not 0, is the start time of a reset or repair program that has ended, and Error is
	// why it failed, if it did.
	Ended job.Time `wire:"3"`
	Error string   `wire:"4"`
}

// Kind implements Command.
func (*AdvanceRepair) Kind() Kind { return KindAdvanceRepair }

func (c *AdvanceRepair) apply(m *Machine) Result {
	plan := m.work.PlanRepairs(c, m.work.now)
	if !plan.Changed {
		return Result{Code: Stale, Text: fmt.Sprintf("no repair of node %d can advance", c.Node)}
	}
	n := *m.work.Node(c.Node)
	status := *n.Health
	status.Repairs = plan.Repairs
	n.Health = &status
	for _, t := range plan.Transitions {
		t.Node = n.Name
		m.recordTransition(t)
	}
	if plan.Started != health.StepReboot {
		m.putNode(n)
		return Result{}
	}
	n.Reboot = partition.Reboot{Repair: true}
	n.SetReason("health repair", partition.ControllerUser, m.work.now)
	m.issueReboot(n)
	return Result{}
}

// PlanRepairs returns the changes that c would make at time now.
func (s *Snapshot) PlanRepairs(c *AdvanceRepair, now job.Time) health.RepairPlan {
	n := s.Node(c.Node)
	if n == nil || n.Health == nil || len(n.Health.Conditions)+len(n.Health.Repairs) == 0 {
		return health.RepairPlan{}
	}
	isLost := n.State == partition.NodeDown && n.Flags&partition.NodeLost != 0
	ctx := &health.RepairContext{
		Config:    &s.cluster.Health.Repair,
		Now:       now,
		BootID:    n.BootID,
		MayStart:  c.MayStart && !n.IsOff() && n.Stop == nil && n.Flags&administratorFlags == 0 && (n.State == partition.NodeUp || isLost),
		Reachable: !isLost && n.IsResponsive(),
		CanReboot: !isLost && s.cluster.Programs.Reboot != "" && (s.Version() < 2 || !hasSlices(n)),
		IsIdle:    func(r *health.Repair) bool { return s.isIdleForRepair(n, r) },
	}
	switch running := n.Health.RunningRepair(); {
	case running == nil:
	case running.Step == health.StepReboot:
		ctx.Ended = n.Flags&partition.NodeRebootIssued == 0
		if n.BootID == running.BootID {
			ctx.Error = "the reboot timed out or was canceled"
		}
	case running.Since == c.Ended:
		ctx.Ended = true
		ctx.Error = c.Error
	}
	return n.Health.PlanRepairs(ctx)
}

// hasSlices reports whether a node has MIG instances, which a reboot would destroy.
func hasSlices(n *partition.Node) bool {
	return slices.ContainsFunc(n.GRES.Devices, func(d gres.Device) bool { return gres.IsSliceType(d.Type) })
}

// administratorFlags mark a node that an administrator has taken out of service. Repairs skip it.
const administratorFlags = partition.NodeDrain | partition.NodeFail | partition.NodeMaint |
	partition.NodeRebootRequested | partition.NodeRebootIssued

// isIdleForRepair reports whether no job, not even a completing one, holds the device or node of a
// repair.
func (s *Snapshot) isIdleForRepair(n *partition.Node, r *health.Repair) bool {
	target := &health.Finding{GRES: r.GRES, Indexes: r.Indexes}
	for j := range s.JobsOnNode(n.ID) {
		share := &j.Alloc.Nodes[j.Alloc.ShareIndex(n.ID)]
		if r.Device == "" || share.HoldsResources() && holdsDevice(n, target, share) {
			return false
		}
	}
	return true
}
