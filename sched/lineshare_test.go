package sched

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"muster/job"
	"muster/partition/placement"
)

// Lines that share their segments say what lines say that each have their own, and no segments get lost.
func TestSharedLinesSayWhatSingleOnesDo(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		const nodes = 6
		store, all := &lineStore{}, placement.Resources{Cores: 8, MemoryMB: 100}
		shared, single := make([]line, nodes), make([]line, nodes)
		shared[0].begin(store, 0, &all)
		for i := range nodes {
			shared[i].copy(&shared[0])
			single[i].begin(store, 0, &all)
		}
		for range rapid.IntRange(1, 12).Draw(t, "spots") {
			s := spot{start: job.Time(rapid.IntRange(0, 9).Draw(t, "start"))}
			s.end = s.start + job.Time(rapid.IntRange(1, 9).Draw(t, "length"))
			sign := rapid.SampledFrom([]int{-1, 1}).Draw(t, "sign")
			for _, at := range rapid.SliceOfN(rapid.IntRange(0, nodes-1), 1, nodes).Draw(t, "nodes") {
				room := placement.Resources{Cores: rapid.IntRange(1, 2).Draw(t, "cores"), MemoryMB: 5}
				s.placed = append(s.placed, placement.Assignment{Candidate: at, NodeShare: placement.NodeShare{Resources: room}})
				single[at].change(s.start, s.end, &room, sign)
			}
			if len(s.placed) == 1 {
				shared[s.placed[0].Candidate].change(s.start, s.end, &s.placed[0].Resources, sign)
			} else {
				changeAll(shared, &s, sign)
			}
			users := map[*segments]int{}
			for i := range nodes {
				users[shared[i].segments]++
			}
			for i, l := range shared {
				if !l.equal(&single[i]) || l.changed != single[i].changed || l.users != users[l.segments] {
					t.Fatalf("node %d: %+v of %d lines, want %+v", i, *l.segments, users[l.segments], *single[i].segments)
				}
			}
		}
	})
}

func TestNthEarliest(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var list []twins
		var times []job.Time
		for _, at := range rapid.SliceOfN(rapid.SampledFrom([]job.Time{1, 2, 3, 5, 8}), 1, 20).Draw(t, "times") {
			count := rapid.IntRange(1, 3).Draw(t, "count")
			list, times = append(list, twins{count: count, earliest: at}), append(times, slices.Repeat([]job.Time{at}, count)...)
		}
		slices.Sort(times)
		n := rapid.IntRange(1, len(times)).Draw(t, "n")
		if got := nthEarliest(list, n); got != times[n-1] {
			t.Fatalf("%d, want %d", got, times[n-1])
		}
	})
}
