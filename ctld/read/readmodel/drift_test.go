package readmodel

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"muster/api"
	"muster/gres"
	"muster/health"
	"muster/partition"
)

func nodeWithFacts(name, gpuID string, driver ...string) *partition.Node {
	return &partition.Node{Name: name, Facts: health.Facts{
		{Name: health.FactGPUDriver, Values: driver}, {Name: health.FactGPUID, Values: []string{gpuID}},
	}}
}

func TestFindDrift(t *testing.T) {
	nodes := []*partition.Node{
		nodeWithFacts("n1", "a", "570"), nodeWithFacts("n2", "a", "550"), nodeWithFacts("n3", "a", "570"), nodeWithFacts("n4", "a"),
	}
	want := []api.Drift{{Fact: health.FactGPUDriver, Nodes: "n2", Value: "550", Usual: "570", UsualCount: 2, Peers: "n[1-4]"}}
	if diff := cmp.Diff(want, findDrift(nodes, nil)); diff != "" {
		t.Errorf("drift (-want +got):\n%s", diff)
	}
	if got := findDrift(nodes, map[string]bool{"n1": true}); got != nil {
		t.Errorf("got %v for a node with the usual driver", got)
	}
}

func TestKindOf(t *testing.T) {
	node := func(gpuID string, gpus int, detected bool) nodeKind {
		n := nodeWithFacts("n", gpuID)
		n.GRES.Detected = detected
		for range gpus {
			n.GRES.Devices = append(n.GRES.Devices, gres.Device{Name: "npu"})
		}
		return kindOf(n)
	}
	if node("a", 8, true) != node("a", 7, true) {
		t.Error("a node that has detected one device less is not compared with its peers")
	}
	if node("a", 8, false) == node("a", 4, false) || node("a", 8, false) == node("b", 8, false) {
		t.Error("nodes with other declared devices or another model are compared")
	}
}
