package image

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"muster/test/framework/images"
)

// brokenWriter ends its connection after a number of bytes of the body.
type brokenWriter struct {
	http.ResponseWriter
	left int
}

func (w *brokenWriter) Write(p []byte) (int, error) {
	n, err := w.ResponseWriter.Write(p[:min(len(p), w.left)])
	if w.left -= n; n < len(p) {
		http.NewResponseController(w.ResponseWriter).Flush()
		panic(http.ErrAbortHandler)
	}
	return n, err
}

func TestOpen_ContinuesBrokenDownloads(t *testing.T) {
	registry := newRegistry(t)
	layer, data := randomLayer(t, 1<<20)
	registry.Push(t, "app", images.FromLayers(t, images.Config{}, layer))
	digest, err := layer.Digest()
	must(t, err)
	compressed, err := layer.Compressed()
	must(t, err)
	blob, err := io.ReadAll(compressed)
	must(t, err)
	send := func(w http.ResponseWriter, req *http.Request, limit int) {
		http.ServeContent(&brokenWriter{w, limit}, req, "", time.Time{}, bytes.NewReader(blob))
	}
	const part = 100 << 10
	for name, test := range map[string]struct {
		serve    func(w http.ResponseWriter, req *http.Request, n int) // n counts the requests from 1
		requests int32
		wantErr  string
	}{
		"every connection breaks": {func(w http.ResponseWriter, req *http.Request, _ int) { send(w, req, part) }, 11, ""},
		"outages in between": {func(w http.ResponseWriter, req *http.Request, n int) {
			if n%3 != 1 {
				w.WriteHeader(http.StatusServiceUnavailable)
				return
			}
			send(w, req, part)
		}, 31, ""},
		"ranges are ignored": {func(w http.ResponseWriter, req *http.Request, n int) {
			req.Header.Del("Range")
			send(w, req, n*6*part)
		}, 2, ""},
		"ranges are refused": {func(w http.ResponseWriter, req *http.Request, n int) {
			if req.Header.Get("Range") != "" {
				w.WriteHeader(http.StatusRequestedRangeNotSatisfiable)
				return
			}
			send(w, req, n*6*part)
		}, 3, ""},
		"another range is sent": {func(w http.ResponseWriter, req *http.Request, n int) {
			if req.Header.Get("Range") != "" {
				req.Header.Set("Range", "bytes=1-")
			}
			send(w, req, n*6*part)
		}, 3, ""},
		"the rest is wrong once": {func(w http.ResponseWriter, req *http.Request, n int) {
			if n == 2 {
				http.ServeContent(w, req, "", time.Time{}, bytes.NewReader(make([]byte, len(blob))))
				return
			}
			send(w, req, n*6*part)
		}, 3, ""},
		"no progress": {func(w http.ResponseWriter, req *http.Request, _ int) {
			req.Header.Del("Range")
			send(w, req, part)
		}, 5, "the download from"},
		"access is withdrawn": {func(w http.ResponseWriter, req *http.Request, n int) {
			if n > 1 {
				w.WriteHeader(http.StatusForbidden)
				return
			}
			send(w, req, part)
		}, 2, "403 Forbidden"},
	} {
		for _, isShared := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", shared ", isShared), func(t *testing.T) {
				var requests atomic.Int32
				host := serve(t, func(w http.ResponseWriter, req *http.Request) {
					switch {
					case strings.HasSuffix(req.URL.Path, digest.Hex):
						http.Redirect(w, req, "/store", http.StatusTemporaryRedirect)
					case req.URL.Path == "/store":
						test.serve(w, req, int(requests.Add(1)))
					default:
						registry.ServeHTTP(w, req)
					}
				})
				n := newNode(t)
				if isShared {
					n.opts.SharedDir = t.TempDir()
				}
				if test.wantErr == "" {
					wantFile(t, n.open(t, host+"/app").Layers[0], "data", data)
				} else {
					n.fail(t, host+"/app", test.wantErr)
				}
				if output := n.output(); requests.Load() != test.requests || strings.Contains(output, "warning") {
					t.Errorf("%d requests, want %d and no warning:\n%s", requests.Load(), test.requests, output)
				}
			})
		}
	}
}

func TestOpen_ReferralsToPrivateAddresses(t *testing.T) {
	registry := newRegistry(t)
	registry.Push(t, "app", smallImage(t, "app"))
	var reached atomic.Int32
	other := serve(t, func(w http.ResponseWriter, req *http.Request) {
		reached.Add(1)
		switch {
		case req.URL.Path == "/token":
			io.WriteString(w, `{"token":"granted"}`)
		case req.Header.Get("Authorization") != "" || strings.Contains(req.Host, aliasSuffix):
			t.Errorf("the store has got a token or the wrong name %s", req.Host)
		default:
			registry.ServeHTTP(w, req)
		}
	})
	byName := func(address string) string { return strings.Replace(address, "127.0.0.1", "localhost", 1) }
	front := func(part, store, realm string) string {
		return serve(t, func(w http.ResponseWriter, req *http.Request) {
			switch {
			case realm != "" && req.Header.Get("Authorization") != "Bearer granted":
				w.Header().Set("WWW-Authenticate", `Bearer realm="http://`+realm+`/token",service="test"`)
				w.WriteHeader(http.StatusUnauthorized)
			case store != "" && strings.Contains(req.URL.Path, part):
				http.Redirect(w, req, "http://"+store+req.URL.Path, http.StatusTemporaryRedirect)
			default:
				registry.ServeHTTP(w, req)
			}
		})
	}
	for _, host := range []string{
		byName(front("/blobs/", other, "")), byName(front("/", other, "")), front("/blobs/", byName(other), ""),
		front("", "", other), byName(front("/blobs/", other, other)),
	} {
		n := newPatientNode(t)
		wantFile(t, n.open(t, host+"/app").Layers[0], "name", "app")

		n = newPatientNode(t)
		n.opts.InsecureRegistries, n.opts.PlainHTTP = nil, host
		reached.Store(0)
		n.fail(t, host+"/app", "refers to the private address", "add "+host+" to internal_registries")
		if reached.Load() > 0 {
			t.Errorf("%s is not listed, but its referral was followed", host)
		}
		n.opts.InternalRegistries = []string{host}
		wantFile(t, n.open(t, host+"/app").Layers[0], "name", "app")
	}

	loop := serve(t, func(w http.ResponseWriter, req *http.Request) {
		if !strings.Contains(req.URL.Path, "/manifests/") {
			return
		}
		http.Redirect(w, req, req.URL.Path, http.StatusFound)
	})
	newPatientNode(t).fail(t, loop+"/app", "redirects more than 10 times")
}

// The policy is tested without a transport, so that no request can leave.
func TestAdmit_RefusesSpecialAddresses(t *testing.T) {
	guard := &guardedTransport{registry: &url.URL{Host: "registry.example"}, isInternal: true}
	for location, isAllowed := range map[string]bool{
		"https://10.1.2.3:9000/": true, "https://[fd12::1]/": true, "http://10.1.2.3/": false, "ftp://10.1.2.3/": false,
		"https://169.254.0.1/": false, "https://[::ffff:169.254.0.1]/": false, "https://[fe80::1%25lo]/": false,
		"https://0.0.0.0/": false, "https://0x7f000001/": false, "https://127.1/": false,
	} {
		req, err := http.NewRequest(http.MethodGet, guard.alias(location), nil)
		must(t, err)
		if _, err := guard.admit(t.Context(), req); (err == nil) != isAllowed {
			t.Errorf("%s: %v", location, err)
		}
	}
}
