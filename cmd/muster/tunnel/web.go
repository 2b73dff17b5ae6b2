package tunnel

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/crypto/ssh"

	"muster/api/remote"
	"muster/internal/httpserver"
	"muster/job"
)

// keyParameter carries the key in a link.
const keyParameter = "muster_key"

// WebProxy does for one job and its owner what a gateway does: it admits browsers, and presents the job's secret.
// Its listeners keep out the other users of this host. The key of its link keeps out those of the laptop, and web pages.
type WebProxy struct {
	hostName string // the only one under which the job is served
	cookie   string
	key      string // the same for all proxies of an attempt, so that open tabs work again after a lost connection
	job      *httputil.ReverseProxy
}

// NewWebProxy returns a proxy for the job with --expose at the other end of client.
func NewWebProxy(client *ssh.Client, id job.ID) (*WebProxy, error) {
	ok, reply, err := client.SendRequest(remote.EndpointRequest, true, nil)
	if err == nil && !ok {
		err = errors.New("it serves none on this node")
	}
	var e remote.Endpoint
	if err == nil {
		err = ssh.Unmarshal(reply, &e)
	}
	if err != nil {
		return nil, fmt.Errorf("find the web application of job %d: %w", id, err)
	}
	return newWebProxy(id, e.Secret, func(ctx context.Context, _, _ string) (net.Conn, error) {
		if conn, err := client.DialContext(ctx, "unix", e.Socket); err == nil {
			return conn, nil
		}
		return client.DialContext(ctx, "tcp", "localhost:"+e.Port)
	}), nil
}

func newWebProxy(id job.ID, secret string, dial func(ctx context.Context, network, address string) (net.Conn, error)) *WebProxy {
	key := hmac.New(sha256.New, []byte(secret))
	key.Write([]byte(keyParameter))
	return &WebProxy{hostName: "localhost", cookie: fmt.Sprint("muster_job_", id), key: hex.EncodeToString(key.Sum(nil)[:16]), job: &httputil.ReverseProxy{
		Transport: &http.Transport{DialContext: dial, DisableCompression: true},
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme, r.Out.URL.Host = "http", "job"
			r.Out.URL.RawQuery = r.In.URL.RawQuery
			r.Out.Header.Set("Authorization", "Bearer "+secret)
			r.SetXForwarded()
		},
		ModifyResponse: func(response *http.Response) error {
			httpserver.Isolate(response.Header, response.Request)
			return nil
		},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			http.Error(w, fmt.Sprintf("Job %d does not answer (%v); see muster why %[1]d.", id, err), http.StatusBadGateway)
		},
		ErrorLog: log.New(io.Discard, "", 0), // it logs each response that a browser abandons
	}}
}

// Link returns the address that admits a browser through the given port of its own host.
func (p *WebProxy) Link(port int) string {
	return fmt.Sprintf("http://localhost:%d/?%s=%s", port, keyParameter, p.key)
}

// ForPort returns the handler for a port of this host, which moves browsers to a new name below localhost. Another user
// may have had the port before, and left a page or a service worker of localhost in the browser.
func (p *WebProxy) ForPort() http.Handler {
	fresh := *p
	fresh.hostName = strings.ToLower(rand.Text()) + ".localhost"
	return &fresh
}

// ServeHTTP implements http.Handler.
func (p *WebProxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	cookie, err := r.Cookie(p.cookie)
	hasKey := hmac.Equal([]byte(query.Get(keyParameter)), []byte(p.key))
	address := &url.URL{Host: r.Host}
	switch {
	case address.Hostname() != p.hostName && hasKey:
		// Anybody's name can lead here. Without TLS, browsers do not tell such a host where its requests come from.
		next := url.URL{Scheme: "http", Host: net.JoinHostPort(p.hostName, address.Port()), Path: r.URL.Path, RawQuery: r.URL.RawQuery}
		http.Redirect(w, r, next.String(), http.StatusSeeOther)
	case address.Hostname() != p.hostName:
		http.Error(w, "Open the link that muster open has printed.", http.StatusForbidden)
	case hasKey:
		http.SetCookie(w, &http.Cookie{Name: p.cookie, Value: p.key, Path: "/", HttpOnly: true, SameSite: http.SameSiteLaxMode})
		query.Del(keyParameter)
		next := url.URL{Scheme: "http", Host: r.Host, Path: r.URL.Path, RawQuery: query.Encode()}
		http.Redirect(w, r, next.String(), http.StatusSeeOther)
	case err != nil || !hmac.Equal([]byte(cookie.Value), []byte(p.key)):
		http.Error(w, "Use the whole link that muster open has printed.", http.StatusForbidden)
	case httpserver.IsCrossOrigin(r, "http://"+r.Host):
		http.Error(w, "Pages of other origins may not use this application.", http.StatusForbidden)
	case !httpserver.InterceptLink(w, r, "http://"+r.Host):
		p.job.ServeHTTP(w, r)
	}
}

// PrivateSocket is a Unix socket in a directory that only the caller can use. Unlike a port, no other user can take it over
// while an ssh -L still leads there.
type PrivateSocket struct {
	*net.UnixListener
	Path string
	file os.FileInfo
}

// ListenPrivately listens on the socket for a job. It replaces that of an earlier command, which may not have noticed yet
// that its terminal is gone.
func ListenPrivately(id job.ID) (*PrivateSocket, error) {
	host, err := os.Hostname() // hosts share home directories
	if err != nil {
		return nil, err
	}
	cache, errs := os.UserCacheDir()
	for _, parent := range []string{os.Getenv("XDG_RUNTIME_DIR"), cache} {
		if !filepath.IsAbs(parent) {
			continue
		}
		s, err := listenAt(filepath.Join(parent, "muster-open", fmt.Sprintf("%.20s-%d", host, id)))
		if err == nil {
			return s, nil
		}
		errs = errors.Join(errs, err)
	}
	return nil, fmt.Errorf("create a private socket: %w; set XDG_RUNTIME_DIR to a directory of your own with a short path", errs)
}

func listenAt(path string) (*PrivateSocket, error) {
	dir := filepath.Dir(path)
	if err := errors.Join(os.MkdirAll(dir, 0o700), os.Chmod(dir, 0o700)); err != nil {
		return nil, err
	}
	os.Remove(path) // if it remains, the listener fails
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: path})
	if err != nil {
		return nil, err
	}
	listener.SetUnlinkOnClose(false)
	file, err := os.Stat(path)
	if err != nil {
		return nil, errors.Join(err, listener.Close())
	}
	return &PrivateSocket{UnixListener: listener, Path: path, file: file}, nil
}

// Close stops listening, and removes the socket unless a later command has replaced it.
func (s *PrivateSocket) Close() error {
	if file, err := os.Stat(s.Path); err == nil && os.SameFile(file, s.file) {
		os.Remove(s.Path) // the next command replaces it otherwise
	}
	return s.UnixListener.Close()
}
