//go:build full

package rest

import (
	"errors"
	"testing"

	"github.com/chromedp/chromedp"

	"muster/test/e2e/browser"
)

func TestOIDC_ChromiumReturnsToItsPage(t *testing.T) {
	tab, err := browser.Open(t.Context())
	if errors.Is(err, browser.ErrNotInstalled) {
		t.Skip("needs the package chromium, which make test-full installs as root")
	}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(err)
	defer tab.Close()
	s := newOIDCSite(t, newProvider(t))
	must(tab.Load(s.url + "/auth/callback?state=planted&code=planted"))
	must(tab.WaitFor(`document.body.innerText.includes("Single sign-on failed")`))
	must(tab.Load(s.url + "/jobs?q=x"))
	must(tab.Do(chromedp.Click(chromedp.CSS(".signin .primary"))))
	must(tab.WaitFor(`document.body.innerText.includes("Live") && location.href.endsWith("/jobs?q=x")`))
}
