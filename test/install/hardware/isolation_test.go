package hardware

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"

	"muster/test/framework/machines"
	"muster/test/framework/poll"
)

// awaitRefusal waits until the node's reason contains text, and checks that the node starts no job.
func awaitRefusal(t *testing.T, h *machines.Host, text string) {
	t.Helper()
	poll.Until(t, "the reason "+text, func() bool { return strings.Contains(h.Root("sinfo -h -o %E"), text) })
	if out := h.User("srun --immediate echo started || true"); out != "" {
		t.Errorf("a job has %s", out)
	}
}

func awaitIdle(t *testing.T, h *machines.Host) {
	t.Helper()
	poll.Until(t, "an idle node", func() bool { return h.Root("sinfo -h -o %T") == "idle" })
}

func wantOpens(t *testing.T, h *machines.Host, options, pattern string, want ...string) {
	t.Helper()
	if got := h.Opens(options, pattern); !slices.Equal(got, want) {
		t.Errorf("srun %s opens %v, want %v", options, got, want)
	}
}

func TestLateDriver_NodeReturnsWithIsolation(t *testing.T) {
	t.Parallel()
	bus, driver := machines.New(), machines.New()
	driver.Files["/sys/bus/pci/drivers/amdgpu/uevent"] = ""
	for i := range uint32(2) {
		dir := bus.AddPCI(machines.PCIDevice{Bus: fmt.Sprintf("0000:%02x:00.0", i+1), Vendor: 0x1002, Device: 0x74a1, Class: 0x120000, NUMA: -1})
		node := fmt.Sprint("renderD", 128+i)
		driver.Links[dir+"/driver"] = "/sys/bus/pci/drivers/amdgpu"
		driver.Links["/sys/bus/pci/drivers/amdgpu/"+path.Base(dir)] = dir
		driver.Files[dir+"/drm/"+node+"/uevent"] = ""
		driver.Devices["/dev/dri/"+node] = machines.Device{Major: 122, Minor: 128 + i}
	}
	h := machines.Boot(t, "lab", bus)
	h.Init("")
	awaitRefusal(t, h, "driver")
	h.Add(driver)
	awaitIdle(t, h)
	wantOpens(t, h, "", "/dev/dri/*")
	wantOpens(t, h, "--gpus=1", "/dev/dri/*", "/dev/dri/renderD128")
}

func TestNoDeviceRules_RefusesJobsUnlessUnconstrained(t *testing.T) {
	t.Parallel()
	h := machines.Boot(t, "lab", machines.Workstation(1))
	if h.Try("root", "umount /sys/fs/cgroup/devices /run/real/sys/fs/cgroup/devices").Code != 0 {
		t.Skip("needs a v1 hierarchy")
	}
	h.Init("")
	awaitRefusal(t, h, "set [gres] constrain = false")
	h.Root(`muster conf show | sed '$a [gres]\nconstrain = false' >new.toml; muster conf apply new.toml`)
	awaitIdle(t, h)
	wantOpens(t, h, "", "/dev/nvidia0", "/dev/nvidia0")
}

func TestImportedTypes_SelectTheirCards(t *testing.T) {
	t.Parallel()
	m := machines.Workstation(1)
	m.AddNVIDIA(machines.PCIDevice{Bus: "0000:02:00.0", Device: 0x2230, Class: 0x030000, NUMA: -1}, "NVIDIA RTX A6000", 1)
	h := machines.Boot(t, "lab", m)
	h.Write("/run/gres.conf", "AutoDetect=nvml\n")
	h.Write("/run/cgroup.conf", "ConstrainDevices=yes\n")
	h.Write("/run/slurm.conf", `ClusterName=lab
SlurmctldHost=lab
TaskPlugin=task/cgroup
GresTypes=gpu
NodeName=lab RealMemory=500 Gres=gpu:a6000:1,gpu:4090:1
PartitionName=main Nodes=lab Default=YES
`)
	h.Init("--import /run/slurm.conf")
	wantOpens(t, h, "--gres=gpu:a6000:1", "/dev/nvidia?", "/dev/nvidia1")
	wantOpens(t, h, "--gres=gpu:4090:1", "/dev/nvidia?", "/dev/nvidia0")
}
