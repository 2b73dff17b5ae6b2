package noded

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"muster/api/pb"
	"muster/conf/settings"
	"muster/internal/wire"
	"muster/job"
	"muster/test/framework/executable"
)

// siteProgram writes a shell script and returns its path. In the script, $LOG names a file shared
// by site programs and the job.
func siteProgram(t *testing.T, s *testNode, name, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := executable.Write(path, []byte("#!/bin/sh\nLOG="+filepath.Join(s.work, "log")+"\n"+text+"\n")); err != nil {
		t.Fatal(err)
	}
	return path
}

func withPrograms(p *settings.JobPrograms) launchOption {
	return func(l *pb.Launch, _ *job.Request) {
		l.Settings = wire.Encode(nil, &settings.Launch{Programs: *p})
		l.ProgramEnv = [][]byte{fmt.Append(nil, "SLURM_JOB_ID=", l.Attempt.Job), []byte("SLURM_JOB_USER=" + l.User)}
	}
}

// epilogEnv returns the message that the leader sends when a job has ended.
func epilogEnv(id uint32, variables ...string) []*pb.DesiredAttempt {
	e := &pb.EpilogEnv{}
	for _, v := range variables {
		e.Env = append(e.Env, []byte(v))
	}
	return []*pb.DesiredAttempt{{Attempt: &pb.Attempt{Job: id}, Termination: &pb.Termination{}, EpilogEnv: e}}
}

// log returns the words that site programs and the job have written to $LOG.
func (s *testNode) log() []string {
	return strings.Fields(s.output("log"))
}

// reportsFor returns all reports about a job, in order.
func (s *testNode) reportsFor(id uint32) (out []*pb.Report) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range s.reports {
		if r.Attempt.Job == id {
			out = append(out, r)
		}
	}
	return out
}

// The prolog ends before the script starts, and the epilog starts after the job's last process has
// exited. Neither sees the user's environment. The leader is silent, so the node supplies the exit
// code.
func TestPrologEpilog_Order(t *testing.T) {
	t.Parallel()
	s := newTestNode(t)
	line := `echo "$SLURM_SCRIPT_CONTEXT:$SLURM_JOB_ID:$SLURM_JOB_USER:$SLURMD_NODENAME:$MYVAR:$SLURM_JOB_EXIT_CODE2" >> $LOG; chmod 666 $LOG`
	p := &settings.JobPrograms{Prolog: []string{siteProgram(t, s, "prolog", "sleep 0.2; "+line)}, Epilog: []string{siteProgram(t, s, "epilog", line)}, Timeout: 20}
	s.launch(31, `echo job >> log; (sleep 0.3; echo late >> log) & exit 4`, withPrograms(p))
	s.waitReleased(31)
	reports := s.reportsFor(31)
	want := []string{
		fmt.Sprintf("prolog_slurmd:31:%s:%s::", s.user, s.cfg.Name), "job",
		fmt.Sprintf("epilog_slurmd:31:%s:%s::4:0", s.user, s.cfg.Name),
	}
	got := slices.DeleteFunc(s.log(), func(l string) bool { return l == "late" }) // written only if the child won the race with the kill
	if !slices.Equal(got, want) {
		t.Errorf("order\n%q, want\n%q", got, want)
	}
	if len(reports) < 2 || !reports[0].Ended || reports[0].Released || reports[0].ExitCode != 4 {
		t.Errorf("the end was not reported before the epilog: %v", reports)
	}
	for _, r := range reports {
		if r.DrainReason != "" {
			t.Errorf("drained: %v", r)
		}
	}
}

func TestPrologFails(t *testing.T) {
	t.Parallel()
	s := newTestNode(t)
	for id, text := range map[uint32]string{41: "echo no disk >&2; exit 3", 42: "sleep 60"} {
		p := &settings.JobPrograms{Prolog: []string{siteProgram(t, s, "prolog", text)}, Timeout: 1}
		s.launch(id, `touch ran`, withPrograms(p))
		r := s.waitReleased(id)
		want := map[uint32]string{41: "Prolog error: no disk", 42: "Prolog error"}[id]
		if !r.Failed || r.DrainReason != want || r.Ended {
			t.Errorf("job %d: reported %v", id, r)
		}
		if id == 41 && !strings.Contains(r.Detail, "exit status 3: no disk") || id == 42 && !strings.Contains(r.Detail, "killed after timeout of 1s") {
			t.Errorf("job %d: detail %q", id, r.Detail)
		}
	}
	if _, err := os.Stat(filepath.Join(s.work, "ran")); err == nil {
		t.Error("the script ran though the prolog had failed")
	}
}

func TestEpilogFails(t *testing.T) {
	t.Parallel()
	s := newTestNode(t)
	s.launch(51, `exit 0`, withPrograms(&settings.JobPrograms{Epilog: []string{siteProgram(t, s, "epilog", "exit 1")}, Timeout: 20}))
	s.waitFor("the end of the script", func() bool { return len(s.reports) > 0 })
	s.send(&pb.ToNode{Desired: &pb.DesiredState{Attempts: epilogEnv(51)}})
	s.waitReleased(51)
	all := s.reportsFor(51)
	last := all[len(all)-1]
	if len(all) != 2 || !all[0].Ended || all[0].DrainReason != "" || last.DrainReason != "Epilog error" || !last.Released {
		t.Errorf("reported %v", all)
	}
}

// A restarted noded runs the epilog of a job that its predecessor launched.
func TestEpilogAfterRestart(t *testing.T) {
	t.Parallel()
	s := newTestNode(t)
	p := &settings.JobPrograms{Epilog: []string{siteProgram(t, s, "epilog", `echo "$SLURM_JOB_ID:$SLURM_JOB_PARTITION" >> $LOG`)}, Timeout: 20}
	s.launch(61, `echo running > up; while [ ! -e go ]; do sleep 0.05; done`, withPrograms(p))
	s.waitForOutput("up", "running")
	s.stop()
	if err := os.WriteFile(filepath.Join(s.work, "go"), nil, 0o666); err != nil {
		t.Fatal(err)
	}
	s.mu.Lock()
	s.full = &pb.DesiredState{Full: true, Attempts: epilogEnv(61, "SLURM_JOB_ID=61", "SLURM_JOB_PARTITION=new")}
	s.mu.Unlock()
	s.start()
	s.waitReleased(61)
	if got := s.log(); len(got) != 1 || got[0] != "61:new" {
		t.Errorf("the epilog wrote %q", got)
	}
}

func TestProlog_StopsAtFirstFailure(t *testing.T) {
	t.Parallel()
	s := newTestNode(t)
	first := siteProgram(t, s, "first", "echo first >> $LOG")
	bad := siteProgram(t, s, "bad", "echo bad >> $LOG; exit 1")
	for id, patterns := range [][]string{{first, bad, first}, {first, filepath.Join(t.TempDir(), "*")}} {
		s.launch(uint32(id+1), "true", withPrograms(&settings.JobPrograms{Prolog: patterns, Timeout: 20}))
		if r := s.waitReleased(uint32(id + 1)); r.DrainReason != "Prolog error" {
			t.Errorf("%q: reported %v, want a prolog error", patterns, r)
		}
	}
	if got, want := s.log(), []string{"first", "bad"}; !slices.Equal(got, want) {
		t.Errorf("ran %q, want %q", got, want)
	}
}
