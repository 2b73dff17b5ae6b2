package failures

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"muster/test/framework/cluster"
	"muster/test/framework/poll"
)

// cascade is a step in which rank 11 runs out of GPU memory, and the others then time out with long stack traces.
const cascade = `srun bash -c 'if [ $SLURM_PROCID = 11 ]; then
	echo "torch.OutOfMemoryError: CUDA out of memory. Tried to allocate 2.00 GiB" >&2; touch failed.$SLURM_JOB_ID; exit 1
fi
until [ -e failed.$SLURM_JOB_ID ]; do sleep 0.2; done
echo "[Rank $SLURM_PROCID] Watchdog caught collective operation timeout: WorkNCCL(SeqNum=7, OpType=ALLREDUCE)" >&2
for i in $(seq 40); do echo "frame #$i: c10d::ProcessGroupNCCL::watchdogHandler() + 0x1e0 (0x7f0 in libtorch_cuda.so)"; done >&2
ulimit -c 0; kill -ABRT $$'`

var shellKinds = []kind{
	{name: "one rank among victims", options: "-N2 --ntasks-per-node=8", script: cascade,
		cause: "cuda_out_of_memory", culprit: "task 11 of step 0 on n2", text: "15 other tasks then failed because of it"},
	{name: "tasks write their own files", options: "-N2 --ntasks-per-node=8", script: strings.Replace(cascade, "srun", "srun -o task-%j-%t.out", 1),
		cause: "cuda_out_of_memory", culprit: "task 11 of step 0 on n2", text: "Tried to allocate"},
	{name: "kill on bad exit", options: "-N2 -n4", script: `srun -K bash -c '[ $SLURM_PROCID = 2 ] && exit 7; exec sleep 60'`,
		cause: "unknown", culprit: "task 2 of step 0", text: "exited with code 7"},
	{name: "heterogeneous step", options: "-n1 -wn1 : -n2 -wn2", script: `srun true : bash -c '[ $SLURM_PROCID != 2 ] || nosuchcommand'`,
		cause: "missing_command", culprit: "task 2 of step 0 on n2"},
	{name: "missing command", script: "nosuchcommand", cause: "missing_command", culprit: "its script", text: "nosuchcommand: command not found"},
	{name: "missing command of a step", script: "srun nosuchcommand", cause: "missing_command", culprit: "task 0"},
	{name: "missing relative command", script: "./nosuchcommand", cause: "missing_command"},
	{name: "not executable", script: "/etc/passwd", cause: "permission_denied"},
	{name: "missing file", options: "-e %j.err", script: "set -e; echo start; cd /nonexistent; true", cause: "missing_file", text: "/nonexistent"},
	{name: "full disk", script: "echo data | cat > /dev/full", cause: "disk_full"},
	{name: "file size limit", script: "ulimit -c 0 -f 64; head -c 1M /dev/zero > large.$SLURM_JOB_ID; exit $?", cause: "file_size_limit"},
	{name: "syntax error", script: "if then fi", cause: "shell_error"},
	{name: "unbound variable", script: "set -u; echo $NOT_SET", cause: "shell_error", text: "NOT_SET"},
	{name: "segmentation fault", options: "-n2", script: `ulimit -c 0; srun bash -c '[ $SLURM_PROCID = 0 ] || kill -SEGV $$'`,
		cause: "segmentation_fault", culprit: "task 1"},
	{name: "closed pipe", script: "set -eo pipefail; seq 10000000 | head -5", cause: "broken_pipe", culprit: "SIGPIPE"},
	{name: "rank crashes after its abort", options: "-N2", cause: "mpi_abort", culprit: "task 1 of step 0 on n2 aborted", text: ".\n  | FATAL: no grid",
		script: `ulimit -c 0; srun --mpi=pmi2 bash -c '[ $PMI_RANK = 1 ] || exec sleep 60; echo "FATAL: no grid" >&2
echo "cmd=init pmi_version=1 pmi_subversion=1" >&$PMI_FD; read -u $PMI_FD; echo cmd=abort >&$PMI_FD; sleep 1; kill -SEGV $$'`},
	{name: "another rank prints the reason", options: "-n2", cause: "unknown", culprit: "task 1", text: ".\n  | cannot read the grid",
		script: `srun -K bash -c '[ $SLURM_PROCID = 1 ] || { echo "cannot read the grid"; exec sleep 60; }; until grep -q grid slurm-$SLURM_JOB_ID.out; do sleep 0.1; done; exit 3'`},
	{name: "setup fails before a step", cause: "missing_python_module", text: ".\n  | line 5: activate: command not found",
		script: raise + `activate; srun bash -c 'raise "ModuleNotFoundError: No module named x"'`},
	{name: "hidden by the script", script: "printf 'Error in f() : no fit\\nExecution halted\\n'; echo finished", cause: "completed", text: "an error.\n  | Error in f()"},
	{name: "killed from outside", script: `srun bash -c 'kill -KILL $$'`, cause: "signal", culprit: "task 0", text: "SIGKILL"},
	{name: "step too large", script: "srun -n500 true", cause: "step_refused"},
	{name: "step canceled", script: `srun bash -c 'scancel $SLURM_JOB_ID.0; exec sleep 60'`, cause: "step_canceled", text: "was canceled by"},
	{name: "job canceled", script: "scancel $SLURM_JOB_ID; sleep 60", cause: "canceled", text: "was canceled by"},
	{name: "output cannot be opened", options: "-o /proc/nonexistent/out", script: "true", cause: "setup_failed", text: "/proc/nonexistent/out"},
	{name: "hang", options: "--hang-timeout=0:01 --no-requeue", script: "echo start; sleep 60", cause: "hang"},
	{name: "signature of the site", script: "echo 'License checkout failed: -15'; exit 1", cause: "license_server_down", text: "Wait for the license server."},
	{name: "ignored step", script: "srun nosuchcommand; echo done", cause: "completed_with_failed_step", text: "ignored a failed step"},
	{name: "helper step is killed afterwards", options: "-n2", cause: "disk_full",
		script: `srun -n1 --overlap bash -c 'touch up.$SLURM_JOB_ID; exec sleep 60' & until [ -e up.$SLURM_JOB_ID ]; do sleep 0.1; done
srun -n1 --overlap cp /etc/passwd /dev/full; status=$?; scancel $SLURM_JOB_ID.0; wait; exit $status`},

	// Muster must not be misled.
	{name: "redirected errors", script: "rm old.lock; (exit 1) > train.log 2>&1", cause: "unknown", text: "redirects errors to a file"},
	{name: "a message is no verdict", script: "rm old.lock; exit 1", cause: "missing_file", culprit: "exited with code 1.", text: ".\n  | rm: cannot", isDoubtful: true},
	{name: "silent exit", script: "exit 3", cause: "unknown", text: "exited with code 3"},
	{name: "survived error", script: "echo 'CUDA out of memory'; seq 20; exit 3", cause: "unknown", text: "CUDA out of memory"},
	{name: "survived missing command", script: "nosuchcommand; exit 3", cause: "unknown"},
	{name: "tolerated step", script: "srun nosuchcommand; cat /nonexistent", cause: "missing_file", culprit: "its script"},
	{name: "other status than the step", script: "srun nosuchcommand; exit 9", cause: "missing_command", isDoubtful: true},
	{name: "cleanup step fails too", script: `trap 'srun cp /nonexistent .' EXIT; srun cp /etc/passwd /dev/full`,
		cause: "disk_full", culprit: "step 0", text: "Afterwards", isDoubtful: true},
	{name: "cleanup step succeeds", script: "srun nosuchcommand; status=$?; srun true; exit $status", cause: "missing_command", isDoubtful: true},
	{name: "file of several tasks", options: "-N1 -n2", script: "srun -o shared-%j-%N.out --open-mode=append bash -c nosuchcommand",
		cause: "missing_command", text: "may be theirs", isDoubtful: true},
	{name: "error of an earlier run", options: "-o appended.out --open-mode=append", script: "exit 1", cause: "unknown"},
	{name: "binary output", script: "head -c 3M /dev/urandom; exit 1", cause: "unknown"},
	{name: "huge output", script: "truncate -s 10G slurm-$SLURM_JOB_ID.out; echo; nosuchcommand", cause: "missing_command"},
	{name: "deleted output", script: "rm slurm-$SLURM_JOB_ID.out; nosuchcommand", cause: "unknown", text: "could not be read"},
	{name: "output replaced by a pipe", options: "-o pipe.out", script: "rm pipe.out; mkfifo pipe.out; exit 1", cause: "unknown"},
}

func TestFailedJobs(t *testing.T) {
	t.Parallel()
	dir := cluster.SharedDir(t)
	s := newSite(t, dir, fmt.Sprintf("mail_prog = %q", filepath.Join(dir, "mail")))
	s.write(t, "mail", "#!/bin/sh\ncd "+dir+" && cat > mail.tmp && mv mail.tmp mail.$SLURM_JOB_ID\n")
	s.write(t, "appended.out", "RuntimeError: CUDA out of memory\n")
	if err := os.Chmod(filepath.Join(dir, "appended.out"), 0o666); err != nil {
		t.Fatal(err)
	}
	s.check(t, len(shellKinds), shellKinds)

	const secret = "secret-path"
	id := s.submit(t, "--mail-type=FAIL", `printf '\033]0;title\007~!id\n\033[31mcat: `+secret+`: No such file or directory\033[0m\n'; exit 1`)
	why := s.explainEnd(t, id)

	t.Run("output is quoted as plain text", func(t *testing.T) {
		if !strings.Contains(why.Text, "  | ~!id\n  | cat: "+secret) || strings.ContainsAny(why.Text, "\x1b\a") {
			t.Errorf("got %q", why.Text)
		}
	})
	t.Run("command, REST and mail agree", func(t *testing.T) {
		if got := s.run(t, "muster", "why", id) + "\n"; got != why.Text {
			t.Errorf("muster why prints\n%s\nwant\n%s", got, why.Text)
		}
		if got := decode(t, s.get(t, "/api/v1/jobs/"+id+"/why")).Text; got != why.Text {
			t.Errorf("REST returns\n%s\nwant\n%s", got, why.Text)
		}
		if got := s.get(t, "/api/v1/jobs/"+id); !strings.Contains(got, `"reason_text":"`+why.Title+`"`) {
			t.Errorf("the job's summary lacks %q:\n%s", why.Title, got)
		}
		if mail := s.awaitMail(id); !strings.HasPrefix(mail, why.Text+"Times are in ") {
			t.Errorf("the mail says\n%s\nwant\n%s", mail, why.Text)
		}
	})
	t.Run("an operator cannot mail the output elsewhere", func(t *testing.T) {
		stranger := cluster.SecondUser(t)
		id := s.submit(t, "--hold", "cat "+secret)
		s.MustRun(dir, "scontrol", "update", "job", id, "MailType=FAIL", "MailUser="+stranger)
		s.MustRun(dir, "scontrol", "release", id)
		if mail := s.awaitMail(id); !strings.Contains(mail, "could not find a file") || strings.Contains(mail, secret) {
			t.Errorf("the mail says\n%s", mail)
		}
	})
	t.Run("failures of an unfinished array are listed", func(t *testing.T) {
		id := s.submit(t, "--array=0-3%1", `[ $SLURM_ARRAY_TASK_ID = 1 ] && exec sleep 600; nosuchcommand`)
		defer s.run(t, "scancel", id)
		var got string
		if !poll.Happens(time.Minute, func() bool {
			got = s.run(t, "muster", "why", id)
			return strings.Contains(got, "Failed so far: line 3: nosuchcommand: command not found: 1 task") && strings.Contains(got, "ArrayTaskThrottle")
		}) {
			t.Errorf("got\n%s", got)
		}
	})
	t.Run("output is examined after a restart of the node daemon", func(t *testing.T) {
		id := s.submit(t, "-wn1 -o restart-%j.log", "touch started.$SLURM_JOB_ID; until [ -e restarted ]; do sleep 0.1; done; nosuchcommand")
		if !poll.Happens(time.Minute, func() bool { _, err := os.Stat(filepath.Join(dir, "started."+id)); return err == nil }) {
			t.Fatal("the job did not start")
		}
		s.Kill("noded/n1")
		s.Start("noded/n1")
		s.write(t, "restarted", "")
		if got := s.explainEnd(t, id); got.Cause != "missing_command" {
			t.Errorf("got\n%s", got.Text)
		}
	})
	t.Run("other users get the cause without the output", func(t *testing.T) {
		stranger := cluster.SecondUser(t)
		for _, command := range [][]string{{"muster", "why", "--json", id}, {"sacct", "--json", "-j", id}, {"scontrol", "--json", "show", "job", id}} {
			if got := s.RunAs(t, stranger, dir, command[0], command[1:]...); strings.Contains(got, secret) {
				t.Errorf("%v shows the output:\n%s", command, got)
			}
		}
		if got := decode(t, s.RunAs(t, stranger, dir, "muster", "why", "--json", id)); got.Cause != why.Cause || !strings.Contains(got.Text, "suggests that it could not find a file.") {
			t.Errorf("got %s: %q", got.Cause, got.Sentence)
		}
	})
	t.Run("output is read as the user", func(t *testing.T) {
		cluster.SecondUser(t) // root alone can read the file
		private := filepath.Join(dir, "private")
		if err := os.WriteFile(private, []byte("error: "+secret+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		id := s.submit(t, "", "ln -sf "+private+" slurm-$SLURM_JOB_ID.out; exit 1")
		if got := s.explainEnd(t, id).Text; strings.Contains(got, secret) || !strings.Contains(got, "could not be read") {
			t.Errorf("got\n%s", got)
		}
	})
	t.Run("explanation outlives the job and its output", func(t *testing.T) {
		if err := os.Remove(filepath.Join(dir, "slurm-"+id+".out")); err != nil {
			t.Fatal(err)
		}
		s.write(t, "purge.toml", s.MustRun(dir, "muster", "conf", "show")+"\n[timers]\nmin_job_age = \"2s\"\n")
		s.MustRun(dir, "muster", "conf", "apply", "--force", "purge.toml")
		if !poll.Happens(2*time.Minute, func() bool { return s.Run(t.Context(), dir, "", "scontrol", "show", "job", id).Code != 0 }) {
			t.Fatal("the job was not purged")
		}
		if got := s.run(t, "muster", "why", id) + "\n"; got != why.Text {
			t.Errorf("got\n%s\nwant\n%s", got, why.Text)
		}
	})
}

// awaitMail returns the body of the mail about a job, or "" if none arrives.
func (s *site) awaitMail(id string) string {
	var mail []byte
	poll.Happens(time.Minute, func() bool {
		mail, _ = os.ReadFile(filepath.Join(s.dir, "mail."+id))
		return mail != nil
	})
	return string(mail)
}

func (s *site) get(t *testing.T, path string) string {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, s.URL()+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Authorization", "Bearer "+s.Token(t, s.user))
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK {
		t.Fatalf("GET %s: status %d, error %v: %s", path, response.StatusCode, err, body)
	}
	return string(body)
}
