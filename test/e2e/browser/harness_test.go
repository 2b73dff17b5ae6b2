//go:build full

package browser

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	cdpbrowser "github.com/chromedp/cdproto/browser"
	cdppage "github.com/chromedp/cdproto/page"
	"github.com/chromedp/chromedp"

	"muster/test/framework/cluster"
	"muster/test/framework/poll"
)

// siteConfig takes the administrator's name and further keys of [policy].
const siteConfig = `
[[node]]
names = "n[1-3]"
cpus = 4
memory = 4000
gres = ["gpu:2"]
[policy]
administrators = [%q]
%s`

// site is a development cluster.
type site struct {
	*cluster.Cluster
	dir   string // writable by all users
	admin string // an administrator other than root
}

func newSite(t *testing.T, controllers, policy string) *site {
	t.Helper()
	s := &site{dir: cluster.SharedDir(t), admin: cluster.OrdinaryUser(t)}
	config := filepath.Join(s.dir, "cluster.toml")
	if err := os.WriteFile(config, fmt.Appendf(nil, siteConfig, s.admin, policy), 0o644); err != nil {
		t.Fatal(err)
	}
	s.Cluster = cluster.Up(t, "--controllers", controllers, "--conf", config)
	return s
}

// sbatch submits a job as the administrator and returns its ID.
func (s *site) sbatch(t *testing.T, args ...string) string {
	t.Helper()
	return s.RunAs(t, s.admin, s.dir, "sbatch", append([]string{"--parsable"}, args...)...)
}

// signInLink returns a new link from muster web.
func (s *site) signInLink(t *testing.T, user string, args ...string) string {
	t.Helper()
	out := s.RunAs(t, user, s.dir, "muster", append([]string{"web"}, args...)...)
	link := regexp.MustCompile(`http\S+`).FindString(out)
	if link == "" {
		t.Fatalf("muster web printed no link: %s", out)
	}
	return link
}

// signIn opens a browser and signs in as a user. args go to muster web.
func (s *site) signIn(t *testing.T, user string, args ...string) *page {
	t.Helper()
	p := newPage(t)
	p.check(p.Load(s.signInLink(t, user, args...)))
	p.waitForText("Live")
	return p
}

// page is a Tab whose failures end a test.
type page struct {
	*Tab
	t *testing.T
}

// reportMismatches is a script that logs an error when the UI and the API disagree: the page shows a value that it could not
// read, in its text, its attributes or a canvas, or the API refuses a request as invalid.
const reportMismatches = `{
	const reported = new Set();
	const inspect = (text) => {
		const match = /NaN|Invalid Date|undefined/.exec(text);
		if (match && !reported.has(location.href)) {
			reported.add(location.href);
			console.error(location.href + " shows " + text.substring(match.index - 100, match.index + 100));
		}
	};
	new MutationObserver(() => inspect(document.title + (document.getElementById("app")?.innerHTML ?? "")))
		.observe(document, { subtree: true, childList: true, characterData: true, attributes: true });
	const { fillText } = CanvasRenderingContext2D.prototype;
	CanvasRenderingContext2D.prototype.fillText = function (...args) {
		inspect(String(args[0]));
		fillText.apply(this, args);
	};
	const { fetch } = window;
	window.fetch = async (...args) => {
		const response = await fetch(...args);
		if (response.status === 400 && !window.expectsRefusal) {
			console.error(response.url + " was refused: " + await response.clone().text());
		}
		return response;
	};
}`

// newPage opens a browser. The test fails if the page logs an error, violates its content security policy, or disagrees with the API.
func newPage(t *testing.T) *page {
	t.Helper()
	tab, err := Open(t.Context())
	if errors.Is(err, ErrNotInstalled) {
		t.Skip("needs the package chromium, which make test-full installs as root")
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		tab.Close()
		for _, problem := range tab.Problems() {
			t.Errorf("console: %s", problem)
		}
	})
	p := &page{Tab: tab, t: t}
	_, err = chromedp.Call(p.ctx, cdppage.AddScriptToEvaluateOnNewDocument, cdppage.AddScriptToEvaluateOnNewDocumentParams{Source: reportMismatches})
	p.check(err)
	return p
}

func (p *page) check(err error) {
	p.t.Helper()
	if err != nil {
		text, _ := Evaluate[string](p.Tab, `location.href + "\n" + document.body.innerText`)
		p.t.Fatalf("%v\nthe page shows %.3000s", err, text)
	}
}

func evaluate[T any](p *page, expression string) T {
	p.t.Helper()
	value, err := Evaluate[T](p.Tab, expression)
	p.check(err)
	return value
}

// quote returns a JavaScript literal.
func quote(text string) string {
	literal, _ := json.Marshal(text) // strings always encode
	return string(literal)
}

// visit loads a path from the controller that serves the current page.
func (p *page) visit(path string) {
	p.t.Helper()
	p.check(p.Load(evaluate[string](p, "location.origin") + path))
}

func (p *page) text() string { return evaluate[string](p, "document.body.innerText") }

func (p *page) waitForText(text string) {
	p.t.Helper()
	p.check(p.WaitFor("document.body.innerText.includes(" + quote(text) + ")"))
}

// waitForStatus waits until the badge beside the page's title has a text.
func (p *page) waitForStatus(text string) {
	p.t.Helper()
	p.check(p.WaitFor(`document.querySelector(".page-header .badge").innerText.includes(` + quote(text) + ")"))
}

// control returns an expression for the visible link or button with a text.
func control(text string) string {
	return `[...document.querySelectorAll("a, button")].find((e) => e.checkVisibility() && e.innerText.trim() === ` + quote(text) + ")"
}

func (p *page) click(text string) {
	p.t.Helper()
	p.check(p.WaitFor(control(text)))
	p.check(p.Do(chromedp.Click(chromedp.JSPath(control(text)))))
}

// clickAndBeRefused clicks a control whose request may get the status 400, and waits until the page shows the reason.
func (p *page) clickAndBeRefused(text, reason string) {
	p.t.Helper()
	evaluate[bool](p, "window.expectsRefusal = true")
	p.click(text)
	p.waitForText(reason)
	evaluate[bool](p, "window.expectsRefusal = false")
}

// fill replaces the text of the visible form field with a name.
func (p *page) fill(name, text string) {
	p.t.Helper()
	field := `[...document.getElementsByName(` + quote(name) + `)].find((e) => e.checkVisibility())`
	p.check(p.WaitFor(field))
	evaluate[bool](p, field+".select(), "+field+".focus(), true")
	p.check(p.Do(chromedp.KeyEvent(strings.ReplaceAll(text, "\n", "\r"))))
}

// sessionHeaders is an expression for the headers that authenticate a page's request.
const sessionHeaders = `{"X-Muster-Session": localStorage["muster.session"]}`

// download clicks a control, and returns the content of the file that the browser saves.
func (p *page) download(text string) string {
	p.t.Helper()
	dir := p.t.TempDir()
	_, err := chromedp.Call(p.ctx, cdpbrowser.SetDownloadBehavior, cdpbrowser.SetDownloadBehaviorParams{Behavior: "allow", DownloadPath: dir})
	p.check(err)
	p.click(text)
	var files []string
	poll.UntilWithin(p.t, waitTimeout, "the download", func() bool {
		files, _ = filepath.Glob(dir + "/*")
		return len(files) == 1 && len(filepath.Ext(files[0])) == len(".csv") // and not a temporary name
	})
	content, err := os.ReadFile(files[0])
	p.check(err)
	return string(content)
}
