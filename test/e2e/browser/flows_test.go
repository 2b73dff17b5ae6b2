//go:build full

package browser

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"muster/test/framework/cluster"
)

func TestSignIn(t *testing.T) {
	s := newSite(t, "1", "")
	link := s.signInLink(t, s.admin, "nodes")
	first := newPage(t)
	first.check(first.Load(link))
	first.waitForText(s.admin)
	if got := evaluate[string](first, "location.pathname + location.hash + document.cookie"); got != "/nodes" {
		t.Errorf("the address and the cookies that scripts can read are %q, want only /nodes", got)
	}

	second := newPage(t)
	second.check(second.Load(link))
	second.waitForText("already used")

	first.check(first.Do(chromedp.Click(chromedp.CSS(`[aria-label="Sign out"]`))))
	first.waitForText("You are signed out")
	first.visit("/jobs")
	first.waitForText("muster web")
}

func TestJob_FromSubmissionToCancellation(t *testing.T) {
	s := newSite(t, "1", "")
	blocker := s.sbatch(t, "-N3", "--exclusive", "--time=30", "--wrap=sleep 600")
	p := s.signIn(t, s.admin)
	p.click("Jobs")
	p.click("Submit job")
	p.fill("script", "#!/bin/sh\n#SBATCH --job-name=from-the-form\necho first line\nuntil [ -e go ]; do sleep 0.1; done\necho second line\nsleep 600\n")
	p.fill("working_directory", s.dir)
	p.fill("node_count", "2")
	p.fill("mem", "2G")
	p.fill("time", "1:30:00")
	p.click("When would it start?")
	p.check(p.WaitFor(`/would start in (2\d|3[01])m/.test(document.body.innerText)`))
	p.click("Submit job")

	p.waitForStatus("Pending")
	p.waitForText("from-the-form")
	p.waitForText("2 nodes · 2 CPUs · 4 GiB")
	p.waitForText("1h 30m")
	p.check(p.WaitFor(control(blocker))) // the explanation links to the job that it waits for
	p.click("Hold")
	p.click("Release")

	s.RunAs(t, s.admin, s.dir, "scancel", blocker)
	p.waitForStatus("Running")
	p.waitForScreen("first line")
	if err := os.WriteFile(filepath.Join(s.dir, "go"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	p.waitForScreen("second line")

	p.click("Cancel")
	p.click("Cancel job")
	p.waitForStatus("Cancelled")
}

func TestGPUTypes_AreCountedAndCanBeChosen(t *testing.T) {
	s := newSite(t, "1", "[[node]]\nnames = \"h[1-3]\"\ncpus = 4\nmemory = 4000\ngres = [\"gpu:h100:4\"]\n")
	p := s.signIn(t, s.admin)
	p.waitForText("GPUs by type")
	p.waitForText("12 free of 12")
	s.RunAs(t, s.admin, s.dir, "scontrol", "update", "nodename=h1", "state=drain", "reason=fan")
	p.waitForText("8 free of 12")
	p.saveAs("gpu-types")

	p.visit("/jobs/new")
	p.waitForText("h100: 8 free of 12")
	p.fill("script", "#!/bin/sh\n#SBATCH --hold\ntrue\n")
	p.fill("gpus_per_node", "2")
	p.pickOption("gpu_type", "gpu:h100")
	p.saveAs("submit-gpu-type")
	p.click("Submit job")
	p.waitForStatus("Pending")
	if got := s.RunAs(t, s.admin, s.dir, "squeue", "-h", "-o%b"); got != "gres/gpu:h100:2" {
		t.Errorf("the job asks for %s", got)
	}
}

// interceptSubmissions is a script that records the idempotency keys. While window.failure is set, the controller still gets each
// submission, but the page gets the result of that function.
const interceptSubmissions = `{
	const { fetch } = window;
	window.sentKeys = [];
	window.fetch = async (url, init) => {
		const response = await fetch(url, init);
		if (init.method !== "POST" || url.endsWith("/preview")) {
			return response;
		}
		sentKeys.push(init.headers["Idempotency-Key"]);
		return window.failure?.() ?? response;
	};
	true
}`

func TestSubmit_RetryCreatesOneJob(t *testing.T) {
	s := newSite(t, "1", "")
	original := s.sbatch(t, "--hold", "--wrap=true")
	p := s.signIn(t, s.admin)
	const lost = `Promise.reject(new TypeError("connection lost"))`
	submit := func(failure, message string) {
		t.Helper()
		evaluate[bool](p, "window.failure = () => "+failure+", true")
		evaluate[bool](p, "window.expectsRefusal = true")
		p.click("Submit job")
		p.check(p.WaitFor(`document.querySelector("form [role=alert]").innerText.includes(` + quote(message) + ")")) // and not the preview
	}
	for name, path := range map[string]string{"new": "/jobs/new", "rerun": "/jobs/" + original + "/rerun"} {
		p.visit(path)
		evaluate[bool](p, interceptSubmissions)
		p.fill("script", "#!/bin/sh\n#SBATCH --no-such-option\ntrue\n")
		submit("null", "no-such-option")
		submit(lost, "did not respond")

		p.fill("script", "#!/bin/sh\n#SBATCH --hold --comment="+name+"\ntrue\n")
		submit(`Response.json({code: "outcome_unknown", detail: "The leader changed."}, {status: 503})`, "The leader changed.")
		submit(lost, "did not respond")
		evaluate[bool](p, "delete window.failure")
		p.click("Submit job")
		p.waitForStatus("Pending")

		if got := evaluate[string](p, "sentKeys.map((key) => sentKeys.indexOf(key)).join()"); got != "0,1,2,2,2" {
			t.Errorf("%s: the tries had the keys %s, want a new key only after the refusal and after the edit", name, got)
		}
		if got := strings.Count(s.RunAs(t, s.admin, s.dir, "squeue", "-h", "-o%k"), name); got != 1 {
			t.Errorf("%s: %d jobs were submitted, want 1", name, got)
		}
	}
}

func TestFault_BecomesIncident(t *testing.T) {
	s := newSite(t, "1", "")
	id := s.sbatch(t, "--gpus=2", "--on-node-fail=restart-job", "--wrap=sleep 600")
	p := s.signIn(t, s.admin, id)
	p.waitForStatus("Running")
	node := s.RunAs(t, s.admin, s.dir, "squeue", "-h", "-j", id, "-o", "%N")
	p.click("Incidents")
	p.waitForText("No job has been interrupted")

	s.Fault(node, "xid", "--code", "79")
	incident := fmt.Sprintf(`document.querySelector('a[href="/incidents/%s-1"]')`, id)
	p.check(p.WaitFor(incident))
	p.check(p.Do(chromedp.Click(chromedp.JSPath(incident))))
	p.waitForText("fallen off the bus")
	p.check(p.WaitFor(`location.pathname !== "/incidents" && /restarted/i.test(document.body.innerText)`))
}

func TestNode_DrainAndResume(t *testing.T) {
	s := newSite(t, "1", "")
	p := s.signIn(t, s.admin, "nodes/n2")
	p.click("Drain")
	p.fill("reason", "replace the fan")
	p.click("Drain node")
	p.waitForStatus("Drain")
	if got := s.RunAs(t, s.admin, s.dir, "sinfo", "-hR", "-o", "%N %u %E"); !strings.HasPrefix(got, "n2 "+s.admin) || !strings.HasSuffix(got, "replace the fan") {
		t.Errorf("sinfo -R shows %q, want n2 with the user and the reason", got)
	}
	p.click("Resume")
	p.click("Resume node")
	p.waitForStatus("Idle")
}

func TestNodes_ShowTheRollingUpdate(t *testing.T) {
	s := newSite(t, "1", "[programs]\nreboot = \"/bin/true\"")
	p := s.signIn(t, s.admin, "nodes")
	s.MustRun(s.dir, "muster", "rollout", "start", "--program", "/bin/false", "n[1-2]")
	p.waitForText("0 of 2 nodes updated. The update failed on n1.")
	p.waitForText("the program failed: exit status 1")
	p.capture("rollout")
	s.MustRun(s.dir, "muster", "rollout", "cancel")
	p.check(p.WaitFor(`!document.body.innerText.includes("nodes updated")`))
}

// The page's own controller is the leader in one case, and a follower in the other.
func TestFailover(t *testing.T) {
	for _, servedByLeader := range []bool{true, false} {
		t.Run(fmt.Sprintf("served by the leader=%t", servedByLeader), func(t *testing.T) {
			s := newSite(t, "3", "")
			// The page is served by c1.
			if leader := s.Leader(); (leader == "c1") != servedByLeader {
				target := map[bool]string{true: "c1", false: "c2"}[servedByLeader]
				s.MustRun(s.dir, "muster", "controllers", "transfer", target)
			}
			p := s.signIn(t, s.admin, "--url", s.URL(), "jobs")
			s.sbatch(t, "--job-name=before-failover", "--wrap=sleep 600")
			p.waitForText("before-failover")

			s.Kill("ctld/leader")
			s.sbatch(t, "--job-name=after-failover", "--wrap=sleep 600")
			p.waitForText("after-failover")
			p.waitForText("Live")
			if path := evaluate[string](p, "location.pathname"); path != "/jobs" {
				t.Errorf("the page moved to %s", path)
			}
		})
	}
}

func TestPrivateJob(t *testing.T) {
	stranger := cluster.SecondUser(t)
	s := newSite(t, "1", `private_data = ["jobs"]`)
	id := s.sbatch(t, "--job-name=secret-project", "--gpus=1", "--wrap=echo secret-output; sleep 600")
	owner := s.signIn(t, s.admin, id)
	owner.waitForScreen("secret-output")

	p := s.signIn(t, stranger)
	for _, path := range []string{"/", "/jobs", "/jobs?q=secret", "/jobs/" + id, "/schedule?view=table", "/nodes", "/nodes/n1", "/teams", "/usage", "/incidents"} {
		p.visit(path)
		if text := p.text(); strings.Contains(text, "secret-") {
			t.Errorf("%s shows another user's job:\n%s", path, text)
		}
	}
	for _, call := range []string{"POST /cancel", "POST /requeue", "GET /output", "GET /output/files", "GET /script", "GET /why", "GET /telemetry"} {
		method, action, _ := strings.Cut(call, " ")
		status := evaluate[int](p, fmt.Sprintf(`fetch("/api/v1/jobs/%s%s", {method: %q, headers: %s}).then((r) => r.status)`, id, action, method, sessionHeaders))
		if status != 403 && status != 404 {
			t.Errorf("%s of another user's job: got status %d, want 403 or 404", call, status)
		}
	}
	if state := s.RunAs(t, s.admin, s.dir, "squeue", "-h", "-j", id, "-O", "State,RestartCnt"); strings.Join(strings.Fields(state), " ") != "RUNNING 0" {
		t.Errorf("the job's state and restarts are %q, want it undisturbed", state)
	}
}

func TestHostileText(t *testing.T) {
	const attack = `<img src=x onerror=window.attacked=1><script>window.attacked=1</script>`
	s := newSite(t, "1", "")
	id := s.sbatch(t, "--job-name="+attack, "--comment="+attack, "--gpus=1", "--wrap=echo 'output: "+attack+"'; sleep 600")
	s.RunAs(t, s.admin, s.dir, "scontrol", "update", "node=n3", "state=drain", "reason="+attack)
	p := s.signIn(t, s.admin, id)
	p.waitForScreen("output: " + regexp.QuoteMeta(attack))
	for _, path := range []string{"/jobs/" + id, "/", "/jobs", "/nodes/n1", "/nodes/n3"} {
		p.visit(path)
		p.waitForText(attack)
		if evaluate[bool](p, `"attacked" in window || document.querySelector("main img, main script") !== null`) {
			t.Errorf("%s interpreted text as HTML", path)
		}
	}
}

func TestKeyboard(t *testing.T) {
	s := newSite(t, "1", "")
	id := s.sbatch(t, "--hold", "--wrap=true")
	p := s.signIn(t, s.admin)
	// activate presses Tab until a control has the focus, and then Enter.
	activate := func(text string) {
		t.Helper()
		p.check(p.WaitFor(control(text)))
		for presses := 0; !evaluate[bool](p, "document.activeElement === "+control(text)); presses++ {
			if presses == 60 {
				t.Fatalf("the Tab key does not reach %q", text)
			}
			p.check(p.Do(chromedp.KeyEvent(kb.Tab)))
		}
		p.check(p.Do(chromedp.KeyEvent(kb.Enter)))
	}
	for _, text := range []string{"Jobs", id, "Cancel", "Cancel job"} {
		activate(text)
	}
	p.waitForStatus("Cancelled")
}
