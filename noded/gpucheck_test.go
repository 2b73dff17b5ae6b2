package noded

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"muster/api/pb"
	"muster/conf/settings"
	"muster/gres"
	"muster/health"
	"muster/job"
)

func withGPU(l *pb.Launch, _ *job.Request) {
	l.Resources.Devices = []*pb.AllocatedGres{{Name: "npu", Count: 1, Index: []uint32{0}}}
}

// newGPUTestNode returns a node with one GPU, whose monitor runs script, once it has a sample.
func newGPUTestNode(t *testing.T, script string) *testNode {
	s := newTestNode(t)
	s.send(&pb.ToNode{Config: newConfig(2, settings.Node{
		DeclaresGRES: true, Devices: []gres.Device{{Name: "npu"}},
		GPUMonitor: []string{"/bin/sh", "-c", fmt.Sprintf("cd %s; %s", s.work, script)},
	})})
	s.waitFor("a registration with the GPU", func() bool { return s.hello.ConfigSerial == 2 })
	s.eventually("a GPU sample", func() bool { return !s.node.machine.Sampler.Latest().GPUsAt.IsZero() })
	return s
}

func TestGPUCheck_FindingPrecedesReport(t *testing.T) {
	t.Parallel()
	const monitor = `echo '{"samples":[{"index":0}]}'
		until [ -e broken ]; do sleep 0.02; done
		sleep 0.5
		while echo '{"samples":[{"index":0,"lost":"fell off the bus"}]}'; do sleep 0.3; done`
	tests := map[string]func(*testNode){
		"script fails here": func(s *testNode) { s.launch(1, "touch broken; exit 1", withGPU) },
		"script fails on another node": func(s *testNode) {
			s.launch(1, "", withGPU, func(l *pb.Launch, _ *job.Request) { l.Batch = false })
			s.waitUntilActive(1)
			if err := os.WriteFile(filepath.Join(s.work, "broken"), nil, 0o644); err != nil {
				s.t.Fatal(err)
			}
			end := &pb.Termination{State: uint32(job.Failed), AtMs: time.Now().UnixMilli()}
			s.send(&pb.ToNode{Desired: &pb.DesiredState{Attempts: []*pb.DesiredAttempt{{Attempt: &pb.Attempt{Job: 1}, Termination: end}}}})
		},
	}
	for name, fail := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newGPUTestNode(t, monitor)
			fail(s)
			s.waitReleased(1)
			s.mu.Lock()
			defer s.mu.Unlock()
			findings := decodeHealth(t, s.healthAtReport).Active
			if !slices.ContainsFunc(findings, func(f health.Finding) bool { return f.Check == health.CheckGPULost }) {
				t.Errorf("findings before the job's report: %+v, want the lost GPU", findings)
			}
		})
	}
}

func TestGPUCheck_DelaysOnlyFailedGPUJobs(t *testing.T) {
	t.Parallel()
	s := newGPUTestNode(t, `echo '{"samples":[{"index":0}]}'; sleep 600`)
	s.launch(1, "echo started; sleep 600", withGPU, stdout("cancelled"))
	s.waitForOutput("cancelled", "started")
	s.launch(2, "echo exiting; exit 1", withGPU, stdout("failed"))
	s.waitForOutput("failed", "exiting")
	exited := time.Now()
	s.launch(3, "exit 0", withGPU)
	s.launch(4, "exit 1")
	cancel := &pb.Termination{State: uint32(job.Cancelled), AtMs: exited.UnixMilli()}
	s.send(&pb.ToNode{Desired: &pb.DesiredState{Attempts: []*pb.DesiredAttempt{{Attempt: &pb.Attempt{Job: 1}, Termination: cancel}}}})

	failed := s.waitReleased(2) // no sample follows, so the wait must time out
	if late := time.UnixMilli(failed.AtMs).Sub(exited); late > time.Second {
		t.Errorf("the end time is %v after the script's exit", late)
	}
	for _, id := range []uint32{1, 3, 4} {
		if s.waitReleased(id).Number > failed.Number {
			t.Errorf("job %d was reported after the job that waited for a sample", id)
		}
	}
}
