package httpauth

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"muster/api"
	v1 "muster/api/v1"
	"muster/ctld/handler/service"
	"muster/ctld/http/httprpc"
	"muster/internal/httpserver"
	"muster/state"
)

// Kinds of cookies.
const (
	sessionCookie = "session"
	flowCookie    = "oidc" // a sign-in at the OpenID Connect provider that is in progress
)

const maxSignInBytes = 4 << 10

// RegisterSessions adds the operations that start and end browser sessions to mux. Package ctld/http/rest
// describes them.
func (a *Authenticator) RegisterSessions(mux *http.ServeMux, reject ErrorWriter) {
	withErrors := func(handle func(http.ResponseWriter, *http.Request, ErrorWriter)) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { handle(w, r, reject) })
	}
	mux.HandleFunc("GET /api/v1/session/options", a.serveOptions)
	mux.Handle("POST /api/v1/session", withErrors(a.signIn))
	mux.Handle("DELETE /api/v1/session", a.Require(withErrors(a.signOut), reject))
	mux.Handle("GET /api/v1/session/handover", a.Require(http.HandlerFunc(a.serveHandover), reject))
}

func (a *Authenticator) serveOptions(w http.ResponseWriter, _ *http.Request) {
	cluster := a.cfg.Cluster.Snapshot().Cluster()
	writeJSON(w, v1.SignInOptions{Cluster: cluster.Name, SSO: cluster.HTTP.OIDC.Issuer != ""})
}

func (a *Authenticator) signIn(w http.ResponseWriter, r *http.Request, reject ErrorWriter) {
	var protection http.CrossOriginProtection
	if protection.Check(r) != nil {
		reject(w, r, http.StatusForbidden, forgeryError())
		return
	}
	var req v1.SignInRequest
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxSignInBytes)).Decode(&req); err != nil {
		reject(w, r, http.StatusBadRequest, api.Errorf(api.ErrInvalid, "malformed request: %v", err))
		return
	}
	ticket := hashSecret(req.Ticket)
	source, err := a.findTicket(r.Context(), ticket)
	if err != nil {
		a.rejectCredentials(w, r, reject, err)
		return
	}
	// Otherwise an attacker's link would make the victim submit jobs into the attacker's account.
	current := a.session(a.readCookie(r, sessionCookie))
	if current != nil && current.Owner.UID != source.Owner.UID {
		reject(w, r, http.StatusConflict, &api.Error{
			Kind: api.ErrState,
			Text: fmt.Sprintf("this link is for %s, but you are signed in as %s", source.Owner.User, current.Owner.User),
			Hint: "sign out first, then open the link again",
		})
		return
	}
	caller, err := a.verifySession(r.Context(), source)
	if err == nil {
		err = a.startSession(w, r, caller, ticket)
	}
	if err != nil {
		a.rejectCredentials(w, r, reject, err)
		return
	}
	w.WriteHeader(http.StatusNoContent)
}

// findTicket returns the session or link that a ticket belongs to. The state machine decides which of
// several requests redeems it; this local check keeps invalid tickets out of the log.
func (a *Authenticator) findTicket(ctx context.Context, ticket state.SecretHash) (*state.WebSession, error) {
	staleErr := a.catchUp(ctx)
	source := a.trust().SessionByTicket(ticket, a.cfg.Cluster.Now())
	switch {
	case source != nil:
		return source, nil
	case staleErr != nil:
		return nil, staleErr
	}
	return nil, errors.New("the sign-in link has expired or was already used; run `muster web` again")
}

// startSession commits a new session and sets its cookie. redeem is the ticket that it consumes, if any.
func (a *Authenticator) startSession(w http.ResponseWriter, r *http.Request, caller api.Caller, redeem state.SecretHash) error {
	secret := rand.Text()
	req := &api.WebSessionRequest{Cookie: hashSecret(secret), Ticket: hashSecret(handoverTicket(secret)), Redeem: redeem}
	caller.Host = httpserver.ClientAddress(r).String()
	reply, err := a.commit(r.Context(), caller, req)
	if err != nil {
		return err
	}
	a.writeCookie(w, r, sessionCookie, secret, time.Duration(reply.Lifetime)*time.Second)
	a.cfg.Log.Info("browser signed in", "user", caller.User, "address", httpserver.ClientAddress(r))
	return nil
}

func (a *Authenticator) signOut(w http.ResponseWriter, r *http.Request, reject ErrorWriter) {
	session := a.session(a.credentialsOf(r).cookie)
	if session == nil {
		reject(w, r, http.StatusBadRequest, &api.Error{Kind: api.ErrInvalid, Text: "the request has no session cookie", Hint: "a token is valid until it expires or is revoked"})
		return
	}
	if _, err := a.commit(r.Context(), httprpc.FromContext(r.Context()).Caller, &api.WebSessionRequest{End: session.SignIn}); err != nil {
		reject(w, r, httprpc.HTTPStatus(err), &api.Error{Text: "failed to sign out: " + err.Error()})
		return
	}
	a.writeCookie(w, r, sessionCookie, "", -time.Second)
	w.WriteHeader(http.StatusNoContent)
}

func (a *Authenticator) commit(ctx context.Context, caller api.Caller, req *api.WebSessionRequest) (*api.WebSessionReply, error) {
	client := &httprpc.Client{Caller: caller, Transport: a.cfg.ControllerTransport}
	reply := new(api.WebSessionReply)
	err := httprpc.Invoke(ctx, client, api.MethodWebSession, req, reply)
	return reply, err
}

func (a *Authenticator) serveHandover(w http.ResponseWriter, r *http.Request) {
	handover := v1.SessionHandover{URLs: a.ControllerURLs()}
	cookie := a.credentialsOf(r).cookie
	session := a.session(cookie)
	if ticket := handoverTicket(cookie); session != nil && session.Ticket == hashSecret(ticket) && len(handover.URLs) > 1 {
		handover.Ticket = ticket
	}
	writeJSON(w, handover)
}

// ControllerURLs returns the URLs between which a page may move. The list is empty, and not nil, if the
// controllers share a public URL.
func (a *Authenticator) ControllerURLs() []string {
	urls := []string{}
	settings := a.settings()
	if settings.PublicURL != "" {
		return urls
	}
	for _, c := range a.cfg.Cluster.Controllers() {
		if url := service.WebURL(settings, c); url != "" {
			urls = append(urls, url)
		}
	}
	return urls
}

// handoverTicket derives a session's ticket from its cookie, so that neither needs to be stored. The
// ticket does not reveal the cookie.
func handoverTicket(cookie string) string {
	sum := hashSecret("handover " + cookie)
	return hex.EncodeToString(sum[:16])
}

func hashSecret(secret string) state.SecretHash { return sha256.Sum256([]byte(secret)) }

// session returns the session with the given cookie, or nil.
func (a *Authenticator) session(cookie string) *state.WebSession {
	return a.trust().SessionByCookie(hashSecret(cookie), a.cfg.Cluster.Now())
}

// verifySession returns the user of a session or link, which is nil if it has ended.
func (a *Authenticator) verifySession(ctx context.Context, session *state.WebSession) (api.Caller, error) {
	if session == nil {
		return api.Caller{}, errors.New("the session has ended; sign in again")
	}
	return a.cfg.LookUpOwner(ctx, &session.Owner)
}

// isHTTPS reports whether the browser uses TLS, to this controller or to a proxy.
func (a *Authenticator) isHTTPS(r *http.Request) bool {
	return r.TLS != nil || r.Header.Get("X-Forwarded-Proto") == "https" || a.settings().PublicURL == "https://"+r.Host
}

// cookieName identifies the cluster, because browsers share cookies between the ports of a host. The
// __Host- prefix keeps other hosts of the domain from setting the cookie.
func (a *Authenticator) cookieName(r *http.Request, kind string) string {
	name := "muster_" + kind + "_" + a.cfg.Authority[:8]
	if a.isHTTPS(r) {
		return "__Host-" + name
	}
	return name
}

// readCookie returns the value of a cookie, or "".
func (a *Authenticator) readCookie(r *http.Request, kind string) string {
	cookie, err := r.Cookie(a.cookieName(r, kind))
	if err != nil {
		return ""
	}
	return cookie.Value
}

// writeCookie sets a cookie, or deletes it if lifetime is negative.
func (a *Authenticator) writeCookie(w http.ResponseWriter, r *http.Request, kind, value string, lifetime time.Duration) {
	sameSite := http.SameSiteStrictMode
	if kind == flowCookie {
		sameSite = http.SameSiteLaxMode // the browser returns from the provider's site
	}
	http.SetCookie(w, &http.Cookie{
		Name: a.cookieName(r, kind), Value: value, Path: "/", MaxAge: int(lifetime / time.Second),
		HttpOnly: true, Secure: a.isHTTPS(r), SameSite: sameSite,
	})
}

func writeJSON(w http.ResponseWriter, document any) {
	w.Header().Set("Content-Type", "application/json")
	json.NewEncoder(w).Encode(document)
}
