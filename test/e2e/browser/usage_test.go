//go:build full

package browser

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"muster/api/pages"
	"muster/test/framework/poll"
	"muster/test/framework/slurmarchive"
)

// capture saves a screenshot, if the test runs with -screenshots.
func (p *page) capture(name string) {
	p.t.Helper()
	if *screenshotDir != "" {
		p.check(os.MkdirAll(*screenshotDir, 0o755))
		p.check(p.Screenshot(filepath.Join(*screenshotDir, name+".png")))
	}
}

// setValue changes the visible field that matches a CSS selector. It serves fields whose keys depend on the locale.
func (p *page) setValue(selector, value string) {
	p.t.Helper()
	field := `[...document.querySelectorAll(` + quote(selector) + `)].find((e) => e.checkVisibility())`
	p.check(p.WaitFor(field))
	evaluate[bool](p, `((e) => (e.value = `+quote(value)+`, e.dispatchEvent(new Event("change", {bubbles: true})), true))(`+field+`)`)
}

// waitForRow waits until the nth row, from 0, of a table matches a regular expression. Single spaces separate its words.
func (p *page) waitForRow(label string, n int, pattern string) {
	p.t.Helper()
	row := fmt.Sprintf(`document.querySelectorAll('[aria-label="%s"] tbody tr')[%d]`, label, n)
	p.check(p.WaitFor(`new RegExp(` + quote(pattern) + `).test(` + row + `?.innerText.trim().split(/\s+/).join(" ") ?? "")`))
}

// pastJob is a job with two GPUs that ran before the cluster existed.
type pastJob struct {
	user, account, state, node string
	start                      time.Time
	length                     time.Duration
}

func (s *site) importJobs(t *testing.T, jobs []pastJob) {
	t.Helper()
	text := []byte("JobID|JobIDRaw|JobName|User|UID|Account|Partition|State|Submit|Start|End|AllocTRES|NodeList\n")
	for i, j := range jobs {
		text = fmt.Appendf(text, "%d|%[1]d|run-%d|%s|4242|%s|main|%s|%d|%[6]d|%d|cpu=4,gres/gpu=2,node=1|%s\n",
			1000+i, i, j.user, j.account, j.state, j.start.Unix(), j.start.Add(j.length).Unix(), j.node)
	}
	file := slurmarchive.Write(t, s.dir, time.Now(), string(text), nil)
	s.RunAs(t, s.admin, s.dir, "muster", "migrate", "import", file)
}

func (s *site) addTeams(t *testing.T) {
	t.Helper()
	for _, line := range []string{"account research,product", "account vision,language parent=research", "user " + s.admin + " account=vision,language,product"} {
		s.RunAs(t, s.admin, s.dir, "sacctmgr", strings.Fields("-i add "+line)...)
	}
}

func TestUsage_LastMonthByTeam(t *testing.T) {
	s := newSite(t, "1", `prices = ["gres/gpu=1.5"]`)
	s.addTeams(t)
	now := time.Now().UTC()
	lastMonth := time.Date(now.Year(), now.Month()-1, 10, 12, 0, 0, 0, time.UTC)
	s.importJobs(t, []pastJob{
		{"alice", "vision", "COMPLETED", "n1", lastMonth, 100 * time.Hour},
		{"bob", "language", "COMPLETED", "n2", lastMonth, 20 * time.Hour},
		{"carol", "product", "COMPLETED", "n3", lastMonth, 5 * time.Hour},
		{"carol", "product", "COMPLETED", "n3", lastMonth.AddDate(0, -1, 0), 7 * time.Hour},
	})
	p := s.signIn(t, s.admin)
	p.click("Usage")
	p.setValue(`[aria-label="Period"]`, "last-month")
	p.waitForRow("Usage", 2, `^research \(all\) 480.00 .* 240.00`)
	p.waitForText(lastMonth.Format("2006-01") + "-01 00:00 to " + now.Format("2006-01") + "-01 00:00")
	p.capture("usage-last-month")

	p.setValue(`[aria-label="Report"]`, "chargeback")
	p.click("Top-level teams")
	p.waitForRow("Cost", 1, `^research 360.00 360.00$`)
	csv := p.download("Download CSV")
	if want := s.RunAs(t, s.admin, s.dir, "muster", "report", "chargeback", "--period=last-month", "--by=top-account", "--format=csv"); strings.TrimSpace(csv) != want {
		t.Errorf("the download has\n%s\nbut the command prints\n%s", csv, want)
	}

	p.setValue(`[name="first"]`, lastMonth.AddDate(0, -1, 0).Format(time.DateOnly))
	p.click("Show days")
	p.waitForRow("Cost", 0, `^product 36.00`)
	p.capture("usage-cost")
}

func TestUsage_WhoWastesGPUs(t *testing.T) {
	s := newSite(t, "1", "")
	s.addTeams(t)
	for _, j := range []struct {
		account, node string
		idle          int
	}{{"language", "n1", 1}, {"vision", "n2", 2}, {"product", "n3", 0}} {
		for gpu := range j.idle {
			s.Fault(j.node, "idle", "--gpu", fmt.Sprint(gpu))
		}
		s.sbatch(t, "-A", j.account, "-J", "train-"+j.account, "-w", j.node, "--gpus=2", "--wrap=sleep 600")
	}
	poll.UntilWithin(t, 3*time.Minute, "three GPUs have been unused for a minute", func() bool {
		time.Sleep(time.Second) // the wait is long
		return strings.Contains(s.RunAs(t, s.admin, s.dir, "muster", "top", "--idle"), "3 idle")
	})
	p := s.signIn(t, s.admin)
	p.waitForText("3 allocated but idle")
	p.click("Jobs")
	p.click("Idle GPUs")
	p.waitForRow("Jobs", 0, `train-vision.* 2 GPUs idle for \dm .* 2 idle`)
	p.waitForRow("Jobs", 1, "train-language.* 1 idle")
	if strings.Contains(p.text(), "train-product") {
		t.Error("a job without idle GPUs is listed")
	}
	p.inspect("idle-jobs")

	p.click("Teams")
	p.waitForText("research")
	p.click("Idle GPUs")
	for i, team := range []string{"research", "vision", "language", "product"} {
		p.waitForRow("Accounts", i, "^"+team)
	}
	p.capture("idle-teams")

	p.visit("/usage?report=waste&period=yesterday..today")
	p.waitForRow("Waste", 0, `^research \(all\) 0 .* 0\.(0[5-9]|1\d)$`) // no job has ended
	p.waitForRow("Waste", 1, "^vision")
	p.capture("idle-hours")
}

func TestSchedule_LastNight(t *testing.T) {
	s := newSite(t, "1", "")
	now := time.Now()
	evening := time.Date(now.Year(), now.Month(), now.Day()-1, 18, 30, 0, 0, time.Local)
	jobs := []pastJob{
		{"alice", "vision", "COMPLETED", "n1", evening, 2 * time.Hour},
		{"bob", "language", "OUT_OF_MEMORY", "n1", evening.Add(2 * time.Hour), 3 * time.Hour},
	}
	for i := range 5000 {
		jobs = append(jobs, pastJob{"carol", "product", "COMPLETED", "n2", evening.Add(time.Duration(3*i) * time.Second), 2 * time.Second})
	}
	s.importJobs(t, jobs)
	id := s.sbatch(t, "-w", "n3", "--gpus=2", "--no-requeue", "--job-name=interrupted", "--wrap=sleep 600")
	p := s.signIn(t, s.admin, id)
	p.waitForStatus("Running")
	s.Fault("n3", "xid", "--gpu", "0", "--code", "79")
	p.waitForStatus("Node fail")

	p.click("Schedule")
	p.click("Last night")
	p.check(p.WaitFor(`/5,00[23] finished jobs/.test(document.body.innerText)`)) // it may still be night
	p.waitForText("run-1")
	p.capture("schedule-last-night")

	p.click("Last hour")
	p.waitForRow("Failed jobs", 0, "Node fail "+id+" interrupted")
	p.waitForText("fallen off the bus")
	p.capture("schedule-incident")
	p.check(p.Do(chromedp.Click(chromedp.CSS(`a[href="/incidents/` + id + `-1"]`))))
	p.check(p.WaitFor(`location.pathname.startsWith("/incidents/")`))
}

func TestMaintenance_ReserveDrainAndClear(t *testing.T) {
	s := newSite(t, "1", "")
	id := s.sbatch(t, "-w", "n1", "--exclusive", "--time=300", "--wrap=sleep 600")
	p := s.signIn(t, s.admin, id)
	p.waitForStatus("Running")
	p.visit("/schedule?list=reservations&range=21600")
	p.click("Plan maintenance")
	p.fill("name", "firmware")
	p.fill("nodes", "n[1-2]")
	start := time.Now().Add(2 * time.Hour).Format("2006-01-02T15:04")
	p.setValue(`[name="start"]`, start)
	p.clickAndBeRefused("Reserve nodes", "nodes are busy")
	p.capture("maintenance-form")
	p.check(p.Do(chromedp.Click(chromedp.CSS(`[name="ignore_jobs"]`))))
	p.click("Reserve nodes")
	p.waitForRow("Reservations", 0, "^firmware Maintenance")
	p.capture("maintenance-planned")
	got := s.RunAs(t, s.admin, s.dir, "scontrol", "-o", "show", "reservation", "firmware")
	for _, want := range []string{"StartTime=" + start, "Duration=02:00:00", "Nodes=n[1-2]", "MAINT"} {
		if !strings.Contains(got, want) {
			t.Errorf("the reservation lacks %s: %s", want, got)
		}
	}
	p.click("Delete")
	p.click("Delete reservation")
	p.waitForText("No reservations to show")

	p.click("Nodes")
	p.click("Drain nodes")
	p.fill("nodes", "n[1-2]")
	p.fill("reason", "firmware")
	p.click("Drain these nodes")
	p.waitForText("2 drained")
	p.capture("maintenance-drained")
	p.click("Resume nodes")
	p.fill("nodes", "n[1-2]")
	p.click("Resume these nodes")
	p.waitForText("all in service")

	s.Fault("n3", "xid", "--gpu", "0", "--code", "79")
	p.visit("/nodes/n3")
	p.waitForText("Open conditions")
	p.capture("maintenance-condition")
	p.click("Clear")
	p.click("Clear condition")
	p.waitForText("Condition cleared")
}

func TestOverview_HistorySurvivesRollingRestart(t *testing.T) {
	s := newSite(t, "3", "")
	id := s.sbatch(t, "--gpus=2", "--wrap=sleep 600")
	p := s.signIn(t, s.admin, "--url", s.URL(), id)
	p.waitForStatus("Running")
	samples := func() []pages.LoadSample {
		return evaluate[pages.Overview](p, `fetch("/api/v1/ui/overview?history_seconds=3600", {headers: `+sessionHeaders+`}).then((r) => r.status === `+fmt.Sprint(http.StatusOK)+` ? r.json() : {history: {}})`).History.Samples
	}
	var before []pages.LoadSample
	poll.UntilWithin(t, time.Minute, "the chart has three samples", func() bool {
		before = samples()
		return len(before) >= 3
	})
	s.RunAs(t, s.admin, s.dir, "scancel", id)

	for i := 1; i <= 3; i++ {
		target := fmt.Sprint("ctld/", i)
		if i == 2 {
			s.Kill(target) // it saves nothing, and so depends on the others
		} else if out, err := s.Muster("dev", "stop", "--dir", s.Dir, target); err != nil {
			t.Fatalf("stop %s: %v: %s", target, err, out)
		}
		s.Start(target)
	}
	p.check(p.Load(s.URL() + "/?range=15m"))
	for _, leader := range []string{"c1", "c2", "c3"} {
		if s.Leader() != leader {
			s.MustRun(s.dir, "muster", "controllers", "transfer", leader)
		}
		poll.Until(t, leader+" shows the samples from before the restart", func() bool {
			after := samples()
			return len(after) >= len(before) && !after[0].Time.After(before[0].Time.Time) && after[len(before)-1].Allocated == 2
		})
	}
	p.check(p.Load(s.URL() + "/?range=15m"))
	p.waitForText("The history begins at " + before[0].Time.Local().Format(time.TimeOnly))
	p.capture("overview-after-restart")
}
