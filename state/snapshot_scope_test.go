package state

import (
	"slices"
	"testing"

	"muster/job"
)

func TestCandidates_FollowTheRarestCondition(t *testing.T) {
	h := newHarness(t)
	submit := func(uid uint32, user, name string) job.ID {
		return h.submit(func(n *NewJob) {
			n.Owner.UID = uid
			n.Owner.User = user
			n.Request.Name = name
		})
	}
	ended := submit(1, "small", "common")
	h.must(&Terminate{Targets: []Target{{Job: ended}}, FinalState: job.Cancelled})
	var many []job.ID
	for range 300 { // more than the first limit
		many = append(many, submit(2, "large", "common"))
	}
	rare := submit(2, "large", "rare")
	pending := submit(1, "small", "common")
	renamed := submit(1, "renamed", "other")

	for _, snap := range []*Snapshot{h.m.Snapshot(), restoredCopy(t, h.m.Snapshot()).Snapshot()} {
		for _, c := range []struct {
			scope JobScope
			want  []job.ID
		}{
			{UserScope(1), []job.ID{ended, pending, renamed}},
			{JobScope{Users: []string{"small"}}, []job.ID{ended, pending}},
			{JobScope{Users: []string{"renamed", "1", "small"}}, []job.ID{ended, pending, renamed}},
			{JobScope{Users: []string{"nobody"}}, nil},
			{JobScope{Users: []string{"large"}, Names: []string{"rare"}}, []job.ID{rare}},
			{JobScope{Names: []string{"common"}}, slices.Concat([]job.ID{ended}, many, []job.ID{pending})},
			{JobScope{Names: []string{"common"}, NotPending: true}, []job.ID{ended}},
			{JobScope{}, slices.Concat([]job.ID{ended}, many, []job.ID{rare, pending, renamed})},
		} {
			var got []job.ID
			for j := range snap.Candidates(c.scope) {
				got = append(got, j.ID)
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("%+v: got jobs %v, want %v", c.scope, got, c.want)
			}
		}
	}
}

func TestStoresMoreThan_IgnoresTheJobsOfOthers(t *testing.T) {
	h := newHarness(t)
	for uid := range uint32(10) {
		h.submit(func(n *NewJob) { n.Owner.UID = uid })
	}
	snap := h.m.Snapshot()
	before := snap.ScannedRecords()
	if snap.StoresMoreThan(1, 2*smallItemBytes) || snap.ScannedRecords() != before {
		t.Error("a user who is far from the limit exceeds it, or has the jobs visited")
	}
	if !snap.StoresMoreThan(1, smallItemBytes-1) || snap.ScannedRecords() == before {
		t.Error("a user who is over the limit does not exceed it, or has no job visited")
	}
}
