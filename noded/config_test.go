package noded

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"muster/api/pb"
)

// A node applies a new configuration and confirms it at once, ignores an older one from a former
// leader, and reports the serial again on its next stream.
func TestWelcome_AppliesNewestConfig(t *testing.T) {
	s := newTestNode(t)
	hour := &pb.NodeConfig{HeartbeatMs: 3_600_000, Serial: 4, KillWaitS: 9}
	s.send(&pb.ToNode{Config: hour})
	s.waitFor("heartbeat confirming configuration 4", func() bool { return s.heartbeat.GetConfigSerial() == 4 })
	s.send(&pb.ToNode{Config: &pb.NodeConfig{HeartbeatMs: 100, Serial: 3, KillWaitS: 2}})
	s.send(&pb.ToNode{Config: &pb.NodeConfig{HeartbeatMs: 3_600_000, Serial: 5}})
	s.waitFor("heartbeat confirming configuration 5", func() bool { return s.heartbeat.GetConfigSerial() == 5 })
	killWait := make(chan time.Duration)
	s.node.post(t.Context(), func() { killWait <- s.node.settings.killWait })
	if got := <-killWait; got != 9*time.Second {
		t.Errorf("KillWait = %v, want 9s from configuration 4", got)
	}
	s.node.link.reconnect()
	s.waitFor("another hello", func() bool { return s.hellos > 1 })
	if s.hello.ConfigSerial != 5 {
		t.Errorf("next hello has configuration %d, want 5", s.hello.ConfigSerial)
	}
}

// A node accepts no jobs until its device files exist, since a driver may be loaded late.
func TestDevices_MissingFileSetsProblem(t *testing.T) {
	s := newTestNode(t)
	file := filepath.Join(t.TempDir(), "gpu0")
	s.send(&pb.ToNode{Config: &pb.NodeConfig{HeartbeatMs: 100, Serial: 4, Devices: []*pb.Device{{Name: "gpu", File: file}, {Name: "gpu", Index: 1, File: os.DevNull}}}})
	s.waitFor("hello reporting the missing device", func() bool { return s.hello.Problem == "no such device file: "+file })
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	s.waitFor("hello without a problem", func() bool { return s.hello.Problem == "" })
}

func TestWelcome_AllowsZeroTimers(t *testing.T) {
	s := newTestNode(t)
	s.send(&pb.ToNode{Config: &pb.NodeConfig{Cluster: "test", Serial: 4}})
	s.waitFor("heartbeat confirming configuration 4", func() bool { return s.heartbeat.GetConfigSerial() == 4 })
	result := make(chan settings)
	s.node.post(t.Context(), func() { result <- s.node.settings })
	if got := <-result; got.killWait != 0 || got.samplingInterval != 0 {
		t.Errorf("settings = %+v, want zero killWait and sampling", got)
	}
}
