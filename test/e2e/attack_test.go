package e2e

import (
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
)

// stepsAreContained: whatever a user's steps do, others are kept from them, and the node
// serves the next one.
func stepsAreContained(s *site) {
	by := func(uid uint32, script string) string {
		cmd := exec.Command("timeout", "60", "sh", "-c", script)
		cmd.Dir = s.dir
		cmd.Env = s.Env()
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uid, Gid: uid}}
		out, _ := cmd.CombinedOutput()
		return string(out)
	}
	const full = 20_000_000 // bytes: more than all pipes and windows hold
	if got := by(user, "srun -Q -n1 head -c 20000000 /dev/zero | (sleep 1; wc -c)"); strings.TrimSpace(got) != "20000000" {
		s.t.Errorf("%d bytes through a pipe that is not read at first: %q", full, got)
	}
	if got := by(user, "srun -Q -J flood -n1 yes 2>/dev/null | head -n 1"); got != "y\n" {
		s.t.Errorf("the first line of very many is %q", got)
	}
	s.await("the step whose reader is gone has ended", func() bool { return s.Good(s.dir, "squeue", "-h", "-n", "flood") == "" })
	deaf := `salloc -Q -J deaf -n1 srun sh -c 'trap "" TERM INT HUP; echo up > deaf; while :; do sleep 0.1; done'`
	ended := make(chan string, 1)
	go func() { ended <- by(user, deaf) }()
	s.await("the deaf step runs", func() bool { return s.exists("deaf") })
	id := strings.TrimSpace(s.Good(s.dir, "squeue", "-h", "-n", "deaf", "-o", "%i"))
	const other = 1 // daemon, whom every Linux system has
	for _, attack := range []string{"srun --overlap --jobid=" + id + " id", "sattach " + id + ".0", "sbcast --jobid=" + id + " /etc/hostname /tmp/x",
		"scancel " + id, "sstat -j " + id + " && false"} {
		got := by(other, attack+"; echo code $?")
		if strings.Contains(got, "uid=") || strings.HasSuffix(got, "code 0\n") && !strings.HasPrefix(attack, "sstat") {
			s.t.Errorf("%s, by another user: %q", attack, got)
		}
	}
	if got := s.Good(s.dir, "squeue", "-h", "-j", id, "-o", "%t"); strings.TrimSpace(got) != "R" {
		s.t.Errorf("after another user's attacks the job is %q", got)
	}
	s.Good(s.dir, "scancel", id)
	<-ended
	if got := by(user, "srun -Q -n1 echo fine"); got != "fine\n" {
		s.t.Errorf("the next step says %q; it ran in %s", got, filepath.Base(s.dir))
	}
}
