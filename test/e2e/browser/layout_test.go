//go:build full

package browser

import (
	"os"
	"path/filepath"
	"testing"

	"muster/test/framework/poll"
)

func TestJobsTable_FitsWithLongNames(t *testing.T) {
	s := newSite(t, "1", "")
	const name = "llama3-70b-sft-lr3e-4-bs256-seed42-"
	s.sbatch(t, "-J", name+"a", "-N3", "--gpus-per-node=2", "--mem=1500", "--time=1-12", "--wrap=sleep 600")
	s.sbatch(t, "-J", name+name, "-N2", "--gpus-per-node=2", "--time=8:00:00", "--array=1-20", "--wrap=sleep 600")
	p := s.signIn(t, s.admin, "jobs")
	p.check(p.Resize(DesktopWidth))
	p.waitForText("of 1d")
	p.waitForText("Planned to start")
	p.saveAs("jobs-long-names")
	if excess := evaluate[int](p, `(({ scrollWidth, clientWidth }) => scrollWidth - clientWidth)(document.querySelector(".job-table .table-scroll"))`); excess > 0 {
		t.Errorf("the table is %d pixels too wide", excess)
	}
}

func TestSubmitForm_FoldsScriptOfTemplate(t *testing.T) {
	s := newSite(t, "1", "")
	p := s.signIn(t, s.admin, "jobs/new")
	const script = `document.getElementsByName("script")[0]`
	p.fill("script", "#!/bin/sh\necho draft\n")
	p.fill("mem", "2G")
	p.click("jupyter")
	p.check(p.WaitFor("!" + script + ".checkVisibility() && " + script + `.value.includes("jupyter")`))
	p.saveAs("submit-template")
	evaluate[bool](p, `document.querySelector("form summary").click(), true`)
	p.check(p.WaitFor(script + ".checkVisibility()"))
	p.saveAs("submit-template-script")
	p.click("Batch script")
	p.check(p.WaitFor(script + `.value.includes("draft") && document.getElementsByName("mem")[0].value === "2G"`))
}

func TestJob_ShowsAllAttempts(t *testing.T) {
	s := newSite(t, "1", "")
	// Only the first attempt takes time, and only the second is on n2.
	script := filepath.Join(s.dir, "job.sh")
	if err := os.WriteFile(script, []byte("#!/bin/sh\n[ -e ran ] && exit\ntrap exit TERM\nsleep 5; touch ran\nsleep 600 & wait\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	id := s.sbatch(t, "--gpus=1", "--time=60", "--checkpoint-signal=B:TERM", script)
	poll.UntilWithin(t, waitTimeout, "the first attempt", func() bool {
		_, err := os.Stat(filepath.Join(s.dir, "ran"))
		return err == nil
	})
	s.RunAs(t, s.admin, s.dir, "scontrol", "update", "nodename=n1", "state=drain", "reason=fan")
	p := s.signIn(t, s.admin, id)
	p.waitForStatus("Completed")
	p.check(p.WaitFor(`/Run time of 2 attempts\s+([5-9]|\d\d)s/.test(document.body.innerText)`))
	p.waitForText("Its GPUs on n2")
	p.saveAs("job-attempts")
	evaluate[bool](p, `{
		const picker = document.querySelector("select[aria-label=Attempt]");
		picker.selectedIndex = 0;
		picker.dispatchEvent(new Event("change"));
	}`)
	p.waitForText("Its GPUs on n1")
	p.saveAs("job-first-attempt")
}
