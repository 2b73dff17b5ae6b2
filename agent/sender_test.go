package agent

import (
	"io/fs"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"testing/fstest"

	"golang.org/x/sys/unix"
)

func TestCheckProcess_AcceptsOnlyALiveProcessOutsideJobs(t *testing.T) {
	const (
		login   = "0::/user.slice/user-1000.slice/session-3.scope\n"
		running = "7 (sbatch) S 1 7 7 0 -1 4194304 0"
	)
	for name, c := range map[string]struct {
		cgroup, stat string
		owner        uint32
		want         bool
	}{
		"login shell":            {login, running, 1000, true},
		"job of Slurm":           {"0::/system.slice/slurmstepd.scope/job_4/step_0\n", running, 1000, true},
		"similarly named unit":   {"0::/system.slice/muster_report.service\n", running, 1000, true},
		"job":                    {"0::/system.slice/muster-jobs.service/muster_n1_ab/job_4/step_batch\n", running, 1000, false},
		"job in a v1 hierarchy":  {"4:memory:/muster_n1_ab/job_4/step_0\n" + login, running, 1000, false},
		"reused PID":             {login, running, 0, false},
		"exiting, with odd name": {login, "7 () S 1 1 1 1 1 0) R 1 7 7 0 -1 4194308 0", 1000, false},
		"truncated":              {login, "7 (a) S", 1000, false},
	} {
		process := fstest.MapFS{
			".":      {Mode: fs.ModeDir, Sys: &syscall.Stat_t{Uid: c.owner}},
			"cgroup": {Data: []byte(c.cgroup)},
			"stat":   {Data: []byte(c.stat)},
		}
		if err := checkProcess(process, 1000); (err == nil) != c.want {
			t.Errorf("%s: got %v, want accepted = %t", name, err, c.want)
		}
	}
}

func TestCheckOutsideJobs_RejectsAProcessThatHasExited(t *testing.T) {
	cmd := exec.Command("true")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	peer := Credentials{UID: uint32(os.Geteuid()), PID: int32(cmd.Process.Pid)}
	for unix.Waitid(unix.P_PID, cmd.Process.Pid, nil, unix.WEXITED|unix.WNOWAIT, nil) == unix.EINTR {
	}
	if checkOutsideJobs(peer) == nil {
		t.Error("a zombie was accepted")
	}
	cmd.Wait()
	if checkOutsideJobs(peer) == nil {
		t.Error("a process that is gone was accepted")
	}
}
