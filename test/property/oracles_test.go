package property

import (
	"cmp"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"

	"muster/job"
	"muster/sched"
)

// This file holds the oracles that TestSearch applies to every plan. They do their own resource
// accounting and share none with the scheduler.

// booking is a job's use of one node during [from, to).
type booking struct {
	job        *job.Job
	from, to   job.Time
	cpus, gpus int
}

// bookings holds the bookings of each node.
type bookings map[job.NodeID][]booking

func (b bookings) add(j *job.Job, a *job.Allocation, from, to job.Time) {
	for _, n := range a.Nodes {
		x := booking{job: j, from: from, to: to, cpus: int(n.CPUs)}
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
		b.add(s.Snapshot().Job(x.Job), &x.Alloc, s.Time, s.Time+job.Time(x.Limit)*60_000)
	}
	promises := p.Promises
	if p.Quick {
		promises = slices.DeleteFunc(slices.Clone(s.feed.Update(s.Snapshot()).Promises), func(x sched.Promise) bool { return startsJob(p, x.Job) })
	}
	for _, x := range s.withArrayTasks(promises) {
		j := s.Snapshot().Job(x.Job)
		for _, n := range x.Nodes {
			y := booking{job: j, from: x.Start, to: x.Start + job.Time(cmp.Or(x.Limit, j.Request.Timing.Limit))*60_000, cpus: n.Cores}
			for _, count := range n.Devices {
				y.gpus += int(count)
			}
			b[n.Node] = append(b[n.Node], y)
		}
	}
	return b
}

// withArrayTasks returns promises plus one promise for each additional array task that they cover.
func (s *simulation) withArrayTasks(promises []sched.Promise) []sched.Promise {
	all := slices.Clone(promises)
	for _, x := range promises {
		for _, task := range x.Further {
			task.Job = x.Job
			all = append(all, task)
		}
	}
	return all
}

// availableNodes returns the nodes of partition on which j fits from now until it would end if it
// began at start. Only the bookings of jobs for which counts returns true are considered.
func (s *simulation) availableNodes(start job.Time, j *job.Job, partition string, b bookings, counts func(*job.Job) bool) (found []job.NodeID) {
	r := j.Request
	end := start + job.Time(r.Timing.Limit)*60_000
	if r.Timing.MinLimit != 0 {
		end = start + job.Time(r.Timing.MinLimit)*60_000
	}
	for _, node := range s.Snapshot().Partition(partition).Nodes {
		full := slices.ContainsFunc(b[node], func(at booking) bool {
			if at.from >= end {
				return false
			}
			cpus := int(r.Size.CPUsPerTask)
			gpus := int(r.GRES.PerNode.Count("gpu") + r.GRES.PerNode.Count("shard"))
			for _, x := range b[node] {
				if x.from <= at.from && at.from < x.to && x.job != j && counts(x.job) {
					cpus += x.cpus
					gpus += x.gpus
				}
			}
			return cpus > 8 || gpus > 4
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
	isEligible := j.Times.Eligible != 0 && j.Times.Eligible <= s.Time && j.Request.Timing.Begin <= s.Time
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
		if fresh := s.feed.Update(s.Snapshot()).Plan(s.Time, s.budget); !reflect.DeepEqual(fresh.Starts, p.Starts) || !reflect.DeepEqual(fresh.Promises, p.Promises) {
			s.t.Fatalf("cache: at %ds the plan differs from one computed without the cache", s.seconds(s.Time))
		}
	}
	queue := s.queue()
	b := s.bookingsAfter(p)
	s.checkStarts(p)
	s.checkTiers(p, queue, b)
	if !p.Quick {
		s.checkPromises(p, queue)
		s.checkQueueHead(p, queue)
		s.checkIdleResources(p, queue, b)
		s.checkMissedPreemption(p, queue, b)
		s.checkVictims(p, queue)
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
		if j.Array.Throttle > 0 && tasks[j.Array.JobID]+uint32(s.Snapshot().ArrayCounts(j.Array.JobID).Active) > j.Array.Throttle {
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
			s.fitsFrom(s.Time, j, b, func(x *job.Job) bool { return x.State != job.Pending || qosRank(x) >= qosRank(j) }) &&
			!s.fitsFrom(s.Time, j, b, func(x *job.Job) bool { return x.State != job.Pending || qosRank(x) >= qosRank(j) || startsJob(p, x.ID) }) {
			s.failf("tier", j, "a job of a lower QOS took the resources it needs")
		}
	}
}

// checkPromises checks that jobs start when promised, and that a promise is delayed only by a job
// ahead that had no promise or has a higher rank.
func (s *simulation) checkPromises(p *sched.Plan, queue []*job.Job) {
	promised := map[job.ID]bool{}
	for _, x := range p.Promises {
		j := s.Snapshot().Job(x.Job)
		promised[x.Job] = true
		if x.Start <= s.Time && j.Account != "phys" {
			s.failf("overdue", j, "does not start at its promised time")
		}
	}
	for _, v := range p.Diagnoses {
		if strings.Contains(v.Reasons[0].Detail, "should be free") {
			s.failf("miscounted", s.Snapshot().Job(v.Job), "%s", v.Reasons[0].Detail)
		}
	}
	if len(p.Delays) == 0 || s.hasPreemption() {
		return
	}
	for _, x := range p.Starts {
		if x.Alloc.Reservation != "" && s.Snapshot().Job(x.Job).Request.Reservation == "" && s.Snapshot().PromiseFor(x.Job) == nil {
			return // a magnetic reservation pulled a new job ahead
		}
	}
	for _, j := range queue {
		if s.Snapshot().PromiseFor(j.ID) == nil && (promised[j.ID] || startsJob(p, j.ID) || j.Request.Reservation != "") || qosRank(j) < qosRank(queue[0]) {
			return
		}
		if j != queue[0] && j.Request.GRES.Flags != "" || j.Account == "phys" {
			return // jobs ahead may take its sockets or exhaust its limit
		}
		if s.hasOvertaken(j, queue, math.MaxInt64) {
			return
		}
		for _, d := range p.Delays {
			if j.Request.Reservation != "" && s.lastReplacement == s.Time {
				break // a node of its reservation was just replaced
			}
			if d.Job == j.ID && !strings.Contains(d.Cause, "same socket") && s.canEverRun(j) && !slices.Contains(p.Expired, j.ID) {
				s.failf("delay", j, "promise moved from %ds to %ds: %s", s.seconds(d.From), s.seconds(d.To), d.Cause)
			}
		}
	}
}

// hasOvertaken reports whether j is now ahead of a job that it was behind when their promises were
// made. Only jobs promised a start earlier than before are considered.
func (s *simulation) hasOvertaken(j *job.Job, queue []*job.Job, before job.Time) bool {
	own := s.Snapshot().PromiseFor(j.ID)
	return own != nil && slices.ContainsFunc(queue[slices.Index(queue, j)+1:], func(x *job.Job) bool {
		other := s.Snapshot().PromiseFor(x.ID)
		if other != nil && s.isBalanced() && other.Rank == own.Rank { // the balanced order does not order equal ranks
			return other.Start < before && j.Priority > x.Priority && s.Snapshot().Cluster().Policy.Priority.Multifactor
		}
		return other != nil && other.Start < before &&
			cmp.Or(cmp.Compare(other.Rank, own.Rank), cmp.Compare(j.ID, x.ID)) > 0
	})
}

// checkIdleResources checks that no job stays pending for three cycles although it fits in
// resources that are neither allocated nor promised.
func (s *simulation) checkIdleResources(p *sched.Plan, queue []*job.Job, b bookings) {
	for _, j := range queue {
		if !s.isReady(j, p) || !s.fitsFrom(s.Time, j, b, func(*job.Job) bool { return true }) {
			delete(s.idleCycles, j.ID)
			continue
		}
		s.idleCycles[j.ID]++
		if s.idleCycles[j.ID] == 3 {
			s.failf("idle", j, "is pending although it fits in idle resources")
		}
	}
}

// checkVictims checks that every victim may be preempted, and that the preemptor starts once its
// victims have ended.
func (s *simulation) checkVictims(p *sched.Plan, queue []*job.Job) {
	moved := false // a job ahead is new or its promise has changed
	for _, j := range queue {
		if moved {
			delete(s.preemptorDeadline, j.ID)
		} else if s.preemptorDeadline[j.ID] == 0 && j.Request.Timing.Begin <= s.Time {
			old := s.Snapshot().PromiseFor(j.ID)
			moved = old == nil || startsJob(p, j.ID) && old.Start > s.Time ||
				slices.ContainsFunc(p.Promises, func(x sched.Promise) bool { return x.Job == j.ID && x.Start != old.Start })
		}
	}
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
	isBlocked := !s.canEverRun(j) || j.Times.Eligible == 0 || j.Request.Timing.Begin > s.Time
	isPreemptible := s.hasPreemption() && qosRank(j) < 2
	switch {
	case startsJob(p, j.ID), isBlocked, j.Array.JobID != 0, isPreemptible:
		s.head = 0
	case s.head != j.ID && j.Account == "phys" && s.Snapshot().PromiseFor(j.ID) == nil: // no nodes are reserved while a limit blocks it
		s.head = 0
	case s.head != j.ID:
		s.head = j.ID
		s.headDeadline = s.Time
		if old := s.Snapshot().PromiseFor(j.ID); old != nil && !s.hasOvertaken(j, queue, old.Start) {
			s.headDeadline = old.Start
		}
		s.headDeadline = max(s.headDeadline, j.Times.Eligible+job.Time(j.Request.Placement.SwitchWait)*1000)
		if s.isBalanced() { // allow for the maximum slack
			s.headDeadline = max(s.headDeadline, j.Times.Eligible+job.Time(8*j.Request.Timing.Limit)*60_000)
		}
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

// checkMissedPreemption checks that no job stays pending for three cycles although it would fit by
// preempting jobs.
func (s *simulation) checkMissedPreemption(p *sched.Plan, queue []*job.Job, b bookings) {
	if !s.hasPreemption() || len(p.Preempt) > 0 || strings.Contains(fmt.Sprint(s.sacctmgr), "gracetime") {
		return
	}
	suspends := strings.Contains(strings.ToLower(fmt.Sprint(s.conf, s.sacctmgr)), "suspend")
	for _, j := range queue {
		stays := func(x *job.Job) bool {
			awaited := suspends && j != queue[0] // a job ahead may be waiting for x to end
			return qosRank(x) >= qosRank(j) || x.State != job.Pending && (awaited || x.Times.Start+s.exemptTime() > s.Time)
		}
		if qosRank(j) == 0 || !s.isReady(j, p) || suspends && len(j.Request.GRES.PerNode) > 0 || !s.fitsFrom(s.Time+1000, j, b, stays) {
			delete(s.missedPreemptCycles, j.ID)
			continue
		}
		s.missedPreemptCycles[j.ID]++
		if s.missedPreemptCycles[j.ID] == 3 {
			s.failf("missed preemption", j, "is pending although it could preempt")
		}
	}
}
