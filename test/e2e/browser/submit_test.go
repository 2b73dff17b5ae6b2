//go:build full

package browser

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/user"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"muster/test/framework/cluster"
	"muster/test/framework/poll"
)

// pickOption chooses a value in the list with a name.
func (p *page) pickOption(name, value string) {
	p.t.Helper()
	list := `document.getElementsByName(` + quote(name) + `)[0]`
	p.check(p.WaitFor(list))
	evaluate[bool](p, list+".value = "+quote(value)+", "+list+`.dispatchEvent(new Event("change", {bubbles: true}))`)
}

// waitForPreview waits until the form's current request has all the texts.
func (p *page) waitForPreview(texts ...string) {
	p.t.Helper()
	for _, text := range texts {
		p.check(p.WaitFor(`document.querySelector(".job-preview[aria-busy=false]").innerText.includes(` + quote(text) + ")"))
	}
}

// saveAtBothWidths takes screenshots for a phone and a laptop, and fails if the page or one of its tiles is too wide.
func (p *page) saveAtBothWidths(name string) {
	p.t.Helper()
	for _, width := range []int64{PhoneWidth, 1280} {
		p.check(p.Resize(width))
		p.check(p.WaitFor(`[...document.querySelectorAll("html, .stat, .pipeline, .job-preview")].every((e) => e.scrollWidth <= e.clientWidth)`))
		p.saveAs(fmt.Sprintf("%s-%d", name, width))
	}
}

func TestSubmitForm_SubmitsTheRequestThatItShows(t *testing.T) {
	s := newSite(t, "1", "[[node]]\nnames = \"h[1-4]\"\ncpus = 4\nmemory = 4000\ngres = [\"gpu:h100:4\"]\n")
	p := s.signIn(t, s.admin, "jobs/new")
	submit := func(want string) (id string) {
		t.Helper()
		p.click("Submit job")
		p.waitForStatus("Pending")
		id = filepath.Base(evaluate[string](p, "location.pathname"))
		if got := s.RunAs(t, s.admin, s.dir, "squeue", "-h", "-j", id, "-o%D %b %m"); got != want {
			t.Errorf("job %s asks for %q, want %q", id, got, want)
		}
		return id
	}
	account, err := user.Lookup(s.admin)
	p.check(err)

	p.fill("script", "#!/bin/sh\n#SBATCH --hold --gpus-per-node=4 --mem-per-cpu=1G\ntrue\n")
	p.fill("working_directory", "~/x")
	p.waitForPreview("4 GPUs per node", "1 GiB per CPU", account.HomeDir+"/x")
	p.pickOption("gpu_type", "gpu:h100")
	p.fill("mem", "lots")
	p.waitForPreview("--mem")
	p.fill("mem", "2G")
	p.fill("name", strings.Repeat("a_long_name_", 6))
	p.waitForPreview("4 h100 GPUs per node", "2 GiB per node")
	p.saveAtBothWidths("submit-preview")
	submit("1 gres/gpu:h100:4 2G")

	p.visit("/jobs/new")
	p.fill("script", "#!/bin/sh\n#SBATCH --hold --gpus=4 --mem=1G\ntrue\n")
	p.waitForPreview("4 GPUs in total", "1 GiB per node")
	p.fill("gpus_per_node", "1")
	p.waitForPreview("1 GPU per node")
	submit("1 gres/gpu:1 1G")

	p.click("Edit and resubmit")
	p.waitForPreview("1 GPU per node")
	p.pickOption("gpu_type", "gpu:h100")
	p.fill("mem", "3G")
	p.visit(evaluate[string](p, "location.pathname"))
	p.waitForPreview("1 h100 GPU per node", "3 GiB per node")
	p.saveAtBothWidths("rerun-preview")
	submit("1 gres/gpu:h100:1 3G")
}

func TestSubmitForm_NeverCreatesAMistypedDirectory(t *testing.T) {
	s := newSite(t, "1", "")
	p := s.signIn(t, s.admin, "jobs/new")
	mistyped := filepath.Join(s.dir, "mistyped")
	p.fill("working_directory", mistyped)
	p.click("Submit job")
	p.waitForText("the working directory " + mistyped + " does not exist")
	// The cluster tries other nodes first, in case one lacks a mount.
	poll.UntilWithin(t, 2*time.Minute, "the job to end", func() bool { return s.RunAs(t, s.admin, s.dir, "squeue", "-h", "-o%i") == "" })
	p.waitForStatus("Failed")
	p.saveAtBothWidths("mistyped-directory")
	if _, err := os.Stat(mistyped); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the directory was created: %v", err)
	}
}

const draftScript = "#!/bin/sh\necho my secret draft\n"

func (p *page) typeDraft() {
	p.t.Helper()
	p.fill("script", draftScript)
	p.fill("mem", "2G")
}

// expectDraft checks whether the form for a new job, which must be open, has what typeDraft types.
func (p *page) expectDraft(when string, want bool) {
	p.t.Helper()
	p.check(p.WaitFor(`document.getElementsByName("mem")[0]`))
	got := evaluate[string](p, `document.getElementsByName("script")[0].value + document.getElementsByName("mem")[0].value`)
	isStored := evaluate[bool](p, `JSON.stringify(localStorage).includes("secret draft")`)
	if want && got != draftScript+"2G" || !want && (isStored || strings.Contains(got, "secret") || strings.Contains(got, "2G")) {
		p.t.Errorf("%s, the form has %q, and the draft is stored: %t", when, got, isStored)
	}
}

func TestDraft_IsKeptOnlyForItsUserUntilItIsSubmitted(t *testing.T) {
	s := newSite(t, "1", "")
	p := s.signIn(t, s.admin, "jobs/new")
	signIn := func(user string) { p.check(p.Load(s.signInLink(t, user, "jobs/new"))) }
	endSession := func() {
		evaluate[bool](p, `fetch("/api/v1/session", {method: "DELETE", headers: `+sessionHeaders+`}).then(() => dispatchEvent(new Event("focus"))), true`)
		p.waitForText("You are signed out")
	}
	p.typeDraft()
	p.visit("/jobs/new")
	p.expectDraft("after a reload", true)
	p.click("Nodes")
	p.waitUntilGone("Resulting request")
	evaluate[bool](p, "history.back(), true")
	p.expectDraft("after going back", true)
	endSession()
	signIn(s.admin)
	p.expectDraft("after a new sign-in", true)
	p.click("Discard the draft")
	p.waitUntilGone("Discard the draft")
	p.expectDraft("after it was discarded", false)

	p.typeDraft()
	p.click("Submit job")
	p.waitForText("was submitted")
	p.visit("/jobs/new")
	p.expectDraft("after the submission", false)

	p.typeDraft()
	p.check(p.Do(chromedp.Click(chromedp.CSS(`[aria-label="Sign out"]`))))
	p.waitForText("You are signed out")
	signIn(s.admin)
	p.expectDraft("after a sign-out", false)

	p.typeDraft()
	endSession()
	signIn(cluster.SecondUser(t))
	p.expectDraft("for another user", false)

	evaluate[bool](p, `localStorage["muster.drafts"] = "{damaged", true`)
	p.visit("/jobs/new")
	p.expectDraft("with damaged storage", false)
}

func TestDraft_MovesOnlyBetweenControllers(t *testing.T) {
	s := newSite(t, "3", "")
	p := s.signIn(t, s.admin, "--url", s.URL(), "jobs/new")
	origin := evaluate[string](p, "location.origin")

	drafts, err := json.Marshal(map[string]any{"user": s.admin, "forms": map[string]any{
		"submit": map[string]any{"savedAt": time.Now().UnixMilli(), "value": map[string]string{"script ": draftScript, "mem": "2G"}},
	}})
	p.check(err)
	link := origin + "/login#" + url.Values{"handover": {""}, "ticket": {"any"}, "next": {"/jobs/new"}, "drafts": {string(drafts)}}.Encode()
	elsewhere := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `<!doctype html><h1>Elsewhere</h1><a href="%s">Open</a>`, link)
	}))
	defer elsewhere.Close()
	p.check(p.Load(elsewhere.URL))
	p.click("Open")
	p.expectDraft("after a link from another site", false)
	p.check(p.Load(link))
	p.expectDraft("after a link without a referrer", false)

	p.waitForText("Live")
	p.typeDraft()
	s.Kill("ctld/c1")
	p.check(p.WaitFor("location.origin !== " + quote(origin)))
	p.expectDraft("on another controller", true)
}
