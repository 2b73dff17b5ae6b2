package state

import (
	"testing"

	"muster/accounting"
	"muster/job"
)

// An AttemptEnd yields the same state as the individual reports of all nodes.
func TestSimMachine_AttemptEndMatchesReports(t *testing.T) {
	for name, before := range map[string]func(*harness, job.ID){
		"running":   func(*harness, job.ID) {},
		"cancelled": func(h *harness, id job.ID) { h.cancel(Target{Job: id}) },
		"in grace": func(h *harness, id job.ID) {
			h.must(&Terminate{Targets: []Target{{Job: id}}, FinalState: job.Preempted, Then: job.ActionRequeue, Grace: 60})
		},
		"suspended": func(h *harness, id job.ID) { h.must(&Suspend{Targets: []Target{{Job: id}}}) },
		"has a dependent": func(h *harness, id job.ID) {
			h.submit(func(n *NewJob) {
				withQOS(n)
				n.Deps = []job.Dependency{{Kind: job.DependAfterOK, On: id, Task: job.NoTask}}
			})
		},
		"partly released": func(h *harness, id job.ID) {
			h.must(&AttemptReport{Job: id, Attempt: h.job(id).Attempt.Number, Node: "n3", Released: true})
		},
	} {
		for _, timedOut := range []bool{false, true} {
			running := func() (*harness, *job.Job) {
				h, _, names := newWideJobHarness(t, accounting.QOS{}, 6, 0)
				id := h.submit(func(n *NewJob) {
					withQOS(n)
					n.Request.Mail.Types = job.MailEnd | job.MailFail | job.MailRequeue
				})
				h.start(id, names...)
				before(h, id)
				return h, h.job(id)
			}
			want, j := running()
			var reports []Envelope
			for _, s := range j.Alloc.Nodes {
				r := &AttemptReport{Job: j.ID, Attempt: j.Attempt.Number, Node: s.Name, Ended: s.Node == j.Alloc.BatchNode, Released: true, TimedOut: timedOut, At: want.now + 1000}
				reports = append(reports, NewEnvelope(r, Actor{}, RequestID{}))
			}
			want.apply(reports...)
			got, _ := running()
			s := NewSimMachine(got.m)
			s.ApplyWithEnds(want.now, []AttemptEnd{{Job: j.ID, Attempt: j.Attempt.Number, TimedOut: timedOut}}, nil)
			if snap := s.Snapshot(); snap.Hash() != want.m.Snapshot().Hash() || snap.NodeUse(j.Alloc.BatchNode) != nil {
				t.Errorf("%s, timed out %v: %+v\nwant %+v", name, timedOut, snap.Job(j.ID), want.job(j.ID))
			}
		}
	}
}
