package steps

import (
	"fmt"
	"strings"
	"testing"

	"muster/internal/bitset"
	"muster/job"
	"muster/noded/host/inventory"
	"muster/noded/host/processors"
)

// newDGXStep returns a step of eight tasks that fill a DGX A100: two sockets of 64 cores with two threads, eight NUMA
// nodes, and pairs of GPUs on the nodes 3, 1, 7 and 5. The tasks run on the nodes 0, 4, 1, 5, 2, 6, 3 and 7.
func newDGXStep(t *testing.T, declared processors.Shape) *step {
	st := newTestStep(t, 0, 1, 2, 3, 4, 5, 6, 7)
	inv := st.runner.cfg.Inventory()
	*inv = inventory.Inventory{}
	for i := range 256 {
		inv.Machine = append(inv.Machine, processors.CPU{ID: i/2 + i%2*128, Core: i / 2, NUMA: i / 32, Socket: i / 128})
	}
	inv.Layout, inv.LayoutErr = inv.Machine.Map(declared)
	must(t, inv.LayoutErr)
	for i, node := range []int{3, 3, 1, 1, 7, 7, 5, 5} {
		inv.Devices = append(inv.Devices, inventory.Device{Name: "gpu", Index: uint32(i), CPUs: processors.IDs(inv.Machine[32*node:][:32])})
	}
	st.nodeGrant.Cores = bitset.Range(0, declared.Sockets*declared.Cores)
	st.nodeGrant.Devices = []job.GRESShare{{Name: "gpu", Index: bitset.Range(0, 8)}}
	st.grant.Task.CPUs = 32
	return st
}

func TestGPUBind_PrefersNUMANodeThenSocket(t *testing.T) {
	for _, declared := range []processors.Shape{{Sockets: 2, Cores: 64, Threads: 2}, {Sockets: 1, Cores: 256, Threads: 1}} {
		for option, want := range map[string]string{
			"single:1":   "[[0] [4] [2] [6] [3] [7] [1] [5]]",
			"per_task:1": "[[0] [4] [2] [6] [3] [7] [1] [5]]",
			"closest":    "[[0 1 2 3] [4 5 6 7] [2 3] [6 7] [0 1 2 3] [4 5 6 7] [0 1] [4 5]]",
		} {
			st := newDGXStep(t, declared)
			st.grant.GPUBind = option
			must(t, st.bindTasks())
			var got [][]int
			for _, task := range st.tasks {
				got = append(got, task.assignedDevices("gpu"))
			}
			if fmt.Sprint(got) != want {
				t.Errorf("%s with %v: got %v, want %s", option, declared, got, want)
			}
		}
	}
}

func TestBindTasks_UsesNUMANodes(t *testing.T) {
	for option, want := range map[string]string{
		"ldoms":            "1 10 2 20 4 40 8 80",
		"rank_ldom":        "1 2 4 8 10 20 40 80",
		"map_ldom:3,2,1,0": "8 4 2 1 8 4 2 1",
		"sockets":          "f f0 f f0 f f0 f f0",
	} {
		st := newDGXStep(t, processors.Shape{Sockets: 2, Cores: 64, Threads: 2})
		st.start.CPUBind = option
		st.start.MemBind = "local"
		must(t, st.bindTasks())
		var masks []string
		for _, b := range st.bindings {
			masks = append(masks, fmt.Sprintf("%x", b.memory.Nodes))
		}
		if got := strings.Join(masks, " "); got != want {
			t.Errorf("%s: memory is bound to %s, want %s", option, got, want)
		}
	}
}
