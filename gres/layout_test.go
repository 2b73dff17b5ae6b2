package gres

import (
	"math/bits"
	"testing"

	"pgregory.net/rapid"

	"muster/internal/bitset"
)

// newInventory returns a node whose GPU links are given by link. Each NUMA domain has perDomain
// GPUs, 8 cores and, if withNICs is set, one fabric NIC.
func newInventory(gpus, perDomain int, withNICs bool, link func(i, k int) Link) *Inventory {
	v := &Inventory{}
	for i := range gpus {
		d := i / perDomain
		v.Devices = append(v.Devices, Device{Name: "gpu", Index: i, Cores: bitset.Range(8*d, 8*d+8)})
	}
	if withNICs {
		for d := range gpus / perDomain {
			v.NICs = append(v.NICs, NIC{Name: "nic" + string(rune('0'+d)), RDMA: true, Role: RoleFabric})
		}
	}
	n := gpus + len(v.NICs)
	for i := range n {
		for k := range n {
			switch {
			case i == k:
				v.Links = append(v.Links, NewLink(Self, 0))
			case i < gpus && k < gpus:
				v.Links = append(v.Links, link(min(i, k), max(i, k)))
			case i < gpus && i/perDomain == k-gpus || k < gpus && k/perDomain == i-gpus:
				v.Links = append(v.Links, NewLink(PXB, 0))
			default:
				v.Links = append(v.Links, NewLink(SYS, 0))
			}
		}
	}
	return v
}

func path(p Path) Link { return NewLink(p, 0) }

// nvlinkPairs returns a two-socket node whose GPUs are connected in NVLink pairs.
func nvlinkPairs() *Inventory {
	return newInventory(8, 4, true, func(i, k int) Link {
		switch {
		case i/2 == k/2:
			return NewLink(NV, 4)
		case i/4 == k/4:
			return path(NODE)
		}
		return path(SYS)
	})
}

func TestChoose(t *testing.T) {
	lost := func(i, k int) Link { // GPU 2 has lost its NVLinks
		if i == 2 || k == 2 {
			return path(SYS)
		}
		return NewLink(NV, 18)
	}
	all := bitset.Range(0, 8)
	switched := newInventory(8, 4, true, func(int, int) Link { return NewLink(NV, 12) })
	cases := []struct {
		name string
		node *Inventory
		want Selection
		set  *bitset.Set
	}{
		{"rails of the other nodes", switched, Selection{Free: all, Count: 2, Rails: []int{1, 2, 1, 1, 1, 1, 2, 1}}, bitset.Of(1, 6)},
		{"links before rails", nvlinkPairs(), Selection{Free: all, Count: 2, Rails: []int{1, 1, 1, 2, 1, 1, 1, 1}}, bitset.Of(2, 3)},
		{"a pair with NVLink", nvlinkPairs(), Selection{Free: bitset.Of(1, 2, 3), Count: 2}, bitset.Of(2, 3)},
		{"a single GPU leaves pairs intact", nvlinkPairs(), Selection{Free: bitset.Of(0, 1, 2), Count: 1}, bitset.Of(2)},
		{"a pair leaves a socket whole", nvlinkPairs(), Selection{Free: bitset.Of(0, 1, 2, 3, 6, 7), Count: 2}, bitset.Of(6, 7)},
		{"four of one socket", nvlinkPairs(), Selection{Free: bitset.Of(0, 1, 4, 5, 6, 7), Count: 4}, bitset.Of(4, 5, 6, 7)},
		{"avoids the GPU without NVLink", newInventory(8, 4, false, lost), Selection{Free: all, Count: 4}, bitset.Of(4, 5, 6, 7)},
		{"a single-GPU job takes the GPU without NVLink", newInventory(8, 4, false, lost), Selection{Free: all, Count: 1}, bitset.Of(2)},
		{"where cores are free", nvlinkPairs(), Selection{Free: all, Count: 2, Cores: bitset.Range(8, 16), NumCores: 4}, bitset.Of(4, 5)},
		{"links before cores", nvlinkPairs(), Selection{Free: bitset.Of(0, 1, 4, 6), Count: 2, Cores: bitset.Range(8, 16), NumCores: 4}, bitset.Of(0, 1)},
		{"cores before links, if so asked", nvlinkPairs(), Selection{Free: bitset.Of(0, 1, 4, 6), Count: 2, Cores: bitset.Range(8, 16), NumCores: 4, CoresFirst: true}, bitset.Of(4, 6)},
		{"fewer near cores than wanted are better than none", nvlinkPairs(), Selection{Free: all, Count: 1, Cores: bitset.Of(0, 8, 9), NumCores: 4}, bitset.Of(4)},
		{"one NUMA domain behind an NVSwitch", switched, Selection{Free: bitset.Range(1, 8), Count: 4}, bitset.Of(4, 5, 6, 7)},
		{"a single GPU leaves a NUMA domain intact", switched, Selection{Free: bitset.Range(0, 5), Count: 1}, bitset.Of(4)},
		{"one socket with two NUMA domains", newInventory(8, 2, true, func(int, int) Link { return NewLink(NV, 12) }),
			Selection{Free: bitset.Range(1, 8), Count: 4, SocketCores: 16}, bitset.Of(4, 5, 6, 7)},
		{"all", nvlinkPairs(), Selection{Free: all, Count: 8}, all},
		{"too few are free", nvlinkPairs(), Selection{Free: bitset.Of(1), Count: 2}, nil},
		{"none", nvlinkPairs(), Selection{Free: all}, nil},
		{"no links known: lowest numbers", &Inventory{Devices: []Device{{Name: "tpu", Index: 3}, {Name: "tpu", Index: 5}, {Name: "tpu", Index: 6}}},
			Selection{Free: bitset.Of(3, 5, 6), Count: 2}, bitset.Of(3, 5)},
	}
	for _, c := range cases {
		l := c.node.Kinds()[0].Layout
		got := l.Choose(&c.want)
		if !sameSet(got, c.set) {
			t.Errorf("%s: %v, want %v", c.name, got.Slice(), c.set.Slice())
		}
	}
}

func TestChoose_FabricNICs(t *testing.T) {
	v := newInventory(4, 2, true, func(int, int) Link { return path(NODE) })
	v.NICs[0].Role = RoleStorage // only GPUs 2 and 3 remain near a fabric NIC
	l := v.Kinds()[0].Layout
	if got := l.Choose(&Selection{Free: bitset.Range(0, 4), Count: 1, Fabric: true}); !got.Has(2) {
		t.Errorf("multi-node job: got %v, want 2", got.Slice())
	}
	if got := l.Choose(&Selection{Free: bitset.Range(0, 4), Count: 1}); !got.Has(0) {
		t.Errorf("single-node job: got %v, want 0", got.Slice())
	}
}

// exhaustive is a reference implementation of Choose that tries every set.
func exhaustive(l *Layout, w *Selection) *bitset.Set {
	s := &setSearch{layout: l, selection: w}
	for _, c := range l.cores {
		s.nearbyFree = append(s.nearbyFree, countNearbyFree(w.Cores, c))
	}
	for i, n := range l.index {
		if w.Free.Has(n) {
			s.free |= 1 << i
		}
	}
	for set := uint64(1); set < 1<<len(l.index); set++ {
		if set&^s.free == 0 && bits.OnesCount64(set) == w.Count {
			s.picked = set
			s.keepIfBest()
		}
	}
	if s.best == 0 {
		return nil
	}
	out := &bitset.Set{}
	for set := s.best; set != 0; set &= set - 1 {
		out.Add(l.index[lowestBit(set)])
	}
	return out
}

// compareWithExhaustive checks Choose against exhaustive for a random request on a node.
func compareWithExhaustive(t *rapid.T, v *Inventory) {
	l := v.Kinds()[0].Layout
	w := &Selection{Free: &bitset.Set{}, Count: rapid.IntRange(0, len(l.index)).Draw(t, "count"), Cores: &bitset.Set{},
		NumCores: rapid.IntRange(0, 16).Draw(t, "need"), Fabric: rapid.Bool().Draw(t, "fabric")}
	for _, n := range l.index {
		if rapid.Bool().Draw(t, "free") {
			w.Free.Add(n)
		}
	}
	for c := range 32 {
		if rapid.Bool().Draw(t, "core") {
			w.Cores.Add(c)
		}
	}
	if got, want := l.Choose(w), exhaustive(l, w); !sameSet(got, want) {
		t.Fatalf("%v of free %v: got %v, exhaustive search gives %v", w.Count, w.Free.Slice(), got.Slice(), want.Slice())
	}
}

func TestChoose_MatchesExhaustiveSearch(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		n := rapid.IntRange(1, 9).Draw(t, "gpus")
		links := map[[2]int]Link{}
		kinds := []Link{path(SYS), path(NODE), path(PIX), NewLink(NV, 1), NewLink(NV, 2)}
		v := newInventory(n, rapid.IntRange(1, n).Draw(t, "domain"), rapid.Bool().Draw(t, "cards"), func(i, k int) Link {
			at := [2]int{i, k}
			if _, ok := links[at]; !ok {
				links[at] = rapid.SampledFrom(kinds).Draw(t, "link")
			}
			return links[at]
		})
		compareWithExhaustive(t, v)
	})
}

// With more than 16 free devices the set need not be optimal, but it must have the requested size
// and contain only free devices.
func TestChoose_ManyDevices(t *testing.T) {
	v := newInventory(48, 12, false, func(i, k int) Link {
		if i/6 == k/6 {
			return NewLink(NV, 2)
		}
		return path(SYS)
	})
	l := v.Kinds()[0].Layout
	free := bitset.Range(3, 48)
	for _, n := range []int{1, 2, 6, 7, 20, 44, 45} {
		got := l.Choose(&Selection{Free: free, Count: n})
		rest := got.Clone()
		rest.Subtract(free)
		if got.Len() != n || !rest.Empty() {
			t.Fatalf("%d of 45: %v", n, got.Slice())
		}
		if n == 6 && !sameSet(got, bitset.Range(6, 12)) {
			t.Errorf("6 GPUs: got %v, want one NVLink group", got.Slice())
		}
	}
}

func BenchmarkChoose(b *testing.B) {
	for _, n := range []int{1, 2, 4, 8} {
		l := nvlinkPairs().Kinds()[0].Layout
		w := &Selection{Free: bitset.Range(0, 8), Count: n, Cores: bitset.Range(0, 16), NumCores: 4}
		b.Run(string(rune('0'+n)), func(b *testing.B) {
			for b.Loop() {
				l.Choose(w)
			}
		})
	}
}

func TestParseLink(t *testing.T) {
	for text, want := range map[string]Link{"X": path(Self), "SYS": path(SYS), "PIX": path(PIX), "NV18": NewLink(NV, 18), "XGMI2": NewLink(XGMI, 2), "N/A": path(Unknown)} {
		got, ok := ParseLink(text)
		if !ok || got != want || got.String() != text {
			t.Errorf("ParseLink(%q) = %v, %v", text, got, ok)
		}
	}
	if got, ok := ParseLink("NVB4"); !ok || got != NewLink(NV, 4) {
		t.Errorf("ParseLink(NVB4) = %v, %v", got, ok)
	}
	for _, bad := range []string{"", "NV", "NV0", "NV256", "PX", "sys", "NV-1", "XGMI"} {
		if got, ok := ParseLink(bad); ok {
			t.Errorf("ParseLink(%q) = %v, want failure", bad, got)
		}
	}
}

func TestInferRoles(t *testing.T) {
	v := &Inventory{Devices: []Device{{Name: "gpu"}}, NICs: []NIC{{Name: "near", RDMA: true}, {Name: "far", RDMA: true}, {Name: "eth0"}, {Name: "given", RDMA: true, Role: RoleControl}}}
	n := path(NODE)
	v.Links = Links{path(Self), path(PIX), n, n, path(PIX), path(PIX), path(Self), n, n, n, n, n, path(Self), n, n, n, n, n, path(Self), n, path(PIX), n, n, n, path(Self)}
	v.InferRoles()
	for i, want := range []NICRole{RoleFabric, RoleStorage, RoleControl, RoleControl} {
		if v.NICs[i].Role != want {
			t.Errorf("%s is %v, want %v", v.NICs[i].Name, v.NICs[i].Role, want)
		}
	}
	if got := v.NearestNICs(func(int) bool { return true }); len(got) != 1 || got[0] != "near" {
		t.Errorf("NICs nearest to the GPU: %v", got)
	}
	far := &Inventory{Devices: v.Devices, NICs: []NIC{{Name: "mlx5_0", RDMA: true}}, Links: Links{path(Self), n, n, path(Self)}}
	far.InferRoles()
	if far.NICs[0].Role != RoleFabric {
		t.Errorf("the only NIC has role %v, want fabric", far.NICs[0].Role)
	}
}

func TestSlowestLink(t *testing.T) {
	layout := nvlinkPairs().Kinds()[0].Layout
	for _, c := range []struct {
		free     *bitset.Set
		count    int
		link     string
		distance int
	}{
		{bitset.Of(1, 2, 3, 4), 2, "NV4", 0},
		{bitset.Of(1, 2, 4), 2, "NODE", 2},
		{bitset.Of(1, 2, 4), 3, "SYS", 3},
		{bitset.Of(1, 4), 1, "N/A", 0},
		{bitset.Of(1), 2, "N/A", 0},
	} {
		if got := layout.SlowestLink(c.free, c.count); got.String() != c.link || got.Distance() != c.distance {
			t.Errorf("%d of %s: got %v at distance %d, want %s at %d", c.count, FormatIndex(c.free), got, got.Distance(), c.link, c.distance)
		}
	}
}
