package ctld

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"muster/api"
	"muster/api/identity"
	"muster/api/pb"
	"muster/ctld/http/web"
)

func (c *Controller) webHandler() http.Handler { return web.NewHandler(c.webConfig()) }

// httpGet requests path from h and returns the status code and body.
func httpGet(t testing.TB, h http.Handler, path string) (int, string) {
	t.Helper()
	return httpGetFrom(t, h, "127.0.0.1:1234", path)
}

// httpGetFrom is like httpGet for a client with the given address.
func httpGetFrom(t testing.TB, h http.Handler, client, path string) (int, string) {
	t.Helper()
	r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, path, nil)
	r.Host = "localhost"
	r.RemoteAddr = client
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	body, err := io.ReadAll(w.Result().Body)
	if err != nil {
		t.Fatal(err)
	}
	return w.Code, string(body)
}

func TestWeb_Leader(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 1)
	tc.start("c1")
	leader, _ := tc.waitLeader()
	tc.submit(1, "c1")
	web := leader.webHandler()
	for _, path := range []string{"/livez", "/readyz"} {
		if code, body := httpGet(t, web, path); code != http.StatusOK || body != "ok\n" {
			t.Errorf("%s: %d %q, want ok", path, code, body)
		}
	}
	tc.waitFor("the RPC is counted, which happens after its response", func() bool {
		_, body := httpGet(t, web, "/metrics")
		return strings.Contains(body, `muster_call_seconds_count{method="job.submit"} 1`)
	})
	code, body := httpGet(t, web, "/metrics")
	if code != http.StatusOK {
		t.Fatalf("/metrics: %d %q", code, body)
	}
	for _, want := range []string{"\nmuster_leading 1\n", "\nmuster_job_records 1\n", "\nmuster_held 0\n", "\nmuster_outbox 0\n",
		`muster_call_seconds_count{method="job.submit"} 1`, "# TYPE muster_scheduler_cycle_seconds histogram"} {
		if !strings.Contains(body, want) {
			t.Errorf("/metrics lacks %q:\n%s", want, body)
		}
	}
	if code, _ := httpGet(t, web, "/nothing"); code != http.StatusNotFound {
		t.Errorf("/nothing: %d, want not found", code)
	}
}

// A controller without a quorum is live but not ready. One whose replica has failed is not live.
func TestWeb_UnhealthyController(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.start("c1")
	c1 := tc.running["c1"]
	web := c1.webHandler()
	if code, body := httpGet(t, web, "/livez"); code != http.StatusOK {
		t.Errorf("/livez without a quorum: got %d %q, want ok", code, body)
	}
	if code, body := httpGet(t, web, "/readyz"); code != http.StatusServiceUnavailable || !strings.Contains(body, "caught up") {
		t.Errorf("/readyz without a quorum: got %d %q, want 503 because it has not caught up", code, body)
	}
	if _, body := httpGet(t, web, "/metrics"); !strings.Contains(body, "\nmuster_leading 0\n") {
		t.Errorf("/metrics does not report muster_leading 0:\n%s", body)
	}
	delete(tc.running, "c1") // it exits on its own
	c1.store.FailDiverged("injected failure")
	if code, body := httpGet(t, web, "/livez"); code != http.StatusServiceUnavailable || !strings.Contains(body, "injected failure") {
		t.Errorf("/livez of a failed replica: got %d %q, want 503 with the cause", code, body)
	}
	if err := <-c1.done; err == nil || !strings.Contains(err.Error(), "injected failure") {
		t.Errorf("the controller exited with %v, want the injected failure", err)
	}
}

func TestWeb_NamesOnlyForTrustedClients(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 1)
	tc.appendConfig("[web]\nhttp_trusted_networks = ['10.1.0.0/24', '2001:db8::7']\n")
	tc.start("c1")
	leader, _ := tc.waitLeader()
	submitNamed(tc, "train")
	web := leader.webHandler()
	for client, want := range map[string]bool{
		"127.0.0.1:1":         true,
		"[::1]:1":             true,
		"10.1.0.9:1":          true,
		"[::ffff:10.1.0.9]:1": true,
		"[2001:db8::7]:1":     true,
		"10.1.1.9:1":          false,
		"[2001:db8::8]:1":     false,
	} {
		if _, body := httpGetFrom(t, web, client, "/metrics/jobs-users-accts"); strings.Contains(body, "alice") != want {
			t.Errorf("metrics for %s: show the user: got %t, want %t", client, !want, want)
		}
	}
}

func submitNamed(tc *testCluster, name string) {
	tc.t.Helper()
	r, q := newSubmit(byte(len(name)))
	q.Jobs[0].Request.Name = name
	if _, end := call(tc.t, tc.client(identity.Login, "login", "c1"), alice, r, q); end.Err != nil {
		tc.t.Fatal(end.Err)
	}
}

func TestWeb_RequiresTLS(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 1)
	tc.start("c1")
	leader, _ := tc.waitLeader()
	token := userToken(t, tc.client(identity.Login, "login", "c1"), alice)
	handler := leader.webHandler()
	for _, c := range []struct {
		client, url string
		bodyBytes   int64
		want        int
	}{
		{"10.0.0.1:1", "http://c1/api/v1/session", 0, http.StatusForbidden},
		{"10.0.0.1:1", "http://c1/slurm/v0.0.45/ping", 0, http.StatusForbidden},
		{"10.0.0.1:1", "http://c1/jobs", 0, http.StatusTemporaryRedirect},
		{"10.0.0.1:1", "http://c1/auth/callback", 0, http.StatusTemporaryRedirect},
		{"10.0.0.1:1", "http://c1/metrics", 0, http.StatusOK},
		{"10.0.0.1:1", "https://c1/api/v1/session", 0, http.StatusOK},
		{"10.0.0.1:1", "https://c1/jobs", 0, http.StatusOK},
		{"[::1]:1", "http://c1/api/v1/session", 0, http.StatusOK},
		{"[::1]:1", "http://c1/api/v1/session", 9 << 20, http.StatusRequestEntityTooLarge},
	} {
		r := httptest.NewRequest(http.MethodGet, c.url, nil)
		r.RemoteAddr = c.client
		r.ContentLength = c.bodyBytes
		r.Header.Set("X-SLURM-USER-TOKEN", token)
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, r)
		if policy := w.Header().Get("Content-Security-Policy"); w.Code != c.want || !strings.HasPrefix(policy, "default-src 'none'") {
			t.Errorf("%s from %s: got status %d and the policy %q, want %d and a strict policy", c.url, c.client, w.Code, policy, c.want)
		}
	}
}

func TestWeb_SignInLinkNeedsTrustedHost(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 1)
	tc.start("c1")
	tc.waitLeader()
	login := tc.client(identity.Login, "login", "c1")
	root := api.Caller{User: "root", Group: "root"}
	for i, c := range []struct {
		name   string
		client pb.ControllerClient
		caller api.Caller
		call   api.Call
		want   bool
	}{
		{"user on a login host", login, alice, api.Call{Method: api.MethodWebLink.Name}, true},
		{"root on a controller", tc.client(identity.Controller, "c1", "c1"), root, api.Call{Method: api.MethodWebLink.Name}, true},
		{"root on a login host", login, root, api.Call{Method: api.MethodWebLink.Name}, false},
		{"compute node", tc.client(identity.Compute, "n1", "c1"), alice, api.Call{Method: api.MethodWebLink.Name}, false},
		{"token", login, alice, api.Call{Method: api.MethodWebLink.Name, Token: userToken(t, login, alice)}, false},
		{"session without a link", login, alice, api.Call{Method: api.MethodWebSession.Name}, false},
	} {
		if _, end := call(t, c.client, c.caller, c.call, &api.WebLinkRequest{Ticket: [32]byte{1, byte(i)}}); (end.Err == nil) != c.want {
			t.Errorf("%s: got the error %v, want success: %t", c.name, end.Err, c.want)
		}
	}
}
