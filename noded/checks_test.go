package noded

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"muster/api/pb"
	"muster/health"
	"muster/internal/wire"
)

func decodeHealth(t *testing.T, encoded []byte) *health.Report {
	var r health.Report
	if err := wire.Decode(encoded, &r); err != nil {
		t.Error(err)
	}
	return &r
}

func TestChecks_DeliverKernelErrorsOnce(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	if err := os.Mkdir(filepath.Join(root, "dev"), 0o755); err != nil {
		t.Fatal(err)
	}
	logKernel := func(record string) {
		f, err := os.OpenFile(filepath.Join(root, "dev/kmsg"), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
		if err == nil {
			_, err = f.WriteString(record + "\n")
			err = errors.Join(err, f.Close())
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	logKernel("4,0,0,-;NVRM: Xid (PCI:0000:01:00): 79, GPU has fallen off the bus.")
	s := newTestNode(t, func(c *Config) { c.HostRoot = root })
	if events := decodeHealth(t, s.hello.Health).Events; len(events) != 1 || events[0].Finding.ErrorCode != 79 {
		t.Fatalf("the first hello has the events %+v, want Xid 79", events)
	}

	logKernel("4,1,0,-;EXT4-fs (md0): Remounting filesystem read-only")
	var r *health.Report
	s.waitFor("second event", func() bool {
		r = decodeHealth(t, s.health)
		return len(r.Events) == 2
	})
	s.send(&pb.ToNode{HealthAck: r.Seq})
	if err := s.node.checks.Reporter.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}

	s.stop()
	logKernel("4,2,0,-;nvme nvme4: Disabling device after reset failure: -19")
	s.start()
	if events := decodeHealth(t, s.hello.Health).Events; len(events) != 1 || events[0].Finding.Device != "nvme4" {
		t.Errorf("the hello after a restart has the events %+v, want only the one logged meanwhile", events)
	}
}

func TestFaultNotice_QueuedUntilStart(t *testing.T) {
	t.Parallel()
	s := newTestNode(t)
	launch := s.newLaunch(1, "sleep 300", stdout("out"))
	notice := &pb.Notice{Attempt: launch.Attempt, Text: "gpu0 is lost", Fault: 1}
	s.send(&pb.ToNode{Desired: &pb.DesiredState{Launch: []*pb.Launch{launch}, Notices: []*pb.Notice{notice}}})
	s.waitForOutput("out", "gpu0 is lost")
}
