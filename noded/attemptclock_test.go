package noded

import (
	"slices"
	"testing"
	"time"

	"muster/api/pb"
	"muster/job"
)

// Reports and the time limit use the attempt clock, which is eight hours from the node's wall clock
// here, and which survives a restart of the daemon.
func TestAttemptClock_DatesReports(t *testing.T) {
	t.Parallel()
	const lagMS = 8 * 3_600_000
	s := newTestNode(t)
	start := time.Now().UnixMilli() - lagMS
	end := start + 600_000
	s.launch(1, "echo started; until [ -e go ]; do sleep 0.02; done", stdout("out"), func(l *pb.Launch, _ *job.Request) {
		l.ClockLagMs = lagMS
		l.StartMs = start
		l.EndMs = end
	})
	s.waitForOutput("out", "started")
	s.stop()
	s.mu.Lock()
	s.full = &pb.DesiredState{Full: true, Attempts: []*pb.DesiredAttempt{{Attempt: &pb.Attempt{Job: 1}}}}
	s.mu.Unlock()
	s.start()
	s.send(&pb.ToNode{Desired: &pb.DesiredState{Attempts: []*pb.DesiredAttempt{{Attempt: &pb.Attempt{Job: 1}, EndMs: end, ConfirmMs: 42}}}})
	var confirmation *pb.Report
	s.waitFor("the confirmation", func() bool {
		for _, r := range s.reports {
			if r.ConfirmsMs == 42 {
				confirmation = r
			}
		}
		return confirmation != nil
	})
	s.launch(2, "touch go")
	ended := s.waitReleased(1)
	times := []int64{start - 5, confirmation.AtMs, ended.AtMs, time.Now().UnixMilli() - lagMS + 5} // clocks are read in whole ms
	if ended.TimedOut || !slices.IsSorted(times) {
		t.Errorf("timed out: %v; start, confirmation, end and now: %v", ended.TimedOut, times)
	}
}

// A restored cluster may launch an attempt that the node has run, or still runs, for the lost one.
func TestRestore_NodeForgetsAttempts(t *testing.T) {
	t.Parallel()
	s := newTestNode(t)
	s.launch(1, "true")
	s.waitReleased(1)
	s.launch(2, "echo started; sleep 600", stdout("old"))
	s.waitForOutput("old", "started")
	s.send(&pb.ToNode{Desired: &pb.DesiredState{Full: true, RestoreId: 7, Attempts: []*pb.DesiredAttempt{{Attempt: &pb.Attempt{Job: 2}}}}})
	s.waitFor("a hello without attempts", func() bool { return s.hello.RestoreId == 7 && len(s.hello.Running) == 0 })
	s.launch(1, "echo again", stdout("one"))
	s.launch(2, "echo again", stdout("two"))
	s.waitForOutput("one", "again")
	s.waitForOutput("two", "again")
}

// More time limits expire while the event loop is busy than its queue holds.
func TestTimeLimit_ManyExpireAtOnce(t *testing.T) {
	t.Parallel()
	const jobs = 300
	s := newTestNode(t)
	for id := uint32(1); id <= jobs; id++ {
		s.launch(id, "", func(l *pb.Launch, _ *job.Request) { l.Batch = false })
		s.waitUntilActive(id)
	}
	end := time.Now().Add(time.Second)
	d := new(pb.DesiredState)
	for id := uint32(1); id <= jobs; id++ {
		d.Attempts = append(d.Attempts, &pb.DesiredAttempt{Attempt: &pb.Attempt{Job: id}, EndMs: end.UnixMilli()})
	}
	s.send(&pb.ToNode{Desired: d})
	s.send(&pb.ToNode{Signal: &pb.Signal{Id: 1}})
	s.waitFor("the answer that follows the limits", func() bool { return len(s.signals) > 0 })
	s.onLoop(func() { time.Sleep(time.Until(end) + 200*time.Millisecond) })
	for id := uint32(1); id <= jobs; id++ {
		if r := s.waitReleased(id); !r.TimedOut {
			t.Fatalf("job %d: reported %v, want a timeout", id, r)
		}
	}
}
