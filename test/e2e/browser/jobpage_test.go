//go:build full

package browser

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestSearch_FindsWhatIsOnTheScreenAndKeepsItsMatches(t *testing.T) {
	s := newSite(t, "1", "")
	id := s.sbatch(t, "--wait", `--wrap=printf '\033[1;31mWARNING\033[0m: overflow at step \033[1m20550\033[0m\n'; printf '\rtraining %s%%' $(seq 100); echo; seq -f 'line %g' 250`)
	p := s.signIn(t, s.admin, id)
	expect := func(status string) {
		t.Helper()
		p.check(p.WaitFor(`document.querySelector(".output [role=status]").innerText === ` + quote(status)))
	}
	p.fill("search", "WARNING: overflow at step 20550\n")
	expect("1 found")
	p.fill("search", "training\n")
	p.click("training 100%")
	expect("1 found")
	p.fill("search", "line\n")
	expect("100 found so far")
	p.click("Search further")
	expect("200 found so far")
	p.click("Search further")
	expect("250 found")
}

func TestPipeline_IsShownAndResumed(t *testing.T) {
	s := newSite(t, "1", "")
	prepare := s.sbatch(t, "-J", "prepare", "--wrap=echo once >> prepared")
	train := s.sbatch(t, "-J", "train_"+strings.Repeat("with_a_long_name_", 3), "-d", "afterok:"+prepare, "--array=0-3", "--wrap=test $SLURM_ARRAY_TASK_ID != 2 -o -e fixed")
	index := s.sbatch(t, "-J", "index", "-d", "afterok:"+prepare, "--gpus=1", "--wrap=test -e fixed || { echo 'ModuleNotFoundError: x'; exit 1; }")
	score := s.sbatch(t, "-J", "score", "--kill-on-invalid-dep=no", "-d", "afterok:"+train, "--wrap=true")
	report := s.sbatch(t, "-J", "report", "--kill-on-invalid-dep=yes", "-d", "afterok:"+train+":"+index, "--wrap=true")
	waitForStages := func(p *page, want string) {
		t.Helper()
		p.check(p.WaitFor(`[...document.querySelectorAll(".pipeline .badge")].map((e) => e.innerText).join() === ` + quote(want)))
	}
	p := s.signIn(t, s.admin, index)
	waitForStages(p, "Succeeded,Failed,Failed,Blocked,Blocked")
	p.saveAtBothWidths("pipeline")

	p.check(os.WriteFile(filepath.Join(s.dir, "fixed"), nil, 0o644))
	p.click("Resume pipeline")
	for _, text := range []string{"These 2 jobs are submitted again", "only its 1 unsuccessful task", "will run afterward: " + score + ".", "will be submitted again: " + report + "."} {
		p.waitForText(text)
	}
	p.saveAs("pipeline-dialog")
	evaluate[bool](p, `{
		const { fetch } = window;
		window.fetch = async (url, init) => {
			const response = await fetch(url, init);
			if (!url.endsWith("/rerun")) {
				return response;
			}
			window.fetch = fetch;
			return Response.json({ ...(await response.json()), resume_interrupted: true });
		};
		true
	}`)
	p.click("Resume")
	p.waitForText("Press Resume again")
	p.click("Resume")
	waitForStages(p, "Succeeded,Succeeded,Succeeded,Succeeded,Succeeded")
	p.waitUntilGone("Resume pipeline")
	if got := s.RunAs(t, s.admin, s.dir, "/bin/cat", "prepared"); got != "once" {
		t.Errorf("the first stage has written %q", got)
	}
}

func TestJob_ShowsItsCommitAndSnapshot(t *testing.T) {
	s := newSite(t, "1", "")
	commit := s.RunAs(t, s.admin, s.dir, "/bin/sh", "-c", `export HOME=$PWD; mkdir project && cd project && git init -q 2>/dev/null && echo 1 > a.py && git add . &&
		git -c user.name=A -c user.email=a@example.org commit -qm first && echo 2 > a.py && git rev-parse --short=7 HEAD`)
	id := s.RunAs(t, s.admin, s.dir, "/bin/sh", "-c", `export HOME=$PWD; cd project && sbatch --parsable --hold --snapshot --wrap=true 2>/dev/null`)
	p := s.signIn(t, s.admin, id)
	p.waitForText(commit)
	p.waitForText("with uncommitted edits")
	p.waitForText("1 file of")
	p.saveAtBothWidths("job-snapshot")
}

func TestJob_SaysWhenItReachedItsNewNode(t *testing.T) {
	s := newSite(t, "1", "")
	id := s.sbatch(t, "--gpus=2", "--on-node-fail=restart-job", "--wrap=sleep 2; echo settled; sleep 600")
	p := s.signIn(t, s.admin, id)
	p.waitForScreen("settled")
	since := func() string {
		_, rest, _ := strings.Cut(s.RunAs(t, s.admin, s.dir, "muster", "why", id), " since ")
		date, _, _ := strings.Cut(rest, " ")
		return date
	}
	first := since()
	s.Fault(s.RunAs(t, s.admin, s.dir, "squeue", "-h", "-j", id, "-o%N"), "xid", "--code", "79")
	p.waitForText("Attempt 2 started")
	p.click("Incidents")
	p.waitForText("Restarted on a new node")
	if second := since(); second <= first {
		t.Errorf("the job ran on its first node since %q, and on the second since %q", first, second)
	}
}
