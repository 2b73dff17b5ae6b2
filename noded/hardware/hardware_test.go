package hardware

import (
	"log/slog"
	"testing"

	"muster/api/pb"
	"muster/conf/settings"
	"muster/gres"
	"muster/noded/inventory"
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
	m.Configure(new(settings.Node))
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
