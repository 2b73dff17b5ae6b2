package conf

import (
	"reflect"
	"strings"
	"testing"

	"muster/partition"
)

const topologyBase = "[[node]]\nnames = \"n[1-4]\"\ncpus = 4\nmemory = 1000\n[[partition]]\nname = \"p\"\ntopology = \"default\"\n"

func TestTopologies(t *testing.T) {
	f, err := Parse("cluster.toml", []byte(topologyBase+"[[switch]]\nname = \"a\"\nnodes = \"n[1-2]\"\n[[switch]]\nname = \"b\"\nnodes = \"n[3-4]\"\n[[switch]]\nname = \"top\"\nswitches = \"a,b\"\n"+
		"[[block]]\nname = \"x\"\nnodes = \"n[1-4]\"\ntopology = \"racks\"\n[[topology]]\nname = \"racks\"\nblock_sizes = [4, 8]\n"))
	if err != nil {
		t.Fatal(err)
	}
	want := []*partition.Topology{
		{Name: "racks", Block: true, Leaves: []partition.Leaf{{Name: "x", Nodes: []string{"n1", "n2", "n3", "n4"}}}, Sizes: []uint32{4, 8}},
		{Name: "default", Leaves: []partition.Leaf{{Name: "a", Nodes: []string{"n1", "n2"}, Ancestors: []string{"top"}}, {Name: "b", Nodes: []string{"n3", "n4"}, Ancestors: []string{"top"}}}},
	}
	if got := f.Cluster.Topologies; !reflect.DeepEqual(got, want) || f.Cluster.Partitions[0].Topology != "default" {
		t.Errorf("got %+v, want %+v", got, want)
	}
	for _, c := range []struct{ text, want string }{
		{"[[block]]\nname = \"x\"\nnodes = \"n1\"\n[[switch]]\nname = \"a\"\nnodes = \"n2\"\n", "has both switches and blocks"},
		{"[[switch]]\nname = \"a\"\n", "want either nodes or switches"},
		{"[[switch]]\nname = \"a\"\nnodes = \"n1\"\n[[switch]]\nname = \"b\"\nnodes = \"n1\"\n", "node n1 is in both a and b"},
		{"[[block]]\nname = \"x\"\nnodes = \"n1\"\ntopology = \"other\"\n", "no switch or block belongs to topology"},
		{"[[switch]]\nname = \"a\"\nnodes = \"n1\"\n[[switch]]\nname = \"b\"\nswitches = \"a,c\"\n[[switch]]\nname = \"c\"\nswitches = \"b\"\n", "is its own ancestor"},
		{"[[switch]]\nname = \"a\"\nnodes = \"n1\"\n[[topology]]\nname = \"default\"\nblock_sizes = [4]\n", "block sizes require a block topology"},
		{"[[block]]\nname = \"a\"\nnodes = \"n1\"\n[[topology]]\nname = \"default\"\nblock_sizes = [4, 12]\n", "block size 12 must be the base size 4 times"},
		{"[[topology]]\nname = \"x\"\n", "has no switches or blocks"},
	} {
		if _, err := Parse("cluster.toml", []byte(topologyBase+c.text)); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%q: %v, want %q", c.text, err, c.want)
		}
	}
}
