package failures

import (
	"os/exec"
	"strings"
	"testing"
	"time"

	"muster/test/framework/cluster"
	"muster/test/framework/poll"
)

// raise defines a command that fails as a Python program does, with its argument as the exception.
const raise = `raise() { printf 'Traceback (most recent call last):\n  File "%s/train.py", line 7, in <module>\n%s\n' "$PWD" "$1" >&2; return 1; }
export -f raise
`

// awaitExplanation waits until muster why has all the texts, and returns what it says.
func (s *site) awaitExplanation(t *testing.T, id string, texts ...string) (got string) {
	t.Helper()
	for _, text := range texts {
		if !poll.Happens(time.Minute, func() bool { got = s.run(t, "muster", "why", id); return strings.Contains(got, text) }) {
			t.Fatalf("the explanation lacks %q:\n%s", text, got)
		}
	}
	t.Log(got)
	return got
}

func TestOwnErrorIsQuoted(t *testing.T) {
	t.Parallel()
	s := newSite(t, cluster.SharedDir(t), "")
	const quoted = "KeyError: secret (train.py:7)"
	s.check(t, 8, []kind{
		{name: "script and task share a file", options: "-o l-%j-0 --open-mode=append", script: raise + `srun -o l-%j-%t bash -c 'raise "KeyError: secret"'`,
			cause: "python_exception", culprit: "failed: task 0 of step 0", text: "raised " + quoted},
		{name: "the step that ended the script", script: raise + `srun nosuchcommand; srun bash -c 'raise "KeyError: secret"'`,
			cause: "python_exception", culprit: "step 1", text: "nosuchcommand"},
		{name: "the task that differs", options: "-N2 -n3", cause: "python_exception", culprit: "task 2", text: "RuntimeError: barrier", isDoubtful: true,
			script: raise + `srun bash -c 'if [ $SLURM_PROCID = 2 ]; then
	until [ $(grep -c barrier slurm-$SLURM_JOB_ID.out) = 2 ] && grep -q Exited slurm-$SLURM_JOB_ID.out; do sleep 0.1; done; raise "KeyError: secret"
else raise "RuntimeError: barrier"; fi'`},
		{name: "any error of srun", script: "srun --auto-resume=x true", cause: "step_refused"},
		{name: "task prolog", script: "srun --task-prolog=/bin/false true", cause: "launch_failed"},
		{name: "missing task prolog", script: "srun --label --task-prolog=/none true", cause: "launch_failed", text: "/none"},
		{name: "task prolog without output", script: "srun -o /dev/null --mpi=pmi2 --wait-for-children --task-prolog=/bin/false true", cause: "launch_failed", text: "status=1"},
		{name: "a wrapper leaves no descriptor", script: "srun --mpi=none --wait-for-children --task-prolog=/bin/true sh -c 'test -e /proc/$$/fd/3 || nosuchcommand'", cause: "missing_command"},
		{name: "a fixed name that no other job uses", options: "-o alone.log", script: "nosuchcommand", cause: "missing_command", culprit: "failed: its script"},
	})
	t.Run("hidden by the script", func(t *testing.T) {
		for _, rest := range []string{"; echo done", " 2>&1 | cat", " || { scancel $SLURM_JOB_ID; sleep 60; }"} {
			s.awaitExplanation(t, s.submit(t, "", raise+`raise "KeyError: secret"`+rest), "It ended as", "Its output ends in a traceback: "+quoted)
		}
	})
	t.Run("another job writes to the file", func(t *testing.T) {
		silent := s.submit(t, "-o both.log", "until grep -q KeyError both.log; do sleep 0.1; done; exit 1")
		s.awaitExplanation(t, silent, "RUNNING")
		poll.Until(t, "the file", func() bool { return s.Run(t.Context(), s.dir, "", "/bin/ls", "both.log").Code == 0 })
		s.submit(t, "-o both.log", raise+`raise "KeyError: secret"`)
		s.awaitExplanation(t, silent, "failed, probably because", "may be theirs")
	})
	array := s.submit(t, "--array=0-5", raise+`errors=(KeyError ValueError); raise "${errors[SLURM_ARRAY_TASK_ID % 2]}: secret $SLURM_ARRAY_TASK_ID"`)
	t.Run("array", func(t *testing.T) {
		s.awaitExplanation(t, array, "KeyError: secret 0: 3 tasks", "ValueError: secret 1: 3 tasks")
	})
	var running string
	for name, options := range map[string]string{"beside others": "-N1 -n2", "alone on its node": "-N2"} {
		t.Run("dead task "+name, func(t *testing.T) {
			running = s.submit(t, options, raise+`srun bash -c '[ $SLURM_PROCID = 0 ] && exec sleep 600; raise "KeyError: secret"'`)
			s.awaitExplanation(t, running, "is running, but task 1 of step 0", "raised "+quoted)
		})
	}
	t.Run("other users see no text", func(t *testing.T) {
		for id, want := range map[string]string{array: "Python exception: 6 tasks", running: "raised a Python exception"} {
			got := s.RunAs(t, cluster.SecondUser(t), s.dir, "muster", "why", "--json", id)
			if !strings.Contains(got, want) || strings.Contains(got, "secret") || strings.Contains(got, "train.py") {
				t.Errorf("want %q and no output, got\n%s", want, got)
			}
		}
	})
	t.Run("tasks finish at different times", func(t *testing.T) {
		id := s.submit(t, "-N2", `srun -v bash -c '[ $SLURM_PROCID = 1 ] || exec sleep 600'`)
		poll.Until(t, "the end of task 1", func() bool { return strings.Contains(string(s.readOutput(id)), "task 1: Completed") })
		if got := decode(t, s.run(t, "muster", "why", "--json", id)); got.Cause != "running" || strings.Contains(got.Text, "used n") {
			t.Errorf("got\n%s", got.Text)
		}
	})
	t.Run("forgotten srun", func(t *testing.T) {
		id := s.submit(t, "-N2", "sleep 600")
		s.awaitExplanation(t, id, "No step has used n2", "put srun before it")
		s.run(t, "scancel", id)
		s.awaitExplanation(t, id, "No step had used n2")
	})
	t.Run("earlier attempts", func(t *testing.T) {
		id := s.submit(t, "--restart-on-failure", raise+`[ "$SLURM_RESTART_COUNT" ] && exec sleep 600; raise "KeyError: secret"`)
		s.awaitExplanation(t, id, "attempt 1 failed: its script", "raised "+quoted)
	})
	t.Run("times are the caller's", func(t *testing.T) {
		inTokyo := func(args ...string) string {
			return s.run(t, "/usr/bin/env", append([]string{"TZ=Asia/Tokyo", "PATH=" + s.Bin}, args...)...)
		}
		end := inTokyo("sacct", "-nXP", "-oEnd", "-j", array+"_1")
		if got := inTokyo("muster", "why", array+"_1"); end == "" || !strings.Contains(got, "FAILED at "+end) {
			t.Errorf("sacct says %q, but muster why says\n%s", end, got)
		}
	})
}

func TestContainerErrorIsALaunchFailure(t *testing.T) {
	t.Parallel()
	if exec.Command("unshare", "--map-root-user", "--mount", "true").Run() != nil {
		t.Skip("needs user namespaces")
	}
	newSite(t, cluster.SharedDir(t), "").check(t, 8, []kind{
		{name: "missing image without output", script: "srun -o /dev/null --wait-for-children --container-image=/none.sqsh true", cause: "launch_failed", text: "/none.sqsh"},
		{name: "missing image", script: "srun --container-image=/none.sqsh true", cause: "launch_failed", text: "/none.sqsh"},
		{name: "missing image of the script", options: "--container-image=/none.sqsh", script: "true", cause: "launch_failed", text: "/none.sqsh"},
	})
}
