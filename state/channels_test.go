package state

import (
	"fmt"
	"testing"

	"pgregory.net/rapid"

	"muster/conf/settings"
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

// newDomainHarness returns a harness whose nodes n1 to n4 are in the given NVLink domains, with 4 channels.
func newDomainHarness(t *testing.T, domains ...partition.Domain) *harness {
	h := newHarness(t)
	h.reconfigure(func(c *settings.Cluster) { c.Policy.GRES.IMEXChannels = 4 })
	for i, domain := range domains {
		name := fmt.Sprint("n", i+1)
		h.must(&NodeRegister{Name: name, BootID: "boot1", Journal: "j" + name, Domain: domain, IMEXChannels: 4})
	}
	return h
}

// withGPU adds GPU 0 of each node to a start.
func withGPU(c *Start) *Start {
	for i := range c.Alloc.Nodes {
		c.Alloc.Nodes[i].GRES = []job.GRESShare{{Name: "gpu", Type: "a100", Count: 1, Index: bitset.Of(0)}}
	}
	return c
}

func TestChannels_OnePerSegment(t *testing.T) {
	for size, want := range map[uint32]int{1: 4, 2: 2, 4: 1} {
		h := newDomainHarness(t, "a.1", "a.1", "a.1", "a.1")
		id := h.submit(func(n *NewJob) { n.Request.Placement = job.Placement{Segment: size, Network: job.ChannelPerSegment} })
		start := withGPU(h.startCmd(id, job.NoTask, 0, "n1", "n2", "n3", "n4"))
		for i := range start.Alloc.Nodes {
			start.Alloc.Nodes[i].Segment = uint32(i) / max(size, 2)
		}
		h.must(start)
		wantEqual(t, "channels", h.m.Snapshot().channels.Len(), want)
	}
}

func TestChannels_OnePerComponent(t *testing.T) {
	h := newDomainHarness(t, "a.1", "a.1")
	ids := h.submitHet(2)
	h.must(&StartHet{Components: []Start{*withGPU(h.startCmd(ids[0], job.NoTask, 0, "n1")), *withGPU(h.startCmd(ids[1], job.NoTask, 0, "n2"))}})
	wantEqual(t, "channels", h.m.Snapshot().channels.Len(), 2)
}

func TestChannels_SingleNodeJobsWithoutADomainGetHalf(t *testing.T) {
	h := newDomainHarness(t, "", "", "")
	for i, node := range []string{"n1", "n2", "n3"} {
		id := h.submit(nil)
		h.startOnGPU(id, node)
		wantEqual(t, node+" has a channel", h.job(id).Alloc.Nodes[0].Channel != 0, i < 2)
	}
}
