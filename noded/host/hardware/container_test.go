package hardware

import (
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"muster/api/pb"
	"muster/conf/settings"
	"muster/gres"
	"muster/gres/gpumon"
	"muster/noded/host/inventory"
)

// startPrivileged returns the machine of a container that can open all three NVIDIA GPUs of its host, which are not listed yet.
func startPrivileged(t *testing.T) (*Machine, []gpumon.Device) {
	files := fstest.MapFS{}
	var listed []gpumon.Device
	for i, busID := range []string{"a", "b", "c"} {
		file := gres.NVIDIA.DeviceFile(i)
		files[filepath.Join(".", file)] = &fstest.MapFile{}
		files["sys/bus/pci/devices/"+busID+"/class"] = &fstest.MapFile{Data: []byte("0x030200")}
		files["sys/bus/pci/devices/"+busID+"/vendor"] = &fstest.MapFile{Data: []byte(gres.NVIDIA.PCIID())}
		listed = append(listed, gpumon.Device{BusID: busID, UUID: "GPU-" + busID, File: file})
	}
	cfg := Config{DataDir: t.TempDir(), BootID: "boot", JobMapDir: t.TempDir(), HostRoot: t.TempDir(), InContainer: true, Log: slog.New(slog.DiscardHandler)}
	if err := os.CopyFS(cfg.HostRoot, files); err != nil {
		t.Fatal(err)
	}
	return newMachine(t, cfg, new(inventory.Inventory)), listed
}

func TestContainer_OffersAndOpensOnlyItsGPUs(t *testing.T) {
	t.Setenv("MUSTER_GPU_COUNT", "2")
	t.Setenv("NVIDIA_VISIBLE_DEVICES", "GPU-b,GPU-c")
	m, listed := startPrivileged(t)
	if m.CheckDevices() == nil {
		t.Error("the node takes jobs before it knows its GPUs")
	}
	m.rescan(listed, false)
	if err := m.CheckDevices(); err != nil {
		t.Error(err)
	}
	wantGPUs(t, m, "b", "c")
	second := &pb.NodeResources{Devices: []*pb.AllocatedGres{{Name: "gpu", Count: 1, Index: []uint32{1}}}}
	for _, tc := range []struct {
		isUnconstrained bool
		denied, visible string
	}{{false, "/dev/nvidia0 /dev/nvidia1", "0"}, {true, "/dev/nvidia0", "GPU-c"}} {
		config := new(settings.Node)
		config.GRES.Unconstrained = tc.isUnconstrained
		inv := m.Inventory().WithConfig(config)
		denied, env := strings.Join(inv.DeniedToJob(second), " "), inv.VisibleEnv(second.Devices, nil, true)
		if denied != tc.denied || !slices.Contains(env, "CUDA_VISIBLE_DEVICES="+tc.visible) {
			t.Errorf("want %+v; the job is denied %s, and gets %v", tc, denied, env)
		}
	}
}

func TestContainer_WithoutGPUsNeedsDeviceRules(t *testing.T) {
	t.Setenv("MUSTER_GPU_COUNT", "0")
	t.Setenv("NVIDIA_VISIBLE_DEVICES", "all")
	m, _ := startPrivileged(t)
	wantGPUs(t, m)
	if denied := m.Inventory().DeniedToJob(nil); len(denied) != 3 || m.checkDeviceRules() == nil {
		t.Errorf("jobs are denied %v, or the node takes jobs without cgroups", denied)
	}
}
