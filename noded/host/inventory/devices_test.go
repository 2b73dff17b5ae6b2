package inventory

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"muster/api/pb"
	"muster/conf/settings"
	"muster/gres"
	"muster/internal/bitset"
	"muster/noded/host/processors"
	"muster/partition"
)

// twoSockets describes a machine with two sockets, each with a GPU and a NIC.
const twoSockets = "\tGPU0\tGPU1\tNIC0\tNIC1\tCPU Affinity\tNUMA Affinity\n" +
	"GPU0\tX\tNV4\tPIX\tSYS\t64-127\t1\nGPU1\tNV4\tX\tSYS\tPIX\t0-63\t0\n\nNIC Legend:\n\n  NIC0: mlx5_0\n  NIC1: mlx5_1\n"

// declared returns the inventory of a node that declares two GPUs and the given topology
// description.
func declared(t *testing.T, description string) (*Inventory, error) {
	t.Helper()
	return declaredAs(t, "gpu", description)
}

func declaredAs(t *testing.T, name, description string) (*Inventory, error) {
	t.Helper()
	dir := t.TempDir()
	topo := filepath.Join(dir, "topo")
	declare := filepath.Join(dir, "declare.json")
	text := `{"sockets":2,"cores_per_socket":4,"threads":2,"memory_mb":1000,"tmp_disk":10,"topology":"` + topo + `","gres":[{"name":"` + name + `","type":"a100","count":2},{"name":"nvme","count":1}]}`
	for name, text := range map[string]string{topo: description, declare: text} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return Detect("", declare)
}

func TestTopology_Applied(t *testing.T) {
	inv, err := declared(t, twoSockets)
	if err != nil {
		t.Fatal(err)
	}
	m := inv.Message()
	if len(m.Devices) != 3 || len(m.Nics) != 2 || len(m.Links) != 16 {
		t.Fatalf("message %v", m)
	}
	// GPU 0 is in the second NUMA domain, so it is near the second half of the cores.
	for i, want := range [][]uint32{{4, 5, 6, 7}, {0, 1, 2, 3}, nil} {
		if !slices.Equal(m.Devices[i].Cores, want) {
			t.Errorf("%s %d is near %v, want %v", m.Devices[i].Name, m.Devices[i].Index, m.Devices[i].Cores, want)
		}
	}
	if m.Nics[1].Name != "mlx5_1" || m.Nics[1].Role != uint32(gres.RoleFabric) || m.Links[1] != uint32(gres.NewLink(gres.NV, 4)) {
		t.Errorf("NICs %v, links %v", m.Nics, m.Links)
	}
	if got := inv.nicsNear(bitset.Of(1)); !slices.Equal(got, []string{"mlx5_1"}) {
		t.Errorf("NICs near GPU 1 = %v, want mlx5_1", got)
	}
}

func TestTopology_IgnoredOnMismatch(t *testing.T) {
	inv, err := declared(t, "\tGPU0\nGPU0\tX\t0-3\t0\n")
	if err != nil {
		t.Fatal(err)
	}
	if m := inv.Message(); len(m.Nics)+len(m.Links) != 0 || m.Devices[0].Cores != nil {
		t.Errorf("one GPU described, two declared: %v", m)
	}
	if _, err := declared(t, "nonsense"); err == nil || !strings.Contains(err.Error(), "topo") {
		t.Errorf("invalid topology: got %v, want an error that names the file", err)
	}
}

func TestTopology_RealCores(t *testing.T) {
	inv := &Inventory{Devices: []Device{{Name: "gpu"}}, Machine: processors.Machine{{ID: 0}, {ID: 1}, {ID: 2, Core: 1}, {ID: 3, Core: 1}}}
	m, err := loadTopology(write(t, "\tGPU0\nGPU0\tX\t2-3\t0\n"))
	if err != nil {
		t.Fatal(err)
	}
	inv.applyTopology(m)
	for threads, want := range map[uint16][]uint32{1: {2, 3}, 2: {1}} {
		inv := inv.WithConfig(&settings.Node{Size: partition.Hardware{Sockets: 1, CoresPerSocket: 4 / threads, ThreadsPerCore: threads}})
		if got := inv.Message().Devices[0].Cores; !slices.Equal(got, want) {
			t.Errorf("with %d threads declared: near cores %v, want %v", threads, got, want)
		}
		if list, err := inv.CPUList(&pb.NodeResources{Cores: want}); list != "2-3" || err != nil {
			t.Errorf("cpuset of cores %v: %q, %v; want 2-3", want, list, err)
		}
		if list, err := inv.CPUList(&pb.NodeResources{Cores: []uint32{4}}); err == nil {
			t.Errorf("cpuset of an undeclared core: %q, want an error", list)
		}
	}
}

func write(t *testing.T, text string) string {
	t.Helper()
	name := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

func TestWithConfig_MergesDevices(t *testing.T) {
	found := &Inventory{Devices: []Device{{Name: "gpu", Index: 0, File: "/dev/nvidia0", UUID: "GPU-1"}}}
	got := found.WithConfig(&settings.Node{GRES: partition.GRESPolicy{NICVariables: []string{"NCCL_IB_HCA"}}, Devices: []gres.Device{
		{Name: "gpu", Type: "a100", Index: 0, File: "/dev/other", VisibleEnv: "V"}, {Name: "tpu", Index: 0, File: "/dev/accel0"}}})
	want := []Device{{Name: "gpu", Type: "a100", File: "/dev/nvidia0", UUID: "GPU-1", Visible: "V"}, {Name: "tpu", File: "/dev/accel0"}}
	if !slices.Equal(got.Devices, want) || got.Unrestricted {
		t.Errorf("%+v, want %+v", got, want)
	}
	if len(found.Devices) != 1 || found.Devices[0].Type != "" {
		t.Errorf("WithConfig modified its receiver: %+v", found)
	}
	deny := got.DeniedToJob(&pb.NodeResources{Devices: []*pb.AllocatedGres{{Name: "gpu", Count: 1, Index: []uint32{0}}}})
	if !slices.Equal(deny, []string{"/dev/accel0"}) {
		t.Errorf("files denied to a job with the GPU = %v, want /dev/accel0", deny)
	}
	if open := got.WithConfig(&settings.Node{GRES: partition.GRESPolicy{Unconstrained: true}}); open.DeniedToJob(nil) != nil {
		t.Errorf("files denied with open devices = %v, want none", open.DeniedToJob(nil))
	}
}

func TestWithConfig_NICRolesOverrideDetected(t *testing.T) {
	inv, err := declared(t, twoSockets)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []gres.NIC{{Name: "mlx5_1", Role: gres.RoleStorage}, {Name: "mlx5_0", Role: gres.RoleFabric}} {
		inv = inv.WithConfig(&settings.Node{NICRoles: []gres.NIC{c, {Name: "eth9", Role: gres.RoleControl}}})
		if got := inv.nicsNear(bitset.Of(1)); !slices.Equal(got, []string{"mlx5_0"}) || !slices.Equal(inv.UnknownNICs(), []string{"eth9"}) {
			t.Errorf("with %v: NICs near GPU 1 = %v, unknown NICs = %v", c, got, inv.UnknownNICs())
		}
	}
	if got := inv.WithConfig(&settings.Node{}).nicsNear(bitset.Of(1)); !slices.Equal(got, []string{"mlx5_1"}) {
		t.Errorf("without roles: NICs near GPU 1 = %v", got)
	}
}

func TestTopology_OtherAccelerators(t *testing.T) {
	inv, err := declaredAs(t, "npu", twoSockets)
	if err != nil {
		t.Fatal(err)
	}
	if m := inv.Message(); len(m.Links) != 16 || m.Devices[1].Index != 1 || m.Devices[1].Visible != "ASCEND_RT_VISIBLE_DEVICES" {
		t.Errorf("message %v", m)
	}
}
