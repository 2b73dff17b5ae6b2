package diagnoses

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"muster/api/pb"
	"muster/internal/wire"
	"muster/job"
	"muster/sched"
)

// The follower's cache matches the leader's after every update, and only changed
// diagnoses are sent.
func TestSender_SendsOnlyChanges(t *testing.T) {
	const pending = 3 * maxPerMessage / 2
	table := map[job.ID]sched.Diagnosis{}
	for id := range job.ID(pending) {
		table[id+1] = sched.Diagnosis{
			Kept:    []sched.KeptDevices{{Node: 2, Kind: 1, Count: 4}},
			Job:     id + 1,
			Reasons: []job.PendingReason{{Reason: job.ReasonReqNodeNotAvail, Unavailable: 2, Detail: fmt.Sprint(id)}},
			Planned: 5,
			Nodes:   []job.NodeID{1},
		}
	}
	var leader, follower Cache
	leader.replace(map[job.ID]sched.Diagnosis{pending + 1: {Job: pending + 1}}) // left by the previous leader

	sent := 0
	receiver := NewReceiver(&follower)
	sender := NewSender(&leader, func(m *pb.PlansReply) error {
		var list wireList
		if err := wire.Decode(m.Diagnoses, &list); err != nil {
			return err
		}
		sent += len(list.Diagnoses)
		return receiver.Apply(m)
	})
	publish := func(table map[job.ID]sched.Diagnosis) {
		leader.Publish(&sched.Plan{Diagnoses: slices.Collect(maps.Values(table))})
	}
	// replicate publishes want and returns the number of diagnoses sent.
	replicate := func(want map[job.ID]sched.Diagnosis) int {
		t.Helper()
		publish(want)
		sent = 0
		if err := sender.SendChanges(); err != nil {
			t.Fatal(err)
		}
		if err := receiver.Apply(&pb.PlansReply{Index: 1}); err != nil {
			t.Fatal(err)
		}
		if !maps.EqualFunc(follower.byJob, want, func(a, b sched.Diagnosis) bool { return a.Equal(&b) }) {
			t.Errorf("the follower's %d diagnoses differ from the leader's %d", len(follower.byJob), len(want))
		}
		keeping := slices.DeleteFunc(slices.Sorted(maps.Keys(want)), func(id job.ID) bool { return want[id].Kept == nil })
		if !slices.Equal(leader.KeepingDevices(), keeping) || !slices.Equal(follower.KeepingDevices(), keeping) {
			t.Errorf("%d jobs keep devices on the leader and %d on the follower, want %d",
				len(leader.KeepingDevices()), len(follower.KeepingDevices()), len(keeping))
		}
		return sent
	}

	if n := replicate(table); n != pending {
		t.Errorf("first update: sent %d diagnoses, want %d", n, pending)
	}
	held := leader.since(0).updated
	next := maps.Clone(table)
	delete(next, 1) // job 1 has started
	delayed := next[7]
	delayed.Planned = 6
	delayed.Kept = nil
	next[7] = delayed
	if n := replicate(next); n != 1 {
		t.Errorf("one change: sent %d diagnoses, want 1", n)
	}
	if slices.ContainsFunc(held, func(d sched.Diagnosis) bool { return d.Planned != 5 }) || len(held) != pending {
		t.Error("a table held by a reader was modified")
	}
	if n := replicate(maps.Clone(next)); n != 0 {
		t.Errorf("no change: sent %d diagnoses, want 0", n)
	}
	publish(table)
	if n := replicate(next); n != 1 {
		t.Errorf("job 7 changed twice: sent %d diagnoses, want 1", n)
	}
	for range 20 {
		publish(table)
		publish(next)
	}
	if n := replicate(next); n != 1 {
		t.Errorf("many cycles with small changes: sent %d diagnoses, want 1", n)
	}
	publish(nil)
	publish(table)
	if n := replicate(next); n != len(next) {
		t.Errorf("follower behind the history: sent %d diagnoses, want all %d", n, len(next))
	}
}
