package property

import (
	"cmp"
	"slices"
	"strings"

	"muster/job"
	"muster/sched"
	"muster/sched/cycle"
)

// This file holds the oracle for postponed promises. A promise may move later only when a job ahead
// of it in the queue arrives, overtakes or claims more than it was promised, and the cause must be
// recorded.

// displacements tracks the jobs whose promises may be postponed in the next full cycle.
type displacements struct {
	positions map[job.ID]int  // of the jobs in the queue of the last full cycle
	exposed   map[job.ID]bool // jobs behind a job that has moved since then
}

// claim is the planned or actual start of a job or array task.
type claim struct {
	start     job.Time
	limit     job.Minutes
	nodes     int
	partition string
}

// taskID identifies a job or one task of an array.
type taskID struct {
	job  job.ID
	task uint32
}

// promisedClaims returns the claims of the committed promises.
func (tc *testCluster) promisedClaims() map[taskID]claim {
	claims := map[taskID]claim{}
	for _, p := range tc.Snapshot().Promises() {
		claims[taskID{p.Job, p.Task}] = claim{p.Start, p.Limit, len(p.Nodes), p.Partition}
		for _, next := range p.NextTasks {
			claims[taskID{p.Job, next.Task}] = claim{next.Start, next.Limit, len(next.Nodes), p.Partition}
		}
	}
	return claims
}

// plannedClaims returns the claims of the starts and promises in p.
func (tc *testCluster) plannedClaims(p *sched.Plan) map[taskID]claim {
	claims := map[taskID]claim{}
	for _, x := range p.Starts {
		claims[taskID{x.Job, x.Task}] = claim{tc.Time, x.Limit, len(x.Alloc.Nodes), x.Alloc.Partition}
	}
	for _, x := range withArrayTasks(p.Promises) {
		claims[taskID{x.Job, x.Task}] = claim{x.Start, x.Limit, len(x.Nodes), x.Partition}
	}
	return claims
}

// advancedJobs returns the jobs to which p gives more than they were promised: a first or an
// earlier start, more time within --time-min, more nodes within a range, or a partition that they
// prefer at the same time.
func (tc *testCluster) advancedJobs(p *sched.Plan) map[job.ID]bool {
	promised := tc.promisedClaims()
	advanced := map[job.ID]bool{}
	for id, now := range tc.plannedClaims(p) {
		before, wasPromised := promised[id]
		isLonger := before.limit != 0 && (now.limit == 0 || now.limit > before.limit)
		isLarger := now.nodes > before.nodes
		changesPartition := now.partition != before.partition && now.start == before.start
		if !wasPromised || now.start < before.start || isLonger || isLarger || changesPartition {
			advanced[cmp.Or(tc.Snapshot().Job(id.job).Het.Leader, id.job)] = true
		}
	}
	for _, x := range p.Promises {
		if before := tc.Snapshot().PromiseFor(x.Job); before != nil && before.Tentative && !x.Tentative {
			advanced[x.Job] = true // it has come within the reservation depth
		}
	}
	return advanced
}

// hasOvertaken reports whether queue[i] is ahead of a job that it was behind in the last full cycle.
func (d *displacements) hasOvertaken(queue []*job.Job, i int) bool {
	own, wasQueued := d.positions[queue[i].ID]
	return wasQueued && slices.ContainsFunc(queue[i+1:], func(x *job.Job) bool {
		other, ok := d.positions[x.ID]
		return ok && other < own
	})
}

// exposeBehindMovedJobs marks the jobs behind the first job that has overtaken or that p advances.
func (tc *testCluster) exposeBehindMovedJobs(p *sched.Plan, queue []*job.Job) {
	d := &tc.displacements
	if d.exposed == nil {
		d.exposed = map[job.ID]bool{}
	}
	advanced := tc.advancedJobs(p)
	for i, j := range queue {
		if advanced[j.ID] || d.hasOvertaken(queue, i) {
			for _, behind := range queue[i+1:] {
				d.exposed[behind.ID] = true
			}
			break
		}
	}
	for _, x := range p.Starts {
		// A magnetic reservation queues the job among its own jobs, by priority and ID.
		isAttracted := x.Alloc.Reservation != "" && tc.Snapshot().Job(x.Job).Request.Reservation == ""
		for _, j := range queue {
			if isAttracted && (j.Request.Reservation == "" || j.ID > x.Job) {
				d.exposed[j.ID] = true
			}
		}
	}
}

// unjustifiedDelays returns the postponements in p for which no job ahead in queue is responsible.
// It must see every plan.
func (tc *testCluster) unjustifiedDelays(p *sched.Plan, queue []*job.Job) []cycle.Delay {
	tc.exposeBehindMovedJobs(p, queue)
	if p.Quick {
		return nil
	}
	d := &tc.displacements
	delays := slices.DeleteFunc(slices.Clone(p.Delays), func(x cycle.Delay) bool { return d.exposed[x.Job] })
	*d = displacements{positions: map[job.ID]int{}}
	for i, j := range queue {
		d.positions[j.ID] = i
	}
	return delays
}

// checkDelaysAreRecorded checks that p names a cause for each promise that it postpones. The forecasts of
// jobs beyond the reservation depth are left to checkEarliestStarts.
func (tc *testCluster) checkDelaysAreRecorded(p *sched.Plan) {
	for _, x := range p.Promises {
		before := tc.Snapshot().PromiseFor(x.Job)
		isComponent := tc.Snapshot().Job(x.Job).Het.Offset != 0
		if before == nil || before.Tentative || before.Task != x.Task || x.Start <= before.Start || isComponent {
			continue
		}
		if !slices.ContainsFunc(p.Delays, func(d cycle.Delay) bool { return d.Job == x.Job && d.Cause != "" }) {
			tc.t.Errorf("unrecorded delay: job %d (%v) is postponed by %d ms without a cause", x.Job, tc.jobOptions(x.Job), x.Start-before.Start)
		}
	}
}

// checkDelays fails the test for each postponement that neither a job ahead nor a change outside
// the scheduler accounts for.
func (s *simulation) checkDelays(p *sched.Plan, queue []*job.Job) {
	positions := s.displacements.positions
	delays := s.unjustifiedDelays(p, queue)
	if len(delays) == 0 || s.hasPreemption() {
		return
	}
	for _, j := range queue {
		if j.Request.Reservation != "" && (s.Snapshot().PromiseFor(j.ID) == nil || s.lastReplacement == s.Time) {
			return // its reservation has ended or has just had a node replaced
		}
		hadJobsAhead := j != queue[0] || positions[j.ID] > 0
		if hadJobsAhead && j.Request.GRES.Flags != "" || j.Account == "phys" {
			return // jobs ahead may take its sockets or exhaust its limit
		}
		for _, d := range delays {
			if d.Job != j.ID {
				continue
			}
			if strings.Contains(d.Cause, "same socket") || !s.canEverRun(j) || slices.Contains(p.Expired, j.ID) {
				return // its new promise may displace those behind it
			}
			s.failf("delay", j, "promise moved from %ds to %ds although no job ahead did: %s", s.seconds(d.From), s.seconds(d.To), d.Cause)
		}
	}
}
