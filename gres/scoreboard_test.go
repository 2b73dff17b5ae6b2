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

// placeInTurn gives each request the best node, knowing only the requests so far, and returns the
// node and device of each.
func placeInTurn(nodes []NodeFree, requests []Demand) (placed [][2]int) {
	for k := range requests {
		board := NewScoreboard(NewMix(requests[:k+1], nodes))
		at := -1
		var best Fit
		for i := range nodes {
			if fit := board.ScorerFor(requests[k]).BestFit(board.Intern(&nodes[i])); fit.Fits && (at < 0 || fit.Score > best.Score) {
				at = i
				best = fit
			}
		}
		nodes[at].Allocate(&requests[k], int(best.Device))
		placed = append(placed, [2]int{at, int(best.Device)})
	}
	return placed
}

// Requests that fit on one node together leave the other node idle, although none needs it yet.
func TestScoreboard_KeepsNodeIdle(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var requests []Demand
		for left := 8; left > 0; {
			count := rapid.IntRange(1, left).Draw(t, "GPUs")
			cpus := rapid.Int64Range(1, 4*int64(count)).Draw(t, "CPUs")
			requests = append(requests, Demand{CPUs: cpus, Count: count, Share: WholeDevice, Weight: 1})
			left -= count
		}
		idle := func() NodeFree { return NodeFree{CPUs: 32, Free: slices.Repeat([]int32{WholeDevice}, 8), Idle: true} }
		nodes := []NodeFree{idle(), idle()}
		if placed := placeInTurn(nodes, requests); !nodes[1].Idle {
			t.Fatalf("%+v are placed on %v", requests, placed)
		}
	})
}

// Likewise, shards that fit on one GPU together leave the other GPU idle.
func TestScoreboard_KeepsDeviceIdle(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		shards := rapid.SampledFrom([]int{2, 3, 4, 5, 8}).Draw(t, "shards per GPU")
		var requests []Demand
		for left := shards; left > 0; {
			count := rapid.IntRange(1, left).Draw(t, "shards")
			requests = append(requests, Demand{CPUs: 1, Count: 1, Share: count * WholeDevice / shards, Weight: 1})
			left -= count
		}
		nodes := []NodeFree{{CPUs: 32, Free: []int32{WholeDevice, WholeDevice}, Idle: true}}
		if placed := placeInTurn(nodes, requests); nodes[0].Free[1] != WholeDevice {
			t.Fatalf("%+v are placed on %v", requests, placed)
		}
	})
}

// Both nodes can hold the job, which would spoil the default shares of the first. Those of the second are already short.
func TestScorer_SparesWholeDefaultShares(t *testing.T) {
	node := func(cpus int64) *NodeFree {
		return &NodeFree{CPUs: cpus, Free: []int32{WholeDevice, WholeDevice}, PerDevice: DeviceShare{MilliCPUs: 8000}}
	}
	for _, takesShare := range []bool{false, true} {
		b := NewScoreboard(NewMix([]Demand{{CPUs: 1, Count: 1, Share: WholeDevice, Weight: 1, TakesCPUs: takesShare}}, nil))
		whole, short := b.Intern(node(16)), b.Intern(node(10))
		s := b.ScorerFor(Demand{CPUs: 6})
		if got := s.BestFit(short).Score > s.BestFit(whole).Score; got != takesShare {
			t.Errorf("with default shares expected: %v, the short node is preferred: %v", takesShare, got)
		}
	}
}
