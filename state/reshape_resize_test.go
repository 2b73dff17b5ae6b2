package state

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"muster/job"
)

// applyResizeEvent extends applyRecoveryEvent.
func (h *harness) applyResizeEvent(id job.ID, event string) {
	h.t.Helper()
	name, arg, _ := strings.Cut(event, ":")
	attempt := h.job(id).Attempt.Number
	grow := func() *Reshape {
		c := &Reshape{Change: job.Reshape{Op: job.Grow, Job: id, Attempt: attempt}}
		if arg != "" {
			c.Change.Join = h.startCmd(id, job.NoTask, 0, arg).Alloc.Nodes
		}
		return c
	}
	switch name {
	case "shrink":
		h.must(&Reshape{Change: job.Reshape{Op: job.Shrink, Job: id, Attempt: attempt, Leave: []job.NodeID{h.node(arg).ID}, Grace: 30, Cause: job.ResizeReclaim}})
	case "enforce":
		h.must(&Reshape{Change: job.Reshape{Op: job.TakeOverdue, Job: id, Attempt: attempt}})
	case "grow":
		h.must(grow())
	case "cannot-grow":
		h.mustFail(Stale, grow())
	case "gone":
		h.mustFail(NoLongerFits, grow())
	case "saves":
		h.must(&AttemptReport{Job: id, Attempt: attempt, Node: "n1", Ended: true, Result: job.Result{ExitCode: job.ExitSaved}})
	case "old-leader": // commands that were computed for the previous attempt
		h.mustFail(Stale, &Reshape{Change: job.Reshape{Op: job.Replace, Job: id, Attempt: attempt - 1}})
		h.mustFail(Stale, &Reshape{Change: job.Reshape{Op: job.TakeOverdue, Job: id, Attempt: attempt - 1}})
		attempt--
		h.mustFail(Stale, grow())
	case "restarts": // the node's daemon
		h.register(arg, "boot1", AttemptID{Job: id, Attempt: attempt})
	default:
		h.applyRecoveryEvent(id, event)
	}
}

// startElasticJob starts a job of two to four nodes on n1, n2 and n3, with its script on n1.
func (h *harness) startElasticJob() job.ID {
	id := h.submit(func(j *NewJob) {
		j.Request.Size.MinNodes = 2
		j.Request.Size.MaxNodes = 4
		j.Request.Recovery.Elastic = true
		j.Request.Recovery.OnNodeFail = job.NodeFailRestartJob
		j.Request.Recovery.CheckpointSignal.Before = 60
	})
	h.start(id, "n1", "n2", "n3")
	return id
}

func TestResize_SurvivesFaults(t *testing.T) {
	const (
		shrunk  = "RUNNING 1 [n1 n2] [] 0 restarts [3>2 reclaim]"
		grown   = "RUNNING 1 [n1 n2 n3 n4] [] 0 restarts [3>4 growth]"
		stopped = "grow:n4 saves stops:n1,n2,n3 "
	)
	tests := []struct{ name, events, want string }{
		{"shrinks", "shrink:n3 saves stops:n1,n2,n3 replace old-leader:n4", shrunk},
		{"shrink waits for the leaving node", "shrink:n3 saves stops:n1,n2 too-early stops:n3 replace", shrunk},
		{"warning is ignored", "shrink:n3 enforce minute enforce too-early stops:n1,n2,n3 replace", shrunk},
		{"daemons restart during a shrink", "shrink:n3 restarts:n1 saves restarts:n3 stops:n1,n2 too-early stops:n3 replace", shrunk},
		{"leaving node fails while saving", "shrink:n3 down:n3 stops:n1,n2 too-early expires:n3 replace",
			"RUNNING 1 [n1 n2] [NODE_FAIL/n3] 1 restarts [3>2 reclaim]"},
		{"leaving node fails while stopping", "shrink:n3 saves stops:n1,n2 down:n3 too-early expires:n3 replace",
			"RUNNING 1 [n1 n2] [NODE_FAIL/n3] 1 restarts [3>2 reclaim]"},
		{"node fails after it has left", "shrink:n3 saves stops:n3 reboots:n3 stops:n1,n2 replace", shrunk},
		{"staying node fails while saving", "shrink:n3 reboots:n2 stops:n1,n3 unfit replace:n2>n4",
			"RUNNING 1 [n1 n4] [NODE_FAIL/n2] 1 restarts [3>2 reclaim]"},
		{"script's node fails once stopped", "shrink:n3 saves stops:n1,n2,n3 reboots:n1 unfit replace:n1>n4",
			"RUNNING 1 [n4 n2] [NODE_FAIL/n1] 1 restarts [3>2 reclaim]"},

		{"grows", stopped + "grow:n4 old-leader:n5", grown},
		{"growth waits for all nodes", "grow:n4 cannot-grow:n4 saves stops:n1,n2 cannot-grow:n4 stops:n3 grow:n4", grown},
		{"daemons restart during a growth", "grow:n4 restarts:n1 saves restarts:n2 stops:n1,n2,n3 reconnects:n3 grow:n4", grown},
		{"new leader names no nodes", stopped + "too-early minute replace", "RUNNING 1 [n1 n2 n3] [] 0 restarts []"},
		{"new node fails", stopped + "down:n4 gone:n4 grow", "RUNNING 1 [n1 n2 n3] [] 0 restarts []"},
		{"node fails while saving to grow", "grow:n4 down:n2 stops:n1,n3 cannot-grow:n4 too-early:n2>n4 expires:n2 replace:n2>n4",
			"RUNNING 1 [n1 n4 n3] [NODE_FAIL/n2] 1 restarts []"},
		{"node fails while waiting for new nodes", stopped + "reboots:n2 cannot-grow:n4 minute replace:n2>n4",
			"RUNNING 1 [n1 n4 n3] [NODE_FAIL/n2] 1 restarts []"},
		{"shrink overtakes a growth", "grow:n4 shrink:n3 saves stops:n1,n2,n3 cannot-grow:n4 replace", shrunk},
		{"shrink while waiting for new nodes", stopped + "shrink:n3 cannot-grow:n4 minute replace", shrunk},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			h := newRecoveryHarness(t)
			id := h.startElasticJob()
			for event := range strings.FieldsSeq(tt.events) {
				h.applyResizeEvent(id, event)
				checkInvariants(t, h.m.Snapshot())
			}
			var resizes []string
			for _, r := range h.job(id).Resizes {
				resizes = append(resizes, fmt.Sprintf("%d>%d %s", r.From, r.To, r.Cause))
			}
			if got := fmt.Sprintf("%s %d restarts %v", h.describeRecovery(id), h.job(id).Restarts(), resizes); got != tt.want {
				t.Errorf("got  %s\nwant %s", got, tt.want)
			}
		})
	}
}

func TestResize_RecordsEnergyOnce(t *testing.T) {
	h := newRecoveryHarness(t)
	id := h.startElasticJob()
	h.applyResizeEvent(id, "shrink:n3")
	h.applyResizeEvent(id, "saves")
	for _, node := range []string{"n1", "n2", "n3"} {
		h.must(&AttemptReport{Job: id, Node: node, Released: true, Joules: 100})
	}
	h.applyResizeEvent(id, "replace")
	total := h.job(id).Alloc.Joules
	for _, record := range h.m.Snapshot().OutboxJobs(0) {
		total += record.Alloc.Joules
	}
	if total != 300 {
		t.Errorf("the records hold %d J, want 300", total)
	}
}

func TestResize_JobThatContinuesKeepsItsAttempt(t *testing.T) {
	h := newHarness(t)
	id := h.submit(func(j *NewJob) {
		j.Request.Size.MinNodes = 2
		j.Request.Size.MaxNodes = 4
		j.Request.Recovery.Elastic = true
		j.Request.Recovery.OnNodeFail = job.NodeFailContinue
	})
	h.start(id, "n1", "n2", "n3")
	for _, c := range []struct {
		events string
		size   uint32
	}{{"grow:n4", 4}, {"shrink:n3 enforce", 3}} {
		for event := range strings.FieldsSeq(c.events) {
			h.now = h.now.Add(time.Minute)
			h.applyResizeEvent(id, event)
		}
		if j := h.job(id); j.Alloc.Size() != c.size || j.Attempt.Number != 0 || j.State != job.Running {
			t.Errorf("after %s: %s on %d nodes in attempt %d, want %d nodes", c.events, j.State, j.Alloc.Size(), j.Attempt.Number, c.size)
		}
	}
}

func (h *harness) startContinuingElasticJob(sizes ...uint32) job.ID {
	return h.startForIncidents(func(q *job.Request) {
		q.Size = job.Size{MinNodes: sizes[0], MaxNodes: 4, NodeCounts: sizes}
		q.Recovery = job.RecoveryOptions{Elastic: true, OnNodeFail: job.NodeFailContinue, CheckpointSignal: job.Signal{Number: 10, Before: 60}}
	}, "n1", "n2", "n3", "n4")
}

func TestElastic_ShrinkByUserCapsGrowth(t *testing.T) {
	h := newRecoveryHarness(t)
	id := h.startContinuingElasticJob(1, 2, 4)
	h.must(&Update{Target: Target{Job: id}, KeepNodes: h.ids("n1", "n2")})
	wantEqual(t, "size", h.job(id).Request.Size, job.Size{MinNodes: 1, MaxNodes: 2, NodeCounts: []uint32{1, 2}})
}

func TestElastic_DrainShrinksToAnAllowedSize(t *testing.T) {
	h := newHarness(t)
	h.configureResume(true)
	id := h.startContinuingElasticJob(2, 4)
	h.setNodeState("n3", "DRAIN")
	h.must(&WarnOfDrains{Jobs: []job.ID{id}})
	for i, share := range h.job(id).Alloc.Nodes {
		wantEqual(t, share.Name+" is returning", share.IsReturning(), i >= 2)
	}
	h.applyRecoveryEvent(id, "reboots:n3")
	wantEqual(t, "job", h.describeRecovery(id), "RUNNING 0 [n1 n2 n4] []")
}

func TestElastic_GrowsOnlyToAllowedSizesOnDistinctNodes(t *testing.T) {
	h := newRecoveryHarness(t)
	id := h.startContinuingElasticJob(2, 4)
	for event := range strings.FieldsSeq("shrink:n3 minute enforce stops:n3,n4 quarter-hour") {
		h.applyResizeEvent(id, event)
	}
	grow := func(nodes ...string) *Reshape {
		return &Reshape{Change: job.Reshape{Op: job.Grow, Job: id, Join: h.startCmd(id, job.NoTask, 0, nodes...).Alloc.Nodes}}
	}
	h.mustFail(NoLongerFits, grow("n5"))
	h.mustFail(NoLongerFits, grow("n5", "n5"))
	h.must(grow("n5", "n3"))
	wantEqual(t, "job", h.describeRecovery(id), "RUNNING 0 [n1 n2 n5 n3] []")
	h.mustSkip(Invalid, &Update{Target: Target{Job: id}, KeepNodes: h.ids("n1", "n5")})
}

func TestElastic_GrowthKeepsTheSpare(t *testing.T) {
	h := newRecoveryHarness(t)
	id := h.startForIncidents(func(q *job.Request) {
		q.Size = job.Size{MinNodes: 2, MaxNodes: 4}
		q.Recovery = job.RecoveryOptions{Elastic: true, SpareNodes: 1, OnNodeFail: job.NodeFailContinue}
	}, "n1", "n2", "n3")
	h.applyResizeEvent(id, "quarter-hour")
	h.applyResizeEvent(id, "grow:n4")
	wantEqual(t, "job", h.describeRecovery(id), "RUNNING 0 [n1 n2 n4 +n3] []")
}
