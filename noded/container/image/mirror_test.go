package image

import (
	"io"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"muster/test/framework/images"
)

// newPatientNode returns a node that outlasts the test if it keeps retrying.
func newPatientNode(t *testing.T, mirrors ...string) *node {
	n := newNode(t)
	n.opts.retries.Patience = time.Hour
	n.opts.Mirrors = mirrors
	return n
}

// closedPort refuses connections.
const closedPort = "127.0.0.1:1"

func writeLogin(t *testing.T, password string) {
	must(t, os.MkdirAll(EnrootConfigDir(), 0o700))
	must(t, os.WriteFile(credentialsPath(), []byte("machine 127.0.0.1 login user password "+password), 0o600))
}

func TestOpen_OutlastsThrottling(t *testing.T) {
	registry := newRegistry(t)
	registry.Push(t, "app", smallImage(t, "app"))
	for _, part := range []string{"/v2/", "/manifests/", "/blobs/"} {
		var requests, notBeforeMS atomic.Int64
		host := serve(t, func(w http.ResponseWriter, req *http.Request) {
			if time.Now().UnixMilli() < notBeforeMS.Load() {
				t.Errorf("%s was requested before Retry-After had passed", req.URL)
			}
			if !strings.Contains(req.URL.Path, part) || requests.Add(1) > 10 {
				registry.ServeHTTP(w, req)
				return
			}
			if requests.Load() == 1 {
				notBeforeMS.Store(time.Now().UnixMilli() + 1000)
				w.Header().Set("Retry-After", "1")
			}
			w.WriteHeader(http.StatusTooManyRequests)
		})
		wantFile(t, newPatientNode(t).open(t, host+"/app").Layers[0], "name", "app")
	}
}

func TestOpen_BadInputFailsAtOnce(t *testing.T) {
	registry := newRegistry(t)
	source := registry.Push(t, "app", smallImage(t, "app"))
	registry.RequireLogin("app", "user", "right")
	writeLogin(t, "wrong")
	for _, n := range []*node{newPatientNode(t), newPatientNode(t, registry.Host+"="+closedPort)} {
		n.fail(t, source, "authentication to registry "+registry.Host+" failed")
		n.fail(t, registry.Host+"/mistyped", "not found in registry "+registry.Host)
		n.fail(t, closedPort+"/app", "is unreachable")
	}
	newPatientNode(t, closedPort+"="+registry.Host).fail(t, closedPort+"/mistyped", "from its mirror: not found")

	exhausted := serve(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Retry-After", time.Now().Add(6*time.Hour).UTC().Format(http.TimeFormat))
		w.WriteHeader(http.StatusTooManyRequests)
	})
	newPatientNode(t).fail(t, exhausted+"/app", "limits the rate", "asks to wait")
}

func TestMirror_ServesWithoutTheRegistry(t *testing.T) {
	contents := newRegistry(t)
	contents.Push(t, "hub/library/app", smallImage(t, "app"))
	var requests atomic.Int32
	mirror := serve(t, func(w http.ResponseWriter, req *http.Request) {
		if ns := req.FormValue("ns"); ns != "docker.io" {
			t.Errorf("ns = %q", ns)
		}
		if requests.Add(1) < 6 {
			w.WriteHeader(http.StatusTooManyRequests)
			return
		}
		contents.ServeHTTP(w, req)
	})
	other := serve(t, func(http.ResponseWriter, *http.Request) { t.Error("a wrong mirror was asked") })
	img := newPatientNode(t, "nvcr.io="+other, "docker.io="+closedPort, "docker.io="+mirror+"/hub", "docker.io="+other).open(t, "app")
	wantFile(t, img.Layers[0], "name", "app")
	wantContains(t, img.Source, "docker.io#library/app@")
}

func TestMirror_FallsBackAndGetsNoCredentials(t *testing.T) {
	registry, contents := newRegistry(t), images.NewRegistry(t)
	image := smallImage(t, "app")
	source := registry.Push(t, "app", image)
	contents.Push(t, "app", image)
	registry.RequireLogin("app", "user", "s3cret")
	writeLogin(t, "s3cret") // for all ports of the mirrors' host
	challenge := func(scheme string) http.HandlerFunc {
		return func(w http.ResponseWriter, req *http.Request) {
			w.Header().Set("WWW-Authenticate", scheme+` realm="http://`+req.Host+`/token"`)
			w.WriteHeader(http.StatusUnauthorized)
		}
	}
	forge := func(w http.ResponseWriter, _ *http.Request) {
		w.(http.Flusher).Flush() // omits Content-Length
		io.WriteString(w, "{}")
	}
	for name, test := range map[string]struct {
		request  string // a part of "METHOD PATH"
		fault    http.HandlerFunc
		warnings int
	}{
		"dead":             {"/", func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }, 1},
		"silent":           {"/", func(_ http.ResponseWriter, req *http.Request) { <-req.Context().Done() }, 1},
		"always throttled": {"/", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusTooManyRequests) }, 1},
		"wrong manifest":   {"GET /v2/app/manifests/", forge, 1},
		"wrong blob":       {"/blobs/", forge, 1},
		"lacks the image":  {"/manifests/", http.NotFound, 0},
		"wants a password": {"/", challenge("Basic"), 0},
		"wants a token":    {"/", challenge("Bearer"), 0},
	} {
		t.Run(name, func(t *testing.T) {
			var faults atomic.Int32
			n := newPatientNode(t, registry.Host+"="+serve(t, func(w http.ResponseWriter, req *http.Request) {
				if req.Header.Get("Authorization") != "" || req.ContentLength != 0 {
					t.Errorf("the mirror has received credentials with %s", req.URL)
				}
				if !strings.Contains(req.Method+" "+req.URL.Path, test.request) {
					contents.ServeHTTP(w, req)
					return
				}
				faults.Add(1)
				test.fault(w, req)
			}))
			n.opts.stallTimeout = time.Second
			n.opts.retries.Patience = 3 * time.Second
			wantFile(t, n.open(t, source).Layers[0], "name", "app")
			if output := n.output(); faults.Load() == 0 || strings.Count(output, "skipping a mirror") != test.warnings {
				t.Errorf("want %d warnings after %d faults:\n%s", test.warnings, faults.Load(), output)
			}
		})
	}
}
