package dispatch

import (
	"bytes"
	"fmt"
	"runtime"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"muster/ctld/nodes/nodeconn"
	"muster/job"
	"muster/partition"
	"muster/state"
)

// newWideCluster returns a cluster with a prolog and count connected nodes.
func newWideCluster(t *testing.T, count int) (c *fakeCluster, nodes []*fakeNode, names []string) {
	c = newFakeCluster(t)
	conf := *c.Snapshot().Cluster()
	shape := conf.Nodes[0].Declared
	all := partition.Partition{Name: "debug", NodeList: fmt.Sprintf("n[1-%d]", count), Default: true}
	conf.Nodes = nil
	conf.Programs.Prolog = []string{"/bin/true"}
	for i := range count {
		names = append(names, fmt.Sprint("n", i+1))
		conf.Nodes = append(conf.Nodes, partition.Node{Name: names[i], Declared: shape})
		all.Nodes = append(all.Nodes, job.NodeID(i+1))
	}
	conf.Partitions = []partition.Partition{all}
	c.mustApply(&state.Configure{Cluster: conf})
	d := c.startDispatcher(1)
	for _, name := range names {
		n := &fakeNode{c: c, name: name, mailbox: nodeconn.NewMailbox()}
		n.session = d.Attach(c.hello(name, "boot"), n.mailbox)
		nodes = append(nodes, n)
	}
	return c, nodes, names
}

func TestLaunch_SizeIndependentOfNodeCount(t *testing.T) {
	const count = 500
	c, nodes, names := newWideCluster(t, count)
	request := job.Request{Name: "j", Partitions: []string{"debug"}, Placement: job.Placement{Nodes: names},
		SubmitLine: "sbatch -w " + strings.Join(names, ","), Batch: job.Batch{Script: job.Hash{1}, WorkDir: "/"}}
	id := c.mustApply(&state.Submit{Jobs: []state.NewJob{{Owner: job.Owner{UID: 1000, User: "user"}, Request: request, Priority: 1}}}).Jobs[0]
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	c.allocate(id, names...)
	for i, n := range nodes {
		switch l := n.waitLaunch(id); {
		case int(l.NodeIndex) != i:
			t.Fatalf("%s got the wrong node index %d", n.name, l.NodeIndex)
		case l.Batch:
			if len(l.Nodes) != count {
				t.Fatalf("batch node %s got %d nodes, want the whole allocation", n.name, len(l.Nodes))
			}
		case proto.Size(l) > 1200 || !bytes.Contains(bytes.Join(l.ProgramEnv, nil), []byte("SLURM_JOB_NODELIST=n[1-500]")):
			t.Fatalf("%s got a launch of %d bytes with the environment %q, want a brief one naming all nodes", n.name, proto.Size(l), l.ProgramEnv)
		}
	}
	runtime.ReadMemStats(&after)
	if each := (after.Mallocs - before.Mallocs) / count; each > 150 {
		t.Errorf("got %d allocations per node, want at most 150", each)
	}
}
