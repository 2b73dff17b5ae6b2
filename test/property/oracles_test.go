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

// What a search checks of each plan. None of it uses the planner's own counting.

// booking is what a job has of a node for some time.
type booking struct {
	job        *job.Job
	from, to   job.Time
	cpus, gpus int
}

// bookings are listed by node.
type bookings map[job.NodeID][]booking

func (b bookings) add(j *job.Job, a *job.Allocation, from, to job.Time) {
	for _, n := range a.Nodes {
		x := booking{job: j, from: from, to: to, cpus: int(n.CPUs)}
		for _, d := range n.Gres {
			x.gpus += int(d.Count) // a shard counts as a GPU, which only hides room
		}
		b[n.Node] = append(b[n.Node], x)
	}
}

// booked is what runs, starts and is promised after a plan.
func (s *search) booked(p *sched.Plan) bookings {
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
		promises = slices.DeleteFunc(slices.Clone(s.feed.Update(s.Snapshot()).Promises), func(x sched.Promise) bool { return starts(p, x.Job) })
	}
	for _, x := range s.withFurtherTasks(promises) {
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

// withFurtherTasks adds a promise for each further task of an array.
func (s *search) withFurtherTasks(promises []sched.Promise) []sched.Promise {
	all := slices.Clone(promises)
	for _, x := range promises {
		for _, task := range x.Further {
			task.Job = x.Job
			all = append(all, task)
		}
	}
	return all
}

// nodesWithRoom lists the nodes of a partition on which a job has room from now until it would end after a start,
// beside the bookings that count.
func (s *search) nodesWithRoom(start job.Time, j *job.Job, in string, b bookings, counts func(*job.Job) bool) (found []job.NodeID) {
	r := j.Request
	end := start + job.Time(r.Timing.Limit)*60_000
	if r.Timing.MinLimit != 0 {
		end = start + job.Time(r.Timing.MinLimit)*60_000
	}
	for _, node := range s.Snapshot().Partition(in).Nodes {
		full := slices.ContainsFunc(b[node], func(at booking) bool {
			if at.from >= end {
				return false
			}
			cpus := int(r.Size.CPUsPerTask)
			gpus := int(r.Gres.PerNode.Count("gpu") + r.Gres.PerNode.Count("shard"))
			for _, x := range b[node] {
				if x.from <= at.from && at.from < x.to && x.job != j && counts(x.job) {
					cpus = cpus + x.cpus
					gpus = gpus + x.gpus
				}
			}
			return cpus > 8 || gpus > 4
		})
		if !full && s.mayUse(j, node, end) {
			found = append(found, node)
		}
	}
	return found
}

// mayUse tells whether reservations surely let a job have a node from now until some time.
func (s *search) mayUse(j *job.Job, node job.NodeID, end job.Time) bool {
	return slices.ContainsFunc(strings.Split(j.Request.Reservation, ","), func(in string) bool { return s.mayUseIn(in, node, end) })
}

func (s *search) mayUseIn(reservation string, node job.NodeID, end job.Time) bool {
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

// ready tells whether a job waits for nothing but what bookings count.
func (s *search) ready(j *job.Job, p *sched.Plan) bool {
	if leader := j.Het.Leader; leader != 0 && leader != j.ID && !s.ready(s.Snapshot().Job(leader), p) {
		return false // the wait after a preemption is that of the first component
	}
	return j.Times.Eligible != 0 && j.Times.Eligible <= s.Time && j.Request.Timing.Begin <= s.Time && j.Request.Gres.Flags == "" && j.Array.Throttle == 0 &&
		j.Account != "phys" && j.Request.Licenses == "" && !starts(p, j.ID) && !slices.Contains(p.Expired, j.ID)
}

func starts(p *sched.Plan, id job.ID) bool {
	return slices.ContainsFunc(p.Starts, func(x sched.Start) bool { return x.Job == id })
}

func (s *search) judge(p *sched.Plan) {
	if s.trace {
		s.tracePlan(p)
	}
	if s.Time%240_000 == 0 {
		if fresh := s.feed.Update(s.Snapshot()).Plan(s.Time, s.budget); !reflect.DeepEqual(fresh.Starts, p.Starts) || !reflect.DeepEqual(fresh.Promises, p.Promises) {
			s.t.Fatalf("memory: at %ds the plan is another without it", s.seconds(s.Time))
		}
	}
	queue := s.queue()
	b := s.booked(p)
	s.judgeStarts(p)
	s.judgeTiers(p, queue, b)
	if !p.Quick {
		s.judgePromises(p, queue)
		s.judgeHead(p, queue)
		s.judgeIdleRoom(p, queue, b)
		s.judgePatience(p, queue, b)
		s.judgeVictims(p, queue)
	}
}

func (s *search) judgeStarts(p *sched.Plan) {
	tasks := map[job.ID]uint32{}
	for _, x := range p.Starts {
		j := s.Snapshot().Job(x.Job)
		if t := j.Request.Timing; t.Begin > s.Time || t.Deadline != 0 && s.Time+job.Time(x.Limit)*60_000 > t.Deadline {
			s.fail("untimely", j, "starts for %d minutes", x.Limit)
		}
		tasks[j.Array.JobID]++
		if j.Array.Throttle > 0 && tasks[j.Array.JobID]+uint32(s.Snapshot().ArrayCounts(j.Array.JobID).Active) > j.Array.Throttle {
			s.fail("throttle", j, "too many tasks run")
		}
		s.judgeCores(j, &x.Alloc)
		s.judgePlace(p, j, &x.Alloc)
		for id := range s.owed { // one who may preempt it, too, may take its room
			if id == j.ID || rank(j) > rank(s.Snapshot().Job(id)) {
				delete(s.owed, id)
			}
		}
	}
}

// judgeCores checks that only a job which may preempt a suspended one gets its cores.
func (s *search) judgeCores(j *job.Job, a *job.Allocation) {
	for _, n := range a.Nodes {
		for x := range s.Snapshot().JobsOnNode(n.Node) {
			if x.State == job.Suspended && rank(x) >= rank(j) && x.Alloc.Nodes[x.Alloc.ShareIndex(n.Node)].Cores.Overlaps(n.Cores) {
				s.fail("cores", j, "it has those of job %d", x.ID)
			}
		}
	}
}

// judgeTiers checks that no job waits which would have room but for waiting jobs of a lower QOS.
func (s *search) judgeTiers(p *sched.Plan, queue []*job.Job, b bookings) {
	for _, j := range queue {
		if s.tiered() && len(p.Preempt) == 0 && rank(j) > 0 && s.ready(j, p) &&
			s.fitsFrom(s.Time, j, b, func(x *job.Job) bool { return x.State != job.Pending || rank(x) >= rank(j) }) &&
			!s.fitsFrom(s.Time, j, b, func(x *job.Job) bool { return x.State != job.Pending || rank(x) >= rank(j) || starts(p, x.ID) }) {
			s.fail("tier", j, "a lower QOS has its room")
		}
	}
}

// judgePromises checks that a promise can be used, and moves later only for a job ahead that had none or outranks it.
func (s *search) judgePromises(p *sched.Plan, queue []*job.Job) {
	promised := map[job.ID]bool{}
	for _, x := range p.Promises {
		j := s.Snapshot().Job(x.Job)
		promised[x.Job] = true
		if x.Start <= s.Time && j.Account != "phys" {
			s.fail("due", j, "it does not start")
		}
	}
	for _, v := range p.Diagnoses {
		if strings.Contains(v.Reasons[0].Detail, "should be free") {
			s.fail("miscounted", s.Snapshot().Job(v.Job), "%s", v.Reasons[0].Detail)
		}
	}
	if len(p.Delays) == 0 || s.preempts() {
		return
	}
	for _, x := range p.Starts {
		if x.Alloc.Reservation != "" && s.Snapshot().Job(x.Job).Request.Reservation == "" && s.Snapshot().PromiseFor(x.Job) == nil {
			return // a magnetic reservation has drawn a new job ahead
		}
	}
	for _, j := range queue {
		if s.Snapshot().PromiseFor(j.ID) == nil && (promised[j.ID] || starts(p, j.ID) || j.Request.Reservation != "") || rank(j) < rank(queue[0]) {
			return
		}
		if j != queue[0] && j.Request.Gres.Flags != "" || j.Account == "phys" {
			return // jobs ahead may take its sockets, or fill its limit
		}
		if s.hasOvertaken(j, queue, math.MaxInt64) {
			return
		}
		for _, d := range p.Delays {
			if j.Request.Reservation != "" && s.replaced == s.Time {
				break // its reservation has given its node away
			}
			if d.Job == j.ID && !strings.Contains(d.Cause, "same socket") && s.canEverRun(j) && !slices.Contains(p.Expired, j.ID) {
				s.fail("delay", j, "from %ds to %ds: %s", s.seconds(d.From), s.seconds(d.To), d.Cause)
			}
		}
	}
}

// hasOvertaken tells whether a job was behind one that is behind it now, when their promises were made.
// Only those count that are to start before some time.
func (s *search) hasOvertaken(j *job.Job, queue []*job.Job, before job.Time) bool {
	own := s.Snapshot().PromiseFor(j.ID)
	return own != nil && slices.ContainsFunc(queue[slices.Index(queue, j)+1:], func(x *job.Job) bool {
		other := s.Snapshot().PromiseFor(x.ID)
		if other != nil && s.balanced() && other.Rank == own.Rank { // equals have no fixed order there
			return other.Start < before && j.Priority > x.Priority && s.Snapshot().Cluster().Policy.Priority.Multifactor
		}
		return other != nil && other.Start < before &&
			cmp.Or(cmp.Compare(other.Rank, own.Rank), cmp.Compare(j.ID, x.ID)) > 0
	})
}

// judgeIdleRoom checks that no job waits through three plans beside room that nobody is promised.
func (s *search) judgeIdleRoom(p *sched.Plan, queue []*job.Job, b bookings) {
	for _, j := range queue {
		if !s.ready(j, p) || !s.fitsFrom(s.Time, j, b, func(*job.Job) bool { return true }) {
			delete(s.idle, j.ID)
		} else if s.idle[j.ID]++; s.idle[j.ID] == 3 {
			s.fail("idle", j, "it has room")
		}
	}
}

// judgeVictims checks that victims may be preempted, and that the job for which they are starts when they are gone.
func (s *search) judgeVictims(p *sched.Plan, queue []*job.Job) {
	moved := false // a job ahead has come, or has taken other room
	for _, j := range queue {
		if moved {
			delete(s.owed, j.ID)
		} else if s.owed[j.ID] == 0 && j.Request.Timing.Begin <= s.Time {
			old := s.Snapshot().PromiseFor(j.ID)
			moved = old == nil || starts(p, j.ID) && old.Start > s.Time ||
				slices.ContainsFunc(p.Promises, func(x sched.Promise) bool { return x.Job == j.ID && x.Start != old.Start })
		}
	}
	for id, by := range s.owed {
		if s.Time >= by {
			s.fail("in vain", s.Snapshot().Job(id), "it has preempted, and does not start")
		}
	}
	for _, x := range p.Preempt {
		if s.owed[x.For] != 0 {
			s.fail("again", s.Snapshot().Job(x.For), "it preempts a second time")
		}
	}
	for _, x := range p.Preempt {
		victim := s.Snapshot().Job(x.Victim)
		j := s.Snapshot().Job(x.For)
		if rank(victim) >= rank(j) || s.Time < victim.Times.Start+s.exempt() {
			s.fail("victim", j, "may not preempt job %d", x.Victim)
		}
		s.gone[x.Victim] = s.Time + job.Time(x.Grace+1)*1000
		s.owed[x.For] = max(s.owed[x.For], s.gone[x.Victim]+2000)
		for _, next := range p.Promises {
			if next.Job == x.For && j.Het.Leader != 0 && x.Grace > 0 { // another component may wait for a longer grace time
				s.owed[x.For] = max(s.owed[x.For], next.Start+2000)
			}
		}
	}
}

// judgeHead checks that the first of the queue starts by its promise, or when all have ended that ran when it
// became the first.
func (s *search) judgeHead(p *sched.Plan, queue []*job.Job) {
	if len(queue) == 0 || len(s.scenario.reserve) > 0 {
		return
	}
	switch j := queue[0]; {
	case starts(p, j.ID) || !s.canEverRun(j) || j.Times.Eligible == 0 || j.Request.Timing.Begin > s.Time || j.Array.JobID != 0 || s.preempts() && rank(j) < 2:
		s.head = 0
	case s.head != j.ID && j.Account == "phys" && s.Snapshot().PromiseFor(j.ID) == nil: // no nodes are kept while it waits for its limit
		s.head = 0
	case s.head != j.ID:
		s.head = j.ID
		s.headBy = s.Time
		if old := s.Snapshot().PromiseFor(j.ID); old != nil && !s.hasOvertaken(j, queue, old.Start) {
			s.headBy = old.Start
		}
		s.headBy = max(s.headBy, j.Times.Eligible+job.Time(j.Request.Placement.SwitchWait)*1000)
		if s.balanced() { // the most slack
			s.headBy = max(s.headBy, j.Times.Eligible+job.Time(8*j.Request.Timing.Limit)*60_000)
		}
		for x := range s.Snapshot().AllocatedJobs() {
			s.headBy = max(s.headBy, x.Times.LimitEnd)
			if x.State == job.Suspended {
				s.head = 0
			}
		}
	case s.Time > s.headBy+60_000: // the grid plans for full minutes
		s.fail("passed", j, "it was to start by %ds", s.seconds(s.headBy))
	}
}

// judgePatience checks that no job waits through three plans which would have room without those it may preempt.
func (s *search) judgePatience(p *sched.Plan, queue []*job.Job, b bookings) {
	if !s.preempts() || len(p.Preempt) > 0 || strings.Contains(fmt.Sprint(s.manage), "gracetime") {
		return
	}
	suspends := strings.Contains(strings.ToLower(fmt.Sprint(s.conf, s.manage)), "suspend")
	for _, j := range queue {
		stays := func(x *job.Job) bool {
			awaited := suspends && j != queue[0] // a job ahead may wait for its end
			return rank(x) >= rank(j) || x.State != job.Pending && (awaited || x.Times.Start+s.exempt() > s.Time)
		}
		if rank(j) == 0 || !s.ready(j, p) || suspends && len(j.Request.Gres.PerNode) > 0 || !s.fitsFrom(s.Time+1000, j, b, stays) {
			delete(s.patient, j.ID)
		} else if s.patient[j.ID]++; s.patient[j.ID] == 3 {
			s.fail("patient", j, "it could preempt")
		}
	}
}
