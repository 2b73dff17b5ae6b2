package feed

import (
	"slices"

	"muster/job"
	"muster/partition"
	"muster/partition/placement"
	"muster/sched/view"
	"muster/state"
)

// holdsResources reports whether a job holds nodes or licenses.
func holdsResources(j *job.Job) bool {
	if j.Alloc == nil || !j.HoldsResources() {
		return false
	}
	return j.Alloc.HoldsNodes()
}

// replaceNode installs a changed node record and recomputes its allocations, since its GRES may
// have changed.
func (f *Feed) replaceNode(snap *state.Snapshot, at int, n *partition.Node) {
	d := f.modifyNode(at)
	old := *d
	*d = newNode(snap, n, old.Position)
	f.simple[at] = false
	for _, h := range old.Allocs {
		for i := range h.Record.Alloc.Nodes {
			if s := &h.Record.Alloc.Nodes[i]; s.Node == n.ID && s.HoldsResources() {
				insertAlloc(d, newAlloc(d.Host, h.Record, s, h.Subject))
			}
		}
	}
}

// modifyNode marks a node as modified and returns its entry in the view.
func (f *Feed) modifyNode(at int) *view.Node {
	d := &f.view.Nodes[at]
	if !f.changed[at] {
		d.Version++
		f.changed[at] = true
		f.dirty = append(f.dirty, at)
	}
	return d
}

func newAlloc(h *placement.Host, j *job.Job, s *job.Share, subject uint32) view.NodeAlloc {
	return view.NodeAlloc{Job: j.ID, Subject: subject, Record: j, Share: s, Partition: j.Alloc.Partition, Until: view.Until(j, s), Resources: h.ResourcesOf(s), PreemptSuspended: s.PreemptSuspended,
		Expedited: j.WillBeExpedited(), ExclusiveTopo: j.Request.Placement.Sharing == job.ExclusiveTopo}
}

func (f *Feed) addJob(j *job.Job) {
	f.view.PreemptSuspended += suspendedCount(j)
	if mayNeedNodes(j) {
		f.watched[j.ID] = true
	}
	subject := uint32(f.internSubject(j).Number)
	for i := range j.Alloc.Nodes {
		s := &j.Alloc.Nodes[i]
		if at, ok := f.nodeIndex[s.Node]; ok && s.HoldsResources() {
			d := f.modifyNode(at)
			insertAlloc(d, newAlloc(d.Host, j, s, subject))
			d.BusyCores.Union(s.Cores)
			f.simple[at] = f.simple[at] && isSimple(s)
		}
	}
	if len(j.Alloc.Licenses) > 0 {
		h := view.LicenseAlloc{Job: j.ID, Until: j.Times.LimitEnd, Licenses: j.Alloc.Licenses, Reservation: j.Alloc.Reservation}
		f.view.LicenseAllocs = append(f.view.LicenseAllocs, h)
	}
}

// suspendedCount returns 1 if the job is suspended by preemption, and 0 otherwise.
func suspendedCount(j *job.Job) int {
	if len(j.Alloc.Nodes) > 0 && j.Alloc.Nodes[0].PreemptSuspended {
		return 1
	}
	return 0
}

func (f *Feed) removeJob(j *job.Job) {
	f.view.PreemptSuspended -= suspendedCount(j)
	delete(f.watched, j.ID)
	for i := range j.Alloc.Nodes {
		if at, ok := f.nodeIndex[j.Alloc.Nodes[i].Node]; ok {
			removeAlloc(f.modifyNode(at), j.ID)
		}
	}
	if len(j.Alloc.Licenses) > 0 {
		f.view.LicenseAllocs = slices.DeleteFunc(f.view.LicenseAllocs, func(h view.LicenseAlloc) bool { return h.Job == j.ID })
	}
}

// flushNodes recomputes the derived fields of the modified nodes.
func (f *Feed) flushNodes() {
	for _, at := range f.dirty {
		f.changed[at] = false
		f.simple[at] = f.simple[at] || recount(&f.view.Nodes[at])
	}
	f.dirty = f.dirty[:0]
}

// isSimple reports whether a share can be accounted without considering the node's other jobs.
func isSimple(s *job.Share) bool {
	return !s.PreemptSuspended && !s.Shared && !s.WholeNode && len(s.GRES) == 0
}

// recount recomputes a node's allocated resources and reports whether all its shares are simple.
func recount(d *view.Node) bool {
	d.Recount()
	return !slices.ContainsFunc(d.Allocs, func(h view.NodeAlloc) bool { return !isSimple(h.Share) })
}

// removeAlloc removes a job's allocation from a node, if it has one.
func removeAlloc(d *view.Node, id job.ID) {
	for i := range d.Allocs {
		if d.Allocs[i].Job == id {
			d.BusyCores.Subtract(d.Allocs[i].Share.Cores)
			d.Allocs = slices.Delete(d.Allocs, i, i+1)
			return
		}
	}
}

// insertAlloc adds an allocation to a node, keeping the list sorted.
func insertAlloc(d *view.Node, h view.NodeAlloc) {
	at := len(d.Allocs) // search from the back: new jobs usually end last
	for at > 0 && view.CompareByEnd(&d.Allocs[at-1], &h) > 0 {
		at--
	}
	d.Allocs = slices.Insert(d.Allocs, at, h)
}
