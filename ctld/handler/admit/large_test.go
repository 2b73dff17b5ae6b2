package admit

import (
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"muster/api"
	"muster/gres"
	"muster/job"
	"muster/partition"
	"muster/partition/placement"
	"muster/state"
	"muster/test/handlertest"
)

// largeCore is a cluster of so many nodes, of which the last tenth have eight GPUs.
func largeCore(t testing.TB, nodes int) *handlertest.Core {
	t.Helper()
	c := handlertest.Empty(Methods())
	cluster := partition.Cluster{Name: "test", Limits: partition.Limits{MaxArraySize: 1001, MaxScript: 1 << 20, MaxEnv: 1 << 20, MaxJobs: 1 << 24},
		Policy:     partition.Policy{AllocCores: true, TrackMemory: true, DefMemory: job.Memory{Per: job.MemoryPerCPU, MB: 100}},
		Partitions: []partition.Partition{{Name: "all", NodeList: "ALL", Default: true}}}
	for i := range nodes {
		n := partition.Node{Name: fmt.Sprintf("n%d", i+1), Declared: partition.Shape{Boards: 1, Sockets: 2, CoresPerSocket: 32, ThreadsPerCore: 1, CPUs: 64, MemoryMB: 256000}}
		for g := 0; i >= nodes*9/10 && g < 8; g++ {
			n.Gres.Devices = append(n.Gres.Devices, gres.Device{Name: "gpu", Type: "h100", Index: g})
		}
		cluster.Nodes = append(cluster.Nodes, n)
	}
	c.Must(t, &state.Configure{Cluster: cluster})
	return c
}

// A few nodes of each kind tell what all nodes do.
func TestSampleTellsAsMuchAsAll(t *testing.T) {
	c := largeCore(t, 100)
	snap := c.Snapshot()
	rapid.Check(t, func(t *rapid.T) {
		var q job.Request
		q.Size.Tasks = rapid.Uint32Range(0, 400).Draw(t, "tasks")
		q.Size.CPUsPerTask = uint16(rapid.IntRange(0, 80).Draw(t, "CPUs of each"))
		q.Size.MinNodes = rapid.Uint32Range(0, 100).Draw(t, "nodes")
		if rapid.Bool().Draw(t, "no more") {
			q.Size.MaxNodes = q.Size.MinNodes
		}
		if gpus := rapid.Uint64Range(0, 9).Draw(t, "GPUs"); gpus > 0 {
			q.Gres.PerNode = gres.Spec{{Name: "gpu", Count: gpus}}
			if rapid.Bool().Draw(t, "by job") {
				q.Gres.PerNode = nil
				q.Gres.PerJob = gres.Spec{{Name: "gpu", Count: 3 * gpus}}
			}
		}
		some := rapid.SliceOfN(rapid.Map(rapid.IntRange(1, 100), func(i int) string { return fmt.Sprintf("n%d", i) }), 0, 20)
		q.Place.Nodes = some.Draw(t, "named")
		for _, name := range some.Draw(t, "excluded") {
			if !slices.Contains(q.Place.Nodes, name) {
				q.Place.Exclude = append(q.Place.Exclude, name)
			}
		}
		s := &submission{snap: snap, cluster: snap.Cluster()}
		p := snap.Partition("all")
		need := placement.NewRequirements(&q, p, &snap.Cluster().Policy)
		fits := func(hosts []placement.Candidate, missing string) bool {
			_, _, ok := new(placement.Placer).Place(need, hosts)
			return ok && missing == ""
		}
		if few, all := fits(s.sample(&q, p, need)), fits(s.candidates(&q, p)); few != all {
			t.Fatalf("%+v: %t by a sample, %t by all nodes", q, few, all)
		}
	})
}

// BenchmarkSubmit is a submit to clusters of several sizes: of a job that fits anywhere, of
// one that names nodes, and of one that only the last nodes can run.
func BenchmarkSubmit(b *testing.B) {
	for _, nodes := range []int{10, 1000, 10_000} {
		c := largeCore(b, nodes)
		for name, edit := range map[string]func(*api.SubmitJob){
			"plain": nil,
			"named": func(j *api.SubmitJob) {
				j.Request.Place.Nodes = []string{"n5"}
				j.Request.Place.Exclude = []string{"n6"}
			},
			"gpu": func(j *api.SubmitJob) { j.Request.Gres.PerNode = gres.Spec{{Name: "gpu", Count: 8}} },
		} {
			b.Run(fmt.Sprintf("%s/nodes=%d", name, nodes), func(b *testing.B) {
				for b.Loop() {
					if _, err := c.Submit(b, 1000, edit); err != nil {
						b.Fatal(err)
					}
				}
			})
		}
	}
}

// What is remembered of nodes follows their changes.
func TestSubmitSeesChangedNodes(t *testing.T) {
	c := newCore(t)
	wants := func(feature string) error {
		_, err := c.Submit(t, 1000, func(j *api.SubmitJob) { j.Request.Place.Constraint = feature })
		return err
	}
	if err := wants("fast"); err != nil {
		t.Fatal(err)
	}
	if wants("new") == nil {
		t.Error("no node has the feature yet")
	}
	c.Must(t, &state.NodeAdmin{Names: []string{"n1", "n2"}, Features: []string{"new"}, SetFeat: true})
	if err := wants("new"); err != nil {
		t.Errorf("nodes have the feature now: %v", err)
	}
	if wants("fast") == nil {
		t.Error("no node has the feature any more")
	}
}
