package readmodel

import (
	"slices"

	"muster/api"
	"muster/ctld/service"
	"muster/gres"
	"muster/job"
	"muster/partition/placement"
)

// maxOutsideUses bounds api.WhyReply.OutsideUses.
const maxOutsideUses = 5

// fillWhySharedGPUs lists the GPUs of a running job that are also used outside Muster.
func (v *Jobs) fillWhySharedGPUs(r *service.Request, reply *api.WhyReply, j *job.Job) {
	if !j.State.IsActive() {
		return
	}
	var uses []api.OutsideUse
	for i := range j.Alloc.Nodes {
		share := &j.Alloc.Nodes[i]
		n := v.snap.Node(share.Node)
		if n == nil || !share.IsInUse() {
			continue
		}
		uses = append(uses, OutsideUses(v.snap, r, n, func(d *gres.Device) bool {
			return slices.ContainsFunc(placement.WithShardedGPUs(n, share.GRES), func(g job.GRESShare) bool { return g.Name == d.Name && g.Index.Has(d.Index) })
		})...)
	}
	setOutsideUses(reply, uses, maxOutsideUses)
}

// fillWhyWithheldGPUs lists the GPUs that are used outside Muster and would suit a job that waits for resources.
func (v *Jobs) fillWhyWithheldGPUs(r *service.Request, reply *api.WhyReply, j *job.Job) {
	waitsForResources := slices.ContainsFunc(reply.Reasons, func(w api.WhyReason) bool {
		return w.Reason == job.ReasonResources || w.Reason == job.ReasonPriority || w.Reason == job.ReasonReqNodeNotAvail
	})
	if !waitsForResources {
		return
	}
	q := j.Request
	wanted := slices.Concat(q.GRES.PerNode, q.GRES.PerJob, q.GRES.PerSocket, q.GRES.PerTask)
	suits := func(d *gres.Device) bool {
		return slices.ContainsFunc(wanted, func(it gres.Item) bool {
			if gres.IsShard(it.Name) {
				it.Name = gres.GPU
			}
			return accepts(it, d.Name, d.Type)
		})
	}
	named := q.Placement.Nodes
	needsOthers := len(named) == 0 || len(named) < int(q.Size.MinNodes)
	var uses []api.OutsideUse
	for n := range v.snap.Nodes() {
		found := OutsideUses(v.snap, r, n, suits)
		hasNode := func(name string) bool {
			p := v.snap.Partition(name)
			return p != nil && slices.Contains(p.Nodes, n.ID)
		}
		if len(found) == 0 || !slices.ContainsFunc(q.Partitions, hasNode) || slices.Contains(q.Placement.Exclude, n.Name) {
			continue
		}
		if needsOthers || slices.Contains(named, n.Name) {
			uses = append(uses, found...)
		}
	}
	if r.IsPrivate(v.snap, "nodes") {
		setOutsideUses(reply, uses, 0)
	} else {
		setOutsideUses(reply, uses, maxOutsideUses)
	}
}

func setOutsideUses(reply *api.WhyReply, uses []api.OutsideUse, limit int) {
	reply.OutsideUses = uses[:min(len(uses), limit)]
	reply.MoreOutsideUses = uint32(len(uses) - len(reply.OutsideUses))
}
