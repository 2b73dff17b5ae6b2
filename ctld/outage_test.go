package ctld

import (
	"bytes"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"muster/accounting"
	"muster/api"
	"muster/api/identity"
	"muster/api/pb"
	"muster/ctld/store/restore"
	"muster/internal/clock"
	"muster/internal/wire"
	"muster/job"
	"muster/partition"
	"muster/state"
)

// offsetClock is the system clock, shifted by a fixed time.
type offsetClock struct {
	clock.System
	offset time.Duration
}

func (c offsetClock) Now() time.Time { return time.Now().Add(c.offset) }

// setClocks shifts the clocks of the named controllers from their next start on.
func (tc *testCluster) setClocks(offset time.Duration, names ...string) {
	for _, name := range names {
		tc.clocks[name] = offsetClock{offset: offset}
	}
}

// commit proposes a command on the leader, bypassing the handlers.
func (tc *testCluster) commit(leader *runningController, cmd state.Command) {
	tc.t.Helper()
	result, _, err := leader.Propose(tc.t.Context(), leader.internalEnvelope(cmd))
	if err != nil || result.Code != state.OK {
		tc.t.Fatalf("%T: %v %s", cmd, err, result.Text)
	}
}

// addAssociation gives alice an association, so that her usage is recorded.
func (tc *testCluster) addAssociation(leader *runningController) {
	tc.t.Helper()
	tc.commit(leader, &state.UpdateRegistry{BaseSerial: leader.Snapshot().Registry().Serial, Changes: []accounting.Change{
		{Account: &accounting.Account{Name: "physics"}},
		{Assoc: &accounting.Association{Account: "physics", Parent: "root", Shares: 1}},
		{User: &accounting.User{Name: "alice", DefaultAccount: "physics"}},
		{Assoc: &accounting.Association{Account: "physics", User: "alice", Shares: 1}},
	}})
}

// chargedTime returns the run time that alice has been charged for, after a usage update.
func (tc *testCluster) chargedTime(leader *runningController) time.Duration {
	tc.t.Helper()
	tc.commit(leader, &state.DecayUsage{})
	return time.Duration(leader.Snapshot().Usage("physics", "alice", "", "").Wall.Seconds()) * time.Second
}

// submitTo submits a job for one node that is not requeued.
func (tc *testCluster) submitTo(leader *runningController, node string, timing job.Timing) job.ID {
	tc.t.Helper()
	r, body := newSubmit(0)
	r.RequestID = api.NewRequestID()
	body.Jobs[0].Request.Timing = timing
	body.Jobs[0].Request.Placement.Nodes = []string{node}
	chunks, end := call(tc.t, tc.client(identity.Login, "login", leader.cfg.Name), alice, r, body)
	var reply api.SubmitReply
	if end.Err != nil || wire.Decode(chunks[0], &reply) != nil {
		tc.t.Fatalf("submit: %v", end.Err)
	}
	return reply.Jobs[0]
}

// waitLaunch waits for the launch of a job, and returns it with the time at which its attempt clock
// starts.
func (n *fakeNode) waitLaunch(tc *testCluster, id job.ID) (launch *pb.Launch, clockMS int64) {
	n.t.Helper()
	tc.waitFor(fmt.Sprintf("job %d is launched", id), func() bool {
		return n.hasReceived(func(m *pb.ToNode) bool {
			for _, l := range m.GetDesired().GetLaunch() {
				if l.Attempt.Job == uint32(id) {
					launch = l
					clockMS = m.LeaderTimeMs - l.ClockLagMs
				}
			}
			return launch != nil
		})
	})
	return launch, clockMS
}

// confirm waits until the node is asked about a job, and responds that the attempt clock is the
// given time behind state time.
func (n *fakeNode) confirm(tc *testCluster, id job.ID, lagMS int64) {
	n.t.Helper()
	var asked int64
	tc.waitFor(fmt.Sprintf("the node is asked about job %d", id), func() bool {
		return n.hasReceived(func(m *pb.ToNode) bool {
			for _, l := range m.GetDesired().GetAttempts() {
				if l.Attempt.Job == uint32(id) {
					asked = max(asked, l.ConfirmMs)
				}
			}
			return asked != 0
		})
	})
	n.lastReport++
	n.send(&pb.FromNode{Report: &pb.Report{Number: n.lastReport, Attempt: &pb.Attempt{Job: uint32(id)}, ConfirmsMs: asked, AtMs: asked - lagMS}})
}

// wantAbout fails the test unless got is within half a minute of want, which allows for a slow host.
func wantAbout(t *testing.T, quantity string, got, want time.Duration) {
	t.Helper()
	if (got - want).Abs() > 30*time.Second {
		t.Errorf("%s = %s, want %s", quantity, got, want)
	}
}

// All controllers lose power. When they return, the clock of one is a day ahead.
func TestOutage_StateTimeAndUsage(t *testing.T) {
	t.Parallel()
	for _, outage := range []time.Duration{4 * time.Minute, 8 * time.Hour} {
		t.Run(outage.String(), func(t *testing.T) {
			t.Parallel()
			testOutage(t, outage)
		})
	}
}

func testOutage(t *testing.T, outage time.Duration) {
	tc := newTestCluster(t, 3)
	tc.appendConfig("[priority]\nhalf_life = \"0s\"\n")
	tc.setClocks(-outage, tc.names...)
	tc.start(tc.names...)
	leader, _ := tc.waitLeader()
	tc.addAssociation(leader)
	n1 := tc.connectNode("n1", leader.cfg.Name)
	n2 := tc.connectNode("n2", leader.cfg.Name)
	n1.ackConfig(tc)
	n2.ackConfig(tc)
	ends := tc.submitTo(leader, "n1", job.Timing{Limit: 2})
	continues := tc.submitTo(leader, "n1", job.Timing{Limit: 600})
	undelivered := tc.submitTo(leader, "n1", job.Timing{Limit: 1})
	lost := tc.submitTo(leader, "n2", job.Timing{Limit: 1})
	due := tc.submitTo(leader, "n1", job.Timing{Limit: 1, Begin: leader.Now().Add(3 * time.Minute)})
	for _, id := range []job.ID{ends, continues, undelivered} {
		n1.waitLaunch(tc, id)
	}
	n2.waitLaunch(tc, lost)
	hourly := partition.Reservation{Name: "hourly", Start: leader.Now().Add(time.Minute), End: leader.Now().Add(3 * time.Minute),
		Users: []string{"root"}, Flags: []string{partition.FlagHourly}}
	tc.commit(leader, &state.SetReservation{Create: true, Value: hourly})
	before := leader.Snapshot()
	for _, name := range tc.names {
		tc.stop(name)
	}

	tc.setClocks(0, tc.names...)
	tc.setClocks(24*time.Hour, "c1")
	tc.start(tc.names...)
	leader, _ = tc.waitLeader()
	wantAbout(t, "error of state time", time.Until(leader.Snapshot().Now().Std()), 0)
	// Advancing the reservation shows that the periodic tasks have run before any node is back.
	tc.waitFor("the reservation has advanced", func() bool { return leader.Snapshot().Reservation("hourly").Start > leader.Now() })
	if got, want := leader.Snapshot().Reservation("hourly").Start, hourly.Start.Add(max(time.Hour, outage)); got != want {
		t.Errorf("the reservation starts at %s, want %s", got.Std(), want.Std())
	}
	wantAbout(t, "usage before the nodes are back", tc.chargedTime(leader), 0)

	n1 = tc.connectNodeWith("n1", leader.cfg.Name, func(h *pb.Hello) {
		h.Running = []*pb.Attempt{{Job: uint32(ends)}, {Job: uint32(continues)}}
	})
	n1.ackConfig(tc)
	n1.send(&pb.FromNode{Report: &pb.Report{Number: 1000, Attempt: &pb.Attempt{Job: uint32(ends)}, Ended: true, Released: true,
		AtMs: int64(before.Job(ends).Times.Start) + 90_000}})
	n1.confirm(tc, continues, 0)
	launch, clockMS := n1.waitLaunch(tc, undelivered)
	wantAbout(t, "time limit of the late launch", job.Time(launch.EndMs).Sub(job.Time(clockMS)), time.Minute)
	n1.confirm(tc, undelivered, launch.ClockLagMs)
	n1.waitLaunch(tc, due)
	tc.connectNodeWith("n2", leader.cfg.Name, func(h *pb.Hello) { h.BootId = "after the power cut" })
	tc.waitFor("all jobs are accounted for", func() bool {
		snap := leader.Snapshot()
		return !snap.Job(ends).IsUnconfirmed() && !snap.Job(continues).IsUnconfirmed() && !snap.Job(undelivered).IsUnconfirmed() && !snap.Job(lost).IsUnconfirmed()
	})

	snap := leader.Snapshot()
	if j := snap.Job(ends); j.State != job.Completed || j.Times.End.Sub(j.Times.Start) != 90*time.Second {
		t.Errorf("the job that ended during the outage is %s after %s", j.State, j.Times.End.Sub(j.Times.Start))
	}
	for id, want := range map[job.ID]time.Duration{continues: outage, undelivered: 0} {
		if snap.Job(id).State != job.Running {
			t.Errorf("job %d is %s, want it running", id, snap.Job(id).State)
		}
		wantAbout(t, fmt.Sprintf("run time of job %d", id), snap.Now().Sub(snap.Job(id).Times.Start), want)
	}
	wantAbout(t, "usage", tc.chargedTime(leader), outage+90*time.Second)
	tc.waitFor("the wrong clock is exported", func() bool {
		_, metrics := httpGet(t, leader.webHandler(), "/metrics")
		var offset float64
		_, value, _ := strings.Cut(metrics, `muster_clock_offset_seconds{controller="c1"} `)
		fmt.Sscan(value, &offset)
		return offset > 86_390 && offset < 86_410
	})
}

// writeBackup returns a backup without the certificate authority.
func (tc *testCluster) writeBackup(leader *runningController) *bytes.Buffer {
	tc.t.Helper()
	var b bytes.Buffer
	w, err := restore.NewWriter(&b)
	if err == nil {
		err = leader.Backup(tc.t.Context(), func(p *api.BackupPart) error { return w.Add(wire.Encode(nil, p)) })
	}
	if err == nil {
		err = w.Close()
	}
	if err != nil {
		tc.t.Fatal(err)
	}
	return &b
}

func TestRestore_DayOldBackup(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 1)
	tc.setClocks(-24*time.Hour, "c1")
	tc.start("c1")
	leader, _ := tc.waitLeader()
	tc.addAssociation(leader)
	n1 := tc.connectNode("n1", "c1")
	n1.ackConfig(tc)
	n1.waitLaunch(tc, tc.submitTo(leader, "n1", job.Timing{Limit: 6000}))
	due := tc.submitTo(leader, "n1", job.Timing{Limit: 1, Begin: leader.Now().Add(time.Hour)})
	backup := tc.writeBackup(leader)
	lost := tc.submitTo(leader, "n1", job.Timing{})
	tc.stop("c1")

	cfg := tc.config("c1")
	if err := os.Rename(cfg.Data, filepath.Join(tc.dir, "lost")); err != nil {
		t.Fatal(err)
	}
	result, err := restore.Restore(t.Context(), backup, restore.RestoreOptions{Name: "c1", Data: cfg.Data, Config: cfg.File, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	tc.setClocks(0, "c1")
	tc.start("c1")
	leader, _ = tc.waitLeader()
	id := tc.submitTo(leader, "n2", job.Timing{})
	if id != result.NextJob || id < lost+1_860_000 {
		t.Errorf("the first job has ID %d; the restore announced %d, and job %d was lost", id, result.NextJob, lost)
	}
	wantAbout(t, "error of its submit time", time.Until(leader.Snapshot().Job(id).Times.Submit.Std()), 0)
	wantAbout(t, "usage", tc.chargedTime(leader), 0)

	n1 = tc.connectNode("n1", "c1")
	var restoreID uint64
	tc.waitFor("the node is told about the restore", func() bool {
		return n1.hasReceived(func(m *pb.ToNode) bool {
			restoreID = m.GetDesired().GetRestoreId()
			return restoreID != 0
		})
	})
	if n := leader.Snapshot().NodeByName("n1"); n.State != partition.NodeDown {
		t.Errorf("the node is %v before it has discarded its attempts", n.State)
	}
	n1 = tc.connectNodeWith("n1", "c1", func(h *pb.Hello) { h.RestoreId = restoreID })
	n1.ackConfig(tc)
	launch, clockMS := n1.waitLaunch(tc, due)
	wantAbout(t, "time limit", job.Time(launch.EndMs).Sub(job.Time(clockMS)), time.Minute)
}

// restartAfterJump restarts the only controller with its clock at offset, and waits until it asks for confirmation.
func (tc *testCluster) restartAfterJump(offset time.Duration) *runningController {
	tc.t.Helper()
	tc.stop("c1")
	tc.setClocks(offset, "c1")
	tc.start("c1")
	c := tc.running["c1"]
	tc.waitFor("c1 notices the jump", c.store.HasClockJump)
	return c
}

func TestClockJump_WrongClockLeavesNoTrace(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 1)
	tc.start("c1")
	tc.waitLeader()
	tc.submit(1, "c1")
	tc.restartAfterJump(246 * 24 * time.Hour)
	tc.stop("c1")
	tc.setClocks(0, "c1")
	tc.start("c1")
	leader, _ := tc.waitLeader()
	if ahead := time.Until(leader.Now().Std()); ahead > time.Hour {
		t.Errorf("state time is ahead by %s", ahead)
	}
}

func TestClockJump_LongShutdownNeedsAnAdministrator(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 1)
	tc.setClocks(-20*24*time.Hour, "c1")
	tc.start("c1")
	tc.waitLeader()
	tc.submit(1, "c1")
	c := tc.restartAfterJump(0)

	client := tc.client(identity.Controller, "c1", "c1")
	chunks, _ := call(t, client, alice, *api.MethodPing.NewCall(nil), nil)
	var status api.PingReply
	if err := wire.Decode(chunks[0], &status); err != nil || !strings.Contains(status.Summary(), "muster controllers confirm-time") {
		t.Errorf("got status %q and error %v, want the command to run", status.Summary(), err)
	}
	confirm := *api.MethodConfirmTime.NewCall(nil)
	if _, end := call(t, client, alice, confirm, nil); end.Err == nil || end.Err.Kind != api.ErrDenied || c.isLeader() {
		t.Fatalf("a user's confirmation: got error %v, want a denial", end.Err)
	}
	tc.waitFor("root has confirmed the time", func() bool {
		_, end := call(t, client, rootCaller, confirm, nil)
		return end.Err == nil
	})
	if behind := time.Since(c.Snapshot().Now().Std()); behind > time.Hour {
		t.Errorf("state time is behind by %s", behind)
	}
}

func TestCall_FailsOnlyIfTheSubmittedJobIsProvenLost(t *testing.T) {
	tc := newTestCluster(t, 1)
	tc.start("c1")
	tc.waitLeader()
	r, body := newSubmit(1)
	chunks, end := call(t, tc.client(identity.Login, "login", "c1"), alice, r, body)
	var reply api.SubmitReply
	if err := wire.Decode(bytes.Join(chunks, nil), &reply); err != nil || end.Err != nil || reply.Submitted.ID != reply.Jobs[0] {
		t.Fatalf("submit: got %+v, %v, %v", reply, end.Err, err)
	}
	tc.stop("c1")
	tc.setClocks(time.Hour, "c1")
	tc.start("c1")
	leader, _ := tc.waitLeader()
	tc.commit(leader, &state.Tick{})
	own := reply.Submitted
	outageStart, outageEnd := leader.Snapshot().LastOutage()
	tests := []struct {
		name      string
		submitted api.JobIdentity
		isLost    bool
	}{
		{"survived the outage", own, false},
		{"ID reused", api.JobIdentity{ID: own.ID, Time: own.Time + 1}, true},
		{"submitted in the lost time", api.JobIdentity{ID: own.ID + 1, Time: outageStart + 1}, true},
		{"purged", api.JobIdentity{ID: own.ID + 1, Time: outageStart}, false},
		{"not applied here yet", api.JobIdentity{ID: own.ID + 1, Time: outageEnd}, false},
	}
	client := tc.client(identity.Login, "login", "c1")
	for _, tt := range tests {
		_, end := call(t, client, alice, api.Call{Method: api.MethodJobs.Name, Submitted: tt.submitted}, &api.JobQuery{})
		if (end.Err != nil) != tt.isLost || tt.isLost && end.Err.Kind != api.ErrRestored {
			t.Errorf("%s: got error %v, want ErrRestored: %t", tt.name, end.Err, tt.isLost)
		}
	}
}
