package property

import (
	"strings"
	"testing"

	"muster/conf"
	"muster/gres/topo"
	"muster/state"
)

const acceleratorNodeConfig = "[[node]]\nnames = \"g1\"\ncpus = 4\nmemory = 8000\n"

// A single-node job leaves the GPU nearest the fabric NIC for multi-node jobs.
func TestGRES_GPUChoiceFollowsNICRoles(t *testing.T) {
	m, err := topo.Parse([]byte("\tGPU0\tGPU1\tmlx5_0\tmlx5_1\nGPU0\tX\tSYS\tPIX\tSYS\nGPU1\tSYS\tX\tSYS\tPIX\n"))
	if err != nil {
		t.Fatal(err)
	}
	for lines, want := range map[string]int{"": 0, `nics = { storage = "mlx5_1" }`: 1, "gres = [\"gpu:2\"]\nnics = { fabric = \"mlx5_[0]\" }": 1} {
		tc := newTwoNodeCluster(t, acceleratorNodeConfig+lines)
		c := &state.NodeRegister{Name: "g1", BootID: "b", Journal: "j"}
		c.GRES.GRES = m.Inventory
		tc.MustApply(t, c)
		if got := tc.sbatch("nodelist=g1 gres=gpu:1").Alloc.Nodes[0].GRES[0].Index; !got.Has(want) {
			t.Errorf("%q: GPU %v, want %d", lines, got.Slice(), want)
		}
	}
}

func TestGRES_RejectsInvalidNICsAndHugePages(t *testing.T) {
	for line, want := range map[string]string{
		`nics = { fast = "a" }`:                        "unknown role",
		`nics = { fabric = "a[1-2]", control = "a2" }`: "is listed twice",
		`gres = ["hugepages:3MB:4"]`:                   "their size",
	} {
		if _, err := conf.Parse("cluster.toml", []byte(acceleratorNodeConfig+line)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", line, err, want)
		}
	}
}

// The allocation must name the page size as its GRES type, because the node sets its limits by
// type.
func TestGRES_HugePageAllocationHasSize(t *testing.T) {
	tc := newTwoNodeCluster(t, acceleratorNodeConfig+`gres = ["hugepages:2MB:8"]`)
	for _, line := range []string{"gres=hugepages:2MB:4", "gres=hugepages:4"} {
		if d := tc.sbatch(line).Alloc.Nodes[0].GRES[0]; d.Type != "2MB" || d.Count != 4 {
			t.Errorf("%s: %+v", line, d)
		}
	}
}

func TestGRES_AnyAcceleratorIsChosenByLinks(t *testing.T) {
	m, err := topo.Parse([]byte("\tGPU0\tGPU1\tGPU2\nGPU0\tX\tSYS\tPIX\nGPU1\tSYS\tX\tSYS\nGPU2\tPIX\tSYS\tX\n"))
	if err != nil {
		t.Fatal(err)
	}
	for name, variable := range map[string]string{"npu": "ASCEND_RT_VISIBLE_DEVICES", "mlu": "MLU_VISIBLE_DEVICES", "dcu": "HIP_VISIBLE_DEVICES"} {
		for i := range m.Devices {
			m.Devices[i].VisibleEnv = variable
		}
		tc := newTwoNodeCluster(t, acceleratorNodeConfig+`gres = ["`+name+`:3"]`)
		c := &state.NodeRegister{Name: "g1", BootID: "b", Journal: "j"}
		c.GRES.GRES = m.Inventory
		tc.MustApply(t, c)
		if got := tc.sbatch("gres=" + name + ":2").Alloc.Nodes[0].GRES[0].Index; got.Has(1) {
			t.Errorf("got %s %v, want the two on the same PCIe switch", name, got.Slice())
		}
	}
}

// Node x1 has all its accelerators free and x2 has one left.
func TestGRES_AnyAcceleratorIsPacked(t *testing.T) {
	for _, name := range []string{"npu", "mlu", "dcu"} {
		withAndWithoutGrid(t, "[[node]]\nnames = \"x[1-2]\"\ncpus = 8\nmemory = 8000\ngres = [\""+name+":4\"]\n", func(t *testing.T, tc *testCluster) {
			tc.sbatch("time=10 nodelist=x2 gres=" + name + ":3")
			if got := tc.sbatch("time=10 gres=" + name + ":1").Alloc.Nodes[0].Name; got != "x2" {
				t.Errorf("the job with one %s runs on %s, want x2", name, got)
			}
			tc.requireRunningAfter(tc.sbatch("time=10 gres="+name+":4").ID, 0)
		})
	}
}
