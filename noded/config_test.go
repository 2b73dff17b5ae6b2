package noded

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"muster/api/pb"
	"muster/conf/settings"
	"muster/gres"
	"muster/job"
)

// A node applies a new configuration and confirms it at once, ignores an older one from a former
// leader, and reports the serial again on its next stream.
func TestWelcome_AppliesNewestConfig(t *testing.T) {
	t.Parallel()
	s := newTestNode(t)
	hour := newConfig(4, settings.Node{Timers: settings.Timers{HeartbeatInterval: 3_600_000, KillWait: 9}})
	s.send(&pb.ToNode{Config: hour})
	s.waitFor("heartbeat confirming configuration 4", func() bool { return s.heartbeat.GetConfigSerial() == 4 })
	s.send(&pb.ToNode{Config: newConfig(3, settings.Node{Timers: settings.Timers{HeartbeatInterval: 100, KillWait: 2}})})
	s.command(&pb.NodeCommand{Command: &pb.NodeCommand_Ping{}}) // the node has read the messages before it
	killWait := make(chan time.Duration)
	s.node.loop.Post(t.Context(), func() { killWait <- time.Duration(s.node.attempts.Settings.Timers.KillWait) * time.Second })
	if got := <-killWait; got != 9*time.Second {
		t.Errorf("KillWait = %v, want 9s from configuration 4", got)
	}
	s.send(&pb.ToNode{Config: newConfig(5, settings.Node{Timers: settings.Timers{HeartbeatInterval: 3_600_000}})})
	s.waitFor("heartbeat confirming configuration 5", func() bool { return s.heartbeat.GetConfigSerial() == 5 })
	s.node.link.Reconnect()
	s.waitFor("another hello", func() bool { return s.hellos > 1 })
	if s.hello.ConfigSerial != 5 {
		t.Errorf("next hello has configuration %d, want 5", s.hello.ConfigSerial)
	}
}

// A node accepts no jobs until its device files exist, since a driver may be loaded late.
func TestDevices_MissingFileSetsProblem(t *testing.T) {
	t.Parallel()
	s := newTestNode(t)
	file := filepath.Join(t.TempDir(), "gpu0")
	s.send(&pb.ToNode{Config: newConfig(4, settings.Node{Devices: []gres.Device{{Name: "gpu", File: file}, {Name: "gpu", Index: 1, File: os.DevNull}}})})
	s.waitFor("hello reporting the missing device", func() bool { return s.hello.Problem == "no such device file: "+file })
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	s.waitFor("hello without a problem", func() bool { return s.hello.Problem == "" })
}

func TestWelcome_AllowsZeroTimers(t *testing.T) {
	t.Parallel()
	s := newTestNode(t)
	s.send(&pb.ToNode{Config: newConfig(4, settings.Node{Timers: settings.Timers{HeartbeatInterval: 200}})})
	s.waitFor("heartbeat confirming configuration 4", func() bool { return s.heartbeat.GetConfigSerial() == 4 })
	result := make(chan settings.Timers)
	s.node.loop.Post(t.Context(), func() { result <- s.node.attempts.Settings.Timers })
	if got := <-result; got.KillWait != 0 || got.SampleInterval != 0 {
		t.Errorf("settings = %+v, want zero killWait and sampling", got)
	}
}

// truncated is an invalid encoding of any settings.
const truncated = "\x0a\x7f"

func TestWelcome_UndecodableSettingsSetProblem(t *testing.T) {
	t.Parallel()
	s := newTestNode(t)
	s.send(&pb.ToNode{Config: newConfig(3, settings.Node{})}) // makes the node ignore the harness's configuration
	s.send(&pb.ToNode{Config: &pb.NodeConfig{Serial: 4, Settings: []byte(truncated)}})
	s.waitFor("hello reporting the problem", func() bool {
		return strings.Contains(s.hello.Problem, "cannot decode configuration 4") && s.hello.ConfigSerial == 3
	})
	s.send(&pb.ToNode{Config: newConfig(5, settings.Node{})})
	s.waitFor("hello without a problem", func() bool { return s.hello.Problem == "" })
}

func TestLaunch_UndecodableSettingsAreNodeFault(t *testing.T) {
	t.Parallel()
	s := newTestNode(t)
	s.launch(1, "true", func(l *pb.Launch, _ *job.Request) { l.Settings = []byte(truncated) })
	if r := s.waitReleased(1); !r.Failed || !r.NodeFault || !strings.Contains(r.Detail, "settings") {
		t.Errorf("reported %v, want a node fault that names the settings", r)
	}
}

func TestWelcome_AppliesOlderConfigOfRestoredCluster(t *testing.T) {
	t.Parallel()
	s := newTestNode(t)
	s.send(&pb.ToNode{Config: newConfig(5, settings.Node{})})
	s.waitFor("heartbeat confirming configuration 5", func() bool { return s.heartbeat.GetConfigSerial() == 5 })
	s.send(&pb.ToNode{Term: 1000, Config: newConfig(2, settings.Node{})})
	s.waitFor("heartbeat confirming configuration 2", func() bool { return s.heartbeat.GetConfigSerial() == 2 })
}
