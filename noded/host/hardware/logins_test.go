package hardware

import (
	"log/slog"
	"testing"

	"github.com/google/go-cmp/cmp"

	"muster/api/pb"
	"muster/conf/settings"
	"muster/gres"
	"muster/noded/host/cgroup"
	"muster/noded/host/inventory"
)

func TestLogins_LoseOnlyTheGPUsOfOtherUsersJobs(t *testing.T) {
	var launches []*pb.Launch
	m := newMachine(t, Config{
		DataDir: t.TempDir(), JobMapDir: t.TempDir(), HostRoot: t.TempDir(), IsDeclared: true, Log: slog.New(slog.DiscardHandler),
		Launches: func() []*pb.Launch { return launches }, OnChange: func() {},
	}, new(inventory.Inventory))
	node := &settings.Node{DeclaresGRES: true}
	for i, file := range []string{"/dev/nvidia0", "/dev/nvidia1", "/dev/nvidia2", "/dev/nvidia3"} {
		node.Devices = append(node.Devices, gres.Device{Name: "gpu", Index: i, File: file})
	}
	m.Configure(node)
	m.cfg.IsDeclared = false
	launch := func(uid, gpu uint32, from *pb.Submission) *pb.Launch {
		held := []*pb.AllocatedGres{{Name: "gpu", Index: []uint32{gpu}}}
		return &pb.Launch{Attempt: &pb.Attempt{Job: uid}, Uid: uid, Submission: from, Resources: &pb.NodeResources{Devices: held}}
	}
	expect := func(want cgroup.ClosedFiles) {
		t.Helper()
		m.updateAllocated()
		if diff := cmp.Diff(want, *m.allocated.Load()); diff != "" {
			t.Error(diff)
		}
		select {
		case <-m.reallocated:
		default:
			t.Error("the change waits for the next interval")
		}
	}
	from := new(pb.Submission)
	launches = []*pb.Launch{launch(1000, 0, from), launch(1002, 1, from), launch(1001, 1, from), launch(1003, 2, nil)}
	expect(cgroup.ClosedFiles{"/dev/nvidia0": {0, 1000}, "/dev/nvidia1": {0, 1001, 1002}})
	launches = nil
	expect(cgroup.ClosedFiles{})
}
