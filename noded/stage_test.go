package noded

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"muster/api/pb"
	"muster/job"
)

// staged has a job find a file in its directory and leave one in the directory of jobs.
func (s *site) staged(base, program string) option {
	return func(l *pb.Launch, _ *job.Request) {
		l.Scratch = &pb.Scratch{Base: base, Staging: &pb.Staging{Program: []string{program}, TimeS: 20,
			In: []string{filepath.Join(s.work, "data")}, Out: []*pb.Copy{{From: "result", To: filepath.Join(s.work, "result-%j-%N")}}}}
	}
}

// reported waits until ok is true of a report about a job.
func (s *site) reported(id uint32, what string, ok func(*pb.Report) bool) {
	s.t.Helper()
	s.wait(what, func() bool {
		for _, r := range s.reports {
			if r.Attempt.Job == id && ok(r) {
				return true
			}
		}
		return false
	})
}

// TestStaging: a job finds its data when it begins, which it does when all its nodes have
// theirs, and its result is copied when it has ended, although the daemon is started anew
// both times while the site's program copies.
func TestStaging(t *testing.T) {
	s := newSite(t)
	if err := os.WriteFile(filepath.Join(s.work, "data"), []byte("data\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	base := scratchBase(t, "")
	copier := filepath.Join(s.work, "copy") // the job's user runs it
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
	restart := func(l *pb.Desired) {
		s.stop()
		s.mu.Lock()
		s.full = l
		s.mu.Unlock()
		s.start()
	}
	script := `cat $MUSTER_SCRATCH/data; cp $MUSTER_SCRATCH/data $MUSTER_SCRATCH/result; exit 3`
	s.launch(7, script, stdout("o"), s.staged(base, copier))
	s.appears("log", "in\n")
	again := s.launchOf(7, script, stdout("o"), s.staged(base, copier))
	restart(&pb.Desired{Full: true, Launch: []*pb.Launch{again}})
	s.appears("log", "in\nin\n")
	ready("in.now")
	s.reported(7, "word that the data is there", func(r *pb.Report) bool { return r.Staged })
	s.tell(&pb.ToNode{Desired: &pb.Desired{Begin: []*pb.Attempt{{Job: 7}}}})
	s.appears("log", "in\nin\nout\n")
	s.reported(7, "end before the result is copied", func(r *pb.Report) bool { return r.Ended && r.ExitCode == 3 && !r.Released })
	restart(&pb.Desired{Full: true, Ending: []*pb.Ending{{Attempt: &pb.Attempt{Job: 7}}}})
	s.appears("log", "in\nin\nout\nout\n")
	ready("out.now")
	s.released(7)
	if got := s.output("o") + s.output("result-7-n1"); got != "data\ndata\n" {
		t.Errorf("script and result have %q", got)
	}
	gone(t, filepath.Join(base, "n1", "7.0"))
}

// TestStagingThatFails: a job does not begin without its data, and a result that can't be
// copied now is copied by a later daemon, although nobody remembers the job.
func TestStagingThatFails(t *testing.T) {
	s := newSite(t)
	base := scratchBase(t, "")
	s.launch(1, "echo ran", stdout("o"), s.staged(base, "/bin/cp"))
	if r := s.released(1); !r.Failed || !strings.Contains(r.Detail, "stage-in on node n1") || !strings.Contains(r.Detail, "data") {
		t.Errorf("a job whose data is not there: %v", r)
	}
	if _, err := os.Stat(filepath.Join(s.work, "o")); err == nil {
		t.Error("it began without its data")
	}
	l := s.launchOf(2, "", s.staged(base, "/bin/cp"))
	s.node.nameCopies(l)
	dir := s.node.scratchDir(l)
	if err := os.MkdirAll(filepath.Join(dir, scratchName), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, scratchName, "result"), []byte("kept\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := s.node.keepLaunch(l); err != nil {
		t.Fatal(err)
	}
	s.tell(&pb.ToNode{Welcome: &pb.Welcome{Scratch: base}})
	gone(t, dir)
	if got := s.output("result-2-n1"); got != "kept\n" {
		t.Errorf("the result is %q", got)
	}
}

// TestStagingLeavesNothing: the site's program runs as the user, who may make it start
// others. They can't get away from the job's bounds, and end with it.
func TestStagingLeavesNothing(t *testing.T) {
	needRoot(t)
	s := newSite(t)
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
	s.launch(1, "exit 3", s.staged(scratchBase(t, ""), copier))
	s.reported(1, "word that the data is there", func(r *pb.Report) bool { return r.Staged })
	if ids := s.output("ids"); strings.Count(ids, fmt.Sprint("\t", s.uid)) != 8 {
		t.Errorf("the program keeps ids that are not the user's:\n%s", ids)
	}
	stray := strings.TrimSpace(s.output("stray"))
	gone(t, filepath.Join("/proc", stray))
	own, err := os.ReadFile("/proc/self/cgroup")
	if got := s.output("groups"); err != nil || got == string(own) || !strings.Contains(got, "slot_") {
		t.Errorf("the program ran in %q, the daemon in %q (%v)", got, own, err)
	}
	s.tell(&pb.ToNode{Desired: &pb.Desired{Begin: []*pb.Attempt{{Job: 1}}}})
	s.released(1)
}
