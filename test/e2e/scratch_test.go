package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// ownDirectories has each job of a cluster find an empty /var/tmp of its own.
func ownDirectories(t *testing.T, dir string) []byte {
	t.Helper()
	base := filepath.Join(dir, "local")
	if err := os.Mkdir(base, 0o755); err != nil {
		t.Fatal(err)
	}
	return fmt.Appendf(nil, "\n[scratch]\nbase = %q\nprivate = [\"/var/tmp\"]\ncopy = [\"/bin/cp\", \"-a\"]\n", base)
}

// directoriesAreOwn: the steps of a job share its /var/tmp, which nobody else sees.
func directoriesAreOwn(s *site) {
	l := s.lines(s.as("", "-n1", "-o", "tmp.out", "--wrap", `ls /var/tmp | wc -l; srun --overlap sh -c "echo step > /var/tmp/muster-mine"; cat /var/tmp/muster-mine`), "tmp.out")
	if len(l) != 2 || l[0] != "0" || l[1] != "step" {
		s.t.Errorf("files in the job's /var/tmp at first, and what its step left there: %q", l)
	}
	if _, err := os.Stat("/var/tmp/muster-mine"); err == nil {
		os.Remove("/var/tmp/muster-mine")
		s.t.Error("the file of the step lies in the node's own /var/tmp")
	}
	s.await("the job's directories are removed", func() bool {
		left, err := os.ReadDir(filepath.Join(s.dir, "local", "n1"))
		return err == nil && len(left) == 0
	})
}

// loginsAreAdopted: a login is let in while its user has a job on the node, is in the
// job's groups and sees its /var/tmp, whether PAM asks or ssh runs a forced command.
func loginsAreAdopted(s *site) {
	login := func(socket string, env []string, uid uint32, script string) string {
		cmd := exec.Command("sh", "-c", script)
		cmd.Dir = "/"
		cmd.Env = append([]string{"PATH=" + s.Bin + ":/usr/bin:/bin", "MUSTER_SOCKET=" + socket}, env...)
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uid, Gid: uid}}
		out, _ := cmd.CombinedOutput()
		return string(out)
	}
	byPAM := []string{"PAM_TYPE=account", "PAM_USER=nobody"}
	enter := "muster adopt --socket $MUSTER_SOCKET && cat /var/tmp/muster-mine && exec sleep 60"
	id := s.as("", "-o", "login.out", "--wrap", `echo $MUSTER_SOCKET > socket; echo job > /var/tmp/muster-mine; echo up; exec sleep 600`)
	s.await("the job runs", func() bool { return s.exists("login.out") && s.read("login.out") == "up\n" })
	socket := strings.TrimSpace(s.read("socket"))
	if got := login(socket, []string{"SSH_ORIGINAL_COMMAND=cat /var/tmp/muster-mine; exit 7", "SHELL=/bin/sh"}, user, "muster adopt; echo $?"); !strings.HasPrefix(got, "job\n") || !strings.HasSuffix(got, "7\n") {
		s.t.Errorf("the forced command says %q", got)
	}
	if got := login(socket, []string{"PAM_TYPE=account", "PAM_USER=root"}, 0, "muster adopt && cat /proc/self/cgroup"); strings.Contains(got, "slot_") || got == "" {
		s.t.Errorf("root's login is in %q", got)
	}
	in := make(chan string, 1)
	go func() {
		in <- login(socket, byPAM, 0, "muster adopt --socket $MUSTER_SOCKET && cat /var/tmp/muster-mine && echo in && : > "+s.dir+"/in && exec sleep 600")
	}()
	s.await("the login is in", func() bool { return s.exists("in") })
	s.Good(s.dir, "scancel", id)
	if got := <-in; got != "job\nin\n" {
		s.t.Errorf("the login says %q", got)
	}
	s.awaitRecord(id, "CANCELLED by 0|0:0")
	if got := login(socket, byPAM, 0, enter); !strings.Contains(got, "you have no job on node n1") {
		s.t.Errorf("a user without a job is told %q", got)
	}
}

// dataIsStaged: what sbatch names is in the job's directory when it begins, and what it
// leaves there under another name is where it is to be when it has ended.
func dataIsStaged(s *site) {
	if err := os.WriteFile(filepath.Join(s.dir, "stage.data"), []byte("data\n"), 0o644); err != nil {
		s.t.Fatal(err)
	}
	id := s.as("", "--stage-in=stage.data", "--stage-out=result:result.%j", "-o", "stage.out", "--wrap", "cd $MUSTER_SCRATCH; tee result < stage.data")
	if l := s.lines(id, "stage.out"); len(l) != 1 || l[0] != "data" {
		s.t.Errorf("the job finds %q", l)
	}
	s.await("the result is copied", func() bool { return s.exists("result."+id) && s.read("result."+id) == "data\n" })
}
