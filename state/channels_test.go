package state

import (
	"fmt"
	"testing"

	"pgregory.net/rapid"

	"muster/internal/bitset"
	"muster/internal/paged"
	"muster/job"
	"muster/partition"
)

// Jobs start and end at random with a pool that is too small for them. n1 and n2 are cliques of one fabric.
func TestChannels_UniqueInEachFabric(t *testing.T) {
	const pool = 3
	domains := map[string]partition.Domain{"n1": "a.1", "n2": "a.2", "n3": "b.1", "n4": "b.1"}
	rapid.Check(t, func(t *rapid.T) {
		h := newHarness(t)
		c := testCluster("n1", "n2", "n3", "n4")
		c.Policy.GRES.IMEXChannels = 2048
		h.must(&Configure{Cluster: c})
		for _, name := range []string{"n1", "n2", "n3", "n4"} {
			h.must(&NodeRegister{Name: name, BootID: "boot1", Journal: "j" + name, Domain: domains[name], IMEXChannels: pool})
		}
		running := [2]map[string]job.ID{{}, {}} // by GPU and node
		for range 20 {
			gpu := rapid.IntRange(0, 1).Draw(t, "gpu")
			nodes := rapid.SliceOfNDistinct(rapid.SampledFrom([]string{"n1", "n2", "n3", "n4"}), 1, 3, rapid.ID).Draw(t, "nodes")
			for _, name := range nodes {
				if id := running[gpu][name]; id != 0 && h.job(id).State == job.Running {
					h.exit(id, 0)
				}
			}
			held := heldChannels(t, h.m.Snapshot())
			start := h.startCmd(h.submit(nil), job.NoTask, gpu, nodes...)
			want := OK
			for i, name := range nodes {
				start.Alloc.Nodes[i].GRES = []job.GRESShare{{Name: "gpu", Type: "a100", Count: 1, Index: bitset.Of(gpu)}}
				running[gpu][name] = start.Job
				if len(held[domains[name].Fabric()]) == pool {
					want = NoLongerFits
				}
			}
			if res := h.do(start); res.Code != want {
				t.Fatalf("start on %v with %v held: code %d %s, want %d", nodes, held, res.Code, res.Text, want)
			}
		}
		heldChannels(t, h.m.Snapshot())
		h.checkRoundTrip()
	})
}

// heldChannels returns the job that holds each channel of each fabric. It fails the test if a share has none, if a
// job has two in one fabric, or if two jobs have the same.
func heldChannels(t tester, s *Snapshot) map[string]map[uint32]job.ID {
	held := map[string]map[uint32]job.ID{"a": {}, "b": {}}
	ofJob := map[string]uint32{}
	counts := map[uint64]int{}
	for j := range s.AllocatedJobs() {
		for _, share := range j.Alloc.Nodes {
			fabric := s.Node(share.Node).Domain.Fabric()
			key := fmt.Sprint(j.ID, fabric)
			other := held[fabric][share.Channel]
			if share.Channel == 0 || other != 0 && other != j.ID || ofJob[key] != 0 && ofJob[key] != share.Channel {
				t.Fatalf("job %d has channel %d on %s, besides %v", j.ID, share.Channel, share.Name, held)
			}
			held[fabric][share.Channel] = j.ID
			ofJob[key] = share.Channel
			counts[uint64(share.Channel)]++
		}
	}
	for channel, count := range paged.All(&s.channels) {
		if *count != counts[channel] || s.channels.Len() != len(counts) {
			t.Fatalf("the index counts %d shares with channel %d, want %v", *count, channel, counts)
		}
	}
	return held
}
