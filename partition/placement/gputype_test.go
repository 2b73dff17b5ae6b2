package placement

import (
	"slices"
	"testing"

	"muster/gres"
	"muster/job"
	"muster/partition"
)

// mixedCandidates returns two nodes: one with two A100 and two H100, and one with three H100.
func mixedCandidates() []Candidate {
	node := func(types ...string) Candidate {
		n := &partition.Node{State: partition.NodeUp, Declared: partition.Hardware{CPUs: 8, MemoryMB: 100}}
		for i, typ := range types {
			n.GRES.Devices = append(n.GRES.Devices, gres.Device{Name: "gpu", Type: typ, Index: i})
		}
		h := NewHost(n)
		return Candidate{Host: h, Free: h.Total()}
	}
	list := []Candidate{node("a100", "a100", "h100", "h100"), node("h100", "h100", "h100")}
	for i := range list {
		list[i].Position = i
	}
	return list
}

func TestPlace_SingleGPUType(t *testing.T) {
	cases := []struct {
		name  string
		gres  job.GRESRequest
		nodes uint32
		mix   bool
		want  []int // expected nodes; nil if the job does not fit
	}{
		{"two fit on the first node", job.GRESRequest{PerNode: spec("gpu", "", 2)}, 1, false, []int{0}},
		{"three of one type need the second node", job.GRESRequest{PerNode: spec("gpu", "", 3)}, 1, false, []int{1}},
		{"three of mixed types fit on the first node", job.GRESRequest{PerNode: spec("gpu", "", 3)}, 1, true, []int{0}},
		{"four of one type do not fit", job.GRESRequest{PerNode: spec("gpu", "", 4)}, 1, false, nil},
		{"explicit types", job.GRESRequest{PerNode: append(spec("gpu", "a100", 2), spec("gpu", "h100", 1)...)}, 1, false, []int{0}},
		{"multi-node", job.GRESRequest{PerNode: spec("gpu", "", 2)}, 2, false, []int{0, 1}},
		{"per job: five H100", job.GRESRequest{PerJob: spec("gpu", "", 5)}, 2, false, []int{0, 1}},
		{"per job: six of one type do not fit", job.GRESRequest{PerJob: spec("gpu", "", 6)}, 2, false, nil},
	}
	for _, c := range cases {
		r := &job.Request{Size: job.Size{MinNodes: c.nodes, MaxNodes: c.nodes}, GRES: c.gres}
		req := NewRequirements(r, &partition.Partition{}, &partition.Policy{GRES: partition.GRESPolicy{MixTypes: c.mix}})
		cands := mixedCandidates()
		placed, _, ok := new(Placer).Place(req, cands)
		if ok != (c.want != nil) || len(placed) != len(c.want) {
			t.Errorf("%s: %v on %d nodes, want %v", c.name, ok, len(placed), c.want)
			continue
		}
		types := map[string]bool{}
		for i, p := range placed {
			if p.Candidate != c.want[i] {
				t.Errorf("%s: on node %d, want %d", c.name, p.Candidate, c.want[i])
			}
			for k, count := range p.Devices {
				if count > 0 {
					types[cands[p.Candidate].Host.Kinds[k].Type] = true
				}
			}
		}
		if named := c.gres.PerNode != nil && c.gres.PerNode[0].Type != ""; ok && !c.mix && !named && len(types) != 1 {
			t.Errorf("%s: GPUs of %d types", c.name, len(types))
		}
	}
}

func spec(name, typ string, count uint64) gres.Spec {
	return gres.Spec{{Name: name, Type: typ, Count: count}}
}

// A single-node job follows the node order, not the GPU type with the most free GPUs.
func TestPlace_NodeOrderBeforeGPUType(t *testing.T) {
	list := mixedCandidates()
	slices.Reverse(list)
	list[0].Free.Devices = []int64{1} // one H100
	r := &job.Request{Size: job.Size{MinNodes: 1, MaxNodes: 1}, GRES: job.GRESRequest{PerNode: spec("gpu", "", 1)}}
	list[1].Free.Devices = []int64{2, 0}
	placed, _, ok := new(Placer).Place(NewRequirements(r, &partition.Partition{}, &partition.Policy{}), list)
	if !ok || placed[0].Candidate != 0 {
		t.Errorf("%+v, %v: want the first node", placed, ok)
	}
}

func TestPlace_UntypedGPUsAreOneType(t *testing.T) {
	for count, want := range map[uint64]bool{3: true, 4: false} {
		for _, g := range []job.GRESRequest{{PerNode: spec("gpu", "", count)}, {PerJob: spec("gpu", "", count)}} {
			list := mixedCandidates()
			list[1].Host.Kinds[0].Type = ""
			if _, _, ok := new(Placer).Place(NewRequirements(&job.Request{GRES: g}, &partition.Partition{}, &partition.Policy{}), list); ok != want {
				t.Errorf("%+v is placed: %v, want %v", g, ok, want)
			}
		}
	}
}

func TestPlace_MIGSlices(t *testing.T) {
	node := &partition.Node{State: partition.NodeUp, Declared: partition.Hardware{CPUs: 8, MemoryMB: 100}}
	for i, typ := range []string{"a100", "a100", "a100_3g.40gb", "1g.10gb", "1g.10gb", "1g.10gb"} {
		node.GRES.Devices = append(node.GRES.Devices, gres.Device{Name: "gpu", Type: typ, Index: i})
	}
	host := NewHost(node)
	perNode := func(typ string, count uint64) job.GRESRequest {
		return job.GRESRequest{PerNode: spec("gpu", typ, count)}
	}
	for _, c := range []struct {
		name   string
		gres   job.GRESRequest
		policy partition.GRESPolicy
		want   string // empty if the job does not fit
	}{
		{"per node", perNode("", 1), partition.GRESPolicy{}, "gpu:a100:1"},
		{"per job", job.GRESRequest{PerJob: spec("gpu", "", 2)}, partition.GRESPolicy{}, "gpu:a100:2"},
		{"per task", job.GRESRequest{PerTask: spec("gpu", "", 1)}, partition.GRESPolicy{}, "gpu:a100:1"},
		{"more than the whole GPUs", perNode("", 3), partition.GRESPolicy{}, ""},
		{"mixing types does not include slices", perNode("", 3), partition.GRESPolicy{MixTypes: true}, ""},
		{"slices by type", perNode("1g.10gb", 2), partition.GRESPolicy{}, "gpu:1g.10gb:2"},
		{"the site allows slices", perNode("", 3), partition.GRESPolicy{UntypedSlices: true}, "gpu:1g.10gb:3"},
		{"still of one type", perNode("", 4), partition.GRESPolicy{UntypedSlices: true}, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			req := NewRequirements(&job.Request{GRES: c.gres}, &partition.Partition{}, &partition.Policy{GRES: c.policy})
			placed, _, _ := new(Placer).Place(req, []Candidate{{Host: host, Free: host.Total()}})
			var got gres.Spec
			for _, a := range placed {
				for k, kind := range host.Kinds {
					if a.Devices[k] > 0 {
						got = append(got, gres.Item{Name: kind.Name, Type: kind.Type, Count: uint64(a.Devices[k])})
					}
				}
			}
			if got.String() != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}
