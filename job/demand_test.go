package job

import (
	"slices"
	"testing"

	"muster/gres"
)

func TestGRESOn_EquivalentSpellings(t *testing.T) {
	for nodes := uint32(1); nodes <= 3; nodes++ {
		const tasksPerNode, perTask = 4, 2
		gpus := func(n uint32) gres.Spec { return gres.Spec{{Name: "gpu", Type: "h100", Count: uint64(n)}} }
		want := gpus(nodes * tasksPerNode * perTask)
		sizes := []Size{
			{MinNodes: nodes, TasksPerNode: tasksPerNode},
			{MinNodes: nodes, Tasks: nodes * tasksPerNode},
			{Tasks: nodes * tasksPerNode, TasksPerNode: tasksPerNode},
		}
		for _, size := range sizes {
			size.SocketsPerNode = 2
			for given := 1; given < 1<<4; given++ { // each combination of the four options
				r := Request{Size: size}
				lists := []*gres.Spec{&r.GRES.PerJob, &r.GRES.PerNode, &r.GRES.PerSocket, &r.GRES.PerTask}
				for i, spec := range []gres.Spec{want, gpus(tasksPerNode * perTask), gpus(tasksPerNode * perTask / 2), gpus(perTask)} {
					if given&(1<<i) != 0 {
						*lists[i] = spec
					}
				}
				least := r.Size.LeastNodes()
				if got := r.GRESOn(least); !slices.Equal(got, want) || r.CountGRESOn("gpu", least) != want[0].Count {
					t.Errorf("%+v with %+v: got %v, want %v", size, r.GRES, got, want)
				}
			}
		}
	}
}

func TestGRESOn_DecidesForEachName(t *testing.T) {
	r := Request{Size: Size{Tasks: 4}, GRES: GRESRequest{
		PerNode: gres.Spec{{Name: "gpu", Count: 1}, {Name: "nic", Count: 1}},
		PerTask: gres.Spec{{Name: "gpu", Count: 1}},
	}}
	if got, want := r.GRESOn(2), (gres.Spec{{Name: "nic", Count: 2}, {Name: "gpu", Count: 4}}); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
