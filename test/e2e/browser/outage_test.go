//go:build full

package browser

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/chromedp"
)

const outdatedText = "This page shows data from "

// setNetworkCut makes all further requests of the page fail, or work again.
func (p *page) setNetworkCut(isCut bool) {
	p.t.Helper()
	_, err := chromedp.Call(p.ctx, network.SetBlockedURLs, network.SetBlockedURLsParams{
		URLPatterns: []*network.BlockPattern{{URLPattern: "*://*:*/*", Block: isCut}},
	})
	p.check(err)
}

func (p *page) waitUntilGone(text string) {
	p.t.Helper()
	p.check(p.WaitFor("!document.body.innerText.includes(" + quote(text) + ")"))
}

func (s *site) createIdleService(t *testing.T) {
	if err := os.WriteFile(filepath.Join(s.dir, "serve.sh"), []byte("#!/bin/sh\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	s.RunAs(t, s.admin, s.dir, "muster", "service", "create", "chat", "--replicas=0", "serve.sh")
}

// startEverything gives each page something to show, and returns the pages that follow the cluster.
func (s *site) startEverything(t *testing.T) []string {
	id := s.sbatch(t, "--gpus=2", "-w", "n1", "--on-node-fail=restart-job", "--wrap=echo started; sleep 6000")
	s.createIdleService(t)
	s.signIn(t, s.admin, id).waitForStatus("Running")
	s.Fault("n1", "xid", "--code", "79")
	return []string{"/", "/jobs", "/jobs?period=1h", "/jobs/" + id, "/services", "/services/chat", "/schedule", "/nodes", "/nodes/n1", "/teams", "/usage",
		"/incidents", "/incidents/" + id + "-1", "/messages"}
}

func TestOutage_EveryPageSaysHowOldItsDataIs(t *testing.T) {
	s := newSite(t, "1", "")
	paths := s.startEverything(t)
	p := s.signIn(t, s.admin)
	p.check(p.Resize(PhoneWidth))
	for _, path := range paths {
		p.visit(path)
		p.waitForText("Live")
		title := evaluate[string](p, `document.querySelector("h1").innerText`)
		expectWarning := func(outage string) {
			t.Helper()
			p.waitForText(outdatedText)
			isInView := evaluate[bool](p, `scrollTo(0, 1e6), document.querySelector(".outdated").getBoundingClientRect().top >= 0`)
			if text := p.text(); !isInView || !strings.Contains(text, title) || strings.Contains(text, "Live") || strings.Contains(text, "Try again") {
				t.Errorf("%s %s: the warning is in view: %t; the page shows\n%s", path, outage, isInView, text)
			}
		}

		s.Kill("ctld/c1")
		expectWarning("without a controller")
		p.setNetworkCut(true)
		s.Start("ctld/c1")
		expectWarning("without a network")
		p.setNetworkCut(false)
		p.waitUntilGone(outdatedText)
	}
}

func TestOutage_NamesTheLostQuorumAndOutlastsTheLastController(t *testing.T) {
	s := newSite(t, "3", "")
	p := s.signIn(t, s.admin, "--url", s.URL(), "nodes/n1")
	s.Kill("ctld/c2")
	s.Kill("ctld/c3")
	p.waitForText("The cluster has lost quorum: c2 and c3 are unreachable")
	p.capture("outage-quorum")
	since := `document.querySelector(".outdated strong").innerText`
	before := evaluate[string](p, since)
	s.Kill("ctld/c1")
	p.waitForText("Its controller does not answer")
	if after := evaluate[string](p, since); after != before {
		t.Errorf("%q has become %q", before, after)
	}
}

func TestSignOut_WorksWithoutANetwork(t *testing.T) {
	s := newSite(t, "1", "")
	p := s.signIn(t, s.admin, "jobs?state=failed&q=it's")
	p.setNetworkCut(true)
	p.check(p.Do(chromedp.Click(chromedp.CSS(`[aria-label="Sign out"]`))))
	p.waitForText("You are signed out in this browser")
	p.setNetworkCut(false)
	p.visit("/jobs?state=failed&q=it's")
	p.waitForText("muster web 'jobs?state=failed&q=it%27s'")
}

func TestDownload_ReportsItsFailureOnThePage(t *testing.T) {
	s := newSite(t, "1", "")
	id := s.sbatch(t, "--wait", "-o", "résumé 1.out", "--wrap=echo result")
	p := s.signIn(t, s.admin, id)
	p.waitForScreen("result")
	if got := p.download("Download"); got != "result\n" {
		t.Errorf("the download is %q", got)
	}
	p.check(os.Remove(filepath.Join(s.dir, "résumé 1.out")))
	p.click("Download")
	p.waitForText("The download failed.")

	p.visit("/usage")
	s.Kill("ctld/c1")
	p.click("Download CSV")
	p.waitForText("The download failed. The controller did not respond.")
}
