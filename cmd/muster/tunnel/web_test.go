package tunnel

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
)

func TestWebProxy_AdmitsOnlyTheBrowserWithTheLink(t *testing.T) {
	application := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		io.WriteString(w, r.Host+" "+r.Header.Get("Authorization"))
	}))
	defer application.Close()
	dial := func(context.Context, string, string) (net.Conn, error) {
		return net.Dial("tcp", application.Listener.Addr().String())
	}
	get := func(url string, header http.Header) *httptest.ResponseRecorder {
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, url, nil)
		r.Header = header
		newWebProxy(7, "secret", dial).ServeHTTP(w, r) // a new one, as after a lost connection
		return w
	}
	const home = "http://localhost:18007/"
	admitted := get(newWebProxy(7, "secret", dial).Link(18007), http.Header{})
	if got := admitted.Header().Get("Location"); got != home {
		t.Fatalf("the link leads to %q, want %s", got, home)
	}
	cookie := []string{"muster_job_7=" + admitted.Result().Cookies()[0].Value}
	if got := get(home, http.Header{"Cookie": cookie}).Body.String(); got != "localhost:18007 Bearer secret" {
		t.Errorf("the job got %q", got)
	}
	if got := get(home+"file?path=/home/bob/x.html", http.Header{"Cookie": cookie, "Sec-Fetch-Site": {"none"}}).Body.String(); !strings.Contains(got, "Follow this link?") {
		t.Errorf("a link from outside got %q", got)
	}
	if got := get(home, http.Header{"Cookie": cookie}).Header().Get("Cross-Origin-Opener-Policy"); got != "same-origin" {
		t.Errorf("the opener policy is %q", got)
	}
	for name, w := range map[string]*httptest.ResponseRecorder{
		"no key":                 get(home, http.Header{}),
		"another job's link":     get(newWebProxy(7, "other", dial).Link(18007), http.Header{}),
		"another host name":      get("http://evil.example:18007/", http.Header{"Cookie": cookie}),
		"a wrong cookie":         get(home, http.Header{"Cookie": {"muster_job_7=guess"}}),
		"a page on another port": get(home, http.Header{"Cookie": cookie, "Origin": {"http://localhost:8080"}}),
	} {
		if w.Code != http.StatusForbidden {
			t.Errorf("%s: got status %d", name, w.Code)
		}
	}
}

func TestWebProxy_HasANewOriginEachTimeThatItTakesAPort(t *testing.T) {
	proxy := newWebProxy(7, "secret", nil)
	get := func(h http.Handler, url string) *httptest.ResponseRecorder {
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, url, nil)
		r.AddCookie(&http.Cookie{Name: proxy.cookie, Value: proxy.key})
		h.ServeHTTP(w, r)
		return w
	}
	first, second := proxy.ForPort(), proxy.ForPort()
	moved := get(first, proxy.Link(18007)).Header().Get("Location")
	home := get(first, moved).Header().Get("Location")
	if !strings.HasSuffix(home, ".localhost:18007/") {
		t.Fatalf("the link leads to %q, and then to %q", moved, home)
	}
	for _, old := range []string{"http://localhost:18007/", home} {
		if w := get(second, old); w.Code != http.StatusForbidden {
			t.Errorf("%s: got status %d", old, w.Code)
		}
	}
}

func TestListenPrivately_TakesOverFromAnEarlierCommand(t *testing.T) {
	dir, err := os.MkdirTemp("", "") // t.TempDir is too long for a socket
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	t.Setenv("XDG_RUNTIME_DIR", dir)
	var sockets [2]*PrivateSocket
	for i := range sockets {
		if sockets[i], err = ListenPrivately(7); err != nil {
			t.Fatal(err)
		}
	}
	sockets[0].Close()
	conn, err := net.Dial("unix", sockets[0].Path)
	if err != nil {
		t.Fatalf("after the earlier command has ended: %v", err)
	}
	conn.Close()
	sockets[1].Close()
	if _, err := os.Stat(sockets[1].Path); err == nil {
		t.Error("the socket remains")
	}
}
