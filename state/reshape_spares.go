package state

import (
	"fmt"
	"slices"

	"muster/health"
	"muster/job"
	"muster/partition"
)

// addSpare applies job.AddSpare.
func (m *Machine) addSpare(r *jobRow, s *job.Share) Result {
	if r.MissingSpares() == 0 || !r.MayAddSpare(s.Node) {
		return Result{Code: Stale, Text: fmt.Sprintf("it cannot use node %s as a spare", s.Name)}
	}
	share, reason := m.checkNewShare(r, s)
	if reason != "" {
		return Result{Code: NoLongerFits, Text: reason}
	}
	share.Segment = s.Segment
	share.Tasks = r.Alloc.Nodes[0].Tasks
	share.StandBy(!r.Alloc.LaunchesSpareOn(share.Node))
	next := *r.Alloc
	next.Nodes = append(slices.Clip(next.Nodes), share)
	if reason := m.assignChannels(&r.Job, &next); reason != "" {
		return Result{Code: NoLongerFits, Text: reason}
	}
	updateTotals(&next)
	m.chargeResize(r, &next, true)
	r.Alloc = &next
	m.put(r)
	return Result{}
}

// keepAsSpares makes up for the spares that a restart in the allocation next has used, with the replaced nodes
// that have no lasting fault. A transient condition thus costs the job no node.
func (m *Machine) keepAsSpares(r *jobRow, next *job.Allocation) {
	p := m.work.partition(next.Partition)
	for _, at := range r.Alloc.Vacancies() {
		share := r.Alloc.Nodes[at]
		n := m.work.Node(share.Node)
		isNeeded := len(next.Spares()) < len(r.Alloc.Spares()) && next.ShareIndex(share.Node) < 0
		if !isNeeded || p == nil || n == nil || n.IsOff() || n.SparePool != "" || next.IsStraggler(n.ID) {
			continue
		}
		share.StandBy(true)
		share.Channel = 0 // another job may have taken it
		start := &Start{Alloc: job.Allocation{Reservation: next.Reservation, Nodes: []job.Share{share}}}
		if r.Attempt.Ending.Cause.IsNodeFailure() && m.checkReservations(r.Request, start) == "" && m.checkPartitionShare(r, p, &share) == "" {
			next.Nodes = append(next.Nodes, share)
			if m.assignChannels(&r.Job, next) != "" {
				next.Nodes = next.Nodes[:len(next.Nodes)-1]
			}
		}
	}
}

// UnusableSpares returns the spares of a job that are out of service for more than a moment, or in an NVLink
// domain where they can replace no worker. Holding them would only cost the job, and delay their repair.
func (s *Snapshot) UnusableSpares(j *job.Job, now job.Time) []job.NodeID {
	if !j.IsUndisturbed() || len(j.Alloc.Spares()) == 0 {
		return nil
	}
	domains := s.replacementDomains(j)
	var nodes []job.NodeID
	for _, share := range j.Alloc.Spares() {
		n := s.Node(share.Node)
		if n == nil || !share.IsRetained() {
			continue
		}
		// This includes conditions for which a worker need not leave.
		isBlocked := n.Health.Any(func(c *health.Condition) bool {
			return c.IsLasting() && c.Withheld == 0 && affectsShare(n, &c.Finding, &share)
		})
		isOutOfReach := domains != nil && n.Domain != "" && !domains[n.Domain]
		if cause, _ := s.outOfServiceCause(j, &share, now); cause != "" || isBlocked || isOutOfReach {
			nodes = append(nodes, share.Node)
		}
	}
	return nodes
}

// replacementDomains returns the NVLink domains of a job's workers if each of them has to be replaced in its own,
// and otherwise nil.
func (s *Snapshot) replacementDomains(j *job.Job) map[partition.Domain]bool {
	type place struct {
		segment uint32
		domain  partition.Domain
	}
	workers := map[place]int{}
	for i := range j.Alloc.Nodes {
		share := &j.Alloc.Nodes[i]
		if !share.IsWorking() {
			continue
		}
		domain := s.Node(share.Node).ConfiningDomain(j.Request, share)
		if domain == "" {
			return nil
		}
		workers[place{share.Segment, domain}]++
	}
	domains := map[partition.Domain]bool{}
	// order does not matter: the result is a set
	for p, count := range workers {
		if count == 1 {
			return nil
		}
		domains[p.domain] = true
	}
	return domains
}
