package ctld

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"testing"

	"google.golang.org/grpc"

	"muster/api/pb"
	"muster/internal/wire"
	"muster/job"
	"muster/sched"
)

// sentPlans is a stream that keeps what is sent.
type sentPlans struct {
	grpc.ServerStreamingServer[pb.PlansReply]
	list []*pb.PlansReply
}

func (s *sentPlans) Send(m *pb.PlansReply) error {
	s.list = append(s.list, m)
	return nil
}
func (s *sentPlans) Context() context.Context { return context.Background() }

// A follower that takes the differences in has the leader's table, and little is sent
// when little has changed.
func TestVerdictsTravelAsChanges(t *testing.T) {
	const waiting = 3 * planChunk / 2
	table := map[job.ID]sched.Diagnosis{}
	for id := range job.ID(waiting) {
		table[id+1] = sched.Diagnosis{Job: id + 1, Reasons: []sched.PendingReason{{Reason: job.ReasonResources, Detail: fmt.Sprint(id)}}, Planned: 5, Nodes: []job.NodeID{1}}
	}
	var leader, follower verdicts
	var last uint64
	show := func(table map[job.ID]sched.Diagnosis) {
		leader.show(&sched.Plan{Diagnoses: slices.Collect(maps.Values(table))}, nil)
	}
	leader.set(map[job.ID]sched.Diagnosis{waiting + 1: {Job: waiting + 1}}) // from the leader before it
	give := func(next map[job.ID]sched.Diagnosis) (verdictsSent int) {
		t.Helper()
		s := &sentPlans{}
		show(next)
		news := leader.since(last)
		if err := sendTable(s, &news); err != nil {
			t.Fatal(err)
		}
		last = news.version
		for _, m := range s.list {
			var list verdictList
			if err := wire.Decode(m.Verdicts, &list); err != nil {
				t.Fatal(err)
			}
			if m.Full {
				follower.set(map[job.ID]sched.Diagnosis{})
			}
			follower.change(list.Verdicts, m.Gone)
			verdictsSent += len(list.Verdicts)
		}
		got := follower.jobs
		if !maps.EqualFunc(got, next, func(a, b sched.Diagnosis) bool { return a.Equal(&b) }) {
			t.Errorf("the follower has %d verdicts, and not those of the leader, who has %d", len(got), len(next))
		}
		return verdictsSent
	}
	if n := give(table); n != waiting {
		t.Errorf("%d verdicts are sent at first, want all %d", n, waiting)
	}
	before := leader.since(0).list
	next := maps.Clone(table)
	delete(next, 1) // it has started
	later := next[7]
	later.Planned = 6
	next[7] = later
	if n := give(next); n != 1 {
		t.Errorf("%d verdicts are sent after one has changed", n)
	}
	if slices.ContainsFunc(before, func(v sched.Diagnosis) bool { return v.Planned != 5 }) || len(before) != waiting {
		t.Error("a table that a reader holds has changed")
	}
	if n := give(maps.Clone(next)); n != 0 {
		t.Errorf("%d verdicts are sent though none has changed", n)
	}
	show(table)
	if n := give(next); n != 1 {
		t.Errorf("%d verdicts are sent after two tables, want that of job 7 once", n)
	}
	for range newsKept {
		show(table)
		show(next)
	}
	if n := give(next); n != len(next) {
		t.Errorf("%d verdicts are sent to one who was away, want all", n)
	}
}
