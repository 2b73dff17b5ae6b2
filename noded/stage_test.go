package noded

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"muster/api/pb"
	"muster/conf/settings"
	"muster/job"
	"muster/noded/journal"
)

// withStaging makes a job stage in one file and stage out another to the working directory.
func (s *testNode) withStaging(base, program string) launchOption {
	return func(l *pb.Launch, _ *job.Request) {
		l.Scratch = &pb.Scratch{Base: base, Staging: &pb.Staging{Program: []string{program}, TimeoutS: 20,
			In: []string{filepath.Join(s.work, "data")}, Out: []*pb.Copy{{From: "result", To: filepath.Join(s.work, "result-%j-%N")}}}}
	}
}

// waitForReport waits for a report about job id that satisfies ok.
func (s *testNode) waitForReport(id uint32, what string, ok func(*pb.Report) bool) {
	s.t.Helper()
	s.waitFor(what, func() bool {
		for _, r := range s.reports {
			if r.Attempt.Job == id && ok(r) {
				return true
			}
		}
		return false
	})
}

// A job starts once all its nodes have staged in, finds its data, and has its result staged out
// after it ends, although noded restarts during both copies.
func TestStaging(t *testing.T) {
	s := newTestNode(t)
	if err := os.WriteFile(filepath.Join(s.work, "data"), []byte("data\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	base := scratchBase(t, "")
	copier := filepath.Join(s.work, "copy") // must be accessible to the job's user
	if err := os.WriteFile(copier, fmt.Appendf(nil, `#!/bin/sh
cd %s; echo $MUSTER_STAGE >> log; while [ ! -e $MUSTER_STAGE.now ]; do sleep 0.02; done; exec cp -a "$1" "$2"
`, s.work), 0o755); err != nil {
		t.Fatal(err)
	}
	ready := func(name string) {
		if err := os.WriteFile(filepath.Join(s.work, name), nil, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	restart := func(l *pb.DesiredState) {
		s.stop()
		s.mu.Lock()
		s.full = l
		s.mu.Unlock()
		s.start()
	}
	script := `cat $MUSTER_SCRATCH/data; cp $MUSTER_SCRATCH/data $MUSTER_SCRATCH/result; exit 3`
	s.launch(7, script, stdout("o"), s.withStaging(base, copier))
	s.waitForOutput("log", "in\n")
	again := s.newLaunch(7, script, stdout("o"), s.withStaging(base, copier))
	restart(&pb.DesiredState{Full: true, Launch: []*pb.Launch{again}})
	s.waitForOutput("log", "in\nin\n")
	ready("in.now")
	s.waitForReport(7, "stage-in report", func(r *pb.Report) bool { return r.Staged })
	s.send(&pb.ToNode{Desired: &pb.DesiredState{Begin: []*pb.Attempt{{Job: 7}}}})
	s.waitForOutput("log", "in\nin\nout\n")
	s.waitForReport(7, "end report before stage-out completes", func(r *pb.Report) bool { return r.Ended && r.ExitCode == 3 && !r.Released })
	restart(&pb.DesiredState{Full: true, Terminate: []*pb.Termination{{Attempt: &pb.Attempt{Job: 7}}}})
	s.waitForOutput("log", "in\nin\nout\nout\n")
	ready("out.now")
	s.waitReleased(7)
	if got := s.output("o") + s.output("result-7-n1"); got != "data\ndata\n" {
		t.Errorf("script and result have %q", got)
	}
	waitRemoved(t, filepath.Join(base, "n1", "7.0"))
}

// A job does not start if stage-in fails. A pending stage-out is completed by a later noded
// process, even without a launch record.
func TestStaging_Failure(t *testing.T) {
	s := newTestNode(t)
	base := scratchBase(t, "")
	s.launch(1, "echo ran", stdout("o"), s.withStaging(base, "/bin/cp"))
	if r := s.waitReleased(1); !r.Failed || !strings.Contains(r.Detail, "stage-in on node n1") || !strings.Contains(r.Detail, "data") {
		t.Errorf("job with missing input: %v", r)
	}
	if _, err := os.Stat(filepath.Join(s.work, "o")); err == nil {
		t.Error("job started although stage-in failed")
	}
	l := s.newLaunch(2, "", s.withStaging(base, "/bin/cp"))
	dir := filepath.Join(base, "n1", "2.0")
	if err := os.MkdirAll(filepath.Join(dir, "scratch"), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "scratch", "result"), []byte("kept\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	record, err := proto.Marshal(journal.StripLaunch(l))
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "stage-out"), record, 0o600); err != nil {
		t.Fatal(err)
	}
	s.send(&pb.ToNode{Config: newConfig(0, settings.Node{ScratchDir: base})})
	waitRemoved(t, dir)
	if got := s.output("result-2-n1"); got != "kept\n" {
		t.Errorf("the result is %q", got)
	}
}

// The copy program runs as the user, who can make it start other processes. They cannot escape the
// job's limits and are killed with it.
func TestStaging_KillsLeftoverProcesses(t *testing.T) {
	needRoot(t)
	s := newTestNode(t)
	if err := os.WriteFile(filepath.Join(s.work, "data"), []byte("data\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	copier := filepath.Join(s.work, "copy")
	if err := os.WriteFile(copier, fmt.Appendf(nil, `#!/bin/sh
cd %s; grep ^[UG]id /proc/self/status > ids; cat /proc/self/cgroup > groups; setsid sh -c 'echo $$ > stray; exec sleep 1000' < /dev/null > /dev/null 2>&1 &
while [ ! -s %s/stray ]; do sleep 0.02; done; exec cp "$1" "$2"
`, s.work, s.work), 0o755); err != nil {
		t.Fatal(err)
	}
	s.launch(1, "exit 3", s.withStaging(scratchBase(t, ""), copier))
	s.waitForReport(1, "stage-in report", func(r *pb.Report) bool { return r.Staged })
	if ids := s.output("ids"); strings.Count(ids, fmt.Sprint("\t", s.uid)) != 8 {
		t.Errorf("copy program has IDs other than the user's:\n%s", ids)
	}
	stray := strings.TrimSpace(s.output("stray"))
	waitRemoved(t, filepath.Join("/proc", stray))
	own, err := os.ReadFile("/proc/self/cgroup")
	if got := s.output("groups"); err != nil || got == string(own) || !strings.Contains(got, "/job_") {
		t.Errorf("the program ran in %q, the daemon in %q (%v)", got, own, err)
	}
	s.send(&pb.ToNode{Desired: &pb.DesiredState{Begin: []*pb.Attempt{{Job: 1}}}})
	s.waitReleased(1)
}
