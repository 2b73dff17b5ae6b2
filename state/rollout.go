package state

import (
	"cmp"
	"slices"
	"time"

	"muster/health"
	"muster/job"
	"muster/partition"
)

const (
	// rolloutSettleTime is how long a node is watched after its boot. Its daemon may register before the first round of
	// health checks has ended.
	rolloutSettleTime = 5 * time.Second
	// rolloutReadyTimeout is how long a node may take to become ready after its boot.
	rolloutReadyTimeout = 15 * time.Minute
)

// PlanRollout returns the rolling update as c would leave it at time now, or nil if c would change nothing. No node
// moves by more than one phase.
func (s *Snapshot) PlanRollout(c *AdvanceRollout, now job.Time) *Rollout {
	if s.rollout.HasEnded() {
		return nil
	}
	p := &rolloutPlan{Rollout: s.rollout.clone(), snap: s, cmd: c, now: now}
	// The nodes that are past their drain come first, so that a failure holds back the others in the same command.
	for i := range p.Nodes {
		if entry := &p.Nodes[i]; entry.IsActive() && entry.Phase != PhaseDraining {
			p.advanceUpdate(entry)
		}
	}
	for i := range p.Nodes {
		if entry := &p.Nodes[i]; entry.Phase == PhaseDraining {
			p.advanceDrain(entry)
		}
	}
	if p.State == RolloutRunning {
		p.takeNodes()
	}
	if p.State == s.rollout.State && slices.Equal(p.Nodes, s.rollout.Nodes) {
		return nil
	}
	return p.Rollout
}

// rolloutPlan is a copy of the rolling update on its way to the next state.
type rolloutPlan struct {
	*Rollout
	snap *Snapshot
	cmd  *AdvanceRollout
	now  job.Time
}

func (p *rolloutPlan) enter(entry *RolloutNode, phase RolloutPhase) {
	*entry = RolloutNode{Name: entry.Name, Phase: phase, Since: p.now}
}

func (p *rolloutPlan) skip(entry *RolloutNode, cause RolloutCause, detail string) {
	*entry = RolloutNode{Name: entry.Name, Phase: PhaseSkipped, Since: p.now, Cause: cause, Detail: detail}
}

func (p *rolloutPlan) fail(entry *RolloutNode, cause RolloutCause, detail string) {
	*entry = RolloutNode{Name: entry.Name, Phase: PhaseFailed, Since: p.now, Cause: cause, Detail: detail}
	p.IsProven = false
	if p.State != RolloutCanceled {
		p.State = RolloutStopped
	}
}

// advanceDrain begins the update of a node once it is empty. Nothing has been done to the node yet, so whatever goes
// wrong with it is no failure of the update.
func (p *rolloutPlan) advanceDrain(entry *RolloutNode) {
	n := p.snap.NodeByName(entry.Name)
	cause, _ := RolloutObstacle(n)
	switch {
	case n != nil && !n.IsDrainedForRollout() && !n.IsDisabled():
		p.skip(entry, RolloutNodeResumed, "") // to drain it again would overrule the administrator
	case p.State != RolloutRunning, cause != 0 && cause != RolloutNodeNotReady, !n.IsDrainedForRollout():
		p.enter(entry, PhaseQueued)
	case cause != 0 || p.snap.hasJobsOn(n.ID):
	case p.Program != "":
		p.enter(entry, PhaseProgram)
	default:
		p.reboot(entry, n)
	}
}

func (p *rolloutPlan) reboot(entry *RolloutNode, n *partition.Node) {
	if p.snap.cluster.Programs.Reboot == "" {
		p.fail(entry, RolloutCannotReboot, "")
		return
	}
	p.enter(entry, PhaseRebooting)
	entry.BootID = n.BootID
}

// advanceUpdate moves a node on that is past its drain.
func (p *rolloutPlan) advanceUpdate(entry *RolloutNode) {
	n := p.snap.NodeByName(entry.Name)
	switch {
	case n == nil:
		p.fail(entry, RolloutNodeRemoved, "")
	case !n.IsDrainedForRollout() && n.IsDisabled(): // as by a health check program that has found the update to be bad
		p.fail(entry, RolloutNodeDisabled, n.Reason)
	case !n.IsDrainedForRollout():
		p.fail(entry, RolloutNodeResumed, "")
	case entry.Phase == PhaseProgram:
		switch {
		case p.cmd.Node != entry.Name || p.cmd.Since != entry.Since:
		case p.cmd.Error != "":
			p.fail(entry, RolloutProgramFailed, p.cmd.Error)
		default:
			p.reboot(entry, n)
		}
	case entry.Phase == PhaseRebooting:
		switch {
		case n.IsRebooting():
		case n.BootID == entry.BootID || n.State == partition.NodeDown:
			p.fail(entry, RolloutRebootFailed, "")
		default:
			p.enter(entry, PhaseChecking)
		}
	default:
		p.verify(entry, n)
	}
}

// verify judges a node that has booted, first by its health checks and then by the site's tests.
func (p *rolloutPlan) verify(entry *RolloutNode, n *partition.Node) {
	isChecking := entry.Phase == PhaseChecking
	if failed := p.snap.failedRepairTest(n); failed != nil && !isChecking {
		p.fail(entry, RolloutTestFailed, failed.Summary())
		return
	}
	cause, detail := nodeFault(n, func(*health.Condition) bool { return true })
	_, outageEnd := p.snap.LastOutage() // a node could not report before then
	switch {
	case cause == RolloutNodeNotReady && (!isChecking || p.now.Sub(max(entry.Since, outageEnd)) < rolloutReadyTimeout):
	case cause != 0:
		p.fail(entry, cause, detail)
	case isChecking && p.now.Sub(entry.Since) < rolloutSettleTime:
	case isChecking:
		p.enter(entry, PhaseTesting)
	case !awaitsTests(n):
		p.enter(entry, PhaseUpdated)
		p.IsProven = p.State != RolloutStopped
	}
}

// takeNodes drains the emptiest of the queued nodes, up to the limit. It completes the rolling update once only nodes
// are left that it cannot take, which gives those the longest time to return.
func (p *rolloutPlan) takeNodes() {
	active := len(p.Names((*RolloutNode).IsActive))
	if active >= p.Limit() {
		return
	}
	type candidate struct {
		entry *RolloutNode
		load  [3]uint64
	}
	var candidates []candidate
	var blocked []*RolloutNode
	mustWait := active > 0
	for i := range p.Nodes {
		entry := &p.Nodes[i]
		if entry.Phase != PhaseQueued {
			continue
		}
		n := p.snap.NodeByName(entry.Name)
		switch cause, _ := RolloutObstacle(n); {
		case cause == RolloutNodeNotReady, p.snap.rollout.Nodes[i].Phase != PhaseQueued:
			mustWait = true
		case cause == 0:
			mustWait = true
			candidates = append(candidates, candidate{entry, rolloutLoad(p.snap.NodeUse(n.ID))})
		default:
			blocked = append(blocked, entry)
		}
	}
	slices.SortStableFunc(candidates, func(a, b candidate) int { return slices.Compare(a.load[:], b.load[:]) })
	for _, c := range candidates[:min(len(candidates), p.Limit()-active)] {
		p.enter(c.entry, PhaseDraining)
	}
	if mustWait {
		return
	}
	for _, entry := range blocked {
		cause, detail := RolloutObstacle(p.snap.NodeByName(entry.Name))
		p.skip(entry, cause, detail)
	}
	p.State = RolloutCompleted
}

// rolloutLoad returns the allocated GPUs, CPUs and jobs of a node, by which the emptiest is chosen. use may be nil.
func rolloutLoad(use *NodeUse) [3]uint64 {
	if use == nil {
		return [3]uint64{}
	}
	var gpus uint64
	for _, g := range use.GRES {
		if g.Name == "gpu" {
			gpus += g.Count
		}
	}
	return [3]uint64{gpus, uint64(use.CPUs), uint64(use.Jobs)}
}

// RolloutObstacle returns why a rolling update cannot begin with node n, or 0 if it can. n is nil if it was removed.
func RolloutObstacle(n *partition.Node) (cause RolloutCause, detail string) {
	if n != nil && n.IsDrainedApartFromReboot() {
		return RolloutNodeDisabled, n.Reason
	}
	// A node that lacks a required version is the very one that needs the update.
	cause, detail = nodeFault(n, func(c *health.Condition) bool { return !isVersionCondition(c) })
	if cause == 0 && (n.IsDrained() && !n.IsDrainedForRollout() || awaitsTests(n)) {
		return RolloutNodeNotReady, n.WithHealth().Reason
	}
	return cause, detail
}

// nodeFault returns what keeps jobs off n or one of its devices, apart from drains and pending tests, or 0 if nothing
// does. It considers only the conditions that match.
func nodeFault(n *partition.Node, match func(*health.Condition) bool) (cause RolloutCause, detail string) {
	switch {
	case n == nil:
		return RolloutNodeRemoved, ""
	case n.Flags&partition.NodePoweringUp != 0 && n.State != partition.NodeDown:
		return RolloutNodeNotReady, "powering up"
	case n.IsOff() || n.Flags&partition.NodePowerDown != 0:
		return RolloutNodeOff, ""
	case n.IsRebooting():
		return RolloutNodeNotReady, "another reboot is pending"
	case n.Flags&partition.NodeLost != 0:
		return RolloutNodeDisabled, "not responding"
	case n.State != partition.NodeUp || n.Stop != nil:
		return RolloutNodeDisabled, n.WithHealth().Reason
	case n.Flags&partition.NodeInvalidReg != 0 && !n.AwaitsReadiness:
		return RolloutNodeUnhealthy, n.Reason
	}
	if n.Health != nil {
		for i := range n.Health.Conditions {
			switch c := &n.Health.Conditions[i]; {
			case !match(c):
			case c.IsLasting():
				return RolloutNodeUnhealthy, c.Finding.String()
			case c.Blocks():
				detail = cmp.Or(detail, c.Finding.String())
			}
		}
	}
	switch {
	case detail != "":
	case n.Health.RunningRepair() != nil || n.Health.NodeRepair() != nil:
		detail = "a repair is under way"
	case n.Flags&partition.NodeNotResponding != 0 || n.IsAbsent():
		detail = "not responding"
	case n.Flags&partition.NodeInvalidReg != 0:
		detail = n.Reason
	case n.Flags&partition.NodeConfigStale != 0:
		detail = "the configuration is not applied"
	case n.HealthCheckPending:
		detail = "the health check program has not run"
	default:
		return 0, ""
	}
	return RolloutNodeNotReady, detail
}

// RolloutFault returns what keeps an updated node from being healthy, or "" if nothing does.
func RolloutFault(n *partition.Node) string {
	cause, detail := nodeFault(n, func(*health.Condition) bool { return true })
	return cmp.Or(detail, cause.String())
}

func awaitsTests(n *partition.Node) bool { return n.Health != nil && len(n.Health.PendingTests) > 0 }

// failedRepairTest returns the failure of one of the tests that requireTests asks of n, or nil. The result counts even
// if the health policy only records it.
func (s *Snapshot) failedRepairTest(n *partition.Node) *health.TestResult {
	for _, test := range s.cluster.Health.Tests {
		if r := n.Health.LastResult(test.Name); test.AfterRepair && r != nil && r.Verdict == health.VerdictFailed {
			return r
		}
	}
	return nil
}

// hasJobsOn reports whether any job, even a completing one, is on a node.
func (s *Snapshot) hasJobsOn(id job.NodeID) bool {
	for range s.JobsOnNode(id) {
		return true
	}
	return false
}
