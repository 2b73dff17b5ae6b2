package noded

import (
	"bufio"
	"context"
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"muster/api"
	"muster/api/pb"
	"muster/job"
	"muster/noded/attempt/login"
)

// A root process, like that of an SSH login, is adopted into the user's newest job: it sees that
// job's /tmp and is killed with the job.
func TestLogins_AdoptsIntoJob(t *testing.T) {
	t.Parallel()
	needRoot(t)
	s := newTestNode(t, func(c *Config) { c.Logins = make(login.Requests) })
	if !s.cfg.usesCgroups() {
		t.Skip("needs cgroups")
	}
	ctx := context.Background()
	if _, err := s.cfg.Logins.Adopt(ctx, &api.AdoptRequest{UID: s.uid}); err == nil || !strings.Contains(err.Error(), "no job on node n1") {
		t.Errorf("Adopt for a user without a job: got %v, want a no-job error", err)
	}
	own := withScratch(scratchBase(t, ""), "/tmp")
	for id := range uint32(3) {
		later := func(l *pb.Launch, _ *job.Request) { l.StartMs += int64(id) * 1000 }
		s.launch(3-id, fmt.Sprintf("echo job %d > /tmp/mine; echo up; exec sleep 600", 3-id), stdout(fmt.Sprint("o", 3-id)), own, later)
		s.waitForOutput(fmt.Sprint("o", 3-id), "up")
		s.waitUntilActive(3 - id)
	}
	shell := exec.Command("sh", "-c", `while read line; do eval "$line"; done`)
	in, err1 := shell.StdinPipe()
	pipe, err2 := shell.StdoutPipe()
	if err := shell.Start(); err != nil || err1 != nil || err2 != nil {
		t.Fatal(err, err1, err2)
	}
	defer shell.Process.Kill()
	out := bufio.NewReader(pipe)
	for _, c := range []struct{ ask, want job.ID }{{0, 1}, {2, 2}} {
		id, err := s.cfg.Logins.Adopt(ctx, &api.AdoptRequest{UID: s.uid, PID: uint32(shell.Process.Pid), Job: c.ask})
		if err != nil || id != c.want {
			t.Fatalf("login requesting job %d was adopted into job %d, error %v", c.ask, id, err)
		}
		fmt.Fprintln(in, "cat /tmp/mine")
		if line, err := out.ReadString('\n'); err != nil || line != fmt.Sprintf("job %d\n", c.want) {
			t.Errorf("login read %q, %v; want the file of job %d", line, err, c.want)
		}
	}
	s.send(&pb.ToNode{Desired: &pb.DesiredState{Attempts: []*pb.DesiredAttempt{{Attempt: &pb.Attempt{Job: 2}, Termination: &pb.Termination{State: uint32(job.Cancelled)}}}}})
	s.waitReleased(2)
	if err := shell.Wait(); err == nil || !strings.Contains(err.Error(), "signal") {
		t.Errorf("login was not killed with its job: %v", err)
	}
}
