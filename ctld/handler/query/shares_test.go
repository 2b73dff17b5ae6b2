package query

import (
	"fmt"
	"testing"

	"muster/api"
	"muster/internal/bitset"
	"muster/job"
	"muster/state"
)

// runJob runs a 2-CPU job of user in account phys for the given number of seconds.
func (c *fakeCore) runJob(t *testing.T, user string, seconds int64) {
	t.Helper()
	id := c.mustApply(t, &state.Submit{Jobs: []state.NewJob{{Owner: job.Owner{UID: 1001, User: user}, Account: "phys", QOS: "normal", Request: job.Request{Partitions: []string{"debug"}}}}}).Jobs[0]
	n := c.m.Snapshot().NodeByName("n1")
	c.mustApply(t, &state.Start{Job: id, Task: job.NoTask, Limit: 60, Alloc: job.Allocation{Partition: "debug", CPUs: 2, MemoryMB: 120, Billing: 2, BatchNode: n.ID,
		Nodes: []job.Share{{Node: n.ID, Name: n.Name, CPUs: 2, MemoryMB: 120, Cores: bitset.Range(0, 2)}}}})
	c.now += job.Time(seconds * 1000)
	c.mustApply(t, &state.AttemptReport{Job: id, Node: "n1", Ended: true, Released: true, At: c.now})
}

// Checks the usage columns of sshare.
func TestShares_Usage(t *testing.T) {
	c := newSharesCore(t)
	c.runJob(t, "alice", 300)
	c.runJob(t, "bob", 100)
	j := c.m.Snapshot()
	raw := func(user string) uint64 { return j.Usage("phys", user, "", "").Raw.Seconds() }
	if raw("alice") != 600 || raw("bob") != 200 {
		t.Fatalf("alice used %d, bob %d", raw("alice"), raw("bob"))
	}
	shares := c.list(t, "alice", api.AccountingListQuery{Kinds: api.ListShares}).Shares
	got := describe(shares, func(s *api.ShareRecord) string {
		return fmt.Sprintf("%s|%d|%g|%g|%.6f|%g", s.Account, s.RawUsage, s.NormUsage.Float(), s.EffectiveUsage.Float(), s.FairShare.Float(), s.LevelFS.Float())
	})
	want := "root|800|NaN|1|NaN|NaN root|0|0|0|1.000000|+Inf bio|0|0|0|NaN|+Inf phys|800|1|1|NaN|0.5 phys|600|0.75|0.75|0.666667|1 phys|200|0.25|0.25|0.666667|1"
	if got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	if got, want := fmt.Sprint(shares[0].UsedSeconds), "[billing=800 cpu=800 mem=48000M node=400]"; got != want {
		t.Errorf("TRES-seconds of root: got %s, want %s", got, want)
	}
	cluster := *j.Cluster()
	cluster.Policy.Priority.Classic = true
	c.mustApply(t, &state.Configure{Cluster: cluster})
	got = describe(c.list(t, "alice", api.AccountingListQuery{Kinds: api.ListShares}).Shares, func(s *api.ShareRecord) string {
		return fmt.Sprintf("%s|%.6f|%g", s.User, s.FairShare.Float(), s.LevelFS.Float())
	})
	if got != "|NaN|NaN root|1.000000|NaN |NaN|NaN |NaN|NaN alice|0.176777|NaN bob|0.088388|NaN" {
		t.Errorf("classic: %s", got)
	}
}
