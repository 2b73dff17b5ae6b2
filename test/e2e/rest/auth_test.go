package rest

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"muster/api/pages"
	"muster/test/framework/poll"
)

// headers are the credentials and other headers of a request.
type headers map[string]string

// send makes a request with only the given headers, and checks its status.
func (s *site) send(t *testing.T, status int, method, path string, h headers, body any) (*http.Response, string) {
	t.Helper()
	req := (&client{site: s, t: t}).newRequest(t.Context(), method, path, body)
	for name, value := range h {
		req.Header.Set(name, value)
	}
	response, reply := do(t, req)
	if response.StatusCode != status {
		t.Fatalf("%s %s: got status %d, want %d: %.600s", method, path, response.StatusCode, status, reply)
	}
	return response, string(reply)
}

// newTicket returns the ticket in a link that muster web prints.
func (c *client) newTicket() pages.SignInRequest {
	c.t.Helper()
	_, fragment, _ := strings.Cut(c.run("muster", "web", "7"), "/login#")
	params, err := url.ParseQuery(fragment)
	if err != nil || params.Get("next") != "/jobs/7" {
		c.t.Fatalf("got the fragment %q, want a ticket and the page of job 7", fragment)
	}
	return pages.SignInRequest{Ticket: params.Get("ticket")}
}

// signIn redeems a ticket and returns the headers of the web UI's requests.
func (s *site) signIn(t *testing.T, ticket pages.SignInRequest) headers {
	t.Helper()
	response, body := s.send(t, http.StatusOK, "POST", "/api/v1/session", nil, ticket)
	var session pages.NewSession
	if err := json.Unmarshal([]byte(body), &session); err != nil || session.Lifetime != 12*3600 {
		t.Errorf("got %s, want a session of 12 hours", body)
	}
	if cookies := response.Cookies(); len(cookies) > 0 {
		t.Errorf("got the cookies %v, which servers on other ports would receive", cookies)
	}
	return headers{pages.SessionHeader: session.Secret}
}

func TestDownload_TakesSessionOnlyFromForm(t *testing.T) {
	t.Parallel()
	s := newSite(t, "")
	form := url.Values{"session": {s.signIn(t, s.admin.newTicket())[pages.SessionHeader]}}
	const path = "/download/api/v1/reports/usage?format=csv"
	s.send(t, 401, "POST", path+"&"+form.Encode(), nil, nil)
	response, err := http.PostForm(s.url+path, form)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if !strings.HasPrefix(response.Header.Get("Content-Disposition"), "attachment") {
		t.Errorf("got %s with %v, want a file", response.Status, response.Header)
	}
}

func TestUserToken(t *testing.T) {
	t.Parallel()
	s := newSite(t, "")
	token := s.admin.token
	for _, c := range []struct {
		headers headers
		want    int
	}{
		{nil, 401},
		{headers{"X-SLURM-USER-TOKEN": token}, 200},
		{headers{"Authorization": "bearer " + token}, 200},
		{headers{"Authorization": token}, 401},
		{headers{"X-SLURM-USER-TOKEN": token[:len(token)-8]}, 401},
		{headers{"X-SLURM-USER-TOKEN": token, "X-SLURM-USER-NAME": s.admin.user}, 200},
		{headers{"X-SLURM-USER-TOKEN": token, "X-SLURM-USER-NAME": "root"}, 401},
	} {
		s.send(t, c.want, "GET", "/api/v1/session", c.headers, nil)
		s.send(t, c.want, "GET", "/slurm/v0.0.45/ping", c.headers, nil)
	}
	s.send(t, 200, "GET", "/api/v1/openapi.json", nil, nil)

	browser := s.signIn(t, s.admin.newTicket())
	s.admin.run("muster", "certs", "revoke", "--role", "user", s.admin.user)
	s.admin.expect(401, "GET", "/api/v1/session", nil)
	s.send(t, 401, "GET", "/api/v1/session", browser, nil)
	s.send(t, 200, "GET", "/api/v1/session", s.signIn(t, s.admin.newTicket()), nil)
}

func TestCredentials_EndWithTheirLoginHost(t *testing.T) {
	t.Parallel()
	s := newSite(t, "")
	portal := s.admin.run("muster", "token", "create", "--role", "portal", "--name", "x", "--user", s.admin.user)
	credentials := map[string]headers{
		"session":      s.signIn(t, s.admin.newTicket()),
		"user token":   {"X-SLURM-USER-TOKEN": s.admin.token},
		"portal token": {"X-SLURM-USER-TOKEN": portal},
	}
	for _, h := range credentials {
		s.send(t, 200, "GET", "/api/v1/session", h, nil)
	}
	// The revocation cuts off the host on which the command runs, so its exit status says nothing.
	s.Run(t.Context(), s.dir, "", "muster", "certs", "revoke", "--role", "login", "login")
	for name, h := range credentials {
		t.Run(name, func(t *testing.T) { s.send(t, 401, "GET", "/api/v1/session", h, nil) })
	}
}

func TestPortalToken(t *testing.T) {
	t.Parallel()
	s := newSite(t, "")
	user := s.admin.user
	create := func(name string, args ...string) string {
		return s.admin.run("muster", append([]string{"token", "create", "--role", "portal", "--name", name}, args...)...)
	}
	open := create("open")
	named := create("named", "--user", user)
	trusted := create("trusted", "--user", user, "--privileged")
	for _, c := range []struct {
		token, user string
		status      int
		want        string
	}{
		{named, user, 200, `"operator":false`},
		{open, "daemon", 401, "system account"},
		{open, "", 401, "X-SLURM-USER-NAME"},
		{open, "root", 401, "root"},
		{open, "0", 401, "no user"},
		{open, "--help", 401, "no user"},
		{open + "x", user, 401, "revoked"},
		{trusted, "", 200, `"operator":true`},
		{trusted, "other", 401, "may not act"},
		{create("remote", "--subnet", "10.0.0.0/8"), user, 401, "127.0.0.1"},
	} {
		_, body := s.send(t, c.status, "GET", "/api/v1/session", headers{"X-SLURM-USER-TOKEN": c.token, "X-SLURM-USER-NAME": c.user}, nil)
		if !strings.Contains(body, c.want) {
			t.Errorf("as %q: got %s, want %s", c.user, body, c.want)
		}
	}

	portal := &client{site: s, t: t, user: user, token: trusted}
	id := s.admin.sbatch("--hold", "--wrap", "true")
	response, body := do(t, portal.newRequest(t.Context(), "POST", "/api/v1/jobs/"+id+"/release", nil))
	if response.StatusCode >= 300 {
		t.Fatalf("release: %s %s", response.Status, body)
	}
	poll.UntilWithin(t, eventTimeout, "the audit record", func() bool { return strings.Contains(s.admin.run("muster", "audit"), "@portal/trusted") })

	for line := range strings.Lines(s.admin.run("muster", "token", "list")) {
		if strings.Contains(line, "trusted("+user+"),privileged") {
			s.admin.run("muster", "token", "revoke", strings.Fields(line)[0])
		}
	}
	portal.expect(401, "GET", "/api/v1/session", nil)
}

func TestSession_SurvivesFailover(t *testing.T) {
	t.Parallel()
	s := newSite(t, "", "--controllers", "3")
	s.send(t, 200, "GET", "/api/v1/session/options", nil, nil)
	link := s.admin.newTicket()
	if preflight, _ := s.send(t, 401, "OPTIONS", "/api/v1/session", headers{"Origin": "http://127.0.0.1:1"}, nil); preflight.Header.Get("Access-Control-Allow-Origin") != "" {
		t.Error("pages of another origin may use the API")
	}
	first := s.signIn(t, link)
	var handover pages.SessionHandover
	_, body := s.send(t, 200, "GET", "/api/v1/session/handover", first, nil)
	if err := json.Unmarshal([]byte(body), &handover); err != nil || len(handover.URLs) != 3 {
		t.Fatalf("got the handover %s, want three URLs", body)
	}

	leader := slices.Index([]string{"c1", "c2", "c3"}, s.Leader())
	s.Kill("ctld/leader")
	survivors := slices.Delete(handover.URLs, leader, leader+1)
	s.url = survivors[0]
	s.admin.newTicket() // waits for the election
	second := s.signIn(t, pages.SignInRequest{Ticket: handover.Ticket})
	for _, s.url = range survivors {
		s.send(t, 401, "POST", "/api/v1/session", nil, link)
		s.send(t, 401, "POST", "/api/v1/session", nil, pages.SignInRequest{Ticket: handover.Ticket})
		s.send(t, 200, "GET", "/api/v1/session", first, nil)
		s.send(t, 200, "GET", "/api/v1/session", second, nil)
	}

	s.send(t, 204, "DELETE", "/api/v1/session", second, nil)
	for _, s.url = range survivors {
		s.send(t, 401, "GET", "/api/v1/session", first, nil)
		s.send(t, 401, "GET", "/api/v1/session", second, nil)
	}
}

func TestSession_NotReplacedByAnotherUsersLink(t *testing.T) {
	t.Parallel()
	s := newSite(t, "")
	link := s.stranger(t).newTicket()
	session := s.signIn(t, s.admin.newTicket())
	s.send(t, 409, "POST", "/api/v1/session", session, link)
	s.send(t, 200, "POST", "/api/v1/session", session, s.admin.newTicket())
	s.signIn(t, link) // the refused link is still valid
}

func TestHTTPS(t *testing.T) {
	t.Parallel()
	s := newSite(t, "")
	_, authority := s.send(t, 200, "GET", "/ca.pem", nil, nil)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(authority))
	https := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, ForceAttemptHTTP2: true}}
	defer https.CloseIdleConnections()
	s.url = strings.Replace(s.url, "http:", "https:", 1)
	response, err := https.Do(s.admin.newRequest(t.Context(), "POST", "/api/v1/session", s.admin.newTicket()))
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	cookies := response.Cookies()
	if response.ProtoMajor != 2 || response.StatusCode != http.StatusOK || len(cookies) > 0 {
		t.Errorf("got %s %s with the cookies %v, want HTTP/2 and no cookie", response.Proto, response.Status, cookies)
	}
}

func TestSession_ExtendsToAService(t *testing.T) {
	t.Parallel()
	s := newSite(t, "")
	const path = "/api/v1/session/gateway"
	request := pages.GatewaySignInRequest{Label: "web-1000", Challenge: strings.Repeat("a", 64)}
	s.send(t, 401, "POST", path, nil, request)
	s.admin.expect(400, "POST", path, request) // a token is no session
	_, body := s.send(t, 200, "POST", path, s.signIn(t, s.admin.newTicket()), request)
	if !strings.Contains(body, `"http://web-1000.`) || strings.Contains(body, "code=") {
		t.Errorf("got %s, want the session's own name of the service, and no grant before the browser is there", body)
	}
}
