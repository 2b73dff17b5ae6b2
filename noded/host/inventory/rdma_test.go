package inventory

import (
	"cmp"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"golang.org/x/sys/unix"

	"muster/api/pb"
	"muster/conf/settings"
	"muster/gres"
	"muster/noded/host/cgroup"
	"muster/partition"
)

// Positions in the PCI tree of a test machine.
const (
	firstSwitch  = "pci0000:00/0000:00:01.0/0000:01:00.0"
	secondSwitch = "pci0000:80/0000:80:01.0/0000:81:00.0"
	firstBridge  = "pci0000:00"
)

// rdmaMachine returns the inventory of a machine with GPUs and RDMA NICs at the given positions, and with
// RDMA device files in devDir. NIC mlx5_K has the files uverbs1K, umad2K and issm2K.
func rdmaMachine(t *testing.T, devDir string, gpus, nics []string) *Inventory {
	t.Helper()
	sys := fstest.MapFS{"class/infiniband_verbs/abi_version": {Data: []byte("6\n")}}
	addDevice := func(bus int, above, class string) string {
		address := fmt.Sprintf("0000:%02x:00.0", bus)
		dir := fmt.Sprintf("devices/%s/0000:f0:%02x.0/%s", above, bus, address)
		sys["bus/pci/devices/"+address] = &fstest.MapFile{Data: []byte("../../../" + dir), Mode: fs.ModeSymlink}
		sys[dir+"/class"] = &fstest.MapFile{Data: []byte(class)}
		return dir
	}
	for i, above := range gpus {
		addDevice(2+i, above, "0x030200")
	}
	for k, above := range nics {
		name := fmt.Sprintf("mlx5_%d", k)
		sys[addDevice(10+k, above, "0x020700")+"/infiniband/"+name+"/node_type"] = &fstest.MapFile{}
		for _, file := range []string{"verbs/uverbs1", "mad/umad2", "mad/issm2"} {
			sys[fmt.Sprintf("class/infiniband_%s%d/ibdev", file, k)] = &fstest.MapFile{Data: []byte(name + "\n")}
		}
	}
	inv := detectDevices(t, sys, nil)
	inv.rdmaFiles = detectRDMAFiles(sys, devDir)
	return inv
}

func allocate(name string, indexes ...uint32) *pb.NodeResources {
	return &pb.NodeResources{Devices: []*pb.AllocatedGres{{Name: name, Count: uint64(len(indexes)), Index: indexes}}}
}

// nicsAsGRES declares the first NIC by its name and the second NIC by its device file.
func nicsAsGRES() *settings.Node {
	return &settings.Node{Devices: []gres.Device{{Name: "nic", File: "mlx5_0"}, {Name: "nic", Index: 1, File: "/dev/infiniband/uverbs11"}}}
}

func TestDeniedToJob_RDMA(t *testing.T) {
	const (
		nic0 = "uverbs10 issm20 umad20"
		nic1 = "uverbs11 issm21 umad21"
	)
	switches := []string{firstSwitch, secondSwitch}
	withStorage := []string{firstSwitch, secondSwitch, firstBridge}
	tests := []struct {
		name       string
		gpus, nics []string
		config     *settings.Node
		job        *pb.NodeResources
		want       string
	}{
		{name: "undeclared NICs with one GPU", gpus: switches, nics: withStorage, job: allocate("gpu", 0)},
		{name: "undeclared NICs without a GPU", gpus: switches, nics: withStorage},
		{name: "constrain is false", nics: switches, config: &settings.Node{Devices: nicsAsGRES().Devices, GRES: partition.GRESPolicy{Unconstrained: true}}},
		{name: "GRES by name", nics: switches, config: nicsAsGRES(), job: allocate("nic", 1), want: nic0},
		{name: "GRES by file", nics: switches, config: nicsAsGRES(), job: allocate("nic", 0), want: nic1},
		{name: "GRES without its GPU", gpus: switches, nics: switches, config: nicsAsGRES(), job: allocate("nic", 0), want: nic1},
		{name: "GPU without its GRES", gpus: switches, nics: switches, config: nicsAsGRES(), job: allocate("gpu", 0), want: nic0 + " " + nic1},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			inv := rdmaMachine(t, rdmaDeviceDir, tt.gpus, tt.nics).WithConfig(cmp.Or(tt.config, &settings.Node{}))
			got := strings.ReplaceAll(strings.Join(inv.DeniedToJob(tt.job), " "), rdmaDeviceDir+"/", "")
			if got != tt.want {
				t.Errorf("denied %q, want %q", got, tt.want)
			}
		})
	}
}

func TestVisibleEnv_ListsOnlyAllocatedGRESNICs(t *testing.T) {
	switches := []string{firstSwitch, secondSwitch}
	inv := rdmaMachine(t, rdmaDeviceDir, switches, switches).WithConfig(nicsAsGRES())
	held := slices.Concat(allocate("gpu", 0).Devices, allocate("nic", 1).Devices)
	if got := inv.VisibleEnv(held, nil, true); !slices.Contains(got, "MUSTER_JOB_NICS=mlx5_1") {
		t.Errorf("environment %v, want MUSTER_JOB_NICS=mlx5_1", got)
	}
}

// The device files are aliases of /dev/null, /dev/zero and /dev/full, so that they can be opened.
func TestDeniedToJob_RDMAInCgroup(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("needs root for device files and cgroups")
	}
	dir := t.TempDir()
	for name, minor := range map[string]uint32{"uverbs10": 3, "umad20": 3, "uverbs11": 5, "umad21": 7, "rdma_cm": 3} {
		if err := unix.Mknod(filepath.Join(dir, name), unix.S_IFCHR|0o666, int(unix.Mkdev(1, minor))); err != nil {
			t.Skipf("needs permission to create device files: %v", err)
		}
	}
	if _, err := os.ReadFile(filepath.Join(dir, "rdma_cm")); err != nil {
		t.Skipf("needs a temporary directory without nodev: %v", err)
	}
	switches := []string{firstSwitch, secondSwitch}
	config := &settings.Node{Devices: []gres.Device{{Name: "nic", File: "mlx5_0"}, {Name: "nic", Index: 1, File: "mlx5_1"}}}
	group := createCgroup(t, rdmaMachine(t, dir, switches, switches).WithConfig(config).DeniedToJob(allocate("nic", 0)))

	const script = `for dir; do echo $$ >"$dir/cgroup.procs"; done; for f in *; do true <$f && printf "$f "; done; true`
	cmd := exec.Command("sh", "-c", script, "sh")
	cmd.Args = append(cmd.Args, group.V1Dirs()...)
	if group.V2Dir() != "" {
		cmd.Args = append(cmd.Args, group.V2Dir())
	}
	cmd.Dir = dir
	got, err := cmd.Output()
	if want := "rdma_cm umad20 uverbs10 "; err != nil || string(got) != want {
		t.Errorf("the job opened %q (error %v), want %q", got, err, want)
	}
}

func createCgroup(t *testing.T, denied []string) *cgroup.Group {
	t.Helper()
	tree, err := cgroup.Open("", fmt.Sprintf("muster_test_%d_rdma", os.Getpid()), nil)
	if err != nil {
		t.Skipf("needs cgroups: %v", err)
	}
	t.Cleanup(func() {
		tree.Close()
		for _, line := range tree.BaseDirs() {
			if dir, ok := strings.CutPrefix(line, "daemon "); ok { // Open moved this process there
				os.WriteFile(filepath.Join(filepath.Dir(dir), "cgroup.procs"), []byte("0"), 0)
				unix.Rmdir(dir)
			}
		}
	})
	if err := tree.DeviceRulesError(); err != nil {
		t.Skipf("needs device rules: %v", err)
	}
	group, err := tree.Create("job", cgroup.Limits{DeniedDevices: denied})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := group.Remove(); err != nil {
			t.Error(err)
		}
	})
	return group
}
