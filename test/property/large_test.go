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
	"muster/test/handlertest"
)

// The nodes of a large site, which stand in racks as those of an NVL72 do.
const (
	rackNodes = 18
	nodeCPUs  = 128
	nodeGPUs  = 8
)

// largeFile takes the number of nodes, the network, the partition's topology, and lines from within [policy] on.
const largeFile = `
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

// newLarge is a site with the budget of a real controller. Its topology is "racks", "tree" or none.
func newLarge(t *testing.T, racks int, topology, more string) *site {
	network := fmt.Sprintf("[[switch]]\nname = \"top\"\ntopology = \"tree\"\nswitches = \"r[1-%d]\"\n", racks)
	for i := range racks {
		rack := fmt.Sprintf("name = \"r%d\"\nnodes = \"n[%d-%d]\"\n", i+1, i*rackNodes+1, (i+1)*rackNodes)
		network += "[[switch]]\ntopology = \"tree\"\n" + rack + "[[block]]\ntopology = \"racks\"\n" + rack
	}
	file := fmt.Sprintf(largeFile, racks*rackNodes, network, topology, more)
	core := handlertest.NewFromConfig(t, file, admit.Methods(), reservations.Methods(), accounts.Methods())
	s := &site{Core: core, t: t, feed: feed.New(), asked: map[string]options{}, overtaking: true, toTheLimit: true}
	s.budget = sched.Budget{Steps: 2_000_000, Planned: state.MaxPromises}
	return s
}

// add submits a job, of which a colon between spaces begins another component, and returns its id.
func (s *site) add(format string, args ...any) job.ID {
	var components []options
	for line := range strings.SplitSeq(fmt.Sprintf(format, args...), " : ") {
		components = append(components, optionsIn(line))
	}
	return s.submit(components...)
}

// byRack counts the nodes of an allocation by rack. Nodes are numbered from 1 on in the order of the file.
func byRack(a *job.Allocation) map[int]int {
	racks := map[int]int{}
	for i := range a.Nodes {
		racks[(int(a.Nodes[i].Node)-1)/rackNodes]++
	}
	return racks
}
