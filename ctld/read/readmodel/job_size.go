package readmodel

import (
	"muster/api"
	"muster/job"
	"muster/partition"
)

// fillDiagnosedReason shows the first, binding reason of a diagnosis. Slurm adds details only to
// ReqNodeNotAvail; muster why shows the rest.
func (v *Jobs) fillDiagnosedReason(r *api.JobRecord, j *job.Job, reasons []job.PendingReason) {
	if len(reasons) == 0 {
		return
	}
	r.Reason = reasons[0].Reason
	d := reasons[0].Describe()
	if missing := int(reasons[0].Unavailable); missing > 0 && v.lacksNodes(j, missing) {
		r.Reason = job.ReasonResources
		r.Detail = textNodesDown
		return
	}
	if r.Reason == job.ReasonReqNodeNotAvail && d != "" {
		r.Detail = r.Reason.String() + ", " + d
	}
}

// textNodesDown is the text that Slurm shows instead of a reason when too many nodes are
// unavailable.
const textNodesDown = "Nodes required for job are DOWN, DRAINED or reserved for jobs in higher priority partitions"

// lacksNodes reports whether a job that names no nodes needs more than its partition has without
// the given number of missing ones.
func (v *Jobs) lacksNodes(j *job.Job, missing int) bool {
	q := j.Request
	if len(q.Placement.Nodes) > 0 || len(q.Partitions) == 0 {
		return false
	}
	p := v.snap.Partition(q.Partitions[0])
	return p != nil && int(max(1, q.WithSpares().Size.MinNodes)) > len(p.Nodes)-missing
}

// maxNodeCPUs returns the largest CPU count among the nodes of p, and at least 1.
func (v *Jobs) maxNodeCPUs(p *partition.Partition) uint32 {
	if p == nil {
		return 1
	}
	if v.maxCPUs[p.Name] == 0 {
		v.maxCPUs[p.Name] = 1
		for _, k := range v.snap.NodeKinds(p) {
			v.maxCPUs[p.Name] = max(v.maxCPUs[p.Name], k.Host.Node.Declared.CPUs)
		}
	}
	return v.maxCPUs[p.Name]
}

// counts returns the nodes, tasks and CPUs allocated to a job, or the minimum that it requests if
// it has not started.
func (v *Jobs) counts(j *job.Job, p *partition.Partition) api.JobCount {
	s := &j.Request.Size
	var c api.JobCount
	if j.Alloc != nil && j.State != job.Pending {
		listed := j.Listed()
		c.Nodes = uint32(len(listed.Nodes))
		c.CPUs = listed.CPUs
		c.MaxNodes = c.Nodes
		c.Tasks = s.TasksOn(c.Nodes)
		return c
	}
	nodes := s.LeastNodes()
	c.Tasks = s.TasksOn(nodes)
	c.CPUs = max(s.MinCPUs, c.Tasks*uint32(max(s.CPUsPerTask, 1)))
	if s.Overcommit {
		c.CPUs = max(s.MinCPUs, nodes)
	}
	fillPendingNodeRange(&c, j, nodes, v.maxNodeCPUs(p))
	prefersMoreNodes := s.MaxNodes > c.Nodes && !j.Request.Placement.UseMinNodes
	if prefersMoreNodes && !j.Hold.IsHeld() && p != nil {
		c.Nodes = max(c.Nodes, min(s.MaxNodes, uint32(len(p.Nodes)))) // up to the partition's size
	}
	c.CPUs = j.Request.LeastCPUs(c.Nodes)
	return c
}

// fillPendingNodeRange sets the node range shown for a pending job. The lower bound is what the
// job would get in an empty partition. If that is unknown, as for a held job, it is derived from
// the counts and cpus, the size of the largest node. There is no upper bound unless one was
// requested or follows from the task count.
func fillPendingNodeRange(c *api.JobCount, j *job.Job, lowest, cpus uint32) {
	s := &j.Request.Size
	switch {
	case s.MaxNodes != 0:
		c.MaxNodes = s.MaxNodes
	case s.Tasks != 0 || s.TasksPerNode != 0:
		c.MaxNodes = max(c.Tasks, lowest)
	}
	switch {
	case s.LikelyNodes != 0 && !j.Hold.IsHeld():
		c.Nodes = s.LikelyNodes
	case s.TasksPerNode != 0:
		c.Nodes = max(lowest, c.Tasks/uint32(s.TasksPerNode))
	case s.CPUsPerTask > 1:
		c.Nodes = max(lowest, c.Tasks/max(1, cpus/uint32(s.CPUsPerTask)))
	case s.TasksPerCore != 0:
		c.Nodes = max(lowest, (c.Tasks+cpus-1)/cpus)
	default:
		c.Nodes = max(lowest, (c.CPUs+cpus-1)/cpus)
		if j.Hold.IsHeld() {
			c.MaxNodes = max(c.MaxNodes, c.Nodes)
		}
	}
}
