package explain

import (
	"fmt"
	"slices"
	"strings"

	"muster/gres"
	"muster/health"
	"muster/internal/bitset"
	"muster/internal/english"
	"muster/internal/wire"
	"muster/job"
	"muster/partition"
	"muster/partition/placement"
	"muster/sched/fit"
	"muster/sched/view"
)

// describeReasons returns the cycle's pending reasons, each once and with full details, followed by
// the circumstances that they do not cover.
func describeReasons(c *Cycle, demands []*demand, limit limitStatus) []job.PendingReason {
	var reasons []job.PendingReason
	add := func(more ...job.PendingReason) {
		for _, r := range more {
			if !slices.Contains(reasons, r) {
				reasons = append(reasons, r)
			}
		}
	}
	isSimple := len(demands) == 1 && len(c.Job.Job.Request.Partitions) == 1
	containerFaults := describeContainerFaults(c, demands)
	snapshotProblems := describeSnapshotProblems(c, demands)
	oldNodes := describeOldNodes(c, demands)
	for _, r := range c.Reasons {
		switch {
		case r.Reason == limit.reason.Reason:
			add(limit.reason)
		case r == fit.BehindOthers:
			add(describeJobsAhead(c, demands))
		case r == fit.LacksResources:
			add(describeResources(c, demands)...)
		case r.Reason == job.ReasonPartitionConfig && isSimple:
			add(describeMisfit(c.View, demands[0], r))
		case r.Unavailable > 0 && len(containerFaults) > 0:
			add(r.Reason.Withf("it needs nodes that are down, drained or unable to start containers: %s; sinfo -R says why", r.Detail))
		case r.Unavailable > 0 && len(snapshotProblems) > 0:
			add(r.Reason.Withf("it needs nodes that are down, drained or unable to show a snapshot: %s", r.Detail))
		case r.Unavailable > 0 && len(oldNodes) > 0:
			add(r.Reason.Withf("it needs nodes that are down, drained or still on an older cluster version: %s", r.Detail))
		case r.Unavailable > 0 && hasOutsideUse(c, demands):
			add(r.Reason.Withf("it needs nodes that are down or drained, or whose GPUs are used outside Muster: %s", r.Detail))
		case r.Unavailable > 0:
			add(r.Reason.Withf("it needs nodes that are down or drained: %s; sinfo -R or muster health says why", r.Detail))
		default:
			add(r)
		}
	}
	if limit.exceedsAlone {
		add(limit.reason)
	}
	if len(c.Own) > 0 && isKnown(c.Own[0].Start) && c.View.MissesDeadline(c.Job.Job, c.Own[0].Partition, c.Own[0].Start) {
		add(job.ReasonDeadLine.With("its planned start is too late for its deadline; it will be canceled unless resources free up sooner"))
	}
	add(containerFaults...)
	add(snapshotProblems...)
	add(oldNodes...)
	add(describeVictims(c)...)
	for _, d := range demands {
		add(describeReservations(c, d)...)
		add(describeSpares(c, d)...)
		add(describePower(c, d)...)
	}
	return reasons
}

// hasOutsideUse reports whether a GPU in one of the job's partitions is used outside Muster.
func hasOutsideUse(c *Cycle, demands []*demand) bool {
	isUsed := func(i int) bool { return c.View.Nodes[i].Host.Node.Health.Any((*health.Condition).IsOutsideUse) }
	return slices.ContainsFunc(demands, func(d *demand) bool { return slices.ContainsFunc(d.partition.Nodes, isUsed) })
}

// describeContainerFaults names the nodes that a waiting job avoids because they cannot start containers.
func describeContainerFaults(c *Cycle, demands []*demand) []job.PendingReason {
	return describeAvoided(c, demands, "uses containers", (*partition.Node).RefusesContainersOf,
		func(n *partition.Node) string { return n.Health.ContainerFault().Finding.String() })
}

// describeSnapshotProblems names the nodes that a waiting job avoids because they cannot show its snapshot.
func describeSnapshotProblems(c *Cycle, demands []*demand) []job.PendingReason {
	return describeAvoided(c, demands, "has a snapshot", (*partition.Node).RefusesSnapshotOf, func(n *partition.Node) string { return n.SnapshotProblem })
}

// describeAvoided names the nodes that refuse a waiting job because of a need, and the problem of the first.
func describeAvoided(c *Cycle, demands []*demand, need string, refuses func(*partition.Node, *job.Request) bool, problem func(*partition.Node) string) []job.PendingReason {
	if !hasReason(c.Reasons, job.ReasonResources, job.ReasonPriority, job.ReasonReqNodeNotAvail) {
		return nil
	}
	var reasons []job.PendingReason
	for _, d := range demands {
		var unfit []int
		for _, i := range d.partition.Nodes {
			if refuses(c.View.Nodes[i].Host.Node, d.job.EffectiveRequest()) {
				unfit = append(unfit, i)
			}
		}
		if len(unfit) > 0 {
			first := c.View.Nodes[unfit[0]].Host.Node
			reasons = append(reasons, job.ReasonReqNodeNotAvail.Withf("it %s, and so avoids %s (%s: %s)", need, c.View.FormatNodes(unfit), first.Name, problem(first)))
		}
	}
	return reasons
}

// describeOldNodes names the nodes that a waiting job avoids because their release lacks one of its options.
func describeOldNodes(c *Cycle, demands []*demand) []job.PendingReason {
	if !hasReason(c.Reasons, job.ReasonResources, job.ReasonPriority, job.ReasonReqNodeNotAvail) {
		return nil
	}
	var reasons []job.PendingReason
	for _, d := range demands {
		need := wire.NeedOf(d.job.Request)
		old := slices.DeleteFunc(slices.Clone(d.partition.Nodes), func(i int) bool { return !c.View.Nodes[i].Host.Node.IsOlderThan(need.Version) })
		if len(old) > 0 {
			reasons = append(reasons, job.ReasonReqNodeNotAvail.Withf("it needs cluster version %d, for %s, and so avoids %s; see muster upgrade status",
				need.Version, need.Field, c.View.FormatNodes(old)))
		}
		upgraded := slices.DeleteFunc(old, func(i int) bool { return !c.View.Nodes[i].Host.Node.HasOldShepherd() })
		if len(upgraded) > 0 {
			reasons = append(reasons, job.ReasonReqNodeNotAvail.Withf("the new release is installed on %s, but needs one drain to replace the old shepherd; "+
				"an administrator starts that with muster upgrade drain", c.View.FormatNodes(upgraded)))
		}
	}
	return reasons
}

// describeJobsAhead names the pending jobs ahead that have reserved nodes which the job could use.
func describeJobsAhead(c *Cycle, demands []*demand) job.PendingReason {
	var usable bitset.Set
	for _, d := range demands {
		for _, i := range d.nodes {
			usable.Add(i)
		}
	}
	var jobs []job.ID
	for _, s := range c.Booked {
		if s.Start > c.Now && slices.ContainsFunc(s.Nodes, func(a placement.Assignment) bool { return usable.Has(a.Candidate) }) {
			jobs = append(jobs, s.Job)
		}
	}
	if len(jobs) == 0 {
		return fit.BehindOthers
	}
	return job.ReasonPriority.Withf("%s: %s", fit.BehindOthers.Detail, formatJobs(jobs))
}

// describeMisfit adds to a PartitionConfig reason what the partition lacks, if it lacks resources.
func describeMisfit(v *view.View, d *demand, reason job.PendingReason) job.PendingReason {
	if len(d.partition.Nodes) == 0 {
		return reason.Reason.Withf("partition %s has no nodes yet", d.partition.Name)
	}
	if len(d.nodes) < d.need.MinNodes {
		return reason.Reason.Withf("%s; %s in partition %s can run a part of it", d.describeNeed(v), english.Count(len(d.nodes), "node"), d.partition.Name)
	}
	idle := *v
	idle.Nodes = slices.Clone(v.Nodes)
	for i := range idle.Nodes {
		idle.Nodes[i].Allocs = nil
	}
	shortage := d.describeShortage(&idle)
	if shortage == "" {
		return reason
	}
	return reason.Reason.Withf("%s; even with partition %s idle, %s", d.describeNeed(v), d.partition.Name, shortage)
}

// describeResources returns what each component needs, and why it cannot have that now.
func describeResources(c *Cycle, demands []*demand) []job.PendingReason {
	var reasons []job.PendingReason
	for _, d := range demands {
		text := d.describeNeed(c.View)
		if len(d.job.Request.Partitions) > 1 {
			text = "in partition " + d.partition.Name + ", " + text
		}
		if len(demands) > 1 {
			text = fmt.Sprintf("component %d %s", d.job.Het.Offset, text)
		}
		if obstacle := describeObstacle(c, d); obstacle != "" {
			text += "; " + obstacle
		}
		reasons = append(reasons, job.ReasonResources.With(text))
	}
	if len(reasons) == 0 {
		return []job.PendingReason{fit.LacksResources}
	}
	return reasons
}

// describeObstacle returns the first of running jobs, backfill reservations and the topology that
// keeps a job from starting now.
func describeObstacle(c *Cycle, d *demand) string {
	if shortage := d.describeShortage(c.View); shortage != "" {
		return shortage
	}
	nodes, jobs := bookedNodes(c, d)
	if len(nodes) == 0 {
		return d.describeTopology(c.View)
	}
	return fmt.Sprintf("%s %s room now, but %s kept for %s, which it would delay",
		c.View.FormatNodes(nodes), english.Choose(len(nodes), "has", "have"), english.Choose(len(nodes), "is", "are"), formatJobs(jobs))
}

// bookedNodes returns the nodes with room now that the jobs ahead need before the job would end,
// and those jobs. It returns nothing if the job would fit without these nodes.
func bookedNodes(c *Cycle, d *demand) (nodes []int, jobs []job.ID) {
	end := d.latestEnd(c)
	occupants := indexBookings(c.Booked)
	var share placement.NodeShare
	var unbooked []int
	left := map[int]placement.Resources{}
	for _, i := range d.nodesWithRoom(c.View) {
		n := &c.View.Nodes[i]
		free, booked := leastFree(n, occupants[i], c.Now, end)
		left[i] = free
		now := freeNow(n)
		lost := d.need.Capacity(n.Host, &free, d.need.TotalTasks(1), &share) < d.need.Capacity(n.Host, &now, d.need.TotalTasks(1), &share)
		lostGPUs := d.need.GRES.Job.Count(gres.GPU) > 0 && n.Host.CountGPUs(&free) < n.Host.CountGPUs(&now)
		if len(booked) > 0 && (lost || lostGPUs || d.needsIdleNodes()) {
			nodes = append(nodes, i)
			jobs = append(jobs, booked...)
		}
		if len(booked) == 0 || !d.needsIdleNodes() {
			unbooked = append(unbooked, i)
		}
	}
	if d.place(c.View, unbooked, func(i int) placement.Resources { return left[i] }) != nil {
		return nil, nil
	}
	return nodes, jobs
}

// leastFree returns the resources of a node that stay free from now until end, and the jobs whose
// bookings begin in that time.
func leastFree(n *view.Node, bookings []occupant, now, end job.Time) (placement.Resources, []job.ID) {
	least := freeNow(n)
	all := slices.Concat(runningOn(n, now), bookings)
	var jobs []job.ID
	for _, b := range bookings {
		if b.start >= end {
			continue
		}
		jobs = append(jobs, b.job)
		free := cloneResources(n.Host.Total())
		for k := range all {
			if o := &all[k]; o.start <= b.start && b.start < o.end {
				subtract(&free, o.resources)
			}
		}
		least.Cores = max(0, min(least.Cores, free.Cores))
		least.MemoryMB = min(least.MemoryMB, free.MemoryMB)
		for k := range least.Devices {
			least.Devices[k] = max(0, min(least.Devices[k], free.Devices[k]))
		}
	}
	return least, jobs
}

// describeVictims names the jobs that are being preempted to make room for the job.
func describeVictims(c *Cycle) (reasons []job.PendingReason) {
	var terminating, shrinking []job.ID
	for _, s := range c.Own {
		for _, share := range s.Nodes {
			for _, a := range c.View.Nodes[share.Candidate].Allocs {
				if a.IsReturning() {
					shrinking = append(shrinking, a.Job)
				} else if a.IsPreempted() {
					terminating = append(terminating, a.Job)
				}
			}
		}
	}
	if len(terminating) > 0 {
		reasons = append(reasons, job.ReasonResources.With("on its nodes, preempted and still terminating: "+formatJobs(terminating)))
	}
	if len(shrinking) > 0 {
		reasons = append(reasons, job.ReasonResources.With("on its nodes, shrinking to make room: "+formatJobs(shrinking)))
	}
	return reasons
}

// describeSpares names the nodes that the job could use if they were not kept for recoveries.
func describeSpares(c *Cycle, d *demand) []job.PendingReason {
	if !hasReason(c.Reasons, job.ReasonResources) {
		return nil
	}
	var reasons []job.PendingReason
	if len(d.pooled) > 0 {
		reasons = append(reasons, job.ReasonResources.With("a spare pool, which runs only preemptible jobs, holds "+c.View.FormatNodes(d.pooled)))
	}
	var held []int
	var jobs []job.ID
	for _, i := range d.nodes {
		if id, ok := c.Replacements[c.View.Nodes[i].Host.Node.ID]; ok {
			held = append(held, i)
			jobs = append(jobs, id)
		}
	}
	if len(held) > 0 {
		reasons = append(reasons, job.ReasonResources.Withf("the recovery of %s from a node failure needs %s", formatJobs(jobs), c.View.FormatNodes(held)))
	}
	return reasons
}

// describeReservations names the advance reservations that hold nodes or licenses which the job is
// short of. It names none if reservations are private.
func describeReservations(c *Cycle, d *demand) []job.PendingReason {
	if slices.Contains(c.View.Policy.Permissions.PrivateData, "reservations") {
		return nil
	}
	lacksNodes := hasReason(c.Reasons, job.ReasonResources, job.ReasonReqNodeNotAvail)
	lacksLicenses := hasReason(c.Reasons, job.ReasonLicenses)

	end := d.latestEnd(c)
	var reasons []job.PendingReason
	for _, resv := range c.View.Reservations {
		if _, _, overlaps := resv.At(c.Now).Occurrence(c.Now, end); !overlaps || resv.Name == d.job.Request.Reservation {
			continue
		}
		if held := d.heldBy(c.View, resv, lacksNodes, lacksLicenses); len(held) > 0 {
			reasons = append(reasons, job.ReasonReservation.Withf("reservation %s holds %s before its time limit would end", resv.Name, english.List(held)))
		}
	}
	return reasons[:min(len(reasons), maxListed)]
}

// heldBy describes the nodes and the licenses, each if selected, that a reservation keeps from the job.
func (d *demand) heldBy(v *view.View, resv *partition.Reservation, nodes, licenses bool) (held []string) {
	r := d.job.Request
	var own *partition.Reservation
	if i := slices.IndexFunc(v.Reservations, func(resv *partition.Reservation) bool { return resv.Name == r.Reservation }); i >= 0 {
		own = v.Reservations[i]
	}
	if nodes && resv.Excludes(own) && slices.ContainsFunc(resv.Nodes, func(id job.NodeID) bool { return d.mayUse(v, id) }) {
		held = append(held, "resources on nodes that it could use")
	}
	if licenses {
		held = append(held, wantedLicenses(r, resv.Licenses)...)
	}
	return held
}

// mayUse reports whether the job could run on a node.
func (d *demand) mayUse(v *view.View, id job.NodeID) bool {
	if d.usable == nil {
		d.usable = map[job.NodeID]bool{}
		named := d.job.Request.Placement.Nodes
		for _, i := range d.nodes {
			n := v.Nodes[i].Host.Node
			d.usable[n.ID] = d.need.MaxUsableNodes() > len(named) || slices.Contains(named, n.Name)
		}
	}
	return d.usable[id]
}

// describeWaitFor returns the reason of a job whose start the reservations decide. It names none if reservations
// are private.
func describeWaitFor(v *view.View, reservations []Reservation) job.PendingReason {
	names := []string{"a reservation"}
	if !slices.Contains(v.Policy.Permissions.PrivateData, "reservations") {
		names = nil
		for _, r := range reservations {
			names = append(names, "reservation "+r.Name)
		}
	}
	return job.ReasonReservation.Withf("%s %s resources that it needs before its time limit would end", english.List(names), english.Choose(len(names), "holds", "hold"))
}

// wantedLicenses formats those of the licenses that a request names, as in "2 matlab licenses".
func wantedLicenses(r *job.Request, licenses []job.License) []string {
	wanted, _ := partition.ParseLicenses(r.Licenses) // a malformed request names none
	var list []string
	for _, l := range licenses {
		if slices.ContainsFunc(wanted.List, func(w job.License) bool { return w.Name == l.Name }) {
			list = append(list, english.Count(l.Count, l.Name+" license"))
		}
	}
	return list
}

// isPermanent reports whether waiting cannot help the job in any of its partitions.
func isPermanent(c *Cycle) bool {
	if hasReason(c.Reasons, job.ReasonDependencyNeverSatisfied, job.ReasonInvalidAccount, job.ReasonInvalidQOS) {
		return true
	}
	isEmpty := func(p view.Partition) bool {
		return len(p.Nodes) == 0 && slices.Contains(c.Job.Job.Request.Partitions, p.Name)
	}
	if slices.ContainsFunc(c.View.Partitions, isEmpty) {
		return false // nodes may still join
	}
	permanent := 0
	for _, r := range c.Reasons {
		switch r.Reason {
		case job.ReasonPartitionConfig, job.ReasonPartitionNodeLimit, job.ReasonPartitionTimeLimit, job.ReasonBadConstraints,
			job.ReasonAccountNotAllowed, job.ReasonQOSNotAllowed, job.ReasonReservationInvalid, job.ReasonReservationDeleted:
			permanent++
		}
	}
	if len(c.Job.Job.Request.Partitions) > 1 {
		return permanent == len(c.Reasons) // the reasons of all partitions are merged
	}
	return permanent > 0
}

func hasReason(reasons []job.PendingReason, wanted ...job.Reason) bool {
	return slices.ContainsFunc(reasons, func(r job.PendingReason) bool { return slices.Contains(wanted, r.Reason) })
}

// formatJobs names the first of the jobs, each once, and counts the rest.
func formatJobs(jobs []job.ID) string {
	jobs = slices.Compact(slices.Sorted(slices.Values(jobs)))
	var names []string
	for _, id := range jobs[:min(len(jobs), maxListed)] {
		names = append(names, fmt.Sprint("job ", id))
	}
	if more := len(jobs) - maxListed; more > 0 {
		return strings.Join(names, ", ") + fmt.Sprintf(" and %d more", more)
	}
	return english.List(names)
}
