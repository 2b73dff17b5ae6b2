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

// scratchConfig returns the cluster.toml section that gives each job a private, empty /var/tmp.
func scratchConfig(t *testing.T, dir string) []byte {
	t.Helper()
	base := filepath.Join(dir, "local")
	if err := os.Mkdir(base, 0o755); err != nil {
		t.Fatal(err)
	}
	return fmt.Appendf(nil, "\n[scratch]\nbase = %q\nprivate = [\"/var/tmp\"]\ncopy = [\"/bin/cp\", \"-a\"]\n", base)
}

// testPrivateDirs checks that the steps of a job share a /var/tmp that is invisible outside the
// job.
func testPrivateDirs(s *session) {
	kept, _, _ := strings.Cut(strings.TrimPrefix(s.Bin, "/var/tmp/"), "/") // Muster's programs stay visible if they are there
	script := fmt.Sprintf(`ls --ignore=%q /var/tmp | wc -l; srun --overlap sh -c "echo step > /var/tmp/muster-mine"; cat /var/tmp/muster-mine`, kept)
	l := s.outputLines(s.submitAsUser("", "-n1", "-o", "tmp.out", "--wrap", script), "tmp.out")
	if len(l) != 2 || l[0] != "0" || l[1] != "step" {
		s.t.Errorf("got %q, want an initially empty /var/tmp and then the step's file", l)
	}
	if _, err := os.Stat("/var/tmp/muster-mine"); err == nil {
		os.Remove("/var/tmp/muster-mine")
		s.t.Error("the step's file is visible in the host's /var/tmp")
	}
	s.await("the node keeps the step's file", func() bool {
		kept, err := filepath.Glob(filepath.Join(s.dir, "local", "n1", "*.left", "_var_tmp", "muster-mine"))
		return err == nil && len(kept) == 1
	})
}

// testLoginAdoption checks that a login is admitted while its user has a job on the node, joins
// the job's cgroups and sees its /var/tmp, both through PAM and through an SSH forced command.
func testLoginAdoption(s *session) {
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
	id := s.submitAsUser("", "-o", "login.out", "--wrap", `echo $MUSTER_SOCKET > socket; echo job > /var/tmp/muster-mine; echo up; exec sleep 600`)
	s.await("the job runs", func() bool { return s.exists("login.out") && s.read("login.out") == "up\n" })
	socket := strings.TrimSpace(s.read("socket"))
	if got := login(socket, []string{"SSH_ORIGINAL_COMMAND=cat /var/tmp/muster-mine; exit 7", "SHELL=/bin/sh"}, testUID, "muster adopt; echo $?"); !strings.HasPrefix(got, "job\n") || !strings.HasSuffix(got, "7\n") {
		s.t.Errorf("forced command printed %q, want the job's file and exit code 7", got)
	}
	if got := login(socket, []string{"PAM_TYPE=account", "PAM_USER=root"}, 0, "muster adopt && cat /proc/self/cgroup"); strings.Contains(got, "/job_") || got == "" {
		s.t.Errorf("root's login is in cgroups %q, want it outside the job", got)
	}
	in := make(chan string, 1)
	go func() {
		in <- login(socket, byPAM, 0, "muster adopt --socket $MUSTER_SOCKET && cat /var/tmp/muster-mine && echo in && : > "+s.dir+"/in && exec sleep 600")
	}()
	s.await("the login is admitted", func() bool { return s.exists("in") })
	s.MustRun(s.dir, "scancel", id)
	if got := <-in; got != "job\nin\n" {
		s.t.Errorf("login printed %q, want the job's file", got)
	}
	s.awaitRecord(id, "CANCELLED by 0|0:0")
	if got := login(socket, byPAM, 0, enter); !strings.Contains(got, "you have no job on node n1") {
		s.t.Errorf("login without a job printed %q, want a rejection", got)
	}
}

// testStaging checks that --stage-in files are in the job's scratch directory when it starts, and
// that --stage-out files are copied to their destination when it ends.
func testStaging(s *session) {
	if err := os.WriteFile(filepath.Join(s.dir, "stage.data"), []byte("data\n"), 0o644); err != nil {
		s.t.Fatal(err)
	}
	id := s.submitAsUser("", "--stage-in=stage.data", "--stage-out=result:result.%j", "-o", "stage.out", "--wrap", "cd $MUSTER_SCRATCH; tee result < stage.data")
	if l := s.outputLines(id, "stage.out"); len(l) != 1 || l[0] != "data" {
		s.t.Errorf("job read %q from the staged file, want data", l)
	}
	s.await("the result is copied", func() bool { return s.exists("result."+id) && s.read("result."+id) == "data\n" })
}

// testDatasetPermissions checks that a cached dataset is read-only, and that it is refused once the user
// can no longer read its source.
func testDatasetPermissions(s *session) {
	source := filepath.Join(s.dir, "cached.data")
	if err := os.WriteFile(source, []byte("data\n"), 0o644); err != nil {
		s.t.Fatal(err)
	}
	const script = "cd $MUSTER_SCRATCH; { echo damage >> cached.data; } 2> /dev/null; cat cached.data"
	args := []string{"--stage-in-cached=cached.data@v1", "-o", "cached.out", "--wrap", script}
	if l := s.outputLines(s.submitAsUser("", args...), "cached.out"); len(l) != 1 || l[0] != "data" {
		s.t.Errorf("job read %q from the dataset, want data", l)
	}
	if err := os.Chmod(source, 0o600); err != nil {
		s.t.Fatal(err)
	}
	id := s.submitAsUser("", args...)
	s.await("the job fails for lack of permission", func() bool {
		return strings.Contains(s.MustRun(s.dir, "scontrol", "show", "job", id), "cached.data: permission denied")
	})
}
