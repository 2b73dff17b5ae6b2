package gres

import (
	"slices"
	"testing"

	"muster/internal/bitset"
)

func TestShards(t *testing.T) {
	v := Inventory{Counts: []Item{{Name: "shard", Count: 8}}, Devices: []Device{{Name: "gpu", Index: 1}, {Name: "gpu", Index: 0}}}
	s := v.Shards()
	if s.PerGPU != 4 || !slices.Equal(s.GPUs, []int{0, 1}) || s.All().Len() != 8 {
		t.Fatalf("%+v", s)
	}
	if name, blocked := s.Blocked("gpu", bitset.Of(1)); name != "shard" || !slices.Equal(blocked.Slice(), []int{4, 5, 6, 7}) {
		t.Errorf("GPU 1 blocks %s %v", name, blocked.Slice())
	}
	if name, blocked := s.Blocked("shard", bitset.Of(2, 3)); name != "gpu" || !slices.Equal(blocked.Slice(), []int{0}) {
		t.Errorf("shards of GPU 0 block %s %v", name, blocked.Slice())
	}
	free := bitset.Of(0, 1, 2, 5, 6)
	for count, want := range map[int][]int{1: {5}, 2: {5, 6}, 3: {0, 1, 2}, 4: nil} {
		if got := s.Choose(free, count); !slices.Equal(got.Slice(), want) {
			t.Errorf("%d shards: %v, want %v", count, got.Slice(), want)
		}
	}
	if s.CountAt(0, free) != 3 || s.CountAt(1, free) != 2 {
		t.Errorf("%d and %d shards are free on the GPUs", s.CountAt(0, free), s.CountAt(1, free))
	}
	kinds := v.Kinds()
	if len(kinds) != 2 || kinds[1].Name != "shard" || kinds[1].Total != 8 || kinds[1].Index.Len() != 8 {
		t.Errorf("%+v", kinds)
	}
}
