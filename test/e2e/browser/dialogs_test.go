//go:build full

package browser

import (
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
)

// dialogInput is an expression for the values of the open dialog's fields.
const dialogInput = `[...document.querySelectorAll("dialog[open] input:not([type=checkbox])")].map((e) => e.value).join()`

func TestDialog_SaysWhatHappensToTheTasksOfAnArray(t *testing.T) {
	s := newSite(t, "1", "")
	ended := s.sbatch(t, "--array=0-9", "--mem=10", "--wrap=exit $((SLURM_ARRAY_TASK_ID == 4))")
	running := s.sbatch(t, "--array=1-6%3", "--mem=10", "--wrap=sleep 600")
	p := s.signIn(t, s.admin, ended)
	p.click("Requeue")
	p.waitForText("9 successful tasks will run again")
	p.waitForText("1 failed or canceled task will run again")
	p.capture("dialog-requeue")

	p.visit("/jobs/" + running)
	p.click("Cancel")
	p.waitForText("This terminates 3 running tasks")
	p.waitForText("3 waiting tasks will not run")
	s.RunAs(t, s.admin, s.dir, "scancel", running)
	p.waitForText("It has ended meanwhile") // and the dialog has outlasted its button
	p.check(p.Do(chromedp.KeyEvent(kb.Escape)))
	p.check(p.WaitFor(`document.querySelector("main").contains(document.activeElement)`))
}

func TestAction_IgnoresTheSecondClickOfADoubleClick(t *testing.T) {
	s := newSite(t, "1", "")
	id := s.sbatch(t, "--begin=now+1hour", "--wrap=true")
	p := s.signIn(t, s.admin, id)
	p.click("Hold")
	p.check(p.WaitFor(control("Release")))
	sendsRequest := evaluate[bool](p, `{
		const { fetch } = window;
		let isSent = false;
		window.fetch = (url, init) => (isSent ||= init.method === "POST", fetch(url, init));
		`+control("Release")+`.dispatchEvent(new MouseEvent("click", { bubbles: true, detail: 2 }));
		isSent;
	}`)
	if sendsRequest {
		t.Error("the second click has released the job")
	}
}

func TestDialog_SaysWhichNodesChange(t *testing.T) {
	s := newSite(t, "1", "")
	id := s.sbatch(t, "-w", "n1", "--wrap=sleep 600")
	p := s.signIn(t, s.admin, id)
	p.waitForStatus("Running")
	p.click("Nodes")
	p.click("Drain nodes")
	p.fill("nodes", "n[1-4]")
	p.waitForText(`"n4" does not exist`)
	p.fill("nodes", "n[1-2]")
	p.waitForText("Drains 2 nodes with 1 job: n[1-2].")
	p.fill("reason", "fan")
	p.capture("dialog-drain")
	p.click("Drain these nodes")
	p.waitForText("2 drained")
	p.check(p.WaitFor("document.activeElement === " + control("Drain nodes")))

	p.click("Resume nodes")
	p.fill("nodes", "n3")
	p.clickAndBeRefused("Resume these nodes", "Nothing was resumed")
	p.fill("nodes", "n[2-3]")
	p.waitForText("Resumes 1 node: n2. 1 other node will not change.")
	p.click("Resume these nodes")
	p.waitForText("Resumed n2.")
}

// Each dialog starts fresh, and keeps its input and its error during an outage.
func TestDialog_KeepsItsInputOnlyUntilItIsClosed(t *testing.T) {
	s := newSite(t, "1", "")
	s.createIdleService(t)
	p := s.signIn(t, s.admin)
	for _, dialog := range []struct {
		path, opener, button string
		fields               map[string]string
	}{
		{"/nodes?name=n2", "Drain nodes", "Drain these nodes", map[string]string{"nodes": "n3", "reason": "fan"}},
		{"/nodes", "Resume nodes", "Resume these nodes", map[string]string{"nodes": "n3"}},
		{"/nodes/n1", "Drain", "Drain node", map[string]string{"reason": "fan"}},
		{"/schedule", "Plan maintenance", "Reserve nodes", map[string]string{"name": "firmware", "nodes": "n3"}},
		{"/services/chat", "Scale", "Set bounds", map[string]string{"max": "7"}},
	} {
		p.visit(dialog.path)
		p.click(dialog.opener)
		p.check(p.WaitFor(control(dialog.button)))
		fresh := evaluate[string](p, dialogInput)
		for name, text := range dialog.fields {
			p.fill(name, text)
		}
		if dialog.path == "/schedule" {
			p.setValue(`[name="start"]`, "2040-01-01T12:00")
		}
		typed := evaluate[string](p, dialogInput)
		p.setNetworkCut(true)
		p.clickAndBeRefused(dialog.button, "did not respond")
		p.waitForText(outdatedText)
		p.setNetworkCut(false)
		p.waitUntilGone(outdatedText)
		if got := evaluate[string](p, dialogInput); got != typed || !strings.Contains(p.text(), "did not respond") {
			t.Errorf("%s: after an outage, the input is %q instead of %q, or the error is gone", dialog.opener, got, typed)
		}
		p.click("Go back")
		p.click(dialog.opener)
		p.check(p.WaitFor(control(dialog.button)))
		if got := evaluate[string](p, dialogInput); got != fresh || strings.Contains(p.text(), "did not respond") {
			t.Errorf("%s: it opens again with %q instead of %q, or with the error", dialog.opener, got, fresh)
		}
	}
}

func TestDialog_DelaysTheMoveToAnotherController(t *testing.T) {
	s := newSite(t, "3", "")
	p := s.signIn(t, s.admin, "--url", s.URL(), "nodes")
	origin := evaluate[string](p, "location.origin")
	p.click("Drain nodes")
	p.fill("nodes", "n2")
	p.fill("reason", "fan")
	evaluate[bool](p, `{
		const { fetch } = window;
		window.readyReplies = 0;
		window.fetch = (url, init) => fetch(url, init).then((r) => (readyReplies += r.ok && r.url.endsWith("/readyz"), r));
	} true`)
	s.Kill("ctld/c1")
	p.clickAndBeRefused("Drain these nodes", "did not respond")
	p.check(p.WaitFor("readyReplies > 4")) // the page has found a replacement several times
	if got := evaluate[string](p, dialogInput); got != "n2,fan" {
		t.Errorf("the input is %q", got)
	}
	p.click("Go back")
	p.check(p.WaitFor("location.origin !== " + quote(origin)))
	p.waitForText("Live")
}

func TestSlash_LeadsToASearchFromEveryPage(t *testing.T) {
	s := newSite(t, "1", "")
	p := s.signIn(t, s.admin)
	for path, label := range map[string]string{"/": "Search jobs", "/usage": "Search jobs", "/jobs": "Search jobs", "/nodes": "Name or hostlist"} {
		p.visit(path)
		p.check(p.Do(chromedp.KeyEvent("/")))
		p.check(p.WaitFor("document.activeElement.ariaLabel?.startsWith(" + quote(label) + ")"))
	}
	p.visit("/jobs")
	p.click("Mine")
	p.check(p.WaitFor("location.search === " + quote("?user="+s.admin)))
}
