package job

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"muster/gres"
	"muster/internal/bitset"
)

// WithSpares returns the request that the scheduler places and that limits apply to: q enlarged by
// its spare nodes, with an equal part of the tasks and GRES on each node. The result has no spares of
// its own. A request without spares is returned unchanged. q must satisfy ValidateRecovery.
func (q *Request) WithSpares() *Request {
	if q.Recovery.SpareNodes == 0 {
		return q
	}
	spares := q.TotalSpares()
	low, high := q.WorkerRange()
	all := *q
	all.Recovery.SpareNodes = 0
	size := &all.Size
	size.MinNodes = low + spares
	size.MaxNodes = high + spares
	size.NodeCounts = slices.Clone(size.NodeCounts)
	for i := range size.NodeCounts {
		size.NodeCounts[i] += spares
	}
	size.MinCPUs = uint32(min(uint64(size.MinCPUs)*uint64(size.MinNodes)/uint64(low), 1<<31))
	if tasks := q.totalTasks(); tasks > 0 {
		perNode := min(tasks/uint64(low), maxUniformTasks)
		size.TasksPerNode = uint16(perNode)
		size.Tasks = uint32(min(perNode*uint64(size.MinNodes), 1<<31))
	}
	all.GRES.PerJob = nil
	all.GRES.PerNode = slices.Clone(q.GRES.PerNode)
	for _, item := range q.GRES.PerJob {
		if q.GRES.PerNode.Count(item.Name) == 0 {
			item.Count /= uint64(low)
			all.GRES.PerNode = append(all.GRES.PerNode, item)
		}
	}
	if segment := q.Placement.Segment; segment > 1 { // each segment includes its spares
		all.Placement.Segment = min(segment, high) + q.Recovery.SpareNodes
	}
	return &all
}

// TotalSpares returns the number of spares with which a job starts. --spare-nodes counts for each segment of
// several nodes, because only a node in the same block can replace one of them.
func (q *Request) TotalSpares() uint32 {
	if q.Placement.Segment <= 1 {
		return q.Recovery.SpareNodes
	}
	low, _ := q.WorkerRange()
	return uint32(min(uint64(q.Recovery.SpareNodes)*uint64(max(1, low/q.Placement.Segment)), MaxSpareNodes))
}

// maxUniformTasks is the largest value of Size.TasksPerNode.
const maxUniformTasks = 1<<16 - 1

// WorkerRange returns the fewest and the most nodes that run the tasks of a job with spare nodes.
func (q *Request) WorkerRange() (low, high uint32) {
	s := &q.Size
	low = s.MinNodes
	if low == 0 {
		low = uint32(max(1, len(q.Placement.Nodes)))
		if perNode := uint32(s.TasksPerNode); perNode > 0 {
			low = max(low, (s.Tasks+perNode-1)/perNode)
		}
	}
	return low, max(low, s.MaxNodes)
}

// totalTasks returns the task count that the request fixes for the whole job, or 0.
func (q *Request) totalTasks() uint64 {
	if q.Size.Tasks > 0 {
		return uint64(q.Size.Tasks)
	}
	return min(q.GRES.PerJob.Count(gres.GPU), 1<<32) * uint64(q.Size.TasksPerGPU)
}

// validateSpareShape returns an error unless all nodes of the job get the same resources, so that a
// spare can replace any of them.
func (q *Request) validateSpareShape() error {
	if q.Recovery.SpareNodes == 0 {
		return nil
	}
	if err := q.validateUniformShape(); err != nil {
		return fmt.Errorf("--spare-nodes requires the same resources on every node, but %w", err)
	}
	low, high := q.WorkerRange()
	if segment := q.Placement.Segment; segment > 1 && segment < high && (low != high || low%segment != 0) {
		return fmt.Errorf("--spare-nodes counts for each segment, so the job needs a fixed number of them: set --nodes to one multiple of %d", segment)
	}
	return nil
}

func (q *Request) validateUniformShape() error {
	low, high := q.WorkerRange()
	tasks := q.totalTasks()
	hasTotals := tasks > 1 || slices.ContainsFunc(q.GRES.PerJob, func(item gres.Item) bool { return item.Count > 1 })
	hasNodeCount := q.Size.MinNodes > 0 || len(q.Placement.Nodes) > 0 || q.Size.Tasks > 0 && q.Size.TasksPerNode > 0
	const usePerNode = "use --ntasks-per-node and --gpus-per-node"
	switch {
	case strings.HasPrefix(q.Placement.Dist, "arbitrary"):
		return errors.New("--distribution=arbitrary places each task separately")
	case strings.Contains(q.Placement.Constraint, "*"):
		return errors.New("--constraint requests features on only some nodes")
	case hasTotals && !hasNodeCount:
		return errors.New("the number of nodes is open: add --nodes")
	case low != high && (tasks > 0 || len(q.GRES.PerJob) > 0):
		return errors.New("a total of tasks or GPUs does not divide over a range of nodes: " + usePerNode)
	case tasks%uint64(low) != 0:
		return fmt.Errorf("%d tasks do not divide evenly over %d nodes: use --ntasks-per-node", tasks, low)
	case tasks/uint64(low) > maxUniformTasks:
		return fmt.Errorf("a node can have at most %d tasks", maxUniformTasks)
	case q.Size.TasksPerNode > 0 && tasks/uint64(low) > uint64(q.Size.TasksPerNode):
		return fmt.Errorf("%d tasks exceed %d nodes with --ntasks-per-node=%d", tasks, low, q.Size.TasksPerNode)
	}
	for _, item := range q.GRES.PerJob {
		if item.Count%uint64(low) != 0 {
			return fmt.Errorf("%s:%d does not divide evenly over %d nodes: use --gpus-per-node or --gres", item.Name, item.Count, low)
		}
	}
	return nil
}

// SpareNames returns the names of the spare nodes that the job still holds.
func (a *Allocation) SpareNames() []string {
	var names []string
	for _, share := range a.Spares() {
		if share.IsStandby() {
			names = append(names, share.Name)
		}
	}
	return names
}

// MissingSpares returns how many spares the job should be given now.
func (j *Job) MissingSpares() int {
	if j.Request.Recovery.SpareNodes == 0 || !j.IsUndisturbed() {
		return 0
	}
	var segments bitset.Set
	for i := range j.Alloc.Nodes {
		if share := &j.Alloc.Nodes[i]; share.IsWorking() {
			segments.Add(int(share.Segment))
		}
	}
	return max(0, int(j.Request.Recovery.SpareNodes)*segments.Len()-len(j.Alloc.SpareNames()))
}

// MayStandIn reports whether a job's spare may take the place of its failed share, as far as their IMEX
// channels go. The spare has been launched with the channel of its own segment.
func (j *Job) MayStandIn(spare, failed *Share) bool {
	return spare.Segment == failed.Segment || spare.Channel == failed.Channel || !j.Request.Placement.WantsChannelPerSegment()
}

// maxFailedSpares is the value of Allocation.FailedSpares from which new spares are dormant. The job may
// cause the failures, and must not have its prolog drain one node after another.
const maxFailedSpares = 3

const (
	spareBackoff       = 30 * time.Second // added by each failure in a series but the first
	spareFailureMemory = time.Hour        // the pause that ends a series
)

// NextSpareAt returns the end of the backoff after failures of spares, or 0 if there is none.
func (j *Job) NextSpareAt() Time {
	if j.Alloc.FailedSpares < 2 {
		return 0
	}
	backoff := spareBackoff * time.Duration(min(j.Alloc.FailedSpares, maxFailedSpares)-1)
	jitter := backoff * time.Duration(j.ID%16) / 64
	return j.Alloc.SpareFailedAt.Add(backoff + jitter)
}

// ForgetFailedSpares resets FailedSpares if the latest failure was long ago. It is called at a failure and at a
// recovery. If time alone sufficed, a job that fails on every spare would work its way through the cluster.
func (a *Allocation) ForgetFailedSpares(now Time) {
	if now.Sub(a.SpareFailedAt) >= spareFailureMemory {
		a.FailedSpares = 0
	}
}

// LaunchesSpareOn reports whether the current attempt would be launched on a new spare. A node runs an attempt
// only once.
func (a *Allocation) LaunchesSpareOn(id NodeID) bool {
	return a.FailedSpares < maxFailedSpares && a.NodeName(id) == ""
}

// MayAddSpare reports whether a node would be of use to a running job as a new spare.
func (j *Job) MayAddSpare(id NodeID) bool {
	return j.Alloc.ShareIndex(id) < 0 && (j.CanReuseNodes() || j.Alloc.LaunchesSpareOn(id))
}
