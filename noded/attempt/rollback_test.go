package attempt

import (
	"errors"
	"os"
	"slices"
	"testing"

	"muster/api/pb"
	"muster/job"
	"muster/noded/shepherd"
)

// want returns a desired state with job 1, which was allocated at the given time.
func (n *node) want(allocatedMS int64) *pb.DesiredState {
	id := &pb.Attempt{Job: 1, AllocatedMs: allocatedMS}
	return &pb.DesiredState{Full: true, Attempts: []*pb.DesiredAttempt{{Attempt: id}}, Launch: []*pb.Launch{{
		Attempt: id, BootId: "boot", JournalId: n.set.cfg.Journal.ID, Batch: true, Uid: uint32(os.Getuid()), Gid: uint32(os.Getgid()),
		Info: &pb.JobInfo{ArrayTask: job.NoTask}, Nodes: []*pb.AllocatedNode{{Name: "n1", Cpus: 1, Tasks: 1}},
	}}}
}

func (n *node) run(d *pb.DesiredState) {
	n.t.Helper()
	n.reconcile(d)
	n.await("the launch", func() bool {
		a := n.set.find(d.Launch[0].Attempt)
		return a != nil && a.phase.IsLaunched()
	})
	n.event(&shepherd.Event{Started: &shepherd.Process{Key: shepherd.Key{Job: 1}, PID: noPID}})
}

func TestSet_ReplacesAttemptFromBeforeRollback(t *testing.T) {
	n := newNode(t)
	hasReconnected := false
	n.onLoop(func() { n.set.cfg.Reconnect = func() { hasReconnected = true } })
	n.run(n.want(100))
	n.reconcile(n.want(200))
	n.onLoop(func() {
		if n.set.runners[shepherd.Key{Job: 1}].deadlines.Ending == nil {
			t.Error("the old attempt is not being terminated")
		}
	})
	n.event(&shepherd.Event{Exited: &shepherd.Exit{Key: shepherd.Key{Job: 1}}})
	if r := n.released(1); r.Attempt.AllocatedMs != 100 {
		t.Errorf("reported %v, want the old attempt", r)
	}
	n.await("the request for the new attempt", func() bool { return hasReconnected })
	n.run(n.want(200))
}

func TestSet_ReportsAttemptWhoseEndTheControllersHaveLost(t *testing.T) {
	n := newNode(t)
	n.run(n.want(100))
	n.event(&shepherd.Event{Exited: &shepherd.Exit{Key: shepherd.Key{Job: 1}}})
	end := n.released(1)
	n.onLoop(func() { n.reports = nil })
	n.reconcile(n.want(100))
	n.onLoop(func() {
		if len(n.reports) > 0 {
			t.Errorf("reported %v although the end is on its way", n.reports)
		}
		n.set.Acknowledge(end.Number)
	})
	n.reconcile(n.want(100))
	if r := n.released(1); !r.NodeFault {
		t.Errorf("reported %v", r)
	}
}

func TestSet_RejectsLaunchesWhileDiskHangs(t *testing.T) {
	n := newNode(t)
	hung := errors.New("the disk hangs")
	n.onLoop(func() {
		n.set.Reconcile(n.want(100), 1)
		n.set.SetDiskFault(hung)
	})
	n.launch(2, true)
	for id := range uint32(2) {
		if r := n.released(id + 1); !r.Rejected || r.Detail != hung.Error() {
			t.Errorf("reported %v", r)
		}
	}
	n.onLoop(func() { n.set.SetDiskFault(nil) })
	n.launch(3, true)
	n.onLoop(func() {
		if !n.set.find(&pb.Attempt{Job: 3}).phase.IsLaunched() {
			t.Error("the node does not launch jobs again")
		}
	})
}

func TestSet_KeepsOtherNodesSharesOfAJobWhileDiskHangs(t *testing.T) {
	n := newNode(t)
	d := n.want(100)
	d.Launch[0].Batch = false
	n.onLoop(func() {
		n.set.Reconcile(d, 1)
		n.set.SetDiskFault(errors.New("the disk hangs"))
	})
	n.launch(2, false)
	n.onLoop(func() {
		if len(n.set.runners) != 2 || slices.ContainsFunc(n.reports, func(r *pb.Report) bool { return r.Rejected }) {
			t.Errorf("%d attempts remain after the reports %v, want both", len(n.set.runners), n.reports)
		}
	})
}
