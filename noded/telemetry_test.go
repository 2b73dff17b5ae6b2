package noded

import (
	"context"
	"fmt"
	"io"
	"net/http"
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

// eventually polls until ok returns true.
func (s *testNode) eventually(what string, ok func() bool) {
	s.t.Helper()
	for deadline := time.Now().Add(30 * time.Second); !ok(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			s.t.Fatalf("timed out waiting for %s", what)
		}
	}
}

func (s *testNode) scrape() string {
	s.mu.Lock()
	port := s.hello.MetricsPort
	s.mu.Unlock()
	response, err := http.Get(fmt.Sprintf("http://127.0.0.1:%d/metrics", port))
	if err != nil {
		s.t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		s.t.Fatal(err)
	}
	return string(body)
}

func TestTelemetry_ConfiguredMonitor(t *testing.T) {
	t.Parallel()
	s := newTestNode(t, func(c *Config) { c.MetricsAddress = "127.0.0.1:0" })
	config := settings.Node{
		DeclaresGRES: true,
		Devices:      []gres.Device{{Name: "npu"}, {Name: "npu", Index: 1}},
		GPUMonitor:   []string{"/bin/sh", "-c", `echo '{"samples":[{"index":0},{"index":1,"utilization_percent":50}]}'; sleep 600`},
	}
	s.send(&pb.ToNode{Config: newConfig(2, config)})
	s.waitFor("a registration with the new GRES", func() bool { return s.hello.ConfigSerial == 2 })
	s.launch(7, "sleep 600", func(l *pb.Launch, _ *job.Request) {
		l.Resources.Devices = []*pb.AllocatedGres{{Name: "npu", Count: 1, Index: []uint32{1}}}
	})
	s.eventually("the metrics of the GPU and the job", func() bool {
		text := s.scrape()
		return strings.Contains(text, `muster_gpu_utilization_ratio{gpu="1",node="n1"} 0.5`) &&
			strings.Contains(text, `muster_gpu_job_info{gpu="1",job_id="7",node="n1"} 1`) &&
			strings.Contains(text, `muster_job_memory_bytes{job_id="7",node="n1"}`)
	})
	mapping := filepath.Join(s.cfg.DataDir, "gpu-jobs", "1")
	s.eventually("the job map", func() bool {
		text, _ := os.ReadFile(mapping)
		return string(text) == "7\n"
	})

	config.PrivateJobs = true
	s.send(&pb.ToNode{Config: newConfig(2, config)})
	s.eventually("job IDs to be hidden", func() bool { return !strings.Contains(s.scrape(), "job_id") })

	config.Access.NoMetrics = true
	s.send(&pb.ToNode{Config: newConfig(2, config)})
	s.eventually("scrapes to be refused", func() bool { return strings.HasPrefix(s.scrape(), "metrics is false") })

	s.send(&pb.ToNode{Desired: &pb.DesiredState{Attempts: []*pb.DesiredAttempt{{Attempt: s.newLaunch(7, "").Attempt, Termination: &pb.Termination{Immediate: true}}}}})
	s.eventually("the job to leave the map", func() bool {
		_, err := os.Stat(mapping)
		return err != nil
	})
}

// The node must know its monitor before it reaches the leader, or its first health report would
// clear the conditions of its GPUs. It may also have to terminate jobs by then.
func TestTelemetry_RestartKeepsConfiguration(t *testing.T) {
	t.Parallel()
	s := newTestNode(t)
	s.send(&pb.ToNode{Config: newConfig(2, settings.Node{Devices: []gres.Device{{Name: "npu"}}, GPUMonitor: []string{"/bin/false"},
		Timers: settings.Timers{HeartbeatInterval: 200, KillWait: 120, SampleInterval: 30}})})
	s.waitFor("the configuration", func() bool { return s.hello.ConfigSerial == 2 })
	s.stop()
	s.cfg.Controllers = []string{"127.0.0.1:1"}
	s.cfg.Dial = func(string) (pb.ControllerClient, io.Closer, error) { return nil, nil, io.EOF }
	n, err := open(s.cfg)
	if err != nil {
		t.Fatal(err)
	}
	if got := n.attempts.Settings.Timers.KillWait; got != 120 {
		t.Errorf("KillWait is %d, want 120", got)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- n.run(ctx) }()
	<-n.machine.Sampler.Ready()
	if got := n.machine.Sampler.Latest(); got.MonitorError == "" || len(got.GPUs) != 1 || got.GPUs[0].Name != "npu0" {
		t.Errorf("first snapshot %+v, want npu0 and the monitor's failure", got)
	}
	cancel()
	if err := <-done; err != nil {
		t.Error(err)
	}
}
