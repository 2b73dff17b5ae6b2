package query

import (
	"strings"

	"muster/api"
	"muster/job"
	"muster/partition"
	"muster/sched"
	"muster/sched/priority"
)

// preempted fills in when a job was told to make room. One that has a grace time ends when that is over.
func preempted(r *api.JobRecord, j *job.Job) {
	switch c := j.Cancel; {
	case c != nil && c.To == job.Preempted:
		r.Preempted = c.At
		if end := c.At + job.Time(c.Grace)*1000; r.Times.LimitEnd == 0 || end < r.Times.LimitEnd {
			r.Times.LimitEnd = end
		}
	case j.State == job.Preempted:
		r.Preempted = j.Times.End
	}
}

// preemptable is when the exempt time of a job is over; 0 if it waits or is never preempted.
func (v *view) preemptable(j *job.Job, p *partition.Partition) job.Time {
	if j.State == job.Pending || j.Times.Start == 0 || v.cluster == nil || v.cluster.Policy.Preempt.Type == "" {
		return 0
	}
	mode, exempt, _ := sched.PreemptionOf(&v.cluster.Policy, v.snap.Registry(), j, p)
	if mode == partition.PreemptOff {
		return 0
	}
	return j.Times.Start + job.Time(exempt)*1000
}

// ranks lists tier and priority for each partition that the record names.
func (v *view) ranks(r *api.JobRecord, j *job.Job) []api.JobRank {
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

// plannedNodes are those of a verdict that are for the job itself. That of a heterogeneous job has the nodes of
// all components; which are whose, only their promises say.
func (v *view) plannedNodes(j *job.Job, all []job.NodeID) []job.NodeID {
	if j.Het.Leader == 0 || len(all) == 0 {
		return all
	}
	var own []job.NodeID
	if p := v.snap.PromiseOf(j.ID); p != nil {
		for i := range p.Nodes {
			own = append(own, p.Nodes[i].Node)
		}
	}
	return own
}
