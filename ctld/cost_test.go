package ctld

import (
	"runtime"
	"slices"
	"testing"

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
		maxAllocations = 1270
	)
	tc := newTestCluster(t, 1)
	tc.start(tc.names...)
	leader, _ := tc.waitLeader()
	client := tc.client(identity.Login, "login", "c1")
	node := tc.connectNode("n1", "c1")
	node.ackConfig(tc)
	// Jobs run one at a time, so that batching cannot hide a cost. The result is the median of their allocations,
	// because a total would include the work of timers, of which a slow host does more for each job.
	run := func(from, to byte) uint64 {
		var allocations []uint64
		for n := from; n < to; n++ {
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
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
			runtime.ReadMemStats(&after)
			allocations = append(allocations, after.Mallocs-before.Mallocs)
		}
		slices.Sort(allocations)
		return allocations[len(allocations)/2]
	}
	run(0, warmUp)
	logBefore := leader.store.RaftStatus()
	allocations := run(warmUp, warmUp+jobs)
	logAfter := leader.store.RaftStatus()

	for _, c := range []struct {
		name  string
		total uint64
		limit float64
	}{
		{"Raft commands", logAfter.LogCommands - logBefore.LogCommands, maxCommands},
		{"bytes of Raft log", logAfter.LogBytes - logBefore.LogBytes, maxBytes},
		{"allocations", allocations * jobs, maxAllocations},
	} {
		each := float64(c.total) / jobs
		t.Logf("%.1f %s per job", each, c.name)
		if each == 0 || each > c.limit {
			t.Errorf("a plain job costs %.1f %s, want at most %v", each, c.name, c.limit)
		}
	}
}
