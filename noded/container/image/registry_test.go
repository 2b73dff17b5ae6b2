package image

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/types"

	"muster/internal/retry"
	"muster/noded/data/cache"
	"muster/test/framework/images"
)

// smallImage returns an image with a file /name.
func smallImage(t testing.TB, name string) v1.Image {
	return images.FromLayers(t, images.Config{}, images.Layer(t, images.Files{"name": {Data: name}}))
}

// randomLayer returns an incompressible layer with a file /data.
func randomLayer(t testing.TB, size int) (v1.Layer, string) {
	data := make([]byte, size)
	rand.Read(data)
	return images.Layer(t, images.Files{"data": {Data: string(data)}}), string(data)
}

func newRegistry(t testing.TB) *images.Registry {
	isolateHome(t)
	return images.NewRegistry(t)
}

// serve starts a server and returns its address.
func serve(t *testing.T, handler http.HandlerFunc) string {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}

func TestOpen_Registry(t *testing.T) {
	registry := newRegistry(t)
	lower := images.Layer(t, images.Files{"name": {Data: "lower"}})
	upper := images.Layer(t, images.Files{"name": {Data: "upper"}})
	config := images.Config{Env: []string{"PATH=/bin", "A=b"}, WorkingDir: "/work", Entrypoint: []string{"/init", "-v"}}
	source := registry.Push(t, "team/app:v1", images.FromLayers(t, config, lower, upper))
	n := newNode(t)
	var wg sync.WaitGroup
	for range 4 {
		wg.Go(func() {
			img, err := Open(t.Context(), source, n.opts)
			if err != nil {
				t.Error(err)
				return
			}
			img.Close()
		})
	}
	wg.Wait()
	if len(n.messages) != 2 {
		t.Errorf("messages = %q, want two", n.messages)
	}
	wantContains(t, n.output(), "pulling image "+source, "pulled image "+source+": ", "B/s)")

	img := n.open(t, strings.Replace(source, "/", "#", 1))
	wantFile(t, img.Layers[0], "name", "upper")
	wantFile(t, img.Layers[1], "name", "lower")
	if want := (Config{Env: config.Env, WorkDir: "/work", Entrypoint: config.Entrypoint}); !reflect.DeepEqual(img.Config, want) {
		t.Errorf("Config = %+v, want %+v", img.Config, want)
	}
	if output := n.output(); output != "" {
		t.Errorf("a cached image printed %q", output)
	}
	n.open(t, registry.Push(t, "other", images.FromLayers(t, config, lower)))
	if got := registry.Downloads(t, lower) + registry.Downloads(t, upper); got != 2 {
		t.Errorf("%d downloads of two layers", got)
	}
}

func TestOpen_PinAndAccess(t *testing.T) {
	registry := newRegistry(t)
	source := registry.Push(t, "app:v1", smallImage(t, "old"))
	n := newNode(t)
	pins := make(map[string]string)
	n.opts.Pin = func(reference string, resolve func() (string, error)) (digest string, err error) {
		if pins[reference] == "" {
			pins[reference], err = resolve()
		}
		return pins[reference], err
	}
	first := n.open(t, source)
	registry.Push(t, "app:v1", smallImage(t, "new"))
	wantRequests := func(want int, name string) {
		t.Helper()
		before := registry.Requests()
		wantFile(t, n.open(t, source).Layers[0], "name", name)
		if got := registry.Requests() - before; got != want {
			t.Errorf("%d requests, want %d", got, want)
		}
	}
	const pingAndHead = 2
	wantRequests(pingAndHead, "old")
	n.opts.Verified = true
	wantRequests(0, "old")
	n.opts.Verified = false

	clear(pins)
	wantFile(t, n.open(t, source).Layers[0], "name", "new")
	clear(pins)
	wantRequests(pingAndHead, "new")
	wantFile(t, newNode(t).open(t, first.Source).Layers[0], "name", "old")

	registry.RequireLogin("app", "user", "password")
	n.fail(t, source, "requires authentication")
	n.fail(t, first.Source, "requires authentication")
}

func TestOpen_UnreachableRegistry(t *testing.T) {
	registry := newRegistry(t)
	source := registry.Push(t, "app:v1", smallImage(t, "cached"))
	n := newNode(t)
	pinned := n.open(t, source).Source
	n.fail(t, registry.Host+"/app:v2", "not found in registry", "check the image's name and tag")
	n.output()
	registry.Close()
	for _, source := range []string{source, pinned} {
		wantFile(t, n.open(t, source).Layers[0], "name", "cached")
		wantContains(t, n.output(), "warning: using the cached copy", "unreachable")
		newNode(t).fail(t, source, source, "is unreachable", "connection refused")
	}
}

func TestOpen_RegistryFaults(t *testing.T) {
	registry := newRegistry(t)
	image := smallImage(t, "app")
	registry.Push(t, "app", image)
	layers, err := image.Layers()
	must(t, err)
	layer, err := layers[0].Digest()
	must(t, err)
	status := func(code int) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "s3cret", code) }
	}
	text := func(body string) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, body) }
	}
	const always = 1000
	tests := []struct {
		name    string
		request string // a part of "METHOD PATH"
		times   int32
		fault   http.HandlerFunc
		wantErr string
	}{
		{"brief outage", "/v2/", retry.MinTries - 1, status(503), ""},
		{"long outage", "/manifests/", always, status(503), "is unavailable"},
		{"rate limit", "/manifests/", always, status(429), "limits the rate"},
		{"forbidden", "/manifests/", 1, status(403), "403 Forbidden"},
		{"HEAD refused", "HEAD ", always, status(405), ""},
		{"HEAD without digest", "HEAD ", always, text(""), ""},
		{"huge manifest", "GET /v2/app/manifests/", always, text(strings.Repeat(" ", maxMetadataBytes+1)), "exceeds 4.0 MiB"},
		{"wrong manifest", "GET /v2/app/manifests/", always, text("{}"), "does not match"},
		{"damaged layer once", layer.Hex, 1, text("damaged"), ""},
		{"damaged layer", layer.Hex, always, text("damaged"), "do not match the digest"},
		{"valid archive with another digest", layer.Hex, always, text(""), "do not match the digest"},
		{"oversized layer", layer.Hex, always, text(strings.Repeat("\x00", 1<<20)), "larger than declared"},
		{"missing layer", layer.Hex, always, status(404), "lacks this part"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			var faults atomic.Int32
			source := serve(t, func(w http.ResponseWriter, req *http.Request) {
				if strings.Contains(req.Method+" "+req.URL.Path, test.request) && faults.Add(1) <= test.times {
					test.fault(w, req)
					return
				}
				registry.ServeHTTP(w, req)
			}) + "/app"
			n := newNode(t)
			if test.wantErr == "" {
				wantFile(t, n.open(t, source).Layers[0], "name", "app")
				return
			}
			if err := n.fail(t, source, test.wantErr); strings.Contains(err.Error(), "s3cret") {
				t.Errorf("the error contains the response: %v", err)
			}
			wantEmptyDir(t, n.dir)
			if faults.Load() > retry.MinTries {
				t.Errorf("%d attempts, want at most %d", faults.Load(), retry.MinTries)
			}
		})
	}
}

func TestOpen_BearerToken(t *testing.T) {
	registry := newRegistry(t)
	registry.Push(t, "app", smallImage(t, "app"))
	host := serve(t, func(w http.ResponseWriter, req *http.Request) {
		switch {
		case req.URL.Path == "/token" && req.FormValue("scope") == "repository:app:pull":
			io.WriteString(w, `{"token":"granted"}`)
		case req.Header.Get("Authorization") == "Bearer granted":
			registry.ServeHTTP(w, req)
		default:
			w.Header().Set("WWW-Authenticate", fmt.Sprintf(`Bearer realm="http://%s/token"`, req.Host))
			w.WriteHeader(http.StatusUnauthorized)
		}
	})
	n := newNode(t)
	wantFile(t, n.open(t, host+"/app").Layers[0], "name", "app")
	n.fail(t, host+"/other", "requires authentication")
}

func TestOpen_InterruptedDownload(t *testing.T) {
	registry := newRegistry(t)
	layer, data := randomLayer(t, 1<<20)
	source := registry.Push(t, "app", images.FromLayers(t, images.Config{}, layer))
	t.Run("broken", func(t *testing.T) {
		registry.Stall(t, layer).Break()
		n := newNode(t)
		// The space of the failed attempt must not count.
		store, err := cache.Open(n.dir, 3<<19)
		must(t, err)
		n.opts.Store = store
		wantFile(t, n.open(t, source).Layers[0], "data", data)
	})
	t.Run("stalled", func(t *testing.T) {
		registry.Stall(t, layer)
		n := newNode(t)
		n.opts.stallTimeout = 300 * time.Millisecond
		wantFile(t, n.open(t, source).Layers[0], "data", data)
	})
	t.Run("canceled", func(t *testing.T) {
		stall := registry.Stall(t, layer)
		ctx, cancel := context.WithCancel(t.Context())
		go func() {
			<-stall.Begun
			cancel()
		}()
		n := newNode(t)
		if _, err := Open(ctx, source, n.opts); !errors.Is(err, context.Canceled) {
			t.Errorf("Open returned %v, want a cancellation", err)
		}
		wantEmptyDir(t, n.dir)
	})
}

func TestOpen_RequiresTLS(t *testing.T) {
	registry := newRegistry(t)
	registry.Push(t, "app", smallImage(t, "app"))

	// The library alone would use plain HTTP for a private address.
	ref, err := parseReference("10.0.0.1:5000/app", nil)
	must(t, err)
	c := newClient(t.Context(), ref, Options{stallTimeout: time.Minute})
	c.transport.Proxy = nil
	dial := c.transport.DialContext
	c.transport.DialContext = func(ctx context.Context, network, _ string) (net.Conn, error) {
		return dial(ctx, network, registry.Host)
	}
	_, err = c.resolve(t.Context(), "")
	wantContains(t, fmt.Sprint(err), "uses plain HTTP", "insecure_registries")
	if registry.Requests() != 0 {
		t.Error("a request was sent without TLS")
	}

	server := httptest.NewUnstartedServer(registry)
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Close()
	newNode(t).fail(t, server.Listener.Addr().String()+"/app", "cannot verify the certificate", "SSL_CERT_FILE")
}

func TestOpen_Manifests(t *testing.T) {
	registry := newRegistry(t)
	n := newNode(t)
	entry := func(architecture, variant string) mutate.IndexAddendum {
		platform := &v1.Platform{OS: "linux", Architecture: architecture, Variant: variant}
		return mutate.IndexAddendum{Add: smallImage(t, architecture+variant), Descriptor: v1.Descriptor{Platform: platform}}
	}
	index := mutate.AppendManifests(empty.Index, entry("mips", ""), entry(runtime.GOARCH, "v9"), entry(runtime.GOARCH, ""))
	wantFile(t, n.open(t, registry.Push(t, "index", index)).Layers[0], "name", runtime.GOARCH)
	n.fail(t, registry.Push(t, "mips-index", mutate.AppendManifests(empty.Index, entry("mips", ""))), `built for "linux/mips"`)

	mips, err := mutate.ConfigFile(smallImage(t, "mips"), &v1.ConfigFile{OS: "linux", Architecture: "mips"})
	must(t, err)
	n.fail(t, registry.Push(t, "mips", mips), `built for "linux/mips", but this node is linux/`+runtime.GOARCH)

	layer := images.Layer(t, images.Files{"foreign": {}})
	n.fail(t, registry.Push(t, "empty", images.FromLayers(t, images.Config{})), "not a container image")
	n.fail(t, registry.Push(t, "deep", images.FromLayers(t, images.Config{}, slices.Repeat([]v1.Layer{layer}, maxLayers+1)...)), "257 layers")
	huge := images.Config{Env: []string{"A=" + strings.Repeat("a", maxMetadataBytes)}}
	n.fail(t, registry.Push(t, "huge", images.FromLayers(t, huge, layer)), "exceeds 4.0 MiB")

	external := serve(t, func(http.ResponseWriter, *http.Request) { t.Error("the URL of a foreign layer was followed") })
	absent := static.NewLayer([]byte("absent"), types.DockerForeignLayer)
	foreign, err := mutate.Append(smallImage(t, "foreign"), mutate.Addendum{Layer: absent, URLs: []string{"http://" + external}})
	must(t, err)
	n.fail(t, registry.Push(t, "foreign", foreign), "external URLs are not followed")
}

func TestOpen_FullDisk(t *testing.T) {
	if !inNamespace(t, 0) {
		return
	}
	registry := newRegistry(t)
	layer, _ := randomLayer(t, 1<<20)
	source := registry.Push(t, "app", images.FromLayers(t, images.Config{}, layer))
	dir := mount(t, "tmpfs", "size=256k")

	n := newNode(t)
	n.opts.SharedDir = dir
	n.open(t, source)
	wantContains(t, n.output(), "pulling directly", "no space left")
	must(t, os.RemoveAll(dir+"/1234"))

	n = newNode(t)
	store, err := cache.Open(dir, testCacheBytes)
	must(t, err)
	n.opts.Store = store
	n.fail(t, source, "is full", "muster cache prune")
	wantEmptyDir(t, dir)
}

// BenchmarkColdPull pulls 1 GiB in eight gzip layers from a registry on this host to an empty cache. Each
// layer has a library of 96 MiB and 2,048 files of 16 KiB, which compress to about half their size.
func BenchmarkColdPull(b *testing.B) {
	const layerCount = 8
	text := func(size int) string {
		data := make([]byte, size)
		rand.Read(data)
		for i := range data {
			data[i] &= 0x0f
		}
		return string(data)
	}
	var layers []v1.Layer
	for range layerCount {
		files := images.Files{"lib/large.so": {Data: text(96 << 20)}}
		for i := range 2048 {
			files[fmt.Sprintf("lib/python/package%d/module%d.py", i/32, i)] = images.File{Data: text(16 << 10)}
		}
		layers = append(layers, images.Layer(b, files))
	}
	source := newRegistry(b).Push(b, "large", images.FromLayers(b, images.Config{}, layers...))
	b.SetBytes(1 << 30)
	for b.Loop() {
		store, err := cache.Open(b.TempDir(), 2<<30)
		must(b, err)
		img, err := Open(b.Context(), source, Options{Store: store, InsecureRegistries: []string{"127.0.0.1"}})
		must(b, err)
		img.Close()
	}
}

// The registry library trusts the digest header of a response that claims to be a signed manifest.
func TestOpen_ForgedManifest(t *testing.T) {
	registry := newRegistry(t)
	forged := smallImage(t, "forged")
	registry.Push(t, "app:v1", forged)
	manifest, err := forged.RawManifest()
	must(t, err)
	digest, err := smallImage(t, "genuine").Digest()
	must(t, err)
	host := serve(t, func(w http.ResponseWriter, req *http.Request) {
		if !strings.Contains(req.URL.Path, "/manifests/") {
			registry.ServeHTTP(w, req)
			return
		}
		w.Header().Set("Content-Type", string(types.DockerManifestSchema1Signed))
		w.Header().Set("Docker-Content-Digest", digest.String())
		w.Write(manifest)
	})
	newNode(t).fail(t, host+"/app@"+digest.String(), errDigestMismatch.Error())
}
