package e2e

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"muster/test/framework/cluster"
)

// newHangSession starts a cluster with the nodes n1 and n2, whose stack dump program prints a marker.
func newHangSession(t *testing.T, controllers string) *session {
	s := &session{t: t, dir: t.TempDir()}
	dump := s.script("dump", "#!/bin/sh\necho \"stacks of job $SLURM_JOB_ID on $SLURMD_NODENAME: $*\"\n")
	config := fmt.Sprintf("[recovery]\nstack_dump_program = %q\n[[node]]\nnames = \"n[1-2]\"\ncpus = 8\nmemory = 8000\n", dump)
	s.Cluster = cluster.Up(t, "--controllers", controllers, "--conf", s.script("cluster.toml", config+adminPolicy(t)))
	return s
}

// awaitAttempts waits until the job has left the queue, and checks the states of its attempts.
func (s *session) awaitAttempts(id, want string) {
	s.t.Helper()
	s.await("job "+id+" has left the queue", func() bool { return s.MustRun(s.dir, "squeue", "-h", "-j", id) == "" })
	got := strings.Join(strings.Fields(s.MustRun(s.dir, "sacct", "-DXnP", "-j", id, "-o", "State")), " ")
	if got != want {
		s.t.Errorf("attempts of job %s: got %s, want %s\n%s", id, got, want, s.read("slurm-"+id+".out"))
	}
}

// Verifies: sbatch option hang-timeout progress startup-timeout
func TestHang(t *testing.T) {
	t.Parallel()
	s := newHangSession(t, "1")
	submit := func(script string, args ...string) string {
		return s.submit(append(args, "--mem=100", "--hang-timeout=2s", "--wrap", script)...)
	}
	const steady = `for i in $(seq 20); do %s; sleep 0.2; done`
	const stopsOnce = `srun sh -c 'echo step; [ "$SLURM_PROCID$SLURM_RESTART_COUNT" != 1 ] || kill -STOP $$'`
	stopped := submit(stopsOnce, "-N2", "--requeue")
	restarted := submit(stopsOnce, "-N2", "--on-node-fail=restart-job")
	stale := submit("touch beat; "+fmt.Sprintf(steady, "echo output")+"; sleep 300", "--no-requeue", "--progress=file:beat")
	silent := submit("while scontrol notify $SLURM_JOB_ID hello; do sleep 0.5; done", "--no-requeue", "--startup-timeout=2s")
	healthy := []string{
		submit("sleep 3; echo started"),
		submit("srun --label --cpu-bind=verbose --mem-bind=verbose,local sh -c 'sleep 4; echo started'", "-N2"),
		submit(fmt.Sprintf(steady, "echo output >&2"), "-N2", "-e", "err"),
		submit("echo started; srun -o task-%t sh -c '"+fmt.Sprintf(steady, "echo output")+"'", "-N2"),
		submit("echo started; srun sh -c '"+fmt.Sprintf(steady, "echo output")+"' > log", "-N2"),
		submit(fmt.Sprintf(steady, "touch beat-$SLURM_JOB_ID"), "-N2", "--progress=file:beat-%j"),
	}

	s.checkContains("job", s.MustRun(s.dir, "scontrol", "show", "job", stale), "HangTimeout=00:00:02 StartupTimeout=00:01:00 Progress=file:beat")
	s.awaitAttempts(restarted, "REQUEUED COMPLETED")
	s.checkContains("report", s.read("slurm-"+restarted+".hang-0.txt"), "rank 1 on n2 is stopped (T); restarting it")
	s.awaitAttempts(stopped, "REQUEUED COMPLETED")
	s.checkContains("report", s.read("slurm-"+stopped+".hang-0.txt"),
		"no output for 2s; rank 1 on n2 is stopped (T); requeueing it", "=== 1 on n2 (rank 1) ===\nProcess ", "=== 2 on n[1-2], as on n", "stacks of job "+stopped+" on n")
	s.awaitAttempts(stale, "FAILED")
	// The script still forks, so the line may also name a process that was caught in uninterruptible sleep.
	s.checkContains("output", s.read("slurm-"+stale+".out"), "is hung: no change of the progress file for 2s; ", "; not restarting it", "hang-0.txt")
	s.awaitAttempts(silent, "FAILED")
	s.checkContains("comment", s.MustRun(s.dir, "sacct", "-XnP", "-j", silent, "-o", "SystemComment"), "no output within the startup timeout of 2s")
	for _, id := range healthy {
		s.awaitAttempts(id, "COMPLETED")
	}
}

// notifyProgram connects once, as sd_notify libraries do. Its last rank reports progress until the
// file "gate" appears. It exits if a message is refused.
const notifyProgram = `
use Socket;
socket(S, AF_UNIX, SOCK_DGRAM, 0) and connect(S, sockaddr_un($ENV{NOTIFY_SOCKET})) or exit 0;
while ($ENV{SLURM_PROCID} == 1 and not -e "gate") {
	send(S, "WATCHDOG=1", 0) or exit 0;
	open(F, ">>beats") and print F "x" and close(F);
	select(undef, undef, undef, 0.1);
}
sleep 300;
`

// submitNotifyingJob starts a job that runs notifyProgram on two nodes with a hang timeout of 2 s.
func (s *session) submitNotifyingJob() string {
	if _, err := exec.LookPath("perl"); err != nil {
		s.t.Skip("needs perl")
	}
	return s.submit("-N2", "--no-requeue", "--hang-timeout=2s", "--progress=notify", "--wrap", "srun perl "+s.script("notify.pl", notifyProgram))
}

// awaitBeats waits for 3 s of progress by notifyProgram, which exceeds its timeout.
func (s *session) awaitBeats() {
	s.t.Helper()
	want := s.fileSize("beats") + 30
	s.await("the job makes progress", func() bool { return s.fileSize("beats") >= want })
}

// expectNotifyHang ends the progress of notifyProgram and expects the hang to be detected.
func (s *session) expectNotifyHang(id string) {
	s.t.Helper()
	s.script("gate", "")
	s.awaitAttempts(id, "FAILED")
	s.checkContains("output", s.read("slurm-"+id+".out"), "is hung: no progress notification for 2s")
}

func TestHang_NotifySurvivesNodedRestart(t *testing.T) {
	t.Parallel()
	s := newHangSession(t, "1")
	id := s.submitNotifyingJob()
	s.await("the job makes progress", func() bool { return s.exists("beats") })
	s.Kill("noded/n2")
	s.Start("noded/n2")
	s.awaitBeats()
	s.expectNotifyHang(id)
}
