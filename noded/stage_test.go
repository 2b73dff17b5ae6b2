package noded

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"muster/api/pb"
	"muster/conf/settings"
	"muster/job"
	"muster/noded/hook/scratch"
	"muster/noded/hook/staging"
	"muster/test/framework/executable"
)

// enableStaging makes the test binary act as the program that stages data; see TestMain. The job's user cannot
// reach it by its path.
func (s *testNode) enableStaging() {
	if err := os.Symlink("/proc/self/exe", s.containerProgram()); !errors.Is(err, os.ErrExist) {
		s.must(err)
	}
}

// withStaging makes a job stage in one file and stage out another to the working directory.
func (s *testNode) withStaging(base, program string) launchOption {
	s.enableStaging()
	return func(l *pb.Launch, _ *job.Request) {
		l.Scratch = &pb.Scratch{Base: base, Staging: &pb.Staging{Program: []string{program}, TimeoutS: 20, OverrunS: 20, KeepS: 3600,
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
	t.Parallel()
	s := newTestNode(t)
	if err := os.WriteFile(filepath.Join(s.work, "data"), []byte("data\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	base := scratchBase(t, "")
	copier := filepath.Join(s.work, "copy") // must be accessible to the job's user
	if err := executable.Write(copier, fmt.Appendf(nil, `#!/bin/sh
cd %s; echo $MUSTER_STAGE >> log; while [ ! -e $MUSTER_STAGE.now ]; do sleep 0.02; done; exec cp -a "$1" "$2"
`, s.work)); err != nil {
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
	s.send(&pb.ToNode{Desired: &pb.DesiredState{Attempts: []*pb.DesiredAttempt{{Attempt: &pb.Attempt{Job: 7}}}}})
	s.waitForOutput("log", "in\nin\nout\n")
	s.waitForReport(7, "end report before stage-out completes", func(r *pb.Report) bool { return r.Ended && r.ExitCode == 3 && !r.Released })
	restart(&pb.DesiredState{Full: true, Attempts: []*pb.DesiredAttempt{{Attempt: &pb.Attempt{Job: 7}, Termination: &pb.Termination{}}}})
	s.waitForOutput("log", "in\nin\nout\nout\n")
	ready("out.now")
	s.waitReleased(7)
	if got := s.output("o") + s.output("result-7-n1"); got != "data\ndata\n" {
		t.Errorf("script and result have %q", got)
	}
	waitRemoved(t, filepath.Join(base, "n1", "7.0"))
}

func TestStaging_MissingInputFailsLaunch(t *testing.T) {
	t.Parallel()
	s := newTestNode(t)
	s.launch(1, "echo ran", stdout("o"), s.withStaging(scratchBase(t, ""), "/bin/cp"))
	if r := s.waitReleased(1); !r.Failed || !strings.Contains(r.Detail, "stage-in on node n1") || !strings.Contains(r.Detail, "data") {
		t.Errorf("job with missing input: %v", r)
	}
	if got := s.output("o"); strings.Contains(got, "ran\n") || !strings.Contains(got, "error: stage-in on node n1") {
		t.Errorf("output is %q, want only the error", got)
	}
}

func TestStageIn_EndsAtTimeLimit(t *testing.T) {
	t.Parallel()
	s := newTestNode(t)
	s.launch(1, "true", s.withStaging(scratchBase(t, ""), ""), func(l *pb.Launch, _ *job.Request) {
		l.Scratch.Staging.Program = []string{"/bin/sh", "-c", "exec sleep 1000"}
		l.Scratch.Staging.TimeoutS = 1000
		l.EndMs = time.Now().Add(time.Second).UnixMilli()
	})
	if r := s.waitReleased(1); !r.TimedOut {
		t.Errorf("reported %v, want a timeout", r)
	}
}

// launchStuckStageOut launches a job whose copy program hangs, and returns its scratch directory once that runs.
func (s *testNode) launchStuckStageOut(base string, edit func(*pb.Launch)) string {
	s.enableStaging()
	s.launch(1, "echo kept >$MUSTER_SCRATCH/result", stdout("o"), func(l *pb.Launch, _ *job.Request) {
		program := []string{"/bin/sh", "-c", "echo out >>" + filepath.Join(s.work, "log") + "; exec sleep 1000"}
		l.Scratch = &pb.Scratch{Base: base, Staging: &pb.Staging{Program: program, TimeoutS: 1000, OverrunS: 1000, KeepS: 3600,
			Out: []*pb.Copy{{From: "result", To: "/nowhere"}}}}
		edit(l)
	})
	s.waitForOutput("log", "out\n")
	return filepath.Join(base, "n1", "1.0", "scratch")
}

func TestStageOut_EndsAtDeadlineAndKeepsResults(t *testing.T) {
	t.Parallel()
	terminate := func(e *pb.Termination) func(*testNode) {
		return func(s *testNode) {
			s.send(&pb.ToNode{Desired: &pb.DesiredState{Attempts: []*pb.DesiredAttempt{{Attempt: &pb.Attempt{Job: 1}, Termination: e}}}})
		}
	}
	for name, c := range map[string]struct {
		timeoutS uint32
		then     func(*testNode)
	}{
		"site's timeout":     {3, func(*testNode) {}},
		"leader's deadline":  {1000, terminate(&pb.Termination{StageOutEndMs: 1})},
		"node is given away": {1000, terminate(&pb.Termination{Immediate: true})},
	} {
		t.Run(name, func(t *testing.T) {
			s := newTestNode(t)
			dir := s.launchStuckStageOut(scratchBase(t, ""), func(l *pb.Launch) { l.Scratch.Staging.TimeoutS = c.timeoutS })
			c.then(s)
			var unsaved *pb.UnsavedResults
			s.waitForReport(1, "the release", func(r *pb.Report) bool {
				unsaved = r.Unsaved
				return r.Released
			})
			if kept := time.Until(time.UnixMilli(unsaved.GetKeptUntilMs())); unsaved.GetDir() != dir || kept < 50*time.Minute || kept > time.Hour {
				t.Errorf("reported %v, want the results in %s for an hour", unsaved, dir)
			}
			if got := s.output("o"); !strings.Contains(got, "results were not saved on node n1; they are kept there in "+dir) {
				t.Errorf("the job's output is %q", got)
			}
			if _, err := os.Stat(filepath.Join(dir, "result")); err != nil {
				t.Error(err)
			}
		})
	}
}

// After a power loss, the results stay, and the user's copy does not run among other jobs.
func TestStageOut_ResultsSurviveReboot(t *testing.T) {
	t.Parallel()
	s := newTestNode(t)
	base := scratchBase(t, "")
	dir := s.launchStuckStageOut(base, func(*pb.Launch) {})
	s.stop()
	s.cfg.BootID = "another boot"
	s.start()
	s.send(&pb.ToNode{Config: newConfig(0, settings.Node{ScratchDir: base})})
	s.eventually("the results to be kept", func() bool {
		_, isKept := staging.KeptUntil(filepath.Dir(dir))
		return isKept
	})
	// The node registers again, and may then get a configuration without the base.
	sweeper := &scratch.Provider{Node: "n1", DataDir: s.cfg.DataDir, Host: new(scratch.Host), UnsavedUntil: staging.KeptUntil, Log: s.cfg.Log}
	sweeper.SetBase(base)
	sweeper.RemoveExpired(time.Now().Add(59 * time.Minute))
	if data, err := os.ReadFile(filepath.Join(dir, "result")); string(data) != "kept\n" || s.output("log") != "out\n" {
		t.Errorf("the result is %q (%v) after the copies %q", data, err, s.output("log"))
	}
	sweeper.RemoveExpired(time.Now().Add(61 * time.Minute))
	waitRemoved(t, filepath.Dir(dir))
}

// The copy program runs as the user, who can make it start other processes. They cannot escape the
// job's limits and are killed with it.
func TestStaging_KillsLeftoverProcesses(t *testing.T) {
	t.Parallel()
	needRoot(t)
	s := newTestNode(t)
	if err := os.WriteFile(filepath.Join(s.work, "data"), []byte("data\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	copier := filepath.Join(s.work, "copy")
	if err := executable.Write(copier, fmt.Appendf(nil, `#!/bin/sh
cd %s; grep ^[UG]id /proc/self/status > ids; cat /proc/self/cgroup > groups; setsid sh -c 'echo $$ > stray; exec sleep 1000' < /dev/null > /dev/null 2>&1 &
while [ ! -s %s/stray ]; do sleep 0.02; done; exec cp "$1" "$2"
`, s.work, s.work)); err != nil {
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
	s.send(&pb.ToNode{Desired: &pb.DesiredState{Attempts: []*pb.DesiredAttempt{{Attempt: &pb.Attempt{Job: 1}}}}})
	s.waitReleased(1)
}
