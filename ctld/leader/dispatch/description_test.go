package dispatch

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"muster/ctld/nodeconn"
	"muster/job"
	"muster/partition"
	"muster/state"
)

// wideCluster has so many connected nodes, and a prolog. The daemons of every other one are of a
// version without brief launches.
func wideCluster(t *testing.T, count int) (c *cluster, nodes []*fakeNode, names []string) {
	c = newCluster(t)
	conf := *c.Snapshot().Cluster()
	shape := conf.Nodes[0].Declared
	all := partition.Partition{Name: "debug", NodeList: fmt.Sprintf("n[1-%d]", count), Default: true}
	conf.Nodes = nil
	conf.Programs.Prolog = "/bin/true"
	for i := range count {
		names = append(names, fmt.Sprint("n", i+1))
		conf.Nodes = append(conf.Nodes, partition.Node{Name: names[i], Declared: shape})
		all.Nodes = append(all.Nodes, job.NodeID(i+1))
	}
	conf.Partitions = []partition.Partition{all}
	c.must(&state.Configure{Cluster: conf})
	d := c.lead(1)
	for _, name := range names {
		n := &fakeNode{c: c, name: name, box: nodeconn.NewMailbox()}
		n.s = d.Attach(c.hello(name, "boot"), n.box)
		nodes = append(nodes, n)
	}
	return c, nodes, names
}

func TestALaunchDoesNotGrowWithItsJob(t *testing.T) {
	const count = 500
	c, nodes, names := wideCluster(t, count)
	request := job.Request{Name: "j", Partitions: []string{"debug"}, Place: job.Placement{Nodes: names},
		SubmitLine: "sbatch -w " + strings.Join(names, ","), Batch: job.Batch{Script: job.Hash{1}, WorkDir: "/"}}
	id := c.must(&state.Submit{Jobs: []state.NewJob{{Owner: job.Owner{UID: 1000, User: "user"}, Request: request, Priority: 1}}}).Jobs[0]
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	c.startAgain(id, names...)
	for i, n := range nodes {
		switch l := n.launch(id); {
		case int(l.NodeIndex) != i:
			t.Fatalf("%s is told that it is node %d", n.name, l.NodeIndex)
		case l.Batch:
			if len(l.Nodes) != count {
				t.Fatalf("%s needs the parts of all nodes, and gets %d", n.name, len(l.Nodes))
			}
		case proto.Size(l) > 400 || l.NodeList != "n[1-500]" || l.NodeCount != count:
			t.Fatalf("%s gets %d bytes that name %d nodes: %q", n.name, proto.Size(l), l.NodeCount, l.NodeList)
		}
	}
	runtime.ReadMemStats(&after)
	if each := (after.Mallocs - before.Mallocs) / count; each > 150 {
		t.Errorf("a node takes %d allocations", each)
	}
}
