// Package schedbench generates the synthetic cluster and job queue used to benchmark the
// scheduler.
//
// New builds a World of a given Size, deterministically. Benchmarks schedule its snapshots and
// advance it by starting, finishing and submitting jobs. World.ExportSlurm writes the same
// workload for Slurm, for comparison, and Workload provides it to a running Muster cluster.
package schedbench

import (
	"fmt"
	"math/rand/v2"

	"muster/accounting"
	"muster/conf/settings"
	"muster/gres"
	"muster/job"
	"muster/partition"
	"muster/state"
)

// Size describes the dimensions of a World. A zero field means none.
type Size struct {
	Nodes        int // a multiple of 100
	Pending      int // number of pending jobs
	Shapes       int // distinct requests among the pending jobs
	Reservations int
	FillPercent  int      // minimum percentage of each node's cores to fill with jobs at first
	IdlePercent  int      // percentage of all cores to free afterward by finishing jobs
	BlockSizes   []uint32 // enforced block sizes; if empty, blocks are only a preference
	// QOS high (a quarter of the queue) preempts QOS spare (a fifth of the running jobs).
	Preempt bool
	// Guarantee is the number of GPUs guaranteed to each account; 0 sets no guarantees.
	Guarantee uint64
}

// FullSize returns the size used for the published benchmark results.
func FullSize() Size {
	return Size{Nodes: 10_000, Pending: 100_000, Shapes: 20_000, Reservations: 40, FillPercent: 97, IdlePercent: 3}
}

const (
	topologyName  = "blocks"
	nodesPerBlock = 20 // nodes per block, consecutive in the configuration
	numAccounts   = 40
	numUsers      = 400
	startTime     = job.Time(1_700_000_000_000)
)

// nodeModel describes one type of node hardware.
type nodeModel struct {
	name     string
	percent  int    // percentage of all nodes
	weight   uint32 // scheduling weight: expensive nodes are allocated last
	cores    uint16
	memoryMB uint64
	gpu      string
	gpus     int
	features []string
}

// nodeModels returns the node types in configuration order.
func nodeModels() []nodeModel {
	return []nodeModel{
		{name: "cpu", percent: 60, weight: 20, cores: 64, memoryMB: 256_000, features: []string{"genoa", "ib"}},
		{name: "big", percent: 10, weight: 30, cores: 64, memoryMB: 2_000_000, features: []string{"genoa", "ib", "fat"}},
		{name: "old", percent: 10, weight: 10, cores: 32, memoryMB: 128_000, features: []string{"rome"}},
		{name: "h100", percent: 12, weight: 50, cores: 96, memoryMB: 1_000_000, gpu: "h100", gpus: 8, features: []string{"sapphire", "ib", "nvlink"}},
		{name: "a100", percent: 8, weight: 40, cores: 64, memoryMB: 512_000, gpu: "a100", gpus: 4, features: []string{"milan", "ib"}},
	}
}

// newCluster returns the cluster configuration: nodes in a block topology and twelve overlapping
// partitions.
func newCluster(s Size) settings.Cluster {
	c := settings.Cluster{
		Name:     "bench",
		Licenses: []partition.License{{Name: "matlab", Total: 200}, {Name: "ansys", Total: 50}, {Name: "vcs", Total: 1000}},
		Limits:   settings.Limits{MaxJobs: uint32(4*s.Pending + 40*s.Nodes), MaxArraySize: 10_001},
		Policy: partition.Policy{AllocCores: true, TrackMemory: true, Enforce: []string{"associations", "limits", "qos"},
			DefMemory: job.Memory{Per: job.MemoryPerCPU, MB: 2000}},
	}
	if s.Preempt {
		c.Policy.Preempt = partition.Preemption{Type: partition.PreemptByQOS, Mode: partition.PreemptRequeue}
	}
	bounds := map[string][2]int{"all": {1, s.Nodes}}
	for _, m := range nodeModels() {
		first := len(c.Nodes) + 1
		for range s.Nodes * m.percent / 100 {
			c.Nodes = append(c.Nodes, m.newNode(len(c.Nodes)+1))
		}
		bounds[m.name] = [2]int{first, len(c.Nodes)}
	}
	bounds["gpu"] = [2]int{bounds["h100"][0], bounds["a100"][1]}
	bounds["batch"] = [2]int{1, bounds["old"][1]}
	bounds["short"] = [2]int{1, s.Nodes / 3}
	bounds["debug"] = [2]int{1, s.Nodes / 100}
	bounds["long"] = [2]int{s.Nodes / 5, s.Nodes * 3 / 5}
	bounds["urgent"] = [2]int{s.Nodes / 2, s.Nodes * 9 / 10}
	for _, p := range partitions() {
		b := bounds[p.Name]
		p.NodeList = fmt.Sprintf("n[%05d-%05d]", b[0], b[1])
		p.Topology = topologyName
		c.Partitions = append(c.Partitions, p)
	}
	c.Topologies = []*partition.Topology{blockTopology(c.Nodes)}
	c.Topologies[0].Sizes = s.BlockSizes
	return c
}

// blockTopology groups consecutive nodes into blocks of nodesPerBlock.
func blockTopology(nodes []partition.Node) *partition.Topology {
	t := &partition.Topology{Name: topologyName, Block: true}
	for i := range nodes {
		if i%nodesPerBlock == 0 {
			t.Leaves = append(t.Leaves, partition.Leaf{Name: fmt.Sprintf("block%03d", i/nodesPerBlock)})
		}
		last := &t.Leaves[len(t.Leaves)-1]
		last.Nodes = append(last.Nodes, nodes[i].Name)
	}
	return t
}

func partitions() []partition.Partition {
	return []partition.Partition{
		{Name: "all", PriorityTier: 1}, {Name: "cpu", PriorityTier: 1}, {Name: "big", PriorityTier: 1}, {Name: "old", PriorityTier: 1},
		{Name: "h100", PriorityTier: 1}, {Name: "a100", PriorityTier: 1}, {Name: "gpu", PriorityTier: 1},
		{Name: "batch", PriorityTier: 1, Default: true}, {Name: "short", PriorityTier: 1, MaxTime: 240},
		{Name: "debug", PriorityTier: 2, MaxTime: 30}, {Name: "long", PriorityTier: 1}, {Name: "urgent", PriorityTier: 3},
	}
}

func (m *nodeModel) newNode(number int) partition.Node {
	block := (number - 1) / nodesPerBlock
	n := partition.Node{
		Name:     fmt.Sprintf("n%05d", number),
		Weight:   m.weight,
		Declared: partition.Hardware{Sockets: 2, CoresPerSocket: m.cores / 2, ThreadsPerCore: 1, CPUs: uint32(m.cores), MemoryMB: m.memoryMB, TmpDiskMB: 1000},
		Features: append([]string{fmt.Sprintf("row%d", block/50)}, m.features...),
	}
	for i := range m.gpus {
		n.GRES.Devices = append(n.GRES.Devices, gres.Device{Name: "gpu", Type: m.gpu, Index: i, File: fmt.Sprintf("/dev/nvidia%d", i)})
	}
	return n
}

// registryChanges returns the changes that create the QOS, accounts and users. Half of the
// accounts have limits, as do two of the four QOS that pending jobs use.
func registryChanges(s Size) []accounting.Change {
	var out []accounting.Change
	all := []string{"low", "plain", "capped", "high", "spare"}
	for i, name := range all {
		q := &accounting.QOS{Name: name, Priority: uint32(i)}
		if name == "high" {
			q.Preempt = []string{"spare"}
		}
		if name == "low" || name == "capped" {
			q.PerUser.TRES = accounting.TRESList{{Name: "cpu", Count: 2048}}
			q.Limits.GrpTRES = accounting.TRESList{{Name: "cpu", Count: 100_000}, {Name: "gres/gpu", Count: 2000}}
		}
		out = append(out, accounting.Change{QOS: q})
	}
	for i := range numAccounts {
		name := fmt.Sprintf("acct%02d", i)
		assoc := &accounting.Association{Account: name, Parent: accounting.RootAccount, Shares: 1, QOS: all}
		if s.Guarantee > 0 {
			assoc.GuaranteedTRES = accounting.TRESList{{Name: "gres/gpu", Count: s.Guarantee}}
		}
		if i%2 == 0 {
			assoc.Limits.GrpTRES = accounting.TRESList{{Name: "cpu", Count: 40_000}, {Name: "gres/gpu", Count: 600}}
			assoc.Limits.MaxJobs = accounting.AtMost(500)
		}
		out = append(out, accounting.Change{Account: &accounting.Account{Name: name}}, accounting.Change{Assoc: assoc})
	}
	for i := range numUsers {
		name := fmt.Sprintf("u%03d", i)
		acct := fmt.Sprintf("acct%02d", i%numAccounts)
		out = append(out, accounting.Change{User: &accounting.User{Name: name, DefaultAccount: acct}},
			accounting.Change{Assoc: &accounting.Association{Account: acct, User: name, Shares: 1}})
	}
	return out
}

// createReservations creates n reservations, each of 10 to 100 consecutive nodes for up to 24
// hours, starting within the next week.
func (w *World) createReservations(r *rand.Rand, n int) {
	for i := range n {
		first := r.IntN(w.size.Nodes * 9 / 10)
		size := 10 + r.IntN(max(1, min(90, w.size.Nodes/20)))
		begin := w.now + job.Time(1+r.IntN(7*24))*3_600_000
		v := partition.Reservation{Name: fmt.Sprintf("resv%02d", i), Start: begin, End: begin + job.Time(1+r.IntN(24))*3_600_000,
			Users: []string{fmt.Sprintf("u%03d", i)}}
		for k := first; k < min(first+size, w.size.Nodes); k++ {
			v.Nodes = append(v.Nodes, w.nodeIDs[k])
		}
		w.mustApply(&state.SetReservation{Create: true, Value: v})
	}
}
