package property

import (
	"fmt"
	"strings"
	"testing"

	"muster/ctld/handler/accounts"
	"muster/ctld/handler/admit"
	"muster/ctld/handler/reservations"
	"muster/job"
	"muster/sched"
	"muster/sched/feed"
	"muster/state"
	"muster/test/framework/handlertest"
)

// The dimensions of a large cluster, whose racks are as large as an NVL72's.
const (
	rackNodes = 18
	nodeCPUs  = 128
	nodeGPUs  = 8
)

// largeConfig is a cluster.toml format string. Its arguments are the node count, the switch and
// block definitions, the partition's topology, and extra lines that start in [policy].
const largeConfig = `
[[node]]
names = "n[1-18]"
sockets = 2
cores = 64
memory = 1000000
gres = ["gpu:8"]
features = ["new"]
[[node]]
names = "n[19-%d]"
sockets = 2
cores = 64
memory = 1000000
gres = ["gpu:8"]
%s
[[topology]]
name = "racks"
block_sizes = [18, 72]
[[license]]
name = "foo"
total = 20
[[partition]]
name = "main"
topology = %q
[policy]
def_mem_per_cpu = 1000
%s
`

// newLargeCluster returns a cluster of the given number of racks with a real controller's
// scheduling budget. topology is "racks", "tree" or "".
func newLargeCluster(t *testing.T, racks int, topology, extraConfig string) *testCluster {
	network := fmt.Sprintf("[[switch]]\nname = \"top\"\ntopology = \"tree\"\nswitches = \"r[1-%d]\"\n", racks)
	for i := range racks {
		rack := fmt.Sprintf("name = \"r%d\"\nnodes = \"n[%d-%d]\"\n", i+1, i*rackNodes+1, (i+1)*rackNodes)
		network += "[[switch]]\ntopology = \"tree\"\n" + rack + "[[block]]\ntopology = \"racks\"\n" + rack
	}
	file := fmt.Sprintf(largeConfig, racks*rackNodes, network, topology, extraConfig)
	core := handlertest.NewFromConfig(t, slurmDefaults+file, admit.Methods(), reservations.Methods(), accounts.Methods())
	tc := &testCluster{Core: core, t: t, feed: feed.New(), submitted: map[string]options{}, allowOvertaking: true, runToLimit: true}
	tc.budget = sched.Budget{Steps: 2_000_000, Planned: state.MaxPromises}
	return tc
}

// submitf submits a job with formatted options and returns its ID. " : " separates heterogeneous
// job components.
func (tc *testCluster) submitf(format string, args ...any) job.ID {
	var components []options
	for line := range strings.SplitSeq(fmt.Sprintf(format, args...), " : ") {
		components = append(components, splitOptions(line))
	}
	return tc.submit(components...)
}

// nodesPerRack counts an allocation's nodes by rack. Node IDs start at 1 and follow the order in
// cluster.toml.
func nodesPerRack(a *job.Allocation) map[int]int {
	racks := map[int]int{}
	for i := range a.Nodes {
		racks[(int(a.Nodes[i].Node)-1)/rackNodes]++
	}
	return racks
}
