package state

import (
	"fmt"
	"slices"

	"muster/health"
	"muster/job"
	"muster/partition"
)

// powerUpDeadline returns the time by which all nodes of the starts should have powered up, or 0 if
// they are on. A simulation has no leader to power them up.
func (m *Machine) powerUpDeadline(list []*Start) job.Time {
	if !m.work.cluster.Power.IsEnabled() || !m.runsControllerPrograms() {
		return 0
	}
	var deadline job.Time
	for _, c := range list {
		for i := range c.Alloc.Nodes {
			n := m.work.Node(c.Alloc.Nodes[i].Node)
			if !n.IsOff() {
				continue
			}
			since := m.work.now
			if n.Flags&partition.NodePoweringUp != 0 {
				since = n.Power.Since
			}
			deadline = max(deadline, m.work.now, since+job.Time(m.work.PowerTimers(n).ResumeTimeout)*1000)
		}
	}
	return deadline
}

// awaitPowerUp puts a starting attempt into CONFIGURING until its nodes have powered up, which is
// expected by deadline. The time limit counts from then, so for now LimitEnd is an estimate.
func (r *jobRow) awaitPowerUp(deadline job.Time) {
	r.Enter(job.PhaseBooting)
	r.Alloc.AwaitsPower = true
	r.Alloc.Lease = 0
	r.Alloc.FreezeAfter = 0
	if r.Times.LimitEnd != 0 {
		r.Times.LimitEnd += deadline - r.Times.Start
		r.capAtReservationEnd()
	}
}

// AwaitsNodes reports whether any node of a configuring job has yet to reboot, power up or run its
// HealthCheckProgram, or to get the job's devices ready. The components of a heterogeneous job wait together.
func (s *Snapshot) AwaitsNodes(j *job.Job) bool {
	isBooting := func(share *job.Share) bool {
		n := s.Node(share.Node)
		if n == nil {
			return false
		}
		return AwaitsDevices(n, share) || n.Flags&partition.NodeRebootIssued != 0 || n.AwaitsReadiness || j.Alloc.AwaitsPower && isStarting(n)
	}
	if anyShare(j.Alloc, isBooting) {
		return true
	}
	if j.Het.Leader == 0 {
		return false
	}
	return slices.ContainsFunc(s.allComponents(j), func(other *job.Job) bool {
		return other.ID != j.ID && other.IsBooting() && anyShare(other.Alloc, isBooting)
	})
}

// AwaitsDevices reports whether a share of node n has a device that is not ready yet.
func AwaitsDevices(n *partition.Node, share *job.Share) bool {
	return n.Health.Any(func(c *health.Condition) bool { return c.AwaitsDevice() && holdsDevice(n, &c.Finding, share) })
}

// allComponents returns the components of the heterogeneous job that j belongs to, or else only j.
func (s *Snapshot) allComponents(j *job.Job) []*job.Job {
	if leader := s.Job(j.Het.Leader); leader != nil {
		return s.Components(leader)
	}
	return []*job.Job{j}
}

// awaitsPower reports whether a job has not run yet because it was given nodes that were off.
func awaitsPower(j *job.Job) bool { return j.State.IsActive() && j.Alloc.AwaitsPower }

// isStarting reports whether a node has yet to register, to become ready, to run its HealthCheckProgram, or to
// acknowledge a restore, for which it would kill the jobs that it is given meanwhile.
func isStarting(n *partition.Node) bool {
	return n.IsOff() || n.AwaitsReadiness || n.HealthCheckPending || n.PendingRestore != 0
}

// isUnfitAfterBoot reports whether a node that has just powered up cannot run a job that waits for it.
// A drain from before the registration does not count, because a drain lets allocated jobs run. A later
// drain is the verdict of a health check.
func isUnfitAfterBoot(n *partition.Node, j *job.Job) bool {
	if n.Flags&partition.NodeRebootIssued != 0 {
		return false
	}
	if n.ReasonAt < n.Power.Since {
		n = n.WithoutDrain()
	}
	return !n.AvailableFor(j.EffectiveRequest()) || hasFaultFor(n, j)
}

// hasFaultFor reports whether a fault of node n, or of one of the job's devices there, keeps new jobs away.
func hasFaultFor(n *partition.Node, j *job.Job) bool {
	share := &j.Alloc.Nodes[j.Alloc.ShareIndex(n.ID)]
	return n.Health.Any(func(c *health.Condition) bool {
		return c.Blocks() && !c.AwaitsDevice() && c.Owner != health.OwnerTest && affectsShare(n, &c.Finding, share)
	})
}

// reviewJobsAwaitingDevices lets the jobs that were given a node before it booted proceed if their devices have
// become ready, and releases them to other nodes if a fault has appeared instead.
func (m *Machine) reviewJobsAwaitingDevices(id job.NodeID) {
	m.admitBootedNode(id)
	for _, on := range m.jobsOn(id) {
		n := m.work.Node(id)
		isUp := !n.IsOff() && !n.AwaitsReadiness && !m.isRebooting(id)
		if j := m.work.Job(on); awaitsStart(j) && isUp && hasFaultFor(n, j) {
			m.releaseAfterFailedBoot(j, n)
		}
	}
	for _, on := range m.jobsOn(id) {
		if awaitsStart(m.work.Job(on)) {
			r := m.edit(on)
			m.finishConfiguring(r)
			m.put(r)
		}
	}
}

// awaitsStart reports whether a job has not run yet for another reason than awaitsPower, such as a reboot.
func awaitsStart(j *job.Job) bool {
	return j != nil && j.IsBooting() && !j.Alloc.AwaitsPower && j.Attempt.Cancel == nil
}

// admitBootedNode lets the jobs that wait for a node proceed once it has registered and run its
// HealthCheckProgram. If the node has turned out to be unfit, they are released to other nodes.
func (m *Machine) admitBootedNode(id job.NodeID) {
	if isStarting(m.work.Node(id)) {
		return
	}
	for _, on := range m.jobsOn(id) {
		n := m.work.Node(id)
		j := m.work.Job(on)
		switch {
		case !awaitsPower(j):
		case isUnfitAfterBoot(n, j):
			m.releaseAfterFailedBoot(j, n)
		case !m.work.AwaitsNodes(j):
			r := m.edit(on)
			m.finishConfiguring(r)
			m.put(r)
		}
	}
}

// releaseJobsAwaitingPower requeues the jobs that were given a node while it was off and have not run yet.
func (m *Machine) releaseJobsAwaitingPower(id job.NodeID) {
	for _, on := range m.jobsOn(id) {
		if j := m.work.Job(on); awaitsPower(j) {
			m.releaseAfterFailedBoot(j, m.work.Node(id))
		}
	}
}

// releaseAfterFailedBoot requeues a job that waits for its nodes to power up, because node n is not
// usable. Like a job that fails a preflight check, it has had no effect and keeps its queue
// position.
func (m *Machine) releaseAfterFailedBoot(j *job.Job, n *partition.Node) {
	detail := fmt.Sprintf("node %s became unavailable before the job could start", n.Name)
	if reason := n.WithHealth().Reason; reason != "" {
		detail += ": " + reason
	}
	m.rejectWaiting(j, job.CauseBootFailure, n.Name, detail)
}
