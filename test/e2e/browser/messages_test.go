//go:build full

package browser

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
)

func TestMessages_FromChoosingADestinationToDeletingIt(t *testing.T) {
	var status atomic.Int32
	status.Store(http.StatusOK)
	hook := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(int(status.Load())) }))
	defer hook.Close()
	s := newSite(t, "1", fmt.Sprintf("[notify]\nuser_webhook_hosts = [%q]", hook.URL))
	p := s.signIn(t, s.admin, "messages")
	p.click("Choose a destination")
	p.fill("address", "https://elsewhere.example.org/topic")
	p.clickAndBeRefused("Save destination", "elsewhere.example.org")
	p.fill("address", hook.URL+"/secret-path")
	p.fill("minutes", "90")
	p.capture("messages-dialog")
	p.click("Save destination")
	p.waitForText("1h 30m")
	if got := s.RunAs(t, s.admin, s.dir, "muster", "notify", "show"); !strings.Contains(got, hook.URL) {
		t.Errorf("muster notify show prints %q", got)
	}

	p.click("Send a test")
	p.waitUntilGone("Never")
	status.Store(http.StatusNotFound)
	p.click("Send a test")
	p.waitForText("The latest delivery failed")
	p.capture("messages")
	if strings.Contains(evaluate[string](p, "document.body.innerHTML"), "secret-path") {
		t.Error("the page holds the webhook's URL")
	}
	p.click("Delete")
	p.click("Delete destination")
	p.waitForText("You have no destination")
}
