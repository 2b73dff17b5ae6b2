package readmodel

import (
	"strings"

	"muster/sched/view"

	"muster/api"
	"muster/job"
	"muster/partition"
	"muster/sched/priority"
)

// fillPreemption fills in when and for which job a job was preempted. A job with a grace time ends
// when that expires.
func fillPreemption(r *api.JobRecord, j *job.Job) {
	r.Preemption = j.Preemption
	switch c := j.Attempt.Cancel; {
	case c != nil && c.FinalState == job.Preempted:
		r.Preempted = c.At
		if end := c.At + job.Time(c.Grace)*1000; r.Times.LimitEnd == 0 || end < r.Times.LimitEnd {
			r.Times.LimitEnd = end
		}
	case j.State == job.Preempted:
		r.Preempted = j.Times.End
	}
}

// preemptableAt returns when a job's preemption exemption ends, or 0 if it is pending or cannot be
// preempted.
func (v *Jobs) preemptableAt(j *job.Job, p *partition.Partition) job.Time {
	hasStarted := j.State != job.Pending && j.Times.Start != 0
	if !hasStarted || v.cluster == nil || v.cluster.Policy.Preempt.Type == "" {
		return 0
	}
	mode, exempt, _ := view.PreemptionOf(&v.cluster.Policy, v.snap.Registry(), j, p)
	if mode == partition.PreemptOff {
		return 0
	}
	return j.Times.Start + job.Time(exempt)*1000
}

// ranks returns the priority tier and job priority for each partition of the record.
func (v *Jobs) ranks(r *api.JobRecord, j *job.Job) []api.JobRank {
	var out []api.JobRank
	for name := range strings.SplitSeq(r.Partition, ",") {
		rank := api.JobRank{Priority: r.Priority}
		if p := v.snap.Partition(name); p != nil {
			rank.Tier = uint32(p.PriorityTier)
		}
		if j.State == job.Pending {
			rank.Priority = priority.InPartition(j, name)
		}
		out = append(out, rank)
	}
	return out
}

// plannedNodes returns the nodes in all that are planned for j itself. The diagnosis of a
// heterogeneous job lists the nodes of all components, so a component's own are taken from its
// promise.
func (v *Jobs) plannedNodes(j *job.Job, all []job.NodeID) []job.NodeID {
	if j.Het.Leader == 0 || len(all) == 0 {
		return all
	}
	var own []job.NodeID
	if p := v.snap.PromiseFor(j.ID); p != nil {
		for i := range p.Nodes {
			own = append(own, p.Nodes[i].Node)
		}
	}
	return own
}
