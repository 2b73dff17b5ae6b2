package gateway

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"muster/api"
	"muster/api/identity"
	"muster/internal/nss"
	"muster/internal/wire"
	"muster/job"
)

const (
	chatOrigin = "https://chat-1000.svc.example.org"
	chatKey    = api.ServiceKeyPrefix + "chat"
	signIn     = 77
)

var uids = map[string]uint32{"alice": 1000, "bob": 1001, "carol": 1002}

// fixture is a gateway with one service, chat-1000, which belongs to alice and is shared with carol.
type fixture struct {
	t          *testing.T
	transport  http.Transport
	server     *server
	address    string
	controller *identity.Identity
	login      *identity.Identity
	route      api.Route
}

func newIdentity(t *testing.T, ca *identity.Authority, role identity.Role) *identity.Identity {
	dir := t.TempDir()
	if err := ca.Issue(dir, role, "host", time.Now()); err != nil {
		t.Fatal(err)
	}
	id, err := identity.Load(dir)
	if err != nil {
		t.Fatal(err)
	}
	return id
}

// newFixture starts a replica for each handler. Nothing listens for a nil one.
func newFixture(t *testing.T, replicas ...http.HandlerFunc) *fixture {
	ca, err := identity.NewAuthority("test", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	f := &fixture{t: t, controller: newIdentity(t, ca, identity.Controller), login: newIdentity(t, ca, identity.Login)}
	f.transport.TLSClientConfig = &tls.Config{InsecureSkipVerify: true}
	f.route = api.Route{
		Label: "chat-1000", OwnerUID: 1000, Owner: "alice", Users: []string{"carol"}, IsService: true,
		Keys: []api.RouteKey{{Hash: sha256.Sum256([]byte(chatKey)), Expires: job.Time(time.Now().Add(time.Hour).UnixMilli())}},
	}
	for i, handler := range replicas {
		replica := api.RouteReplica{Job: job.ID(i + 1), Node: "n1", Secret: fmt.Sprint("secret", i+1)}
		if handler != nil {
			backend := httptest.NewServer(handler)
			t.Cleanup(backend.Close)
			replica.Address = backend.Listener.Addr().String()
		}
		f.route.Replicas = append(f.route.Replicas, replica)
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	f.address = listener.Addr().String()
	cfg := Config{Identity: f.login, Listener: listener, LookUpUser: lookUpUser, Log: slog.New(slog.DiscardHandler)}
	f.server = newServer(cfg, func(r api.RouteReplica) (dialer, func()) {
		return func(context.Context) (net.Conn, error) { return net.Dial("tcp", r.Address) }, func() {}
	})
	f.update(&api.RouteUpdate{
		Settings: &api.GatewaySettings{URL: "https://*.svc.example.org", WebURL: "https://muster.example.org", NamesRoutes: true},
		SignIns:  &api.SignIns{IDs: []uint64{signIn}},
	})
	go f.server.serve(t.Context(), cfg)
	return f
}

func lookUpUser(_ context.Context, name string) (nss.User, error) {
	switch uid, ok := uids[name]; {
	case name == "slow":
		return nss.User{}, errors.New("the directory is down")
	case ok:
		return nss.User{Name: name, UID: uid}, nil
	}
	return nss.User{}, nss.ErrUnknown
}

// update applies an update, together with the fixture's route.
func (f *fixture) update(update *api.RouteUpdate) {
	update.Routes = append(update.Routes, f.route)
	update.Index = 10
	f.server.table.apply(update, false)
}

func (f *fixture) tokenFrom(issuer *identity.Identity, user string, uid uint32, issued time.Time) string {
	origin := []identity.Credential{{Role: job.RoleUser, Name: user, Issued: 5}}
	token, err := issuer.IssueUserToken(identity.User{UID: uid, Name: user, Origin: origin}, issued, time.Hour)
	if err != nil {
		f.t.Fatal(err)
	}
	return token
}

func (f *fixture) bearer(user string) string {
	return "Authorization: Bearer " + f.tokenFrom(f.controller, user, uids[user], time.Now())
}

// code returns a grant for alice at chat-1000, as the web interface signs it. edit may be nil.
func (f *fixture) code(signer *identity.Identity, challenge string, edit func(*api.GatewayGrant)) string {
	now := job.NewTime(time.Now())
	grant := &api.GatewayGrant{
		Label: "chat-1000", Challenge: challenge, SignIn: signIn, Index: 10, Issued: now, Expires: now.Add(time.Hour),
		User: job.Owner{UID: 1000, User: "alice", Origin: job.Origin{{Role: job.RoleUser, Name: "alice", Issued: 5}}},
	}
	if edit != nil {
		edit(grant)
	}
	code, err := signer.SignStatement(identity.GatewayGrant, wire.Encode(nil, grant))
	if err != nil {
		f.t.Fatal(err)
	}
	return code
}

func (f *fixture) cookie(edit func(*api.GatewayGrant)) string {
	return "Cookie: __Host-muster_gateway=V." + f.code(f.controller, challengeOf("V"), edit)
}

// open sends a request with headers of the form "Name: value".
func (f *fixture) open(method, url, body string, headers ...string) *http.Response {
	f.t.Helper()
	r, err := http.NewRequestWithContext(f.t.Context(), method, url, strings.NewReader(body))
	if err != nil {
		f.t.Fatal(err)
	}
	r.URL.Host = f.address
	for _, header := range headers {
		name, value, _ := strings.Cut(header, ": ")
		r.Header.Add(name, value)
	}
	response, err := f.transport.RoundTrip(r)
	if err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(func() { response.Body.Close() })
	return response
}

// do is like open, and also returns the body.
func (f *fixture) do(method, url, body string, headers ...string) (*http.Response, string) {
	f.t.Helper()
	response := f.open(method, url, body, headers...)
	text, err := io.ReadAll(response.Body)
	if err != nil {
		f.t.Fatal(err)
	}
	return response, string(text)
}

func (f *fixture) status(url string, headers ...string) int {
	f.t.Helper()
	response, _ := f.do("GET", url, "", headers...)
	return response.StatusCode
}

// echo responds with the request.
func echo(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	fmt.Fprintf(w, "%s %s%s\r\n", r.Method, r.Host, r.RequestURI)
	r.Header.Write(w)
	w.Write(body)
}

// hold names its replica at once, and keeps the response open.
func hold(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Replica", strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer secret"))
	fmt.Fprintln(w, "first")
	w.(http.Flusher).Flush()
	<-r.Context().Done()
}
