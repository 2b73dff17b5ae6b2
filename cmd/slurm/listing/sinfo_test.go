package listing

import (
	"testing"

	"muster/api"
	"muster/cmd/slurm/cli"
	"muster/partition"
	"muster/slurm/format"
)

// Nodes in state FUTURE are listed only with --future.
func TestSinfo_FutureNodes(t *testing.T) {
	list := &api.NodeList{
		Partitions: []api.PartitionRecord{{Name: "p", NodeNames: []string{"n1", "n2"}}},
		Nodes:      []api.NodeRecord{{Name: "n1", Base: api.NodeIdle}, {Name: "n2", Base: api.NodeFuture}},
	}
	for _, future := range []bool{false, true} {
		o := &sinfoOptions{byNode: true, future: future}
		table := format.ParseLetterFormat("%N", format.NodeFields())
		if n := len(o.groupNodes(&cli.Invocation{UID: 1000}, list, &table)); n != 1 && !future || n != 2 && future {
			t.Errorf("future %v: %d lines", future, n)
		}
	}
}

func TestSinfo_LooksUpUIDsOfReasons(t *testing.T) {
	nobody, err := cli.LookupUser("nobody", 0)
	if err != nil {
		t.Skip(err)
	}
	nodes := []api.NodeRecord{{ReasonBy: "nobody"}, {ReasonBy: "no-such-user"}, {ReasonBy: partition.HealthUser}}
	lookUpReasonUIDs(nodes)
	for i, want := range []uint32{nobody.UID, unknownUID, 0} {
		if got := nodes[i].ReasonUID; got != want {
			t.Errorf("reason by %s: got UID %d, want %d", nodes[i].ReasonBy, got, want)
		}
	}
}
