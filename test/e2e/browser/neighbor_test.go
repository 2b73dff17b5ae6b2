//go:build full

package browser

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"testing"

	"github.com/chromedp/chromedp"

	"muster/test/framework/cluster"
)

// visitNeighbor follows a link to another user's server, on another port of the host of address. It checks that the server
// learns nothing. The server overwrites all cookies that it receives.
func (p *page) visitNeighbor(address string) {
	p.t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for _, cookie := range r.Cookies() {
			p.t.Errorf("the server on %s has received the cookie %s", r.Host, cookie.Name)
			http.SetCookie(w, &http.Cookie{Name: cookie.Name, Value: "planted"})
		}
		fmt.Fprint(w, "<h1>demo</h1>")
	}))
	defer server.Close()
	own, err := url.Parse(address)
	p.check(err)
	evaluate[string](p, fmt.Sprintf(`location.href = "http://%s:%d/"`, own.Hostname(), server.Listener.Addr().(*net.TCPAddr).Port))
	p.waitForText("demo")
	if got := evaluate[string](p, "document.referrer + Object.keys(localStorage)"); got != "" {
		p.t.Errorf("the server's page can read %q", got)
	}
}

func TestSession_IsClosedToOtherPorts(t *testing.T) {
	stranger := cluster.SecondUser(t)
	s := newSite(t, "1", "")
	p := s.signIn(t, s.admin)
	web := evaluate[string](p, "location.origin")
	p.visitNeighbor(web)
	p.check(p.Load(s.signInLink(t, stranger)))
	if t.Failed() {
		return
	}
	p.waitForText("you are signed in as " + s.admin)

	ctx, closeTab := chromedp.NewContext(p.ctx)
	defer closeTab()
	second := &page{Tab: &Tab{ctx: ctx}, t: t}
	second.check(second.SetTheme("light")) // opens the tab
	second.check(second.Load(web + "/jobs"))
	second.waitForText("Live")
	second.visit("/jobs")
	second.waitForText(s.admin)
}

func TestGatewaySession_IsClosedToOtherPorts(t *testing.T) {
	s := newSite(t, "1", "")
	id := s.sbatch(t, "--expose", "--wrap=exec /usr/bin/python3 -m http.server --bind 127.0.0.1 $MUSTER_PORT")
	address := regexp.MustCompile(`http://\S+`).FindString(s.RunAs(t, s.admin, s.dir, "scontrol", "show", "job", id))
	p := s.signIn(t, s.admin, id)
	p.check(p.WaitFor(control("Open")))
	for range 2 {
		evaluate[string](p, "location.href = "+quote(address+"/?x=1"))
		p.check(p.WaitFor(control("follow the link") + " && performance.now() - shownAt > 500"))
		evaluate[bool](p, "link.click(), true") // a click of the mouse would first focus this tab
		p.waitForText("Directory listing for /?x=1")
		p.visitNeighbor(address)
	}
}
