//go:build full

package services

import (
	"errors"
	"flag"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"muster/test/e2e/browser"
)

var screenshotDir = flag.String("screenshots", "", "save screenshots in this `directory`")

// page is a browser whose failures end the test. Elements are given as JavaScript expressions.
type page struct {
	*browser.Tab
	t *testing.T
}

func (p *page) must(err error) {
	p.t.Helper()
	if err != nil {
		p.capture(p.t.Name())
		text, _ := browser.Evaluate[string](p.Tab, `location.href + "\n" + document.body.innerText`)
		p.t.Fatalf("%v\nthe page shows %.2000s\n%s", err, text, p.Problems())
	}
}

func (p *page) capture(name string) {
	if *screenshotDir == "" {
		return
	}
	if err := p.Screenshot(filepath.Join(*screenshotDir, name+".png")); err != nil {
		p.t.Error(err)
	}
}

// element returns the first visible element that matches a selector and contains text.
func element(selector, text string) string {
	return fmt.Sprintf(`[...document.querySelectorAll(%q)].find((e) => e.checkVisibility() && e.textContent.includes(%q))`, selector, text)
}

func (p *page) click(selector, text string) {
	p.t.Helper()
	p.must(p.WaitFor(element(selector, text)))
	p.must(p.Do(chromedp.Click(chromedp.JSPath(element(selector, text)))))
}

func (s *site) newPage() *page {
	s.t.Helper()
	tab, err := browser.Open(s.t.Context())
	if errors.Is(err, browser.ErrNotInstalled) {
		s.t.Skip("needs the package chromium, which make test-full installs as root")
	}
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(tab.Close)
	return &page{Tab: tab, t: s.t}
}

// openFromOverview fills in one form, and follows the link to the application.
func (s *site) openFromOverview(template, bin string) *page {
	s.t.Helper()
	p := s.newPage()
	// The owner's login environment lacks the programs, so the site adds them to the built-in script.
	setup := fmt.Sprintf("\n\nexport PATH=%s:$PATH HOME=%s\n", bin, s.dir)
	s.addTemplates(map[string]string{template: strings.Replace(s.asOwner("muster", "open", "--print", template), "\n\n", setup, 1)})
	blocker := s.asOwner("sbatch", "--parsable", "-N2", "--exclusive", "-t10", "--wrap", "sleep 600")

	p.must(p.Load(s.asOwner("muster", "web")))
	p.must(p.WaitFor(element("main", "My jobs")))
	p.capture("overview")
	p.click("a", "Notebook or editor")
	p.click("button", template)
	p.click("[name=working_directory]", "")
	p.must(p.Do(chromedp.KeyEvent(s.dir)))
	p.capture(template + "-form")
	p.click("button", "Submit job")
	p.must(p.WaitFor(element("main", "The link appears here") + " && " + element(`main a[href="/jobs/`+blocker+`"]`, "")))
	p.capture(template + "-waiting")
	s.asOwner("scancel", blocker)
	fromCommand := s.asOwner("muster", "open", template)
	p.must(p.WaitFor(element(`a.button[href="`+fromCommand+`"]`, "Open")))
	p.must(p.WaitFor(element("main", "and is ready")))
	p.capture(template + "-ready")
	p.must(p.WaitFor(element("a.button", "Open") + `.target = "_self"`)) // the test drives one tab
	p.click("a.button", "Open")
	return p
}

func TestJupyterLab_RunsCellAfterOneForm(t *testing.T) {
	s, bin := newServingSite(t)
	p := s.openFromOverview("jupyter", bin)
	p.must(p.WaitFor(element(".jp-LauncherCard", "Python") + ` && !document.getElementById("jupyterlab-splash")`))
	p.click(".jp-LauncherCard[data-category=Notebook]", "Python")
	p.must(p.WaitFor(element("#jp-main-statusbar", "(ipykernel) | Idle"))) // without a kernel, the cell would be skipped
	p.click(".jp-Cell .cm-content", "")
	p.must(p.Do(chromedp.KeyEvent("6*7")))
	p.click(`[data-command="notebook:run-cell-and-select-next"]`, "")
	p.must(p.WaitFor(element(".jp-OutputArea-output", "42")))
	p.capture("jupyter-cell")
	s.wantNoOpenPorts()
}

func TestEditor_SavesFileAfterOneForm(t *testing.T) {
	s, bin := newServingSite(t)
	s.asOwner("/bin/sh", "-c", "echo draft >notes.txt")
	p := s.openFromOverview("editor", bin)
	p.click(".explorer-item", "notes.txt")
	p.click(".view-line", "draft")
	p.must(p.Do(chromedp.KeyEvent(" 42")))
	p.must(p.WaitFor(element(".view-line", "42")))
	s.await("the editor has saved the file", time.Minute, func() bool { // it does so after each pause
		text, _ := os.ReadFile(filepath.Join(s.dir, "notes.txt"))
		return string(text) == "draft 42\n"
	})
	p.capture("editor-saved")
	s.wantNoOpenPorts()
}

func TestEditor_FollowsALinkFromOutsideOnlyWhenTheUserAgrees(t *testing.T) {
	s, bin := newServingSite(t)
	s.asOwner("/bin/sh", "-c", "echo '<h2>planted</h2>' >planted.html")
	p := s.openFromOverview("editor", bin)
	p.must(p.WaitFor(element(".explorer-item", "planted.html")))
	origin, err := browser.Evaluate[string](p.Tab, "location.origin")
	p.must(err)
	if status, err := browser.Evaluate[int](p.Tab, `fetch("/proxy/9099/").then((response) => response.status)`); status != http.StatusForbidden {
		t.Errorf("another user's port got status %d, %v", status, err)
	}
	// code-server lets browsers keep what seems to be part of an extension.
	extensions := filepath.Join(bin, "../share/code-server/lib/vscode/extensions")
	planted := origin + "/vscode-remote-resource?path=" + extensions + strings.Repeat("/..", strings.Count(extensions, "/")) + s.dir + "/planted.html"
	elsewhere := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/redirect" {
			http.Redirect(w, r, planted, http.StatusFound)
			return
		}
		fmt.Fprintf(w, `<h1><a href="%s">cats</a></h1>`, planted)
	}))
	defer elsewhere.Close()

	// As an image in a document would, this puts the page in the browser's cache.
	if caching, err := browser.Evaluate[string](p.Tab, fmt.Sprintf(`fetch(%q).then(async (r) => (await r.text(), r.headers.get("Cache-Control")))`, planted)); !strings.Contains(caching, "max-age") {
		t.Errorf("the page has Cache-Control %q, %v, so the cache is not tested", caching, err)
	}
	p.must(p.Load(elsewhere.URL))
	p.click("a", "cats")
	p.must(p.WaitFor(element("h1", "Follow this link?")))
	p.capture("link-from-outside")
	p.must(p.Load(elsewhere.URL + "/redirect"))
	p.must(p.WaitFor(element("h1", "Follow this link?") + " && performance.now() - shownAt > 500"))
	p.click("a", "follow the link")
	p.must(p.WaitFor(element("h2", "planted")))
	p.must(p.Do(chromedp.Reload()))
	p.must(p.WaitFor(element("h2", "planted")))
	if origin, err := browser.Evaluate[string](p.Tab, "window.origin"); origin != "null" {
		t.Errorf("the planted page has the origin %q, %v", origin, err)
	}

	p.must(p.Load(elsewhere.URL))
	p.must(p.WaitFor(fmt.Sprintf(`(document.onclick = (e) => { e.preventDefault(); window.editor = open(%q) })`, origin)))
	p.click("a", "cats")
	p.must(p.WaitFor("window.editor?.closed")) // the page has lost its handle, and can send no messages
}

func TestSubmitForm_RefusesTemplateThatBrowsersCannotReach(t *testing.T) {
	s := newTemplateSite(t)
	s.reconfigure(func(text string) string { return strings.Replace(text, "*.localhost", "localhost", 1) })
	p := s.newPage()
	p.must(p.Resize(browser.PhoneWidth))
	p.must(p.Load(s.asOwner("muster", "web", "jobs/new")))
	p.click(".segmented button", "app")
	p.must(p.WaitFor(element("[role=alert]", "gateway.url") + " && " + element("button[aria-disabled=true]", "Submit job")))
	p.capture("no-gateway")
	p.click("button", "Batch script")
	p.must(p.WaitFor(element("button[aria-disabled=false]", "Submit job")))
}

func TestEditor_PreviewsMarkdown(t *testing.T) {
	s, bin := newServingSite(t)
	s.asOwner("/bin/sh", "-c", "echo '# Results' >notes.md")
	p := s.openFromOverview("editor", bin)
	p.click(".explorer-item", "notes.md")
	// The toolbar is redrawn while extensions load, so the button is found and clicked in one step.
	p.must(p.WaitFor(`[...document.querySelectorAll('a[aria-label^="Open Preview to the Side"]')].some((button) => !button.click())`))
	p.must(p.WaitFor(`document.querySelector("iframe.webview")?.contentDocument?.querySelector("#active-frame")?.contentDocument?.querySelector("h1")`))
}
