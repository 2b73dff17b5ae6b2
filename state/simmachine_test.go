package state

import (
	"testing"

	"muster/accounting"
	"muster/job"
)

// An AttemptEnd yields the same state as the individual reports of all nodes.
func TestFinishedDoesWhatReportsDo(t *testing.T) {
	for name, before := range map[string]func(*world, job.ID){
		"running":   func(*world, job.ID) {},
		"cancelled": func(w *world, id job.ID) { w.cancel(Target{Job: id}) },
		"in grace": func(w *world, id job.ID) {
			w.must(&End{Targets: []Target{{Job: id}}, To: job.Preempted, Flags: job.Requeued, Grace: 60})
		},
		"suspended": func(w *world, id job.ID) { w.must(&Suspend{Targets: []Target{{Job: id}}}) },
		"has a dependent": func(w *world, id job.ID) {
			w.submit(func(n *NewJob) {
				inQ(n)
				n.Deps = []job.Dependency{{Kind: job.DependAfterOK, On: id, Task: job.NoTask}}
			})
		},
		"partly released": func(w *world, id job.ID) {
			w.must(&Report{Job: id, Attempt: w.job(id).Attempt, Node: "n3", Released: true})
		},
	} {
		for _, timedOut := range []bool{false, true} {
			running := func() (*world, *job.Job) {
				w, _, names := wideWorld(t, accounting.QOS{}, 6, 0)
				id := w.submit(func(n *NewJob) {
					inQ(n)
					n.Request.Mail.Types = job.MailEnd | job.MailFail | job.MailRequeue
				})
				w.start(id, names...)
				before(w, id)
				return w, w.job(id)
			}
			want, j := running()
			var reports []Envelope
			for _, s := range j.Alloc.Nodes {
				r := &Report{Job: j.ID, Attempt: j.Attempt, Node: s.Name, Ended: s.Node == j.Alloc.BatchNode, Released: true, TimedOut: timedOut, At: want.now + 1000}
				reports = append(reports, NewEnvelope(r, Actor{}, RequestID{}))
			}
			want.apply(reports...)
			got, _ := running()
			s := NewSimulated(got.m)
			s.DoAfter(want.now, []Finished{{Job: j.ID, Attempt: j.Attempt, TimedOut: timedOut}}, nil)
			if snap := s.Snapshot(); snap.Hash() != want.m.Snapshot().Hash() || snap.NodeUse(j.Alloc.BatchNode) != nil {
				t.Errorf("%s, timed out %v: %+v\nwant %+v", name, timedOut, snap.Job(j.ID), want.job(j.ID))
			}
		}
	}
}
