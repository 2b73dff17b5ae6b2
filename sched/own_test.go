package sched

import (
	"testing"

	"muster/job"
	"muster/partition"
)

// A node that a job has for its user alone takes other jobs of this user, on cores that are
// free, and nobody else's while the first one runs.
func TestJobsJoinTheirUsersOwn(t *testing.T) {
	w := newWorld(1, 4)
	of := func(uid uint32, sharing job.Sharing, tasks uint32, limit job.Minutes) func(*job.Job) {
		return func(j *job.Job) {
			ask(tasks, limit)(j)
			j.Owner, j.Request.Placement.Sharing = &job.Owner{UID: uid, User: "u"}, sharing
		}
	}
	first := w.submit(of(1, job.ExclusiveUser, 1, 10))
	p := w.plan()
	wantStarts(t, p, first)
	w.apply(p)
	other, own, big := w.submit(of(2, job.ShareDefault, 1, 5)), w.submit(of(1, job.ShareDefault, 2, 5)), w.submit(of(1, job.ShareDefault, 2, 5))
	p = w.plan()
	wantStarts(t, p, own)
	if s := p.Starts[0].Alloc.Nodes[0]; s.WholeNode || s.Cores.Len() != 2 || s.Cores.Has(0) {
		t.Errorf("it starts with %+v, want two cores beside the first job's", s)
	}
	for _, id := range []job.ID{other, big} {
		if p.verdict(id) == nil {
			t.Errorf("job %d does not wait", id)
		}
	}
}

// Jobs that each want nodes for their user alone are on one together, and keep others off until the
// last of them has ended. So it is where the partition wants that of all.
func TestOwnersJoinEachOther(t *testing.T) {
	for _, byPartition := range []bool{false, true} {
		w := newWorld(1, 4)
		if byPartition {
			w.Partitions[0].OverSubscribe = partition.OverSubscribeUser
		}
		of := func(uid uint32, tasks uint32, limit job.Minutes) func(*job.Job) {
			return func(j *job.Job) {
				ask(tasks, limit)(j)
				j.Owner = &job.Owner{UID: uid, User: "u"}
				if !byPartition {
					j.Request.Placement.Sharing = job.ExclusiveUser
				}
			}
		}
		first := w.submit(of(1, 1, 10))
		p := w.plan()
		wantStarts(t, p, first)
		w.apply(p)
		longer, other, big := w.submit(of(1, 2, 30)), w.submit(of(2, 1, 5)), w.submit(of(1, 2, 5))
		p = w.plan()
		wantStarts(t, p, longer)
		if s := p.Starts[0].Alloc.Nodes[0]; !s.WholeNode || s.Cores.Len() != 2 || s.Cores.Has(0) {
			t.Errorf("it starts with %+v, want two cores beside the first job's, and the node kept", s)
		}
		if v := p.verdict(other); v == nil || v.Planned < w.now+30*minute {
			t.Errorf("another user's job is planned %+v, want it after both", v)
		}
		if p.verdict(big) == nil {
			t.Errorf("job %d does not wait for cores", big)
		}
	}
}
