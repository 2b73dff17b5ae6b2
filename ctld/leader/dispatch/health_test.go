package dispatch

import (
	"slices"
	"strings"
	"testing"

	"muster/api/pb"
	"muster/ctld/nodes/nodeconn"
	"muster/health"
	"muster/internal/wire"
	"muster/job"
)

var hungMount = health.Finding{Check: health.CheckMountHang, Device: "/shared", Severity: health.SeverityBroken, Summary: "hangs"}

func (n *fakeNode) sendHealth(r health.Report) {
	n.session.Receive(&pb.FromNode{Health: wire.Encode(nil, &r)})
}

func (n *fakeNode) waitHealthAck(seq uint64) {
	n.c.t.Helper()
	n.waitFor(func(m *pb.ToNode) bool { return m.HealthAck == seq })
}

// connectWithHealth attaches n1 with a hello that carries a health report.
func (c *fakeCluster) connectWithHealth(d *Dispatcher, r health.Report, running ...*pb.Attempt) *fakeNode {
	n := &fakeNode{c: c, name: "n1", boot: "b", mailbox: nodeconn.NewMailbox()}
	hello := c.hello("n1", "b", running...)
	hello.Health = wire.Encode(nil, &r)
	n.session = d.Attach(hello, n.mailbox)
	return n
}

func TestHealth_ReportWithoutChangeIsOnlyAcknowledged(t *testing.T) {
	c := newFakeCluster(t)
	n, _ := c.connect(c.startDispatcher(1), "n1", "b")
	index := c.Snapshot().Index()
	n.sendHealth(health.Report{Seq: 1})
	n.waitHealthAck(1)
	n.session.Receive(&pb.FromNode{Health: []byte("\xff\xff\xff")})
	n.sendHealth(health.Report{Seq: 2, Active: []health.Finding{hungMount}})
	newEvidence := hungMount
	newEvidence.Evidence = "for 10 s"
	n.sendHealth(health.Report{Seq: 3, Active: []health.Finding{newEvidence}})
	n.waitHealthAck(3)
	if entries := c.Snapshot().Index() - index; entries != 1 {
		t.Errorf("got %d Raft entries, want 1", entries)
	}
}

func TestHealth_HelloIsAppliedWithRegistration(t *testing.T) {
	c := newFakeCluster(t)
	d := c.startDispatcher(1)
	index := c.Snapshot().Index()
	broken := health.Report{Seq: 1, Active: []health.Finding{hungMount}}
	n := c.connectWithHealth(d, broken)
	n.waitHealthAck(1)
	if snap := c.Snapshot(); snap.Index() != index+1 || snap.NodeByName("n1").Available() {
		t.Errorf("after %d entries, available: %t; want one entry that blocks the node", snap.Index()-index, snap.NodeByName("n1").Available())
	}
	n.sendHealth(health.Report{Seq: 2})
	c.connectWithHealth(c.startDispatcher(2), broken)
	if !c.Snapshot().NodeByName("n1").Available() {
		t.Error("an old hello that was replayed to a new leader blocked the node again")
	}
}

func TestHealth_FloodIsRateLimited(t *testing.T) {
	for _, test := range []struct {
		name        string
		fill        func(r *health.Report)
		wantEntries uint64
	}{
		{"flapping probe", func(r *health.Report) {
			if r.Seq%2 == 1 {
				r.Active = []health.Finding{hungMount}
			}
		}, healthBurst},
		{"repeated event", func(r *health.Report) { r.Events = []health.Event{{Seq: r.Seq, Finding: hungMount}} }, 2},
	} {
		t.Run(test.name, func(t *testing.T) {
			c := newFakeCluster(t)
			d := c.startDispatcher(1)
			n, _ := c.connect(d, "n1", "b")
			index := c.Snapshot().Index()
			const last = 1001
			for seq := range uint64(last) {
				r := health.Report{Seq: seq + 1}
				test.fill(&r)
				n.sendHealth(r)
			}
			if entries := c.Snapshot().Index() - index; entries != test.wantEntries {
				t.Errorf("got %d Raft entries, want %d", entries, test.wantEntries)
			}
			c.clock.Advance(repeatInterval)
			d.retryHealth()
			n.waitHealthAck(last)
		})
	}
}

func TestHealth_JobIsToldWithItsTermination(t *testing.T) {
	fatal := health.Report{Seq: 1, Active: []health.Finding{{Check: health.CheckSXid, Severity: health.SeverityBroken, Summary: "SXid 12020"}}}
	for _, name := range []string{"connected", "reconnecting"} {
		t.Run(name, func(t *testing.T) {
			c := newFakeCluster(t)
			d := c.startDispatcher(1)
			n, _ := c.connect(d, "n1", "b")
			id := c.startJob("n1")
			n.waitLaunch(id)
			if name == "connected" {
				n.sendHealth(fatal)
			} else {
				n = c.connectWithHealth(d, fatal, &pb.Attempt{Job: uint32(id)})
			}
			m := n.waitFor(func(m *pb.ToNode) bool { return len(terminated(m.Desired)) > 0 })
			isTold := slices.ContainsFunc(m.Desired.Notices, func(notice *pb.Notice) bool { return strings.Contains(notice.Text, "node n1: SXid 12020") })
			if !isTold || c.job(id).State != job.NodeFail {
				t.Errorf("job is %s, and its node got %v", c.job(id).State, m)
			}
		})
	}
}

func TestHealth_RequeuedJobIsToldAgain(t *testing.T) {
	c := newFakeCluster(t)
	d := c.startDispatcher(1)
	broken, _ := c.connect(d, "n1", "b")
	healthy, _ := c.connect(d, "n2", "b")
	id := c.startJob("n1")
	broken.waitLaunch(id)
	broken.sendHealth(health.Report{Seq: 1, Active: []health.Finding{{Check: health.CheckSXid, Severity: health.SeverityBroken, Summary: "SXid 12020"}}})
	broken.waitTermination(id)
	broken.report(&pb.Report{Attempt: attempt(id, 0), Released: true})
	c.allocate(id, "n2")
	m := healthy.waitFor(func(m *pb.ToNode) bool { return len(m.GetDesired().GetLaunch()) > 0 })
	const want = "earlier attempt: health check on node n1: SXid 12020"
	notices := m.Desired.Notices
	if len(notices) != 1 || notices[0].Text != want || notices[0].Attempt.Attempt != 1 {
		t.Errorf("got notices %v, want %q for attempt 1", notices, want)
	}
}

func TestHealth_DeferredReportPrecedesReleaseOfFailedJob(t *testing.T) {
	c := newFakeCluster(t)
	n, _ := c.connect(c.startDispatcher(1), "n1", "b")
	id := c.startJob("n1")
	n.waitLaunch(id)
	n.report(&pb.Report{Attempt: attempt(id, 0), Ended: true, ExitCode: 1})
	const last = 2*healthBurst + 1
	for seq := uint64(1); seq <= last; seq++ { // exhausts the rate limit
		r := health.Report{Seq: seq}
		if seq%2 == 1 {
			r.Active = []health.Finding{{Check: health.CheckClockOffset, Severity: health.SeverityInfo, Summary: "offset"}}
		}
		if seq == last {
			r.Active = []health.Finding{hungMount}
		}
		n.sendHealth(r)
	}
	if !c.Snapshot().NodeByName("n1").Available() {
		t.Fatal("the last health report was not deferred")
	}
	n.report(&pb.Report{Attempt: attempt(id, 0), Released: true})
	if c.Snapshot().NodeByName("n1").Available() {
		t.Error("the release was applied without the health report")
	}
}
