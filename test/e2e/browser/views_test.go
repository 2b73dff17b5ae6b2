//go:build full

package browser

import (
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"muster/test/framework/cluster"
)

var (
	screenshotDir = flag.String("screenshots", "", "save each view in both themes, and at a phone's width, in this directory")
	warmUp        = flag.Duration("warm-up", 0, "let the busy cluster run this long first, so that its charts have data")
)

func init() {
	flag.DurationVar(&waitTimeout, "patience", waitTimeout, "fail when the page has not done what a test expects after this time")
}

// busyViews are the views of the cluster that busy.sh starts.
var busyViews = []struct{ name, path string }{
	{"overview", "/"},
	{"jobs", "/jobs"},
	{"submit", "/jobs/new"},
	{"job-running", "/jobs/5"},
	{"job-pending", "/jobs/9"},
	{"job-failed", "/jobs/2"},
	{"job-rerun", "/jobs/2/rerun"},
	{"job-recovered", "/jobs/4"},
	{"job-long-name", "/jobs/16"},
	{"services", "/services"},
	{"service", "/services/chat"},
	{"schedule", "/schedule"},
	{"nodes", "/nodes"},
	{"node", "/nodes/gpu03"},
	{"teams", "/teams"},
	{"usage", "/usage"},
	{"incidents", "/incidents"},
	{"incident", "/incidents/4-1"},
	{"messages", "/messages"},
}

// busyFigures are patterns for times, durations and sizes in the views, which a wrong unit would break.
var busyFigures = map[string]string{
	"overview":    `\d(ms|s|m) of 10h`,
	"jobs":        `96 CPUs · 375 GiB`,
	"job-running": `7h \d+m left of 8h`,
	"schedule":    `in \dh`,
	"node":        `of 500 GiB`,
}

// seriousViolations is a script that lists the serious and critical findings of axe-core.
const seriousViolations = `axe.run().then((result) => result.violations
	.filter((v) => v.impact === "serious" || v.impact === "critical")
	.map((v) => v.id + ": " + v.nodes[0].html.slice(0, 200) + "\n" + v.nodes[0].failureSummary))`

// cutOffTexts is a script that lists the texts that an ancestor hides in part, unless the reader can scroll to the rest or it has a tooltip.
// On a desktop, tables must fit without scrolling.
const cutOffTexts = `[...document.querySelectorAll("header *, main *")]
	.filter((e) => e.checkVisibility() && e.clientWidth > 1 && e.innerText?.trim() && !e.closest(".xterm, pre, textarea, select, [title]"))
	.filter((e) => {
		const { overflowX, overflowY } = getComputedStyle(e);
		const hides = (overflow) => overflow === "hidden" || overflow === "clip";
		const isTooWide = e.scrollWidth > e.clientWidth + 1;
		return isTooWide && (hides(overflowX) || innerWidth > 1000 && e.matches(".table-scroll")) || hides(overflowY) && e.scrollHeight > e.clientHeight + 2;
	})
	.map((e) => e.className + ": " + e.innerText.slice(0, 80).replaceAll("\n", " "))`

// unreachableControls is a script that lists what looks clickable, but cannot get the keyboard's focus. Graphics have a table beside them.
const unreachableControls = `[...document.querySelectorAll("header *, main *")]
	.filter((e) => e.checkVisibility() && getComputedStyle(e).cursor === "pointer" && !e.closest("canvas, svg, label, .xterm, :disabled"))
	.filter((e) => { for (let at = e; at; at = at.parentElement) if (at.tabIndex >= 0 && !at.matches(".table-scroll")) return false; return !e.querySelector("a[href], button"); })
	.map((e) => e.outerHTML.slice(0, 120))`

// startBusyCluster returns the URL of a busy cluster and an operator's token.
func startBusyCluster(t *testing.T) (url, token string) {
	bin := cluster.BinDir(t)
	dir := filepath.Join(cluster.SharedDir(t), "busy")
	t.Cleanup(func() { exec.Command(filepath.Join(bin, "muster"), "dev", "down", "--dir", dir).Run() })
	cmd := exec.Command("./busy.sh", dir)
	cmd.Env = append(os.Environ(), "MUSTER_BIN="+bin)
	out, err := cmd.CombinedOutput()
	match := regexp.MustCompile(`(?s)MUSTER_URL=(\S+).*SLURM_JWT=(\S+)`).FindStringSubmatch(string(out))
	if err != nil || match == nil {
		t.Fatalf("busy.sh: %v\n%s", err, out)
	}
	time.Sleep(*warmUp)
	return strings.Trim(match[1], `"'`), match[2]
}

// Every view is accessible in both themes, fits a phone, cuts nothing off, and loads nothing from elsewhere.
func TestViews(t *testing.T) {
	axe, err := os.ReadFile("../../../ctld/http/web/ui/node_modules/axe-core/axe.min.js")
	if err != nil {
		t.Skip("needs the web UI's npm packages, which make ui and make test-full install")
	}
	p := newPage(t)
	url, token := startBusyCluster(t)
	inspect := func(name, path string) {
		for _, variant := range []struct {
			name, theme string
			width       int64
		}{{"light", "light", DesktopWidth}, {"dark", "dark", DesktopWidth}, {"phone", "light", PhoneWidth}} {
			p.check(p.SetTheme(variant.theme))
			p.check(p.Resize(variant.width))
			p.check(p.Load(url + path))
			evaluate[bool](p, string(axe)+"; true")
			for _, violation := range evaluate[[]string](p, seriousViolations) {
				t.Errorf("%s (%s): %s", name, variant.name, violation)
			}
			if evaluate[bool](p, "document.documentElement.scrollWidth > innerWidth") {
				t.Errorf("%s (%s) scrolls sideways", name, variant.name)
			}
			for _, text := range evaluate[[]string](p, cutOffTexts) {
				t.Errorf("%s (%s) cuts off %s", name, variant.name, text)
			}
			for _, element := range evaluate[[]string](p, unreachableControls) {
				t.Errorf("%s (%s): the keyboard does not reach %s", name, variant.name, element)
			}
			if *screenshotDir != "" {
				p.check(os.MkdirAll(*screenshotDir, 0o755))
				p.check(p.Screenshot(filepath.Join(*screenshotDir, name+"-"+variant.name+".png")))
			}
		}
		requests, err := p.Requests()
		p.check(err)
		for _, request := range requests {
			if !strings.HasPrefix(request, url+"/") {
				t.Errorf("%s loads %s", name, request)
			}
		}
	}
	inspect("sign-in", "/")
	p.check(p.SetToken(token))
	for _, view := range busyViews {
		inspect(view.name, view.path)
		if evaluate[bool](p, `document.querySelector("main [role=alert], .signin") !== null`) {
			t.Errorf("%s shows an error:\n%s", view.name, p.text())
		}
		if pattern := busyFigures[view.name]; !regexp.MustCompile(pattern).MatchString(evaluate[string](p, "document.body.textContent")) {
			t.Errorf("%s does not show %s:\n%s", view.name, pattern, p.text())
		}
	}
}

// The API accepts the filters of the views, and gets no other parameter of the page.
func TestViews_Filters(t *testing.T) {
	p := newPage(t)
	url, token := startBusyCluster(t)
	p.check(p.SetToken(token))
	tomorrow := time.Now().UTC().AddDate(0, 0, 1).Format(time.RFC3339)
	for _, view := range []struct{ path, want string }{
		{"/?range=24h&resource=cpu", "CPUs allocated and busy"},
		{"/jobs?period=1h&mine=true&account=language&partition=train&node=gpu01&sort=-start", "llm-7b-pretrain"},
		{"/jobs?state=failed&since=2020-01-01T00:00:00Z&until=" + tomorrow, "eval-checkpoint"},
		{"/jobs?state=pending&reason=Dependency", "eval-suite"},
		{"/jobs/5?node=gpu02&file=stdout", "Its GPUs on gpu02"},
		{"/services?user=root", "No services"},
		{"/schedule?range=604800&partition=train&nodes=gpu01&list=running", "llm-7b-pretrain"},
		{"/nodes?view=table&name=gpu&partition=train&group=rack-b&state=unhealthy&sort=-gpus&offset=0", "1 of 4 nodes"},
		{"/nodes?color=temperature", "Under 45 °C"},
		{"/teams?tres=cpu&account=vision", "CPUs in use"},
		{"/usage?report=reliability&period=today", "in progress"},
		{"/incidents?days=1&job=4&node=gpu[03-04]", "fallen off the bus"},
	} {
		p.check(p.Load(url + view.path + "&unknown=1"))
		p.waitForText(view.want)
	}
}
