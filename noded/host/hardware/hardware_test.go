package hardware

import (
	"context"
	"log/slog"
	"os"
	"testing"
	"testing/fstest"

	"github.com/google/go-cmp/cmp"

	"muster/api/pb"
	"muster/conf/settings"
	"muster/gres"
	"muster/gres/gpumon"
	"muster/noded/host/inventory"
	"muster/noded/telemetry"
)

func TestConfigure(t *testing.T) {
	holder := &pb.Launch{Attempt: &pb.Attempt{Job: 7}, Resources: &pb.NodeResources{Devices: []*pb.AllocatedGres{{Name: "gpu", Count: 1, Index: []uint32{0}}}}}
	registrations := 0
	cfg := Config{
		DataDir: t.TempDir(), JobMapDir: t.TempDir(), HostRoot: t.TempDir(), IsDeclared: true, Log: slog.New(slog.DiscardHandler),
		Launches: func() []*pb.Launch { return []*pb.Launch{holder} },
		OnChange: func() { registrations++ },
	}
	m := newMachine(t, cfg, new(inventory.Inventory))
	if got := m.SavedSettings().Timers.KillWait; got != 30 {
		t.Errorf("KillWait is %d before the first configuration, want the default", got)
	}
	m.Configure(new(settings.Node))
	if got := newMachine(t, cfg, new(inventory.Inventory)).SavedSettings().Timers.KillWait; got != 0 {
		t.Errorf("a restart changed KillWait from 0 to %d", got)
	}
	if m.HoldsGPUs(holder) {
		t.Error("the job holds a GPU of a node without any")
	}
	for range 2 {
		m.Configure(&settings.Node{DeclaresGRES: true, Devices: []gres.Device{{Name: "gpu"}}, PrivateJobs: true})
	}
	if registrations != 1 {
		t.Errorf("registered %d times after one change of the declared devices", registrations)
	}
	if got := m.JobMap.Assignments(); len(got) != 1 || got[0].Job != 7 {
		t.Errorf("the job map is %+v, want job 7", got)
	}
	if restarted := newMachine(t, cfg, new(inventory.Inventory)); !restarted.HoldsGPUs(holder) || !restarted.HidesJobs() {
		t.Error("a restart lost the GPUs or the privacy of jobs")
	}
}

func TestBeginReset_ProtectsJobsOnLinkedGPUs(t *testing.T) {
	launches := []*pb.Launch{{Attempt: &pb.Attempt{Job: 7}, Resources: &pb.NodeResources{Devices: []*pb.AllocatedGres{{Name: "gpu", Count: 1, Index: []uint32{0}}}}}}
	m := newMachine(t, Config{
		DataDir: t.TempDir(), JobMapDir: t.TempDir(), HostRoot: t.TempDir(), IsDeclared: true, Log: slog.New(slog.DiscardHandler),
		Launches: func() []*pb.Launch { return launches },
	}, &inventory.Inventory{Devices: []inventory.Device{
		{Name: "gpu", BusID: "0000:05:00.0", Vendor: gres.AMD}, {Name: "gpu", Index: 1, BusID: "0000:06:00.0", Vendor: gres.AMD},
	}})
	go m.Sampler.Run(t.Context())
	<-m.Sampler.Ready()
	if _, err := m.BeginReset("gpu1"); err == nil {
		t.Error("began a reset while a job used another GPU")
	}
	launches = nil
	end, err := m.BeginReset("gpu1")
	if err != nil {
		t.Fatal(err)
	}
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	if m.Sampler.AwaitGPUs(canceled) == nil {
		t.Error("a job did not wait for the reset")
	}
	end()
	if err := m.Sampler.AwaitGPUs(t.Context()); err != nil {
		t.Error(err)
	}
}

func newMachine(t *testing.T, cfg Config, inv *inventory.Inventory) *Machine {
	t.Helper()
	m, err := New(cfg, inv)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// startWith returns a machine with an Ascend card at each of the addresses.
func startWith(t *testing.T, dataDir, bootID string, busIDs ...string) *Machine {
	t.Helper()
	files := fstest.MapFS{}
	for _, busID := range busIDs {
		files["sys/bus/pci/devices/"+busID+"/class"] = &fstest.MapFile{Data: []byte("0x120000")}
		files["sys/bus/pci/devices/"+busID+"/vendor"] = &fstest.MapFile{Data: []byte(gres.Ascend.PCIID())}
	}
	cfg := Config{DataDir: dataDir, BootID: bootID, JobMapDir: t.TempDir(), HostRoot: t.TempDir(), Log: slog.New(slog.DiscardHandler)}
	if err := os.CopyFS(cfg.HostRoot, files); err != nil {
		t.Fatal(err)
	}
	m := newMachine(t, cfg, new(inventory.Inventory))
	m.rescan(nil, false)
	return m
}

func wantGPUs(t *testing.T, m *Machine, want ...string) {
	t.Helper()
	var got []string
	for _, d := range m.Inventory().Devices {
		got = append(got, d.BusID+d.Type)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("GPUs (-want +got):\n%s", diff)
	}
}

func TestNew_LostDeviceKeepsItsNumberUntilReboot(t *testing.T) {
	dir := t.TempDir()
	startWith(t, dir, "boot1", "a", "b", "c")
	for range 2 {
		wantGPUs(t, startWith(t, dir, "boot1", "b", "c"), "a", "b", "c")
	}
	wantGPUs(t, startWith(t, dir, "boot2", "b", "c"), "b", "c")
}

func TestNew_KeepsNumbersWithinABootAndTypesBeyond(t *testing.T) {
	dir := t.TempDir()
	listed := []gpumon.Device{{BusID: "a", File: "/dev/davinci1", Model: "910"}, {BusID: "b", File: "/dev/davinci0", Model: "310"}}
	startWith(t, dir, "boot1", "a", "b").rescan(listed, false)
	wantGPUs(t, startWith(t, dir, "boot1", "a", "b"), "b310", "a910")
	wantGPUs(t, startWith(t, dir, "boot2", "a", "b"), "a910", "b310")
}

func TestDriverError_BlamesAllGPUsOnlyIfNoneIsAtFault(t *testing.T) {
	for name, c := range map[string]struct {
		probe  gpumon.Probe
		sample gpumon.Sample
		want   string
	}{
		"NVML":           {gpumon.Probe{NVMLError: "x"}, gpumon.Sample{Lost: "gone"}, "x"},
		"CUDA":           {gpumon.Probe{CUDAError: "x"}, gpumon.Sample{Fabric: gpumon.FabricReady}, "x"},
		"no library":     {gpumon.Probe{CUDAError: "x", LacksCUDA: true}, gpumon.Sample{}, ""},
		"lost GPU":       {gpumon.Probe{CUDAError: "x"}, gpumon.Sample{Lost: "gone"}, ""},
		"and its fabric": {gpumon.Probe{CUDAError: "x", IsSystemWide: true}, gpumon.Sample{Lost: "gone"}, "x"},
		"joining fabric": {gpumon.Probe{CUDAError: "x"}, gpumon.Sample{Fabric: gpumon.FabricPending}, ""},
	} {
		if got := driverError(&c.probe, []telemetry.GPU{{}, {Sample: c.sample}}); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
