package property

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"muster/job"
	"muster/sched"
	"muster/sched/view"
	"muster/state"
)

// This file holds the oracles that TestSearch applies to every plan. They do their own resource
// accounting and share none with the scheduler.

// booking is a job's use of one node during [from, to).
type booking struct {
	job        *job.Job
	from, to   job.Time
	cpus, gpus int
	memoryMB   int
}

// bookings holds the bookings of each node.
type bookings map[job.NodeID][]booking

func (b bookings) add(j *job.Job, a *job.Allocation, from, to job.Time) {
	for _, n := range a.Nodes {
		x := booking{job: j, from: from, to: to, cpus: int(n.CPUs), memoryMB: int(n.MemoryMB)}
		for _, d := range n.GRES {
			x.gpus += int(d.Count) // counting a shard as a GPU can only underestimate free resources
		}
		b[n.Node] = append(b[n.Node], x)
	}
}

// bookingsAfter returns the bookings of all running, starting and promised jobs once p is applied.
func (s *simulation) bookingsAfter(p *sched.Plan) bookings {
	b := bookings{}
	for j := range s.Snapshot().AllocatedJobs() {
		if j.State == job.Suspended {
			b.add(j, j.Alloc, s.Time, 2*s.Time)
		} else {
			b.add(j, j.Alloc, s.Time, j.Times.LimitEnd)
		}
	}
	for _, x := range p.Starts {
		b.add(s.Snapshot().Job(x.Job), &x.Alloc, s.Time, s.endInReservation(x.Alloc.Reservation, s.Time+job.Time(x.Limit)*60_000))
	}
	for _, x := range withArrayTasks(p.Promises) {
		j := s.Snapshot().Job(x.Job)
		end := s.endInReservation(j.Request.Reservation, x.Start+job.Time(cmp.Or(x.Limit, j.Request.Timing.Limit))*60_000)
		for _, n := range x.Nodes {
			y := booking{job: j, from: x.Start, to: end, cpus: n.Cores, memoryMB: int(n.MemoryMB)}
			for _, count := range n.Devices {
				y.gpus += int(count)
			}
			b[n.Node] = append(b[n.Node], y)
		}
	}
	return b
}

// endInReservation returns when a job whose time limit expires at limitEnd ends, if it runs in the
// named reservation.
func (s *simulation) endInReservation(name string, limitEnd job.Time) job.Time {
	if r := s.Snapshot().Reservation(name); r != nil && r.ConfinesJobs() {
		return min(limitEnd, r.End)
	}
	return limitEnd
}

// withArrayTasks returns promises plus one promise for each additional array task that they cover.
func withArrayTasks(promises []view.Promise) []view.Promise {
	all := slices.Clone(promises)
	for _, x := range promises {
		for _, task := range x.NextTasks {
			task.Job = x.Job
			task.Partition = x.Partition
			all = append(all, task)
		}
	}
	return all
}

// window is the time for which a job needs its nodes: from from until it would end if it began at
// start.
type window struct{ from, start job.Time }

// startingNow returns the window of a job that starts now.
func (s *simulation) startingNow() window { return window{s.Time, s.Time} }

// hasRoom reports whether node has the given CPUs and GPUs left at a time, next to list.
func (s *simulation) hasRoom(node job.NodeID, list []booking, at job.Time, cpus, gpus int) bool {
	n := s.Snapshot().Node(node)
	// Only the shares of GPUs can exhaust the memory.
	hasShares := s.Snapshot().Cluster().Policy.SharePerGPU
	hasReserves := s.Snapshot().Cluster().Policy.GPUNodeReserves && cpus > 0
	memoryMB := max(100*cpus, int(n.Size().MemoryMB)*gpus/len(n.GRES.Devices)/2)
	for _, x := range list {
		if x.from <= at && at < x.to {
			cpus += x.cpus
			gpus += x.gpus
			memoryMB += x.memoryMB
		}
	}
	for _, d := range n.GRES.Devices {
		if d.Name == "gpu" {
			gpus--
		}
	}
	if all, idle := len(n.GRES.Devices), max(0, -gpus); hasReserves { // some jobs may take from them, so this is cautious
		cpus += idle * max(1, int(n.Size().CPUs)/all/4)
		memoryMB += idle * int(n.Size().MemoryMB) / all / 2
	}
	return cpus <= int(n.Size().CPUs) && gpus <= 0 && (!hasShares || memoryMB <= int(n.Size().MemoryMB))
}

// availableNodes returns the nodes of partition on which j fits throughout w. Only the bookings of
// jobs for which counts returns true are considered.
func (s *simulation) availableNodes(w window, j *job.Job, partition string, b bookings, counts func(*job.Job) bool) (found []job.NodeID) {
	r := j.Request
	end := w.start + job.Time(cmp.Or(r.Timing.MinLimit, r.Timing.Limit))*60_000
	cpus := int(r.Size.CPUsPerTask)
	gpus := int(r.GRES.PerNode.Count("gpu") + r.GRES.PerNode.Count("shard"))
	for _, node := range s.Snapshot().Partition(partition).Nodes {
		if n := s.Snapshot().Node(node); r.Size.CPUsPerTask == 0 && s.Snapshot().Cluster().Policy.SharePerGPU {
			cpus = max(1, int(n.Size().CPUs)*gpus/len(n.GRES.Devices)/2)
		}
		others := slices.DeleteFunc(slices.Clone(b[node]), func(x booking) bool { return x.job == j || !counts(x.job) })
		full := slices.ContainsFunc(others, func(x booking) bool {
			return x.from < end && !s.hasRoom(node, others, max(x.from, w.from), cpus, gpus)
		})
		if !full && s.reservationsAllow(j, node, end) {
			found = append(found, node)
		}
	}
	return found
}

// reservationsAllow reports whether reservations certainly allow j to use node from now until end.
func (s *simulation) reservationsAllow(j *job.Job, node job.NodeID, end job.Time) bool {
	return slices.ContainsFunc(strings.Split(j.Request.Reservation, ","), func(in string) bool { return s.reservationAllows(in, node, end) })
}

func (s *simulation) reservationAllows(reservation string, node job.NodeID, end job.Time) bool {
	for r := range s.Snapshot().Reservations() {
		has := slices.Contains(r.Nodes, node)
		if r.Name == reservation {
			if len(r.Cores) > 0 && has || r.End < end || r.ConfinesJobs() && (!has || r.Start > s.Time) {
				return false
			}
		} else if has && r.Start < end && s.Time < r.End {
			return false
		}
	}
	return true
}

// isReady reports whether j waits only for the resources that bookings track.
func (s *simulation) isReady(j *job.Job, p *sched.Plan) bool {
	if leader := j.Het.Leader; leader != 0 && leader != j.ID && !s.isReady(s.Snapshot().Job(leader), p) {
		return false // the requeue delay after a preemption is set on the first component
	}
	isEligible := j.Times.Eligible != 0 && j.Times.Eligible <= s.Time && j.Begin() <= s.Time
	hasUntrackedConstraint := j.Request.GRES.Flags != "" || j.Array.Throttle != 0 || j.Account == "phys" || j.Request.Licenses != ""
	return isEligible && !hasUntrackedConstraint && !startsJob(p, j.ID) && !slices.Contains(p.Expired, j.ID)
}

func startsJob(p *sched.Plan, id job.ID) bool {
	return slices.ContainsFunc(p.Starts, func(x sched.Start) bool { return x.Job == id })
}

// runOracles applies all oracles to p, and every four minutes checks that the scheduler's cache
// does not affect the plan.
func (s *simulation) runOracles(p *sched.Plan) {
	if s.trace {
		s.tracePlan(p)
	}
	if s.Time%240_000 == 0 {
		s.checkColdPlan(p)
	}
	queue := s.queue()
	s.checkStarts(p)
	s.checkNoDoubleAllocation(p)
	s.checkDelays(p, queue)
	s.releaseOvertakenPreemptors(p, queue)
	if p.Quick {
		s.checkQuickCycle(p, queue)
		return
	}
	b := s.bookingsAfter(p)
	s.checkTiers(p, queue, b)
	s.checkPromises(p)
	s.checkPromisesFit(b)
	s.checkEarliestStarts(p, queue, b)
	s.checkQueueHead(p, queue)
	s.checkIdleResources(p, queue, b)
	s.checkMissedPreemption(p, queue, b)
	s.checkVictims(p)
}

// checkQuickCycle checks that the starts of a quick cycle are the first ones of a full cycle, and
// that this full cycle respects the queue order.
func (s *simulation) checkQuickCycle(p *sched.Plan, queue []*job.Job) {
	if len(p.Starts) == 0 {
		return
	}
	budget := s.budget
	budget.Quick = false
	full := sched.Schedule(s.feed.Update(s.Snapshot()), s.Time, budget)
	if len(full.Starts) < len(p.Starts) || !reflect.DeepEqual(full.Starts[:len(p.Starts)], p.Starts) {
		s.t.Fatalf("quick: at %ds a quick cycle starts %+v, but a full one %+v", s.seconds(s.Time), p.Starts, full.Starts)
	}
	b := s.bookingsAfter(full)
	s.checkTiers(full, queue, b)
	s.checkEarliestStarts(full, queue, b)
	s.exposeBehindMovedJobs(full, queue) // the quick cycle has backfilled around the same reservations
	if queue[0].ID != s.head {
		s.head = 0
	}
}

// checkStarts checks the timing, array throttle and placement of each job that p starts.
func (s *simulation) checkStarts(p *sched.Plan) {
	tasks := map[job.ID]uint32{}
	for _, x := range p.Starts {
		j := s.Snapshot().Job(x.Job)
		if t := j.Request.Timing; t.Begin > s.Time || t.Deadline != 0 && s.Time+job.Time(x.Limit)*60_000 > t.Deadline {
			s.failf("timing", j, "starts before its begin time or would pass its deadline, with a limit of %d minutes", x.Limit)
		}
		tasks[j.Array.JobID]++
		if j.Array.Throttle > 0 && tasks[j.Array.JobID]+uint32(s.Snapshot().ArrayCounts(j.Array.JobID).Running) > j.Array.Throttle {
			s.failf("throttle", j, "more array tasks run than the throttle allows")
		}
		s.checkSuspendedCores(j, &x.Alloc)
		s.checkPlacement(p, j, &x.Alloc)
		for id := range s.preemptorDeadline { // a job that may preempt the preemptor may also take its resources
			if id == j.ID || qosRank(j) > qosRank(s.Snapshot().Job(id)) {
				delete(s.preemptorDeadline, id)
			}
		}
	}
}

// checkSuspendedCores checks that a suspended job's cores go only to jobs that may preempt it.
func (s *simulation) checkSuspendedCores(j *job.Job, a *job.Allocation) {
	for _, n := range a.Nodes {
		for x := range s.Snapshot().JobsOnNode(n.Node) {
			if x.State == job.Suspended && qosRank(x) >= qosRank(j) && x.Alloc.Nodes[x.Alloc.ShareIndex(n.Node)].Cores.Overlaps(n.Cores) {
				s.failf("cores", j, "got the cores of suspended job %d", x.ID)
			}
		}
	}
}

// checkTiers checks that no job stays pending only because p starts jobs of a lower QOS.
func (s *simulation) checkTiers(p *sched.Plan, queue []*job.Job, b bookings) {
	for _, j := range queue {
		if s.hasQOSTiers() && len(p.Preempt) == 0 && qosRank(j) > 0 && s.isReady(j, p) &&
			s.fits(s.startingNow(), j, b, func(x *job.Job) bool { return x.State != job.Pending || qosRank(x) >= qosRank(j) }) &&
			!s.fits(s.startingNow(), j, b, func(x *job.Job) bool { return x.State != job.Pending || qosRank(x) >= qosRank(j) || startsJob(p, x.ID) }) {
			s.failf("tier", j, "a job of a lower QOS took the resources it needs")
		}
	}
}

// checkPromises checks that jobs start when promised.
func (s *simulation) checkPromises(p *sched.Plan) {
	for _, x := range p.Promises {
		j := s.Snapshot().Job(x.Job)
		if x.Start <= s.Time && j.Account != "phys" {
			s.failf("overdue", j, "does not start at its promised time")
		}
	}
	for _, v := range p.Diagnoses {
		if strings.Contains(v.Reasons[0].Detail, "should be free") {
			s.failf("miscounted", s.Snapshot().Job(v.Job), "%s", v.Reasons[0].Detail)
		}
	}
}

// hasRequeueInProgress reports whether a job is being preempted. Bookings show neither the resources
// that it frees nor the reservation with which it keeps its place in the queue.
func (s *simulation) hasRequeueInProgress(p *sched.Plan) bool {
	for j := range s.Snapshot().AllocatedJobs() {
		if j.WasPreempted() && j.Attempt.Ending.Flags()&job.Requeued != 0 {
			return true
		}
	}
	return len(p.Preempt) > 0
}

// checkEarliestStarts checks that each job starts, or is promised a start, as early as the running
// jobs and the jobs ahead of it allow. No job behind it can therefore have delayed it, and resources
// that become free early go to the first job that can use them. Beyond the reservation depth, jobs behind
// may delay it unless their QOS is lower.
func (s *simulation) checkEarliestStarts(p *sched.Plan, queue []*job.Job, b bookings) {
	if s.hasRequeueInProgress(p) {
		return
	}
	ahead := map[*job.Job]bool{}
	hasMagnet := strings.Contains(fmt.Sprint(s.scenario.reservations), "MAGNETIC")
	// A job without a promise keeps the jobs behind it in its reservation from outlasting the
	// running ones.
	blockedReservations := map[string]bool{}
	for _, j := range queue {
		ahead[j] = true
		if !s.isReady(j, p) || blockedReservations[j.Request.Reservation] {
			continue
		}
		at := slices.IndexFunc(p.Promises, func(x view.Promise) bool { return x.Job == j.ID })
		isTentative := at >= 0 && p.Promises[at].Tentative
		if isTentative && (j == queue[0] || s.policy().BackfillDepth() == 0) {
			s.failf("unprotected", j, "has only a forecast although it is within the reservation depth")
		}
		counts := func(x *job.Job) bool {
			isAttracted := hasMagnet && j.Request.Reservation != "" // x is also queued among the reservation's jobs
			return x.State != job.Pending || ahead[x] || isAttracted && x.ID < j.ID
		}
		if s.fits(window{s.Time, s.Time + s.rounding()}, j, s.withoutClearedNodes(b, j), counts) {
			s.failf("priority", j, "is pending although only jobs behind it are in its way")
		}
		if at >= 0 && s.choosesPartitionLate(p) {
			continue
		}
		if at >= 0 {
			s.checkEarliestPromise(&p.Promises[at], b, func(x *job.Job) bool { return counts(x) || isTentative && qosRank(x) >= qosRank(j) })
		} else if j.Request.Reservation != "" {
			blockedReservations[j.Request.Reservation] = true
		} else if len(s.scenario.reservations) == 0 && j.Request.Timing.Deadline == 0 {
			s.failf("unprotected", j, "has no promise, so the jobs behind it can starve it")
		}
	}
}

// choosesPartitionLate reports whether p moves a job to a partition in which it is beyond the reservation
// depth. That happens after its peers were planned, so they get the slot that it leaves in the next cycle.
func (s *simulation) choosesPartitionLate(p *sched.Plan) bool {
	return slices.ContainsFunc(p.Promises, func(x view.Promise) bool {
		before := s.Snapshot().PromiseFor(x.Job)
		isNew := before == nil || before.Partition != x.Partition || before.Start != x.Start
		return x.Tentative && isNew && len(s.Snapshot().Job(x.Job).Request.Partitions) > 1
	})
}

// checkEarliestPromise checks that a job fits no earlier than promised among the bookings that count.
func (s *simulation) checkEarliestPromise(promise *view.Promise, b bookings, counts func(*job.Job) bool) {
	j := s.Snapshot().Job(promise.Job)
	if promise.HasPreempted || strings.Contains(j.Request.Reservation, ",") {
		return // it waits for its victims, or the promise does not say which reservation it is for
	}
	before := promise.Start - s.rounding()
	if s.rounding() != 0 {
		before = min(before, s.Time+119*60_000) // the grid is coarser after two hours
	}
	for _, free := range b.endsBetween(s.Time, before) {
		if s.fitsIn(promise.Partition, window{free, free + 2*s.rounding()}, j, b, counts) {
			s.failf("priority", j, "is promised %ds although the jobs ahead allow %ds", s.seconds(promise.Start), s.seconds(free))
		}
	}
}

// rounding returns by how much the search may round a planned start up.
func (s *simulation) rounding() job.Time {
	if s.budget.GridNodes == 0 {
		return 0
	}
	return 60_000
}

// withoutClearedNodes returns b, but if j has preempted, with the nodes that other jobs have cleared
// for themselves fully booked. Taking those would make the others preempt again.
func (s *simulation) withoutClearedNodes(b bookings, j *job.Job) bookings {
	own := s.Snapshot().PromiseFor(cmp.Or(j.Het.Leader, j.ID))
	if own == nil || !own.HasPreempted {
		return b
	}
	b = maps.Clone(b)
	occupant := &job.Job{State: job.Running}
	for _, other := range s.Snapshot().Promises() {
		for _, n := range other.Nodes {
			if other.HasPreempted && other != own {
				full := booking{job: occupant, from: s.Time, to: 2 * s.Time, cpus: int(s.Snapshot().Node(n.Node).Size().CPUs)}
				b[n.Node] = append(slices.Clip(b[n.Node]), full)
			}
		}
	}
	return b
}

// endsBetween returns the distinct times strictly between from and to at which a booking ends, in
// ascending order.
func (b bookings) endsBetween(from, to job.Time) []job.Time {
	var ends []job.Time
	for _, list := range b {
		for _, x := range list {
			if from < x.to && x.to < to {
				ends = append(ends, x.to)
			}
		}
	}
	slices.Sort(ends)
	return slices.Compact(ends)
}

// checkIdleResources checks that no job stays pending for three cycles although it fits in
// resources that are neither allocated nor promised.
func (s *simulation) checkIdleResources(p *sched.Plan, queue []*job.Job, b bookings) {
	for _, j := range queue {
		if !s.isReady(j, p) || s.hasRequeueInProgress(p) || !s.fits(s.startingNow(), j, b, func(*job.Job) bool { return true }) {
			delete(s.idleCycles, j.ID)
			continue
		}
		s.idleCycles[j.ID]++
		if s.idleCycles[j.ID] == 3 {
			s.failf("idle", j, "is pending although it fits in idle resources")
		}
	}
}

// releaseOvertakenPreemptors lifts the deadline of each preemptor behind a job that has arrived or
// moved, because that job may take the resources of its victims.
func (s *simulation) releaseOvertakenPreemptors(p *sched.Plan, queue []*job.Job) {
	sameNode := func(a view.PromisedNode, b state.PromisedShare) bool { return a.Node == b.Node }
	moved := false // a job ahead is new or its promise has changed
	for _, j := range queue {
		if moved {
			delete(s.preemptorDeadline, j.ID)
		} else if s.preemptorDeadline[j.ID] == 0 && j.Begin() <= s.Time {
			old := s.Snapshot().PromiseFor(j.ID)
			moved = old == nil || startsJob(p, j.ID) && old.Start > s.Time ||
				slices.ContainsFunc(p.Promises, func(x view.Promise) bool {
					return x.Job == j.ID && (x.Start != old.Start || !slices.EqualFunc(x.Nodes, old.Nodes, sameNode))
				})
		}
	}
}

// checkVictims checks that every victim may be preempted, and that the preemptor starts once its
// victims have ended.
func (s *simulation) checkVictims(p *sched.Plan) {
	for id, deadline := range s.preemptorDeadline {
		if s.Time >= deadline {
			s.failf("wasted preemption", s.Snapshot().Job(id), "preempted jobs but did not start")
		}
	}
	for _, x := range p.Preempt {
		if s.preemptorDeadline[x.For] != 0 {
			s.failf("repeated preemption", s.Snapshot().Job(x.For), "preempts a second time")
		}
	}
	for _, x := range p.Preempt {
		victim := s.Snapshot().Job(x.Victim)
		j := s.Snapshot().Job(x.For)
		if qosRank(victim) >= qosRank(j) || s.Time < victim.Times.Start+s.exemptTime() {
			s.failf("victim", j, "may not preempt job %d", x.Victim)
		}
		s.victimEnd[x.Victim] = s.Time + job.Time(x.Grace+1)*1000
		s.preemptorDeadline[x.For] = max(s.preemptorDeadline[x.For], s.victimEnd[x.Victim]+2000)
		for _, next := range p.Promises {
			if next.Job == x.For && j.Het.Leader != 0 && x.Grace > 0 { // another component may have to wait for a longer grace time
				s.preemptorDeadline[x.For] = max(s.preemptorDeadline[x.For], next.Start+2000)
			}
		}
	}
}

// checkQueueHead checks that the job at the head of the queue starts by its promised time, or by
// the time all jobs that were running when it became the head have ended.
func (s *simulation) checkQueueHead(p *sched.Plan, queue []*job.Job) {
	if len(queue) == 0 || len(s.scenario.reservations) > 0 {
		return
	}
	j := queue[0]
	isBlocked := !s.canEverRun(j) || j.Times.Eligible == 0 || j.Begin() > s.Time
	isPreemptible := s.hasPreemption() && qosRank(j) < 2
	switch {
	case startsJob(p, j.ID), isBlocked, j.Array.JobID != 0, isPreemptible:
		s.head = 0
	case s.head != j.ID && j.Account == "phys" && s.Snapshot().PromiseFor(j.ID) == nil: // no nodes are reserved while a limit blocks it
		s.head = 0
	case s.head != j.ID:
		s.head = j.ID
		s.headDeadline = s.Time
		if old := s.Snapshot().PromiseFor(j.ID); old != nil {
			s.headDeadline = old.Start
		}
		s.headDeadline = max(s.headDeadline, j.Times.Eligible+job.Time(j.Request.Placement.SwitchWait)*1000)
		for x := range s.Snapshot().AllocatedJobs() {
			s.headDeadline = max(s.headDeadline, x.Times.LimitEnd)
			if x.State == job.Suspended {
				s.head = 0
			}
		}
	case s.Time > s.headDeadline+60_000: // the grid search rounds to full minutes
		s.failf("overtaken", j, "should have started by %ds", s.seconds(s.headDeadline))
	}
}

// isEarmarked reports whether one of the jobs ahead may be counting on preempting the running job x
// later. The scheduler does not offer such a victim to the jobs behind.
func (s *simulation) isEarmarked(x *job.Job, ahead []*job.Job, b bookings) bool {
	for _, n := range x.Alloc.Nodes {
		for _, y := range b[n.Node] {
			mayPreempt := slices.Contains(ahead, y.job) && qosRank(y.job) > qosRank(x)
			if mayPreempt && y.from < x.Times.LimitEnd && !s.hasRoom(n.Node, b[n.Node], y.from, 0, 0) {
				return true
			}
		}
	}
	return false
}

// checkMissedPreemption checks that no job stays pending for three cycles although it would fit by
// preempting jobs.
func (s *simulation) checkMissedPreemption(p *sched.Plan, queue []*job.Job, b bookings) {
	if !s.hasPreemption() || len(p.Preempt) > 0 || strings.Contains(fmt.Sprint(s.sacctmgr), "gracetime") {
		return
	}
	suspends := strings.Contains(strings.ToLower(fmt.Sprint(s.conf, s.sacctmgr)), "suspend")
	for i, j := range queue {
		stays := func(x *job.Job) bool {
			awaited := suspends && j != queue[0] // a job ahead may be waiting for x to end
			isExempt := x.Times.Start+s.exemptTime() > s.Time
			return qosRank(x) >= qosRank(j) || x.State != job.Pending && (awaited || isExempt || s.isEarmarked(x, queue[:i], b))
		}
		if qosRank(j) == 0 || !s.isReady(j, p) || suspends && len(j.Request.GRES.PerNode) > 0 || !s.fits(window{s.Time, s.Time + 1000}, j, b, stays) {
			delete(s.missedPreemptCycles, j.ID)
			continue
		}
		s.missedPreemptCycles[j.ID]++
		if s.missedPreemptCycles[j.ID] == 3 {
			s.failf("missed preemption", j, "is pending although it could preempt")
		}
	}
}
