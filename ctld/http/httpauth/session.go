package httpauth

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"

	"muster/api"
	"muster/api/convert"
	"muster/api/pages"
	v1 "muster/api/v1"
	"muster/ctld/http/httprpc"
	"muster/ctld/service"
	"muster/internal/httpserver"
	"muster/state"
)

// maxSignInBytes leaves room for the long authorization codes of some providers.
const maxSignInBytes = 16 << 10

// RegisterSessions adds the operations that start and end browser sessions to mux. Package ctld/http/rest
// describes them.
func (a *Authenticator) RegisterSessions(mux *http.ServeMux, reject ErrorWriter) {
	withErrors := func(handle func(http.ResponseWriter, *http.Request, ErrorWriter)) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { handle(w, r, reject) })
	}
	mux.HandleFunc("GET /api/v1/session/options", a.serveOptions)
	mux.Handle("POST /api/v1/session", withErrors(a.signIn))
	mux.Handle("POST /api/v1/session/sso", withErrors(a.startOIDC))
	mux.Handle("DELETE /api/v1/session", a.Require(withErrors(a.signOut), reject))
	mux.Handle("GET /api/v1/session/handover", a.Require(http.HandlerFunc(a.serveHandover), reject))
}

func (a *Authenticator) serveOptions(w http.ResponseWriter, _ *http.Request) {
	cluster := a.cfg.Cluster.Snapshot().Cluster()
	writeJSON(w, pages.SignInOptions{Cluster: cluster.Name, SSO: cluster.HTTP.OIDC.Issuer != ""})
}

func (a *Authenticator) signIn(w http.ResponseWriter, r *http.Request, reject ErrorWriter) {
	var req pages.SignInRequest
	if err := readJSON(r, &req); err != nil {
		reject(w, r, http.StatusBadRequest, err)
		return
	}
	caller, redeem, err := a.verifySignIn(r, &req)
	if err != nil {
		a.rejectCredentials(w, r, reject, err)
		return
	}
	// Otherwise an attacker's link would make the victim submit jobs into the attacker's account.
	current := a.session(r.Header.Get(pages.SessionHeader))
	if current != nil && current.Owner.UID != caller.UID {
		reject(w, r, http.StatusConflict, &api.Error{
			Kind: api.ErrState,
			Text: fmt.Sprintf("this link is for %s, but you are signed in as %s", caller.User, current.Owner.User),
			Hint: "sign out first, then open the link again",
		})
		return
	}
	if err := a.startSession(w, r, caller, redeem); err != nil {
		a.rejectCredentials(w, r, reject, err)
	}
}

// verifySignIn returns the user who signs in, and the ticket to redeem, if any.
func (a *Authenticator) verifySignIn(r *http.Request, req *pages.SignInRequest) (caller api.Caller, redeem state.SecretHash, err error) {
	if req.Verifier != "" {
		caller, err = a.exchangeCode(r, req)
		return caller, redeem, a.concealOIDCError(r, err)
	}
	redeem = hashSecret(req.Ticket)
	source, err := a.findTicket(r.Context(), redeem)
	if err == nil {
		caller, err = a.verifySession(r.Context(), source)
	}
	return caller, redeem, err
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

// startSession commits a new session and responds with its secret. redeem is the ticket that it consumes, if any.
func (a *Authenticator) startSession(w http.ResponseWriter, r *http.Request, caller api.Caller, redeem state.SecretHash) error {
	secret := rand.Text()
	req := &api.WebSessionRequest{Secret: hashSecret(secret), Ticket: hashSecret(handoverTicket(secret)), Redeem: redeem}
	caller.Host = httpserver.ClientAddress(r).String()
	reply, err := a.commit(r.Context(), caller, req)
	if err != nil {
		return err
	}
	writeJSON(w, pages.NewSession{Secret: secret, Lifetime: v1.Seconds(reply.Lifetime)})
	a.cfg.Log.Info("browser signed in", "user", caller.User, "address", httpserver.ClientAddress(r))
	return nil
}

func (a *Authenticator) signOut(w http.ResponseWriter, r *http.Request, reject ErrorWriter) {
	session := a.session(a.credentialsOf(r).session)
	if session == nil {
		reject(w, r, http.StatusBadRequest, &api.Error{Kind: api.ErrInvalid, Text: "the request has no session", Hint: "a token is valid until it expires or is revoked"})
		return
	}
	if _, err := a.commit(r.Context(), httprpc.FromContext(r.Context()).Caller, &api.WebSessionRequest{End: session.SignIn}); err != nil {
		reject(w, r, convert.HTTPStatus(err), &api.Error{Text: "failed to sign out: " + err.Error()})
		return
	}
	w.WriteHeader(http.StatusNoContent)
}

func (a *Authenticator) commit(ctx context.Context, caller api.Caller, req *api.WebSessionRequest) (*api.WebSessionReply, error) {
	client := &httprpc.Client{Caller: caller, Transport: a.cfg.ControllerTransport}
	reply := new(api.WebSessionReply)
	err := httprpc.Invoke(ctx, client, api.MethodWebSession, req, reply)
	return reply, err
}

func (a *Authenticator) serveHandover(w http.ResponseWriter, r *http.Request) {
	handover := pages.SessionHandover{URLs: a.ControllerURLs()}
	secret := a.credentialsOf(r).session
	session := a.session(secret)
	if ticket := handoverTicket(secret); session != nil && session.Ticket == hashSecret(ticket) && len(handover.URLs) > 1 {
		handover.Ticket = ticket
	}
	writeJSON(w, handover)
}

// ControllerURLs returns the URLs between which a page may move. The list is empty, and not nil, if the
// controllers share a public URL.
func (a *Authenticator) ControllerURLs() []string {
	urls := []string{}
	settings := a.settings()
	for _, c := range a.cfg.Cluster.Controllers() {
		if url := service.DirectURL(settings, c); url != "" {
			urls = append(urls, url)
		}
	}
	return urls
}

// handoverTicket derives a session's ticket from its secret, so that neither needs to be stored.
func handoverTicket(secret string) string { return derive("handover", secret) }

// derive returns 32 hexadecimal digits that depend on a purpose and a secret, and do not reveal the secret.
func derive(purpose, secret string) string {
	sum := hashSecret(purpose + " " + secret)
	return hex.EncodeToString(sum[:16])
}

func hashSecret(secret string) state.SecretHash { return sha256.Sum256([]byte(secret)) }

// session returns the session with the given secret, or nil.
func (a *Authenticator) session(secret string) *state.WebSession {
	return a.trust().SessionBySecret(hashSecret(secret), a.cfg.Cluster.Now())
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

// readJSON decodes the body of a request into a struct. Its error names a field that is unknown or has the wrong type.
func readJSON(r *http.Request, document any) *api.Error {
	decoder := json.NewDecoder(http.MaxBytesReader(nil, r.Body, maxSignInBytes))
	decoder.DisallowUnknownFields()
	err := decoder.Decode(document)
	if mistyped, ok := errors.AsType[*json.UnmarshalTypeError](err); ok && mistyped.Field != "" {
		return api.Errorf(api.ErrInvalid, "body.%s: expected %s", mistyped.Field, mistyped.Type.Kind())
	}
	if err != nil {
		return api.Errorf(api.ErrInvalid, "body: %.200v", err)
	}
	if _, err := decoder.Token(); err != io.EOF {
		return api.Errorf(api.ErrInvalid, "body: unexpected data after the object")
	}
	return nil
}

func writeJSON(w http.ResponseWriter, document any) {
	w.Header().Set("Content-Type", "application/json")
	json.NewEncoder(w).Encode(document)
}
