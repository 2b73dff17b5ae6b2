package images

import (
	"bytes"
	"io"
	"log"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/remote"
)

// Registry is an in-memory registry on a loopback address. It is safe for concurrent use.
type Registry struct {
	Host string // ADDRESS:PORT

	backend http.Handler
	server  *httptest.Server
	// uploads serves the same contents without authentication, counting or faults.
	uploads *httptest.Server

	mu       sync.Mutex
	logins   map[string]login  // by repository
	gets     map[string]int    // by blob digest
	stalls   map[string]*Stall // by blob digest
	requests int
}

type login struct {
	user     string
	password string
}

// NewRegistry starts a registry that stops at the end of the test.
func NewRegistry(t testing.TB) *Registry {
	r := &Registry{
		backend: registry.New(registry.Logger(log.New(io.Discard, "", 0))),
		logins:  make(map[string]login),
		gets:    make(map[string]int),
		stalls:  make(map[string]*Stall),
	}
	r.server = httptest.NewServer(r)
	r.uploads = httptest.NewServer(r.backend)
	r.Host = r.server.Listener.Addr().String()
	t.Cleanup(r.uploads.Close)
	t.Cleanup(r.Close)
	return r
}

// Close makes the registry unreachable.
func (r *Registry) Close() {
	r.server.CloseClientConnections()
	r.server.Close()
}

// Push stores an image or an index as REPOSITORY[:TAG] and returns HOST/REPOSITORY[:TAG].
func (r *Registry) Push(t testing.TB, repoTag string, img remote.Taggable) string {
	t.Helper()
	ref, err := name.ParseReference(r.uploads.Listener.Addr().String() + "/" + repoTag)
	check(t, err)
	check(t, remote.Push(ref, img))
	return r.Host + "/" + repoTag
}

// RequireLogin restricts a repository to one user, with basic authentication.
func (r *Registry) RequireLogin(repository, user, password string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.logins[repository] = login{user: user, password: password}
}

// Downloads returns the number of authorized GET requests for a layer.
func (r *Registry) Downloads(t testing.TB, layer v1.Layer) int {
	t.Helper()
	digest, err := layer.Digest()
	check(t, err)
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.gets[digest.String()]
}

// Requests returns the number of requests of any kind, except those of Push.
func (r *Registry) Requests() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.requests
}

// Stall is a download that pauses halfway. It ends with Resume, Break or the client's disconnection.
type Stall struct {
	Begun  chan struct{} // closed when the first half has been sent
	resume chan bool
}

// Resume sends the second half.
func (s *Stall) Resume() { s.resume <- true }

// Break closes the connection. It may be called before the download begins.
func (s *Stall) Break() { s.resume <- false }

// Stall pauses the next download of a layer. Later downloads are not affected.
func (r *Registry) Stall(t testing.TB, layer v1.Layer) *Stall {
	t.Helper()
	digest, err := layer.Digest()
	check(t, err)
	stall := &Stall{Begun: make(chan struct{}), resume: make(chan bool, 1)}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.stalls[digest.String()] = stall
	return stall
}

// ServeHTTP implements the registry's API.
func (r *Registry) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	stall, authorized := r.admit(req)
	switch {
	case !authorized:
		w.Header().Set("WWW-Authenticate", `Basic realm="test"`)
		http.Error(w, `{"errors":[{"code":"UNAUTHORIZED"}]}`, http.StatusUnauthorized)
	case stall != nil:
		r.serveStalled(w, req, stall)
	default:
		r.serve(w, req)
	}
}

// serve answers ranges as real registries do. The backend refuses one without an end, with which a download continues.
func (r *Registry) serve(w http.ResponseWriter, req *http.Request) {
	if req.Header.Get("Range") != "" {
		whole, response := req.Clone(req.Context()), httptest.NewRecorder()
		whole.Header.Del("Range")
		if r.backend.ServeHTTP(response, whole); response.Code == http.StatusOK {
			http.ServeContent(w, req, "", time.Time{}, bytes.NewReader(response.Body.Bytes()))
			return
		}
	}
	r.backend.ServeHTTP(w, req)
}

// admit counts and authenticates a request, and returns the Stall that applies to it, if any.
func (r *Registry) admit(req *http.Request) (stall *Stall, authorized bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.requests++
	repository, digest, isBlob := strings.Cut(strings.TrimPrefix(req.URL.Path, "/v2/"), "/blobs/")
	repository, _, _ = strings.Cut(repository, "/manifests/")
	user, password, _ := req.BasicAuth()
	want, restricted := r.logins[repository]
	if restricted && want != (login{user: user, password: password}) {
		return nil, false
	}
	if isBlob && req.Method == http.MethodGet {
		r.gets[digest]++
		stall = r.stalls[digest]
		delete(r.stalls, digest)
	}
	return stall, true
}

func (r *Registry) serveStalled(w http.ResponseWriter, req *http.Request, stall *Stall) {
	response := httptest.NewRecorder()
	r.serve(response, req)
	maps.Copy(w.Header(), response.Header())
	w.WriteHeader(response.Code)
	// Write errors mean that the client has disconnected, which the select below detects.
	_, _ = w.Write(response.Body.Next(response.Body.Len() / 2))
	_ = http.NewResponseController(w).Flush()
	close(stall.Begun)
	select {
	case resume := <-stall.resume:
		if !resume {
			panic(http.ErrAbortHandler)
		}
		_, _ = response.Body.WriteTo(w)
	case <-req.Context().Done():
	}
}
