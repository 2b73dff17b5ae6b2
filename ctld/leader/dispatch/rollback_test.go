package dispatch

import (
	"errors"
	"slices"
	"testing"

	"muster/api/pb"
	"muster/job"
	"muster/state"
)

func having(seen *pb.History, running ...*pb.Attempt) func(*pb.Hello) {
	return func(h *pb.Hello) {
		h.History = seen
		h.Running = running
	}
}

func (n *fakeNode) isRewound() bool {
	return slices.ContainsFunc(n.waitClosed(), func(m *pb.ToNode) bool { return m.Rewind != nil })
}

func TestRollback_IsProvedByLaterHistory(t *testing.T) {
	const start = 1_800_000_000_000
	for name, seen := range map[string]*pb.History{
		"term":                {Term: 9, Index: 1},
		"index":               {Term: 1, Index: 1000},
		"entry in the outage": {Term: 1, Index: 1, EntryMs: start + 30_000},
	} {
		t.Run(name, func(t *testing.T) {
			c := newFakeCluster(t)
			n1, _ := c.connect(c.startDispatcher(1), "n1", "b1")
			kept, ended := c.startJob("n1"), c.startJob("n1")
			running := n1.waitLaunch(kept).Attempt
			c.mu.Lock()
			c.index++
			c.now += 60_000
			_, err := c.m.Apply(c.index, &state.Entry{Now: c.now, AfterOutage: true})
			c.mu.Unlock()
			if err != nil {
				t.Fatal(err)
			}

			d := c.startDispatcher(2)
			if !c.attach(d, "b1", having(seen, running)).isRewound() {
				t.Fatal("the node was not told to forget its history")
			}
			if c.job(kept).State != job.Running || c.job(ended).State == job.Running {
				t.Errorf("the job that runs is %s, and the one that has ended is %s", c.job(kept).State, c.job(ended).State)
			}
			next := c.Snapshot().NextJobID()
			if next < 1_000_000 || c.Snapshot().NodeByName("n1").RollbackAt == 0 {
				t.Errorf("the next job is %d, or the rollback was not recorded", next)
			}
			c.attach(d, "b1", having(seen, running)).waitClosed()
			if got := c.Snapshot().NextJobID(); got != next {
				t.Errorf("a repeated claim has moved the next job from %d to %d", next, got)
			}
		})
	}
}

func TestRollback_RaisesNoFalseAlarm(t *testing.T) {
	seen := &pb.History{Term: 9, Index: 1000}
	for name, tc := range map[string]struct {
		term      uint64
		isNew     bool
		submitErr error
	}{
		"deposed leader":       {term: 2, submitErr: errors.New("not the leader")},
		"recovered cluster":    {term: 1_800_000_000},
		"from another cluster": {term: 2, isNew: true},
	} {
		t.Run(name, func(t *testing.T) {
			c := newFakeCluster(t)
			if !tc.isNew {
				c.connect(c.startDispatcher(1), "n1", "b1")
			}
			c.mu.Lock()
			c.submitErr = tc.submitErr
			c.mu.Unlock()
			if got := c.attach(c.startDispatcher(tc.term), "b1", having(seen)).isRewound(); got != (tc.submitErr == nil) {
				t.Errorf("rewound: %t", got)
			}
			if snap := c.Snapshot(); snap.NextJobID() != 1 || snap.NodeByName("n1").RollbackAt != 0 {
				t.Errorf("the next job is %d, or a rollback was recorded", snap.NextJobID())
			}
		})
	}
}

func TestOldAttempt_IsNotTakenForNewJobWithItsID(t *testing.T) {
	c := newFakeCluster(t)
	d := c.startDispatcher(1)
	c.connect(d, "n1", "b1")
	id := c.startJob("n1")
	old := toAttempt(c.job(id))
	old.AllocatedMs--

	n1, full := c.connect(d, "n1", "b1", old)
	if len(full.Desired.Launch) != 1 {
		t.Errorf("got %v, want the launch of the new job", full.Desired)
	}
	n1.report(&pb.Report{Attempt: old, Ended: true, Released: true})
	if got := c.job(id).State; got != job.Running {
		t.Errorf("the new job is %s", got)
	}
}
