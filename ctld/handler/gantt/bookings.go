package gantt

import (
	"cmp"
	"fmt"
	"iter"
	"math"
	"slices"
	"strings"

	"muster/api/convert"
	"muster/api/pages"
	"muster/gres"
	"muster/internal/english"
	"muster/internal/hostlist"
	"muster/job"
	"muster/partition"
	"muster/state"
)

const (
	maxListedNodes = 32
	maxNameBytes   = 80
	// maxIndexedNodes is the largest selection whose jobs are looked up node by node.
	maxIndexedNodes = 1000
)

// forever stands in for the end of a job without a time limit.
const forever = job.Time(math.MaxInt64)

// booking is the use of nodes by a finished attempt, a running job, or one planned job or array task.
type booking struct {
	job        *job.Job // nil for a finished attempt
	finished   *finishedAttempt
	task       uint32
	start, end job.Time              // end is 0 if it is unknown
	promised   []state.PromisedShare // nil for a running job
}

func (b *booking) isPlanned() bool { return b.promised != nil }

func (b *booking) until() job.Time { return cmp.Or(b.end, forever) }

// nodeUse is the part of a booking that lies on one node.
type nodeUse struct {
	node        job.NodeID
	cpus, gpus  uint64
	isExclusive bool
}

// uses calls yield for the booking's parts, including any on nodes that are not selected.
func (b *booking) uses(snap *state.Snapshot, yield func(nodeUse)) {
	if b.finished != nil {
		for _, use := range b.finished.uses {
			yield(use)
		}
		return
	}
	for i := range b.promised {
		s := &b.promised[i]
		yield(nodeUse{node: s.Node, cpus: uint64(s.CPUs), gpus: promisedGPUs(snap.Node(s.Node), s)})
	}
	if b.isPlanned() {
		return
	}
	for i := range b.job.Alloc.Nodes {
		if s := &b.job.Alloc.Nodes[i]; s.IsInUse() {
			yield(nodeUse{node: s.Node, cpus: uint64(s.CPUs), gpus: s.GPUs(), isExclusive: s.WholeNode})
		}
	}
}

func promisedGPUs(n *partition.Node, s *state.PromisedShare) uint64 {
	if n == nil || len(s.GRES) == 0 {
		return 0
	}
	var count uint64
	for i, kind := range n.GRES.Kinds() {
		if i < len(s.GRES) && gres.IsAccelerator(kind.Name) {
			count += s.GRES[i]
		}
	}
	return count
}

// listBookings returns the bookings on the selected nodes: first the running jobs, and then the planned
// starts in their order.
func listBookings(snap *state.Snapshot, a *axis, now job.Time) []booking {
	var running, planned []booking
	for j := range allocatedJobs(snap, a) {
		isSelected := slices.ContainsFunc(j.Alloc.Nodes, func(s job.Share) bool { return s.IsInUse() && a.nodes[s.Node] != nil })
		if !j.State.IsActive() || !isSelected {
			continue
		}
		b := booking{job: j, task: j.Array.Task, start: cmp.Or(j.Times.Resized, j.Times.Start)}
		if j.State == job.Running && j.Times.LimitEnd != 0 {
			b.end = max(j.Times.LimitEnd, now) // a job may overrun its limit
		}
		running = append(running, b)
	}
	for _, p := range snap.Promises() {
		j := snap.Job(p.Job)
		if j == nil || j.State != job.Pending {
			continue
		}
		first := state.PromisedTask{Task: p.Task, Start: p.Start, Nodes: p.Nodes, Limit: p.Limit}
		for _, task := range append([]state.PromisedTask{first}, p.NextTasks...) {
			if !slices.ContainsFunc(task.Nodes, func(s state.PromisedShare) bool { return a.nodes[s.Node] != nil }) {
				continue
			}
			b := booking{job: j, task: task.Task, start: task.Start, promised: task.Nodes}
			if limit := cmp.Or(task.Limit, timeLimit(j, snap.Partition(p.Partition))); limit != job.Unlimited {
				b.end = b.start.Add(limit.Duration())
			}
			planned = append(planned, b)
		}
	}
	slices.SortStableFunc(planned, func(x, y booking) int { return cmp.Compare(x.start, y.start) })
	return append(running, planned...)
}

// allocatedJobs yields at least the jobs on the selected nodes, by ascending ID.
func allocatedJobs(snap *state.Snapshot, a *axis) iter.Seq[*job.Job] {
	if len(a.nodes) > maxIndexedNodes {
		return snap.AllocatedJobs()
	}
	var jobs []*job.Job
	for id := range a.nodes {
		jobs = slices.AppendSeq(jobs, snap.JobsOnNode(id))
	}
	slices.SortFunc(jobs, func(x, y *job.Job) int { return cmp.Compare(x.ID, y.ID) })
	return slices.Values(slices.CompactFunc(jobs, func(x, y *job.Job) bool { return x.ID == y.ID }))
}

// timeLimit returns the time limit of a pending job in partition p, which may be nil.
func timeLimit(j *job.Job, p *partition.Partition) job.Minutes {
	limit := cmp.Or(j.Times.Limit, j.Request.Timing.Limit)
	if p != nil {
		limit = cmp.Or(limit, p.DefaultTime, p.MaxTime)
	}
	return cmp.Or(limit, job.Unlimited)
}

// identify returns the fields that name a job, or one task of an array.
func identify(j *job.Job, task uint32) pages.PlanJob {
	out := pages.PlanJob{ID: fmt.Sprintf("%d", j.ID), Name: strings.Clone(english.Truncate(j.Request.Name, maxNameBytes)), User: j.User(), Account: j.Account}
	if j.Array.JobID != 0 && task != job.NoTask {
		out.ID = fmt.Sprintf("%d_%d", j.Array.JobID, task)
	}
	return out
}

func (b *booking) describe(snap *state.Snapshot, spans []pages.PlanSpan) ownedJob {
	var owned ownedJob
	if b.finished != nil {
		owned = b.finished.ownedJob
	} else {
		owned = ownedJob{owner: ownerOf(b.job), job: identify(b.job, b.task)}
	}
	out := &owned.job
	out.Start = convert.Time(b.start)
	out.End = convert.Time(b.end)
	out.Spans = spans
	switch {
	case b.finished != nil:
		out.State = "finished"
	case b.isPlanned():
		out.State = "planned"
	case b.job.State == job.Suspended:
		out.State = "suspended"
	default:
		out.State = "running"
	}
	var names []string
	b.uses(snap, func(use nodeUse) {
		out.NodeCount++
		out.CPUs += use.cpus
		out.GPUs += use.gpus
		if n := snap.Node(use.node); n != nil && len(names) < maxListedNodes {
			names = append(names, n.Name)
		}
	})
	if out.NodeCount <= maxListedNodes {
		out.Nodes = hostlist.Compress(names)
	}
	return owned
}
