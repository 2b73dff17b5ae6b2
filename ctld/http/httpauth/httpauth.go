// Package httpauth authenticates the HTTP requests of the REST API and the web UI, and limits their rate.
//
// A request carries a user token, a portal token, an ID token of an OpenID Connect provider, or the secret
// of a browser session. Sessions and portal tokens are replicated as hashes, so every controller accepts
// them and sees their revocation.
//
// The package neither sets nor reads cookies, which browsers share with servers on all ports of a host. A page keeps its
// secrets in the storage of its origin and sends them explicitly, so other origins cannot forge requests either.
package httpauth

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/netip"
	"os"
	"strings"
	"time"

	"muster/api"
	"muster/api/pages"
	"muster/conf/settings"
	"muster/ctld/http/httprpc"
	"muster/ctld/service"
	"muster/internal/httpserver"
	"muster/internal/logbuf"
	"muster/job"
	"muster/state"
)

// Cluster is the part of service.Core that authentication reads.
type Cluster interface {
	Snapshot() *state.Snapshot
	Now() job.Time
	Controllers() []service.Controller
}

// Config connects an Authenticator to its controller.
type Config struct {
	Cluster Cluster
	// Authority is the ID of the cluster's CA, in hexadecimal.
	Authority string
	// CatchUp blocks until the controller's state includes every committed write.
	CatchUp func(context.Context) error
	// VerifyToken returns the user of a valid token from scontrol token.
	VerifyToken func(ctx context.Context, token string) (api.Caller, error)
	// LookUpCaller returns the named user with the current groups, unless origin is revoked.
	LookUpCaller func(ctx context.Context, name string, origin job.Origin) (api.Caller, error)
	// LookUpOwner is like LookUpCaller, and also requires the user to have the owner's UID.
	LookUpOwner func(ctx context.Context, owner *job.Owner) (api.Caller, error)
	// UserTransport carries the RPCs of authenticated users.
	UserTransport httprpc.Transport
	// ControllerTransport also carries the RPCs that are reserved for controllers.
	ControllerTransport httprpc.Transport
	Log                 *slog.Logger
}

// Authenticator identifies the users of HTTP requests. It is safe for concurrent use.
type Authenticator struct {
	cfg       Config
	ownUID    uint32 // of this process
	providers *providerCache
	requests  *limiter // by user
	failures  *limiter // by client address
}

// New returns an Authenticator.
func New(cfg Config) *Authenticator {
	return &Authenticator{
		cfg:       cfg,
		ownUID:    uint32(os.Geteuid()),
		providers: newProviderCache(cfg.Log, time.Now),
		requests:  newLimiter(userRate, userBurst),
		failures:  newLimiter(failureRate, failureBurst),
	}
}

// ErrorWriter writes an error response in the format of an API.
type ErrorWriter func(w http.ResponseWriter, r *http.Request, status int, err *api.Error)

const (
	// catchUpTimeout bounds the delay of a request while the leader is unreachable.
	catchUpTimeout = 500 * time.Millisecond
	// recheckInterval bounds how long a stream outlives its credentials.
	recheckInterval = 5 * time.Second
)

// credentials are the parts of a request that identify its user.
type credentials struct {
	token    string
	userName string // the user that the client expects, or for whom a portal acts
	session  string // its secret; set only if there is no token
	address  netip.Addr
}

func (a *Authenticator) credentialsOf(r *http.Request) credentials {
	c := credentials{userName: r.Header.Get("X-SLURM-USER-NAME"), address: httpserver.ClientAddress(r)}
	scheme, bearer, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	if !strings.EqualFold(scheme, "Bearer") {
		bearer = ""
	}
	c.token = cmp.Or(r.Header.Get("X-SLURM-USER-TOKEN"), strings.TrimSpace(bearer))
	if c.token == "" {
		c.session = r.Header.Get(pages.SessionHeader)
	}
	return c
}

// Require passes authenticated requests to next, with a httprpc.Client in their context, and rejects all
// others. It cancels the context of a request whose credentials expire or are revoked.
func (a *Authenticator) Require(next http.Handler, reject ErrorWriter) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		creds := a.credentialsOf(r)
		caller, err := a.authenticate(r.Context(), creds)
		if err != nil {
			a.rejectCredentials(w, r, reject, err)
			return
		}
		release, ok := a.requests.acquire(caller.User, time.Now())
		if !ok {
			rejectExcess(w, r, reject, fmt.Sprintf("a user may make %d requests a second and keep %d open", userRate, maxOpenRequests))
			return
		}
		defer release()
		ctx, cancel := context.WithCancel(r.Context())
		defer cancel()
		watcher := time.AfterFunc(recheckInterval, func() { a.cancelWhenInvalid(ctx, cancel, creds) })
		defer watcher.Stop()
		client := &httprpc.Client{Caller: caller, Transport: a.cfg.UserTransport}
		next.ServeHTTP(w, r.WithContext(httprpc.NewContext(ctx, client)))
	})
}

// cancelWhenInvalid calls cancel as soon as creds are refused. It returns when ctx is done.
func (a *Authenticator) cancelWhenInvalid(ctx context.Context, cancel context.CancelFunc, creds credentials) {
	for {
		if _, err := a.verify(ctx, creds); err != nil && !isUnavailable(err) {
			cancel()
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(recheckInterval):
		}
	}
}

// authenticate verifies creds against the latest state. Without a leader, it accepts credentials that
// were valid at the last contact, so that clients can still ask which controllers are up.
func (a *Authenticator) authenticate(ctx context.Context, creds credentials) (api.Caller, error) {
	if creds.token == "" && creds.session == "" {
		return api.Caller{}, errNoCredentials
	}
	staleErr := a.catchUp(ctx)
	caller, err := a.verify(ctx, creds)
	isReplicated := creds.session != "" || api.IsPortalToken(creds.token)
	if err != nil && staleErr != nil && isReplicated {
		return api.Caller{}, staleErr
	}
	return caller, err
}

func (a *Authenticator) catchUp(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	if err := a.cfg.CatchUp(ctx); err != nil {
		return api.Errorf(api.ErrUnavailable, "this controller has not caught up with a leader; retry")
	}
	return nil
}

// verify returns the user of creds according to the local state.
func (a *Authenticator) verify(ctx context.Context, creds credentials) (api.Caller, error) {
	var caller api.Caller
	var err error
	switch {
	case api.IsPortalToken(creds.token):
		return a.verifyPortal(ctx, creds)
	case creds.token == "":
		caller, err = a.verifySession(ctx, a.session(creds.session))
	case isIssuedBy(creds.token, a.settings().OIDC.Issuer):
		caller, err = a.verifyIDToken(ctx, creds.token)
	default:
		caller, err = a.cfg.VerifyToken(ctx, creds.token)
	}
	if err != nil {
		return api.Caller{}, err
	}
	if creds.userName != "" && creds.userName != caller.User {
		return api.Caller{}, fmt.Errorf("X-SLURM-USER-NAME is %q, but the token belongs to %s; only a portal token can act for others", creds.userName, caller.User)
	}
	caller.Host = creds.address.String()
	return caller, nil
}

func (a *Authenticator) settings() *settings.HTTP { return &a.cfg.Cluster.Snapshot().Cluster().HTTP }

func (a *Authenticator) trust() *state.Trust {
	return a.cfg.Cluster.Snapshot().Trust().Under(a.cfg.Authority)
}

// isUnavailable reports whether err means that credentials could not be checked.
func isUnavailable(err error) bool {
	rejection, ok := errors.AsType[*api.Error](err)
	return ok && rejection.IsRetryable()
}

// rejectCredentials responds to a failed authentication. Only failures count against an address, so that
// one client cannot lock out the other users of a login host or proxy.
func (a *Authenticator) rejectCredentials(w http.ResponseWriter, r *http.Request, reject ErrorWriter, err error) {
	switch {
	case !a.failures.allow(httpserver.ClientAddress(r).String(), time.Now()):
		rejectExcess(w, r, reject, "too many requests from this address failed to authenticate")
	case isUnavailable(err):
		w.Header().Set("Retry-After", "1")
		reject(w, r, http.StatusServiceUnavailable, &api.Error{Kind: api.ErrUnavailable, Text: err.Error()})
	default:
		a.logRefusal(r, err)
		w.Header().Set("WWW-Authenticate", "Bearer")
		reject(w, r, http.StatusUnauthorized, api.Reject(api.ErrDenied, api.CodeAuthentication).WithHint(err.Error()))
	}
}

var errNoCredentials = errors.New("send a token from `scontrol token` in X-SLURM-USER-TOKEN or as a bearer token, or sign in with `muster web`")

// logRefusal records a request whose credentials are not accepted. Every browser begins without any.
func (a *Authenticator) logRefusal(r *http.Request, err error) {
	if !errors.Is(err, errNoCredentials) {
		a.cfg.Log.Warn(logbuf.Refused, "host", httpserver.ClientAddress(r), "method", "HTTP", "err", fmt.Sprintf("%.200v", err))
	}
}

func rejectExcess(w http.ResponseWriter, r *http.Request, reject ErrorWriter, hint string) {
	w.Header().Set("Retry-After", "1")
	reject(w, r, http.StatusTooManyRequests, &api.Error{Kind: api.ErrBusy, Text: "Too many requests", Hint: hint})
}
