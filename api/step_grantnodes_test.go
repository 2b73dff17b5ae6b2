package api

import (
	"fmt"
	"reflect"
	"testing"

	"muster/internal/wire"
	"muster/job"
)

func TestGrantNodes_EncodesEqualSharesOnce(t *testing.T) {
	const nodes, perNode = 2048, 8
	for name, rank := range map[string]func(node, task uint32) uint32{
		"block":    func(node, task uint32) uint32 { return node*perNode + task },
		"cyclic":   func(node, task uint32) uint32 { return task*nodes + node },
		"reversed": func(node, task uint32) uint32 { return (nodes-1-node)*perNode + task },
	} {
		var g, got Grant
		listBytes := 0
		for i := range uint32(nodes) {
			n := GrantNode{Name: fmt.Sprint("n", i), Address: fmt.Sprintf("10.0.%d.%d:6818", i/256, i%256), CPUs: 96, MemoryMB: 1 << 20,
				Devices: []job.GRESShare{{Name: "gpu", Count: perNode}}}
			for task := range uint32(perNode) {
				n.Tasks = append(n.Tasks, rank(i, task))
			}
			listBytes += len(n.Name) + len(n.Address) + 4
			g.Nodes = append(g.Nodes, n)
		}
		g.Nodes[0].Preferred = []string{"a:1"}
		g.Nodes[5].Preferred = []string{"b:1", "c:1"}
		g.Nodes[9].IsReplacement = true
		g.Nodes[20].Tasks[3] = 0
		g.Nodes[30].Tasks = nil
		encoded := wire.Encode(nil, &g)
		if err := wire.DecodeStrict(encoded, &got); err != nil || !reflect.DeepEqual(got, g) {
			t.Errorf("%s: the decoded grant differs; error %v", name, err)
		}
		if len(encoded) > listBytes+1000 {
			t.Errorf("%s: the grant has %d bytes, of which names and addresses take %d", name, len(encoded), listBytes)
		}
	}
}
