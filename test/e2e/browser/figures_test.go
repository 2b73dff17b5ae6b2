//go:build full

package browser

import (
	"encoding/csv"
	"encoding/json"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"muster/api/pages"
	"muster/api/report"
	v1 "muster/api/v1"
	"muster/test/framework/cluster"
	"muster/test/framework/poll"
)

const longAccount = "multimodal-foundation-models-and-evaluation"

// newSiteInBerlin is newSite with prices, and with a time zone that has daylight saving time.
func newSiteInBerlin(t *testing.T) *site {
	s := &site{dir: cluster.SharedDir(t), admin: cluster.OrdinaryUser(t)}
	config := filepath.Join(s.dir, "cluster.toml")
	if err := os.WriteFile(config, fmt.Appendf(nil, `time_zone = "Europe/Berlin"`+siteConfig, s.admin, `prices = ["gres/gpu=1.5"]`), 0o644); err != nil {
		t.Fatal(err)
	}
	s.Cluster = cluster.Up(t, "--controllers", "1", "--conf", config)
	return s
}

// addNestedTeams creates a department with a guarantee of three GPUs and two teams without one, and two further accounts.
func (s *site) addNestedTeams(t *testing.T) {
	for _, line := range []string{
		"account research GuaranteedTRES=gres/gpu=3 BudgetHours=gres/gpu=5000",
		"account vision," + longAccount + " parent=research BudgetHours=gres/gpu=1000",
		"account product,closed",
	} {
		s.RunAs(t, s.admin, s.dir, "sacctmgr", strings.Fields("-i add "+line)...)
	}
}

// inspect checks the current page at both widths: it is accessible, and on a laptop no table hides a column.
func (p *page) inspect(name string) {
	p.t.Helper()
	axe, err := os.ReadFile("../../../ctld/http/web/ui/node_modules/axe-core/axe.min.js")
	p.check(err)
	evaluate[bool](p, string(axe)+"; true")
	for _, width := range []int64{PhoneWidth, 1280} {
		p.check(p.Resize(width))
		p.check(p.WaitFor("document.documentElement.scrollWidth <= innerWidth"))
		p.capture(fmt.Sprint(name, "-", width))
		for _, violation := range evaluate[[]string](p, seriousViolations) {
			p.t.Errorf("%s at %d pixels: %s", name, width, violation)
		}
	}
	if excess := evaluate[int](p, `Math.max(0, ...[...document.querySelectorAll(".table-scroll")].map((e) => e.scrollWidth - e.clientWidth))`); excess > 0 {
		p.t.Errorf("%s: a table is %d pixels too wide", name, excess)
	}
}

// shownReport returns the rows of the page Usage as CSV has them.
func (p *page) shownReport() [][]string {
	p.t.Helper()
	p.check(p.WaitFor(`document.querySelector('.usage[aria-busy="false"]')`))
	return evaluate[[][]string](p, `[...document.querySelectorAll(".usage tbody tr")].map((row) => [...row.cells].map((cell) =>
		cell.className === "numeric" ? cell.innerText.replace(/[,–]/g, "") : cell.innerText))`)
}

func parseCSV(t *testing.T, text string) [][]string {
	t.Helper()
	rows, err := csv.NewReader(strings.NewReader(text)).ReadAll()
	if err != nil {
		t.Fatal(err)
	}
	return rows
}

// compareReport checks that the page, its download and the command agree, and returns the CSV with its header.
func (s *site) compareReport(p *page, name, period, by, sort string) [][]string {
	t := p.t
	t.Helper()
	p.visit(fmt.Sprintf("/usage?report=%s&period=%s&by=%s&sort=%s", name, period, by, sort))
	shown := p.shownReport()
	printed := s.RunAs(t, s.admin, s.dir, "muster", "report", name, "--period="+period, "--by="+by, "--sort="+sort, "--format=csv")
	if saved := strings.TrimSpace(p.download("Download CSV")); saved != printed {
		t.Errorf("%s by %s: the download has\n%s\nbut the command prints\n%s", name, by, saved, printed)
	}
	rows := parseCSV(t, printed)
	for _, row := range rows {
		if rows[0][0] == "account" && row[0] == "" {
			row[0] = report.NoAccount
		}
	}
	if !slices.EqualFunc(shown, rows[1:], slices.Equal) {
		t.Errorf("%s by %s: the page shows\n%q\nbut the command prints\n%q", name, by, shown, rows[1:])
	}
	return rows
}

// column returns the values of a column by the first cell of each row.
func column(t *testing.T, rows [][]string, name string) map[string]float64 {
	t.Helper()
	values := map[string]float64{}
	for _, row := range rows[1:] {
		n, err := strconv.ParseFloat(row[slices.Index(rows[0], name)], 64)
		if err != nil {
			t.Fatal(err)
		}
		values[row[0]] += n
	}
	return values
}

func TestFigures_PagesFilesAndCommandsAgree(t *testing.T) {
	s := newSiteInBerlin(t)
	s.addNestedTeams(t)
	berlin, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		t.Fatal(err)
	}
	now := time.Now().In(berlin)
	year := now.AddDate(0, -11, 0).Year() // of the last October that is long over
	october := time.Date(year, 10, 24, 12, 0, 0, 0, berlin)
	recently := time.Date(now.Year(), now.Month(), now.Day()-3, 22, 0, 0, 0, berlin)
	// The first job spans the end of daylight saving time and the end of the month, and so runs for 181 hours in October.
	jobs := []pastJob{{"alice", "vision", "COMPLETED", "n1", october, time.Date(year, 11, 1, 12, 0, 0, 0, berlin).Sub(october)}}
	for _, start := range []time.Time{october, recently} {
		jobs = append(jobs,
			pastJob{"bob", longAccount, "COMPLETED", "n2", start, 20 * time.Hour},
			pastJob{"carol", "research", "COMPLETED", "n3", start, 5 * time.Hour},
			pastJob{"dave", "", "COMPLETED", "n3", start.Add(5 * time.Hour), 3 * time.Hour},
			pastJob{"erin", "closed", "FAILED", "n3", start.Add(8 * time.Hour), 810 * time.Second})
	}
	s.importJobs(t, jobs)
	s.RunAs(t, s.admin, s.dir, "sacctmgr", "-i", "delete", "account", "closed")
	p := s.signIn(t, s.admin)
	month := fmt.Sprint(year, "-10")

	for by, want := range map[string]map[string]float64{
		report.ByAccount:    {"vision": 362, longAccount: 40, "research": 10, report.NoAccount: 6, "closed": 0.45, "(all)": 418.45},
		report.ByUser:       {"vision": 362, longAccount: 40, "research": 10, report.NoAccount: 6, "closed": 0.45, "(all)": 418.45},
		report.ByTopAccount: {"research": 412, report.NoAccount: 6, "closed": 0.45, "(all)": 418.45},
	} {
		if got := column(t, s.compareReport(p, "usage", month, by, "-gpu_hours"), "gpu_hours"); fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("by %s: got the GPU hours %v, want %v", by, got, want)
		}
	}
	if got := column(t, s.compareReport(p, "usage", fmt.Sprint(year, "-11-01"), report.ByAccount, ""), "gpu_hours"); got["vision"] != 24 {
		t.Errorf("got the GPU hours %v on the first of November, want 24 for vision", got)
	}
	var sum float64
	costs := column(t, s.compareReport(p, "chargeback", month, report.ByAccount, ""), "total")
	for _, cost := range costs {
		sum += cost
	}
	if math.Abs(sum-2*costs["(all)"]) > 0.001 || costs[report.NoAccount] != 9 {
		t.Errorf("the costs %v do not add up, or lack the jobs without an account", costs)
	}
	for _, name := range report.Names() {
		s.compareReport(p, name, month, report.ByTree, "")
		if name == "efficiency" || name == "waits" {
			p.inspect("report-" + name)
		}
	}

	first, last := recently.Format(time.DateOnly), now.Format(time.DateOnly)
	want := column(t, s.compareReport(p, "usage", first+".."+last, report.ByAccount, ""), "gpu_hours")
	p.inspect("report-teams-only")
	delete(want, "(all)")
	p.visit("/teams")
	p.waitForText("GPU-hours by day")
	got := evaluate[map[string]float64](p, `Object.fromEntries([...document.querySelectorAll(".teams-days + .legend li")].map((e) => [e.childNodes[1].data, Number(e.lastChild.innerText)]))`)
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("the chart of Teams has %v, but the report has %v", got, want)
	}
	p.waitForRow("Accounts", 1, `^research .* 50$`)

	// The teams use three GPUs and one, and a job without an account uses another.
	s.sbatch(t, "--gpus=1", "--wrap=sleep 600")
	s.RunAs(t, s.admin, s.dir, "sacctmgr", "-i", "add", "user", s.admin, "account=vision,"+longAccount)
	s.sbatch(t, "-A", "vision", "--gpus=3", "--wrap=sleep 600")
	s.sbatch(t, "-A", longAccount, "--gpus=1", "--wrap=sleep 600")
	p.check(p.WaitFor(`/GPUs in use\s+5\s[^]*Borrowed\s+2\s+by research and \(no account\)/.test(document.body.innerText)`))
	var quotas v1.List[v1.Quota]
	if err := json.Unmarshal([]byte(s.RunAs(t, s.admin, s.dir, "muster", "quota", "--json")), &quotas); err != nil {
		t.Fatal(err)
	}
	if !slices.ContainsFunc(quotas.Items, func(q v1.Quota) bool { return q.Account == "research" && q.Used == 4 && q.Borrowed == 1 }) {
		t.Errorf("muster quota has %+v, want research to use 4 and borrow 1", quotas.Items)
	}
	p.waitForRow("Accounts", 1, `^research 4 of 3 guaranteed · borrows 1`)
	p.waitForRow("Budgets", 0, `^research 5,000 of 5,000 GPU-hours left`)
	p.inspect("teams")
	p.click("research")
	p.waitForText("carol") // who is no user of the account, but has used it
	p.inspect("team")

	p.visit("/usage?report=gpus&period=" + first + ".." + last)
	p.check(p.WaitFor(`/Where [\d.,]+ GPU hours went[^]*Used\s+[1-9][\d.]+ hours/.test(document.body.innerText)`))
	p.inspect("report-gpus")
}

func TestJobs_ShowFailedTasksRerunsAndRunTimes(t *testing.T) {
	s := newSite(t, "1", "")
	start := time.Now().Add(-10 * time.Hour)
	s.importJobs(t, []pastJob{
		{"alice", "a", "COMPLETED", "n1", start, 2 * time.Hour},
		{"alice", "a", "COMPLETED", "n2", start.Add(time.Hour), 3 * time.Hour},
		{"alice", "a", "COMPLETED", "n3", start.Add(2 * time.Hour), time.Hour},
	})
	id := s.sbatch(t, "-J", "sweep", "--array=0-6", `--wrap=[ -e fixed ] || [ $SLURM_ARRAY_TASK_ID -lt 2 ]`)
	p := s.signIn(t, s.admin)
	p.visit("/jobs?state=completed")
	p.waitForRow("Jobs", 0, "Partly failed 5 failed, 2 completed")
	p.check(os.WriteFile(s.dir+"/fixed", nil, 0o644))
	s.RunAs(t, s.admin, s.dir, "muster", "rerun", id, "--failed")
	p.waitForRow("Jobs", 1, `Partly failed 5 failed, 2 completed Rerun as \d+: 5 completed`)
	p.inspect("jobs-rerun")
	p.click("Run time")
	for i, name := range []string{"run-1", "run-0", "run-2"} {
		p.waitForRow("Jobs", i, name)
	}
	s.sbatch(t, "-J", longAccount, "-N3", "--gpus-per-node=2", "--time=1-12", "--wrap=sleep 600")
	p.visit("/jobs")
	p.waitForText("of 1d")
	p.inspect("jobs-all")
}

func TestOverview_BusyGPUsNeverDipAfterAFailover(t *testing.T) {
	s := newSite(t, "3", "")
	s.sbatch(t, "-N3", "--gpus-per-node=2", "--wrap=sleep 600")
	p := s.signIn(t, s.admin, "--url", s.URL())
	if s.Leader() == "c1" { // which serves the page
		s.MustRun(s.dir, "muster", "controllers", "transfer", "c2")
	}
	// read returns an empty load while there is no leader.
	read := func() pages.Overview {
		return evaluate[pages.Overview](p, `fetch("/api/v1/ui/overview", {headers: `+sessionHeaders+`}).then((r) => r.ok ? r.json() : {load: {}})`)
	}
	poll.UntilWithin(t, time.Minute, "six busy GPUs", func() bool {
		busy := read().Load.GPUs.Busy
		return busy != nil && *busy == 6
	})
	killed := time.Now()
	s.Kill("ctld/" + strings.TrimPrefix(s.Leader(), "c"))
	poll.UntilWithin(t, time.Minute, "a sample from the new leader", func() bool {
		overview := read()
		if busy := overview.Load.GPUs.Busy; busy != nil && *busy != 6 {
			t.Fatalf("%v GPUs are busy, want 6 or no figure", *busy)
		}
		return overview.History != nil && slices.ContainsFunc(overview.History.Samples, func(sample pages.LoadSample) bool {
			isNew := sample.Time.After(killed) && sample.Busy != nil
			if isNew && *sample.Busy != 6 {
				t.Fatalf("the chart has %v busy GPUs, want 6 or a gap", *sample.Busy)
			}
			return isNew
		})
	})
	p.waitForText("0 allocated but idle")
	p.inspect("overview-load")
}
