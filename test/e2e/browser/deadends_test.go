//go:build full

package browser

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"muster/test/framework/cluster"
)

const longJobName = "llama3-70b-sft-lr3e-4-bs256-seed42-ablation-without-warmup"

// checkLayout saves the page at both widths. It may not scroll sideways, and on a desktop, neither may its tables.
func (p *page) checkLayout(name string) {
	p.t.Helper()
	const overflows = `(selector) => [...document.querySelectorAll(selector)].some((e) => e.scrollWidth > e.clientWidth + 1)`
	p.check(p.Resize(PhoneWidth))
	p.saveAs(name + "-phone")
	if evaluate[bool](p, "("+overflows+`)("html, dialog, .incident-cause")`) {
		p.t.Errorf("%s is too wide for a phone", name)
	}
	p.check(p.Resize(1280))
	p.saveAs(name)
	if evaluate[bool](p, "("+overflows+`)("html, dialog, .table-scroll")`) {
		p.t.Errorf("%s is too wide for a desktop", name)
	}
}

func TestOverview_LeadsFromAnInterruptedJobToItsIncident(t *testing.T) {
	s := newSite(t, "1", "")
	id := s.sbatch(t, "-J", longJobName, "-N3", "--gpus-per-node=2", "--on-node-fail=restart-job", "--wrap=sleep 600")
	p := s.signIn(t, s.admin, id)
	p.waitForStatus("Running")
	s.Fault("n2", "xid", "--code", "79")
	p.visit("/")
	p.waitForText("waits for a replacement for n2")
	for range 4 {
		s.RunAs(t, s.admin, s.dir, "scontrol", "update", "nodename=n3", "state=drain", "reason=fan")
		s.RunAs(t, s.admin, s.dir, "scontrol", "update", "nodename=n3", "state=resume")
	}
	p.click("More events")
	p.waitForText("older and routine events")
	p.check(p.WaitFor(`document.querySelector('a[href^="/incidents?job="]')`))
	p.checkLayout("overview-interrupted")
	p.check(p.Do(chromedp.Click(chromedp.CSS(`a[href^="/incidents?job="]`))))
	p.check(p.WaitFor(`location.pathname === "/incidents/` + id + `-1"`))
	p.visit("/incidents")
	p.waitForText("GPU fault")
	p.checkLayout("incidents")
}

func TestNode_ThatDiesDuringAnOutageHasNoLastHeartbeat(t *testing.T) {
	s := newSite(t, "1", "[timers]\nnode_timeout = \"20s\"")
	id := s.sbatch(t, "-w", "n1", "--wrap=sleep 600")
	p := s.signIn(t, s.admin, id)
	p.waitForStatus("Running")
	s.Kill("ctld/c1")
	s.Kill("node/n1")
	s.Start("ctld/c1")
	p.visit("/")
	p.waitForText("n1 takes no jobs")
	p.waitForText("Node down")
	if strings.Contains(p.text(), "slurm") {
		t.Errorf("the overview names the user slurm:\n%s", p.text())
	}
	p.checkLayout("overview-dead-node")
	p.visit("/nodes/n1")
	p.waitForText("Set automatically")
	p.visit("/incidents/" + id + "-1")
	p.waitForText("The node's last heartbeat is unknown")
	p.checkLayout("incident-outage")
}

func TestGPUs_SayWhatTheyAreKeptForAndWhichAreFaulty(t *testing.T) {
	s := newSite(t, "1", "def_mem_per_cpu = 500\nprivate_data = [\"jobs\"]")
	s.RunAs(t, s.admin, s.dir, "scontrol", "update", "nodename=n3", "state=drain", "reason=fan")
	running := s.sbatch(t, "-J", longJobName, "-w", "n1", "--gpus=2", "--time=120", "--wrap=sleep 600")
	waiting := s.sbatch(t, "-J", longJobName, "-N2", "--gpus-per-node=2", "--time=60", "--wrap=sleep 600")
	p := s.signIn(t, s.admin, running)
	p.waitForStatus("Running")
	kept := "2 GPUs are reserved for job " + waiting + " (" + longJobName + ")"
	for _, path := range []string{"/", "/nodes/n2", "/nodes"} {
		p.visit(path)
		p.waitForText(kept)
		p.waitForText("Shorter jobs may run")
		p.checkLayout("kept" + strings.ReplaceAll(path, "/", "-"))
	}
	for path, text := range map[string]string{"/nodes/n1": "Time left", "/nodes?view=table": "fan", "/schedule": "Planned start", "/schedule?list=running": "Ends by"} {
		p.visit(path)
		p.waitForText(text)
		p.checkLayout(strings.ReplaceAll(text, " ", "-"))
	}
	other := s.signIn(t, cluster.SecondUser(t))
	other.waitForText("2 GPUs are reserved for other users' jobs")

	p.visit("/nodes")
	s.Fault("n1", "thermal", "--gpu", "0")
	p.check(p.WaitFor(`/Allocated GPUs\s+2\s.*Out of service\s+2\s+Faulty, in use or not\s+1/s.test(document.body.innerText)`))
	if marks := evaluate[int](p, `document.querySelectorAll(".gpu-squares svg").length`); marks != 1 {
		t.Errorf("%d GPUs are marked as faulty, want 1", marks)
	}
	p.checkLayout("nodes-faulty")
}

func TestMaintenance_SaysWhatIsInTheWay(t *testing.T) {
	s := newSite(t, "1", "")
	id := s.sbatch(t, "-J", longJobName, "-w", "n1", "--exclusive", "--time=300", "--wrap=sleep 600")
	p := s.signIn(t, s.admin, id)
	p.waitForStatus("Running")
	p.visit("/schedule?list=reservations&range=21600")
	p.click("Plan maintenance")
	p.fill("name", "new firmware")
	p.fill("nodes", "n[1-9]")
	p.setValue(`[name="start"]`, "2020-01-01T12:00")
	for _, problem := range []string{"A name has no spaces", `"n4" does not exist`, "The start is in the past"} {
		p.waitForText(problem)
	}
	p.checkLayout("maintenance-invalid")
	p.fill("name", "firmware-update-of-all-network-adapters")
	p.fill("nodes", "n[1-2]")
	p.setValue(`[name="start"]`, time.Now().Add(2*time.Hour).Format("2006-01-02T15:04"))
	p.waitForText("holds n1 until")
	p.clickAndBeRefused("Reserve nodes", "1 job may still run on n1")
	p.checkLayout("maintenance-busy")
	p.check(p.Do(chromedp.Click(chromedp.CSS(`[name="ignore_jobs"]`))))
	p.waitForText("Reserves 2 nodes from")
	p.click("Reserve nodes")
	p.waitForRow("Reservations", 0, `^firmware.* n\[1-2\] `)
	p.checkLayout("maintenance-over-job")
}

func TestService_ShowsACoordinatorWhyItIsPartlyReady(t *testing.T) {
	if _, err := exec.LookPath("/usr/bin/python3"); err != nil {
		t.Skip("python3 is not installed; make test-full installs it as root")
	}
	s := newSite(t, "1", "def_mem_per_cpu = 500")
	coordinator := cluster.SecondUser(t)
	s.RunAs(t, s.admin, s.dir, "sacctmgr", "-i", "add", "account", "lab")
	s.RunAs(t, s.admin, s.dir, "sacctmgr", "-i", "add", "user", s.admin+","+coordinator, "account=lab")
	script := "#!/bin/sh\nmkdir first || { test -e crash && exit 3; exec sleep 600; }\nexec /usr/bin/python3 -m http.server --bind 127.0.0.1 $MUSTER_PORT\n"
	if err := os.WriteFile(filepath.Join(s.dir, "serve.sh"), []byte(script), 0o755); err != nil {
		t.Fatal(err)
	}
	const name = "llama3-70b-instruct-long-context-for-the-support"
	s.RunAs(t, s.admin, s.dir, "muster", "service", "create", name, "--replicas=2", "serve.sh")
	p := s.signIn(t, coordinator)
	p.click("Services")
	p.waitForRow("Services", 0, `Partly ready 1 of 2 .* Job \d is `)
	p.click(name)
	p.waitForStatus("Partly ready")
	if evaluate[bool](p, "!!"+control("Scale")) {
		t.Error("a colleague is offered Scale")
	}

	s.RunAs(t, s.admin, s.dir, "sacctmgr", "-i", "add", "coordinator", "account=lab", "names="+coordinator)
	if err := os.WriteFile(filepath.Join(s.dir, "crash"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	p.click("Scale")
	p.fill("min", "3")
	p.fill("max", "3")
	p.click("Set bounds")
	p.waitForText("for the latest failure")
	p.checkLayout("service-crashed")
	p.visit("/services")
	p.waitForText("for the latest failure")
	p.checkLayout("services-long")
	p.click(name)
	p.click("Delete")
	p.click("Delete service")
	p.waitForText("No services")
}

func TestOverview_ShowsTheRollingUpdate(t *testing.T) {
	s := newSite(t, "1", "[programs]\nreboot = \"/bin/true\"")
	id := s.sbatch(t, "-N3", "--time=90", "--wrap=sleep 600")
	p := s.signIn(t, s.admin, id)
	p.waitForStatus("Running")
	s.MustRun(s.dir, "muster", "rollout", "start", "n[1-3]")
	p.visit("/")
	p.waitForText("0 of 3 nodes updated")
	p.waitForText("waits for job " + id)
	p.checkLayout("overview-rollout")
	p.click("Rolling update")
	p.check(p.WaitFor(`document.querySelector('.node-rollout a[href="/jobs/` + id + `"]')`))
	p.checkLayout("nodes-rollout")
}
