package gres

import (
	"slices"
	"testing"

	"pgregory.net/rapid"
)

func TestValueTable(t *testing.T) {
	share := func(size int, weight int64) Demand { return Demand{Count: 1, Share: size, Weight: weight} }
	cases := []struct {
		name      string
		demands   []Demand
		free      int
		low, high int64
	}{
		{"without requests, value equals size", nil, 370, 370, 370},
		{"no request fits", []Demand{share(WholeDevice, 1)}, 990, 0, 0},
		{"two halves make a whole", []Demand{share(500, 3)}, 500, 500, 500},
		{"470 is a half, since two fit", []Demand{share(470, 3)}, 470, 490, 510},
		{"nothing fits beside 810", []Demand{share(810, 3)}, 810, 990, 1000},
		{"few fit beside many 810", []Demand{share(810, 30), share(160, 1)}, 810, 950, 1000},
		{"a rare filler costs little", []Demand{share(810, 30), share(160, 1)}, 190, 0, 50},
		{"many of two that fit together", []Demand{share(600, 1), share(400, 1)}, 400, 350, 450},
	}
	for _, c := range cases {
		if got := newValueTable(c.demands)[c.free/cellSize]; got < c.low || got > c.high {
			t.Errorf("%s: value of %d is %d, want %d to %d", c.name, c.free, got, c.low, c.high)
		}
	}
}

func TestValueTable_MonotonicAndSuperadditive(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var demands []Demand
		for range rapid.IntRange(1, 12).Draw(t, "kinds") {
			demands = append(demands, Demand{Count: 1, Share: rapid.IntRange(1, WholeDevice).Draw(t, "share"), Weight: rapid.Int64Range(1, 1<<40).Draw(t, "weight")})
		}
		w := newValueTable(demands)
		for a := range cellsPerDevice {
			if w[a] > w[a+1] || w[cellsPerDevice] > WholeDevice {
				t.Fatalf("%v: value of %d is %d, but value of %d is %d", demands, a, w[a], a+1, w[a+1])
			}
			for b := range cellsPerDevice - a {
				if w[a]+w[b] > w[a+b]+1 { // allow 1 for rounding
					t.Fatalf("%v: values of %d and %d are %d and %d, but their sum has %d", demands, a, b, w[a], w[b], w[a+b])
				}
			}
		}
	})
}

func TestTypePressure(t *testing.T) {
	nodes := []NodeFree{{Type: 0, Free: make([]int32, 6)}, {Type: 1, Free: make([]int32, 2)}, {Type: 2, Free: make([]int32, 2)}}
	demands := []Demand{
		{Count: 1, Share: WholeDevice, Weight: 6},            // any
		{Count: 1, Share: WholeDevice, Weight: 1, Types: 2},  // type 1
		{Count: 1, Share: WholeDevice, Weight: 3, Types: 4},  // type 2, oversubscribed
		{Count: 2, Share: WholeDevice, Weight: 0, Types: 1},  // never requested
		{Count: 1, Share: WholeDevice, Weight: -5, Types: 1}, // invalid weight
	}
	got := typePressure(demands, nodes)
	if got[0] != 0 || got[1] != 500 || got[2] != 1000 {
		t.Errorf("pressure %v, want 0, 500 and 1000", got[:3])
	}
}

func TestLoss_AccountsForCPUsAndTypes(t *testing.T) {
	demands := []Demand{{CPUs: 10, Count: 1, Share: 470, Weight: 8}, {CPUs: 10, Count: 1, Share: 470, Weight: 2, Types: 2}}
	m := NewMix(demands, []NodeFree{{Type: 0, Free: make([]int32, 8)}, {Type: 1, Free: make([]int32, 8)}})
	rise := func(r NodeFree, device int) int64 {
		before := m.Loss(&r)
		r.Free = append([]int32(nil), r.Free...)
		r.Allocate(&demands[0], device)
		return m.Loss(&r) - before
	}
	rich := NodeFree{CPUs: 80, Free: []int32{1000, 1000}}
	poor := NodeFree{CPUs: 25, Free: []int32{1000, 1000}}
	if a, b := rise(rich, 0), rise(poor, 0); a >= b {
		t.Errorf("loss rises by %d with plenty of CPUs and by %d with few; want the first to be lower", a, b)
	}
	named := rich
	named.Type = 1
	if a, b := rise(rich, 0), rise(named, 0); a >= b {
		t.Errorf("loss rises by %d on an uncontended type and by %d on a contended one; want the first to be lower", a, b)
	}
}

// Over twenty fixed request streams, the corrections in Loss must place more than Fragmentation
// alone.
func TestLoss_PacksBetterThanFragmentation(t *testing.T) {
	demands := []Demand{{CPUs: 3, Count: 1, Share: 810, Weight: 11}, {CPUs: 10, Count: 1, Share: WholeDevice, Weight: 38}, {CPUs: 12, Count: 1, Share: 470, Weight: 9},
		{CPUs: 9, Count: 1, Share: 320, Weight: 5}, {CPUs: 9, Count: 1, Share: 650, Weight: 4}, {CPUs: 4, Count: 1, Share: 160, Weight: 1},
		{CPUs: 14, Weight: 11}, {CPUs: 80, Count: 8, Share: WholeDevice, Weight: 1}, {CPUs: 12, Count: 1, Share: WholeDevice, Types: 2, Weight: 15}}
	var nodes []NodeFree
	for i := range 60 {
		r := NodeFree{CPUs: 96, Free: []int32{1000, 1000, 1000, 1000, 1000, 1000, 1000, 1000}}
		if i%4 == 0 {
			r = NodeFree{CPUs: 104, Type: 1, Free: []int32{1000, 1000}}
		}
		nodes = append(nodes, r)
	}
	fill := func(m *Mix, seed uint32) (placed int64) {
		b := NewScoreboard(m)
		nodes := slices.Clone(nodes)
		for i := range nodes {
			nodes[i].Free = slices.Clone(nodes[i].Free)
		}
		for range 700 {
			seed = seed*1664525 + 1013904223
			at := int64(seed>>8) % 95
			k := 0
			for ; at >= demands[k].Weight; k++ {
				at -= demands[k].Weight
			}
			node := -1
			best := Fit{}
			for i := range nodes {
				if o := b.ScorerFor(demands[k]).BestFit(b.Intern(&nodes[i])); o.Fits && (node < 0 || o.Score > best.Score) {
					node = i
					best = o
				}
			}
			if node >= 0 {
				nodes[node].Allocate(&demands[k], int(best.Device))
				placed += demands[k].deviceAmount()
			}
		}
		return placed
	}
	full := NewMix(demands, nodes)
	plain := NewMix(demands, nodes)
	plain.values = newValueTable(nil)
	plain.cpusPerDevice = 0
	plain.pressure = [64]int64{}
	var with, without int64
	for seed := range uint32(20) {
		with, without = with+fill(full, seed), without+fill(plain, seed)
	}
	if with <= without {
		t.Errorf("%d placed, %d by expected fragmentation alone", with, without)
	}
}

// Pressure depends on ratios, not on the size of the cluster.
func TestTypePressure_LargeCluster(t *testing.T) {
	nodes := []NodeFree{{Type: 0, Free: make([]int32, 4000)}, {Type: 1, Free: make([]int32, 4000)}}
	got := typePressure([]Demand{{Count: 1, Share: WholeDevice, Weight: 3}, {Count: 1, Share: WholeDevice, Weight: 1, Types: 2}}, nodes)
	if got[0] != 0 || got[1] != 500 {
		t.Errorf("pressure %v, want 0 and 500", got[:2])
	}
}
