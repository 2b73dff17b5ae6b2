package state

import (
	"slices"
	"testing"

	"muster/job"
	"muster/partition"
)

func TestSetSparePools_RecordsIdleTime(t *testing.T) {
	h := newHarness(t)
	id := h.node("n1").ID
	pool := h.m.Snapshot().Cluster().Partitions[0].Name
	h.mustFail(Invalid, &SetSparePools{Changes: []PoolChange{{Node: id, Partition: pool}}})
	h.must(&SetSparePools{Changes: []PoolChange{{Node: id, Partition: "deleted", State: partition.SpareIdle}, {Node: 999}}})
	if got := h.node("n1").SparePool; got != "" {
		t.Fatalf("the node is in pool %q, which does not exist", got)
	}

	var changedAt []job.Time
	for _, state := range []partition.SpareState{partition.SpareDraining, partition.SpareIdle, partition.SpareLent} {
		h.now += 60_000
		h.must(&SetSparePools{Changes: []PoolChange{{Node: id, Partition: pool, State: state}}})
		changedAt = append(changedAt, h.m.Snapshot().Now())
	}
	var idle []job.Time
	first, _ := h.m.Snapshot().OutboxRange()
	for _, record := range h.m.Snapshot().Outbox(first) {
		if e := record.Event; e != nil && e.IdleSpare {
			idle = append(idle, e.From, e.To)
		}
	}
	if !slices.Equal(idle, changedAt[1:]) {
		t.Errorf("got the idle interval %v, want %v", idle, changedAt[1:])
	}
}
