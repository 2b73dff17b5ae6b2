package hardware

import (
	"context"
	"log/slog"
	"testing"

	"github.com/google/go-cmp/cmp"

	"muster/api/pb"
	"muster/conf/settings"
	"muster/gres"
	"muster/noded/host/inventory"
)

func TestConfigure(t *testing.T) {
	holder := &pb.Launch{Attempt: &pb.Attempt{Job: 7}, Resources: &pb.NodeResources{Devices: []*pb.AllocatedGres{{Name: "gpu", Count: 1, Index: []uint32{0}}}}}
	registrations := 0
	cfg := Config{
		DataDir: t.TempDir(), JobMapDir: t.TempDir(), HostRoot: t.TempDir(), IsDeclared: true, Log: slog.New(slog.DiscardHandler),
		Launches: func() []*pb.Launch { return []*pb.Launch{holder} },
		OnChange: func() { registrations++ },
	}
	m := New(cfg, new(inventory.Inventory))
	if got := m.SavedSettings().Timers.KillWait; got != 30 {
		t.Errorf("KillWait is %d before the first configuration, want the default", got)
	}
	m.Configure(new(settings.Node))
	if got := New(cfg, new(inventory.Inventory)).SavedSettings().Timers.KillWait; got != 0 {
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
	if restarted := New(cfg, new(inventory.Inventory)); !restarted.HoldsGPUs(holder) || !restarted.HidesJobs() {
		t.Error("a restart lost the GPUs or the privacy of jobs")
	}
}

func TestBeginReset_ProtectsJobsOnLinkedGPUs(t *testing.T) {
	launches := []*pb.Launch{{Attempt: &pb.Attempt{Job: 7}, Resources: &pb.NodeResources{Devices: []*pb.AllocatedGres{{Name: "gpu", Count: 1, Index: []uint32{0}}}}}}
	m := New(Config{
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

func TestNew_LostDeviceKeepsItsNumberUntilReboot(t *testing.T) {
	dir := t.TempDir()
	start := func(bootID string, busIDs ...string) (got []string) {
		inv := new(inventory.Inventory)
		for i, busID := range busIDs {
			inv.Devices = append(inv.Devices, inventory.Device{Name: "gpu", Index: uint32(i), BusID: busID, Vendor: gres.AMD})
		}
		cfg := Config{DataDir: dir, BootID: bootID, JobMapDir: t.TempDir(), HostRoot: t.TempDir(), Log: slog.New(slog.DiscardHandler)}
		for _, gpu := range New(cfg, inv).Inventory().GPUs() {
			got = append(got, gpu.BusID)
		}
		return got
	}
	all := []string{"0000:05:00.0", "0000:26:00.0", "0000:46:00.0"}
	start("boot1", all...)
	for range 2 {
		if diff := cmp.Diff(all, start("boot1", all[1:]...)); diff != "" {
			t.Errorf("after a restart (-want +got):\n%s", diff)
		}
	}
	if diff := cmp.Diff(all[1:], start("boot2", all[1:]...)); diff != "" {
		t.Errorf("after a reboot (-want +got):\n%s", diff)
	}
}

func TestNew_KeepsTheNumberingOfTheVendorsTool(t *testing.T) {
	cfg := Config{DataDir: t.TempDir(), BootID: "boot1", JobMapDir: t.TempDir(), HostRoot: t.TempDir(), Log: slog.New(slog.DiscardHandler)}
	inOrder := func(busIDs ...string) *inventory.Inventory {
		inv := new(inventory.Inventory)
		for i, busID := range busIDs {
			inv.Devices = append(inv.Devices, inventory.Device{Name: "gpu", Index: uint32(i), BusID: busID, Vendor: gres.Ascend})
		}
		return inv
	}
	New(cfg, inOrder("a", "b")).keepLostDevices(inOrder("b", "a"), false)
	if first := New(cfg, inOrder("a", "b")).Inventory().GPUs()[0].BusID; first != "b" {
		t.Errorf("after a restart, the first device is at %s, want b", first)
	}
}
