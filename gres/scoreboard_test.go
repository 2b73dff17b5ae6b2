package gres

import (
	"slices"
	"testing"

	"pgregory.net/rapid"
)

func TestNodeFree_Fits(t *testing.T) {
	r := NodeFree{CPUs: 8, Memory: 100, Type: 1, Free: []int32{1000, 400, 1000}}
	cases := []struct {
		name   string
		demand Demand
		want   bool
	}{
		{"CPUs only", Demand{CPUs: 8}, true},
		{"too many CPUs", Demand{CPUs: 9}, false},
		{"too much memory", Demand{Memory: 101}, false},
		{"two whole", Demand{Count: 2, Share: WholeDevice}, true},
		{"three whole", Demand{Count: 3, Share: WholeDevice}, false},
		{"a share", Demand{Count: 1, Share: 400}, true},
		{"its type", Demand{Count: 1, Share: WholeDevice, Types: 2}, true},
		{"another type", Demand{Count: 1, Share: WholeDevice, Types: 1}, false},
	}
	for _, c := range cases {
		if got := r.Fits(&c.demand); got != c.want {
			t.Errorf("%s: %v, want %v", c.name, got, c.want)
		}
	}
}

func TestFragmentation(t *testing.T) {
	m := NewMix([]Demand{{CPUs: 4, Count: 1, Share: WholeDevice, Weight: 1}, {CPUs: 1, Count: 1, Share: 300, Weight: 3}}, nil)
	cases := []struct {
		name string
		node NodeFree
		want int64
	}{
		{"all usable", NodeFree{CPUs: 8, Free: []int32{1000, 1000}}, 0},
		{"a quarter of requests cannot use 400", NodeFree{CPUs: 8, Free: []int32{1000, 400}}, 100},
		{"no CPUs for the large one", NodeFree{CPUs: 2, Free: []int32{1000, 1000}}, 500},
		{"no CPUs at all", NodeFree{Free: []int32{1000, 200}}, 1200},
	}
	for _, c := range cases {
		if got := m.Fragmentation(&c.node); got != c.want {
			t.Errorf("%s: %d, want %d", c.name, got, c.want)
		}
	}
}

// Under random placements, nothing is over-allocated and cached scores equal fresh ones.
func TestScoreboard_CacheMatchesFreshScores(t *testing.T) {
	demands := []Demand{{CPUs: 4, Count: 1, Share: 500, Weight: 5}, {CPUs: 8, Count: 2, Share: WholeDevice, Weight: 2},
		{CPUs: 2, Weight: 1}, {CPUs: 1, Count: 1, Share: 810, Types: 1, Weight: 3}}
	rapid.Check(t, func(t *rapid.T) {
		nodes := []NodeFree{{CPUs: 16, Free: []int32{1000, 1000, 1000, 1000}}, {CPUs: 8, Type: 1, Free: []int32{1000}}, {CPUs: 8, Free: []int32{1000}}}
		mix := NewMix(demands, nodes)
		b := NewScoreboard(mix)
		for range rapid.IntRange(1, 40).Draw(t, "moves") {
			demand := rapid.SampledFrom(demands).Draw(t, "ask")
			r := &nodes[rapid.IntRange(0, 2).Draw(t, "room")]
			fresh := NewScoreboard(mix)
			got := b.ScorerFor(demand).BestFit(b.Intern(r))
			want := fresh.ScorerFor(demand).BestFit(fresh.Intern(r))
			if got != want || got.Fits != r.Fits(&demand) {
				t.Fatalf("%+v in %+v: cached %+v, fresh %+v", demand, r, got, want)
			}
			if !got.Fits {
				continue
			}
			left := r.totalFree() - demand.deviceAmount()
			r.Allocate(&demand, int(got.Device))
			if r.CPUs < 0 || slices.Min(r.Free) < 0 || r.totalFree() != left {
				t.Fatalf("%+v leaves %+v", demand, r)
			}
		}
	})
}
