package ctld

import (
	"runtime"
	"testing"
	"time"

	"muster/api"
	"muster/api/identity"
	"muster/api/pb"
	"muster/internal/wire"
)

// A job that uses no optional feature must not pay for any. The limits are a little above
// the measured counts, which do not depend on the host. Raise one only for work that every job needs.
//
// The test is not parallel, because it counts the allocations of the whole process.
func TestPlainJob_Cost(t *testing.T) {
	const (
		warmUp, jobs   = 20, 100
		maxCommands    = 3.5 // submit, start and end, and the leader's clock ticks
		maxBytes       = 420
		maxAllocations = 1400
		// An idle controller's timers allocate about 900 times a second, so a slow host would charge each job more.
		timerAllocationsPerSecond = 1000
	)
	tc := newTestCluster(t, 1)
	tc.start(tc.names...)
	leader, _ := tc.waitLeader()
	client := tc.client(identity.Login, "login", "c1")
	node := tc.connectNode("n1", "c1")
	node.ackConfig(tc)
	// Jobs run one at a time, so that batching cannot hide a cost.
	run := func(from, to byte) {
		for n := from; n < to; n++ {
			request, body := newSubmit(n)
			chunks, end := call(t, client, alice, request, body)
			var reply api.SubmitReply
			if end.Err != nil || wire.Decode(chunks[0], &reply) != nil {
				t.Fatalf("submit: %v", end.Err)
			}
			node.await(isLaunchOf(reply.Jobs[0]))
			node.lastReport++
			node.send(&pb.FromNode{Report: &pb.Report{Number: node.lastReport, Attempt: &pb.Attempt{Job: uint32(reply.Jobs[0])}, Ended: true, Released: true}})
			node.await(func(m *pb.ToNode) bool { return len(m.ReportAcks) > 0 })
		}
	}
	run(0, warmUp)
	var before, after runtime.MemStats
	logBefore := leader.store.RaftStatus()
	runtime.ReadMemStats(&before)
	start := time.Now()
	run(warmUp, warmUp+jobs)
	ofTimers := uint64(time.Since(start).Seconds() * timerAllocationsPerSecond)
	runtime.ReadMemStats(&after)
	logAfter := leader.store.RaftStatus()

	for _, c := range []struct {
		name  string
		total uint64
		limit float64
	}{
		{"Raft commands", logAfter.LogCommands - logBefore.LogCommands, maxCommands},
		{"bytes of Raft log", logAfter.LogBytes - logBefore.LogBytes, maxBytes},
		{"allocations", after.Mallocs - before.Mallocs - ofTimers, maxAllocations},
	} {
		each := float64(c.total) / jobs
		t.Logf("%.1f %s per job", each, c.name)
		if each == 0 || each > c.limit {
			t.Errorf("a plain job costs %.1f %s, want at most %v", each, c.name, c.limit)
		}
	}
}
