package query

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"muster/api"
	"muster/internal/bitset"
	"muster/job"
	"muster/partition"
	"muster/state"
)

// The report period is rounded to whole hours and clamped. An empty period, or one far in the
// future, is rejected.
func TestUsage_Period(t *testing.T) {
	c := newCore(t)
	from := c.now - c.now%3_600_000
	var reply api.UsageReply
	if err := c.call(t, 0, api.MethodUsage, &api.UsageQuery{From: from + 1, To: c.now + 1}, &reply); err != nil {
		t.Fatal(err)
	}
	if reply.From != from || reply.To != from+3_600_000 || reply.Cluster == "" {
		t.Errorf("got %d to %d of cluster %q, want one whole hour from %d", reply.From, reply.To, reply.Cluster, from)
	}
	var all api.UsageReply
	if err := c.call(t, 0, api.MethodUsage, &api.UsageQuery{From: -1 << 60, To: 1 << 60}, &all); err != nil || all.From != 0 || all.To < c.now {
		t.Errorf("unbounded period: %v, %d to %d", err, all.From, all.To)
	}
	for _, q := range []api.UsageQuery{{From: 5000, To: 5000}, {From: -5, To: -1}, {From: job.Time(1) << 50, To: job.Time(1) << 51}} {
		if err := c.call(t, 0, api.MethodUsage, &q, &reply); err == nil {
			t.Errorf("%+v was accepted, want an error", q)
		}
	}
}

// The job size report includes only the selected jobs.
func TestUsage_SizeFilters(t *testing.T) {
	c := newCore(t)
	id := c.submit(t, nil)
	c.start(t, id, job.NoTask, "n1")
	other := c.submit(t, func(n *state.NewJob) { n.Owner = job.Owner{UID: 1002, GID: 200, User: "bob", Group: "staff"} })
	c.start(t, other, job.NoTask, "n2")
	c.now += 60_000
	c.exit(t, other, 0)
	for _, tt := range []struct {
		only api.UsageFilter
		want string
	}{
		{api.UsageFilter{}, "alice bob"},
		{api.UsageFilter{Jobs: []api.JobRef{{ID: other}}}, "bob"},
		{api.UsageFilter{GIDs: []uint32{100}}, "alice"},
		{api.UsageFilter{GIDs: []uint32{200, 100}, Partitions: []string{"debug"}}, "alice bob"},
		{api.UsageFilter{Partitions: []string{"short"}}, ""},
		{api.UsageFilter{Nodes: []string{"n2", "n3"}}, "bob"},
	} {
		var reply api.UsageReply
		if err := c.call(t, 0, api.MethodUsage, &api.UsageQuery{From: c.now - 3_600_000, To: c.now + 1, Sizes: true, Filter: tt.only}, &reply); err != nil {
			t.Fatal(err)
		}
		var users []string
		for _, s := range reply.Sizes {
			users = append(users, s.User)
		}
		if got := strings.Join(users, " "); got != tt.want {
			t.Errorf("%+v: %q, want %q", tt.only, got, tt.want)
		}
	}
}

// Usage of an unknown account, as from an import, is reported under root.
func TestUsage_DeletedAccount(t *testing.T) {
	tree := []api.UsageAccount{{Name: "root"}, {Name: "lab", Parent: "root"}}
	got := withDeletedAccounts(tree, nil, []api.UsageRow{{Account: "lab"}, {Account: "gone"}, {Account: ""}, {Account: "gone", User: "ann"}})
	if want := append(tree, api.UsageAccount{Name: "gone", Parent: "root"}); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if got := withDeletedAccounts(nil, nil, []api.UsageRow{{Account: "gone"}}); len(got) != 0 {
		t.Errorf("without any accounts: %v", got)
	}
}

// Each unchanged period of a reservation reports exactly its jobs' usage in that period,
// regardless of hour boundaries. An ongoing period ends at the planned end.
func TestUsage_Reservations(t *testing.T) {
	c := newCore(t)
	begun := (c.now/3_600_000 + 1) * 3_600_000                             // the start of an hour
	at := func(minutes job.Time) { c.now = begun + minutes*60_000 - 1000 } // the next command adds one second
	r := partition.Reservation{Name: "r", Start: begun, End: begun + 8*3_600_000, Nodes: []job.NodeID{1}}
	at(0)
	c.mustApply(t, &state.SetReservation{Create: true, Value: r})
	run := func(node string, from, to job.Time, reservation string) {
		at(from)
		id := c.submit(t, nil)
		at(from)
		n := c.m.Snapshot().NodeByName(node)
		c.mustApply(t, &state.Start{Job: id, Task: job.NoTask, Limit: 600, Alloc: job.Allocation{
			Partition: "debug", Reservation: reservation, CPUs: 2, MemoryMB: 200, BatchNode: n.ID,
			Nodes: []job.Share{{Node: n.ID, Name: node, CPUs: 2, Tasks: 2, MemoryMB: 200, Cores: bitset.Of(0, 1)}},
		}})
		if to != 0 {
			at(to)
			c.now += 1000
			c.exit(t, id, 0)
		}
	}
	run("n1", 10, 20, "r")
	run("n2", 20, 25, "") // outside the reservation
	at(30)
	r.End = r.End + 3_600_000
	r.Nodes = []job.NodeID{1, 3}
	c.mustApply(t, &state.SetReservation{Value: r})
	run("n1", 40, 190, "r")
	run("n1", 200, 0, "r") // still running
	at(210)
	c.now += 1000
	var reply api.UsageReply
	if err := c.call(t, 0, api.MethodUsage, &api.UsageQuery{From: begun, To: begun + 3_600_000, Reserved: true}, &reply); err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, e := range reply.Events {
		if e.Kind == "RESERVED" {
			got = append(got, fmt.Sprintf("%d-%d %v held %v", (e.From-begun)/60_000, (e.To-begun)/60_000, e.Resources, e.Allocated))
		}
	}
	// Two CPUs for 10 minutes in the first period, and for 150 plus 10 minutes in the second.
	if want := []string{"0-30 [{cpu 8}] held [{cpu 1200}]", "30-540 [{cpu 16}] held [{cpu 19200}]"}; !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}
