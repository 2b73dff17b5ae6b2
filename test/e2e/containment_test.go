package e2e

import (
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
)

// testStepContainment checks that other users cannot access a user's steps, and that the node
// still runs the next step after steps that flood their output or ignore signals.
func testStepContainment(s *session) {
	runAs := func(uid uint32, script string) string {
		cmd := exec.Command("timeout", "60", "sh", "-c", script)
		cmd.Dir = s.dir
		cmd.Env = s.Env()
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uid, Gid: uid}}
		out, _ := cmd.CombinedOutput()
		return string(out)
	}
	const size = 20_000_000 // bytes; more than all pipes and flow-control windows buffer
	if got := runAs(testUID, "srun -Q -n1 head -c 20000000 /dev/zero | (sleep 1; wc -c)"); strings.TrimSpace(got) != "20000000" {
		s.t.Errorf("sent %d bytes to a slow reader, which counted %q", size, got)
	}
	if got := runAs(testUID, "srun -Q -J flood -n1 yes 2>/dev/null | head -n 1"); got != "y\n" {
		s.t.Errorf("first line of endless output is %q, want y", got)
	}
	s.await("the step ends after its reader exits", func() bool { return s.MustRun(s.dir, "squeue", "-h", "-n", "flood") == "" })
	ignoreSignals := `salloc -Q -J deaf -n1 srun sh -c 'trap "" TERM INT HUP; echo up > deaf; while :; do sleep 0.1; done'`
	ended := make(chan string, 1)
	go func() { ended <- runAs(testUID, ignoreSignals) }()
	s.await("the step that ignores signals runs", func() bool { return s.exists("deaf") })
	id := strings.TrimSpace(s.MustRun(s.dir, "squeue", "-h", "-n", "deaf", "-o", "%i"))
	const otherUID = 1 // UID of "daemon", which exists on every Linux system
	for _, attack := range []string{"srun --overlap --jobid=" + id + " id", "sattach " + id + ".0", "sbcast --jobid=" + id + " /etc/hostname /tmp/x",
		"scancel " + id, "sstat -j " + id + " && false"} {
		got := runAs(otherUID, attack+"; echo code $?")
		if strings.Contains(got, "uid=") || strings.HasSuffix(got, "code 0\n") && !strings.HasPrefix(attack, "sstat") {
			s.t.Errorf("%s as another user was not denied: %q", attack, got)
		}
	}
	if got := s.MustRun(s.dir, "squeue", "-h", "-j", id, "-o", "%t"); strings.TrimSpace(got) != "R" {
		s.t.Errorf("job state is %q after another user's commands, want R", got)
	}
	s.MustRun(s.dir, "scancel", id)
	<-ended
	if got := runAs(testUID, "srun -Q -n1 echo fine"); got != "fine\n" {
		s.t.Errorf("next step printed %q, want fine (directory %s)", got, filepath.Base(s.dir))
	}
}
