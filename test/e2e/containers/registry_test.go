//go:build full

package containers

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/iotest"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/remote"

	"muster/test/framework/images"
	"muster/test/framework/poll"
	"muster/test/framework/ports"
)

// startRegistry runs the real registry with its files in dir, and returns its address and a function that stops it.
func startRegistry(t *testing.T, dir, moreConfig string) (address string, stop func()) {
	requirePrograms(t, "docker-registry")
	address = fmt.Sprint("127.0.0.1:", ports.Reserve(t))
	config := t.TempDir() + "/config.yml"
	writeFile(t, config, fmt.Sprintf("version: 0.1\nstorage: {filesystem: {rootdirectory: %q}}\nhttp: {addr: %q}\n%s\n", dir, address, moreConfig))
	registry := exec.Command("docker-registry", "serve", config)
	registry.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := registry.Start(); err != nil {
		t.Fatal(err)
	}
	stop = func() {
		registry.Process.Kill()
		registry.Wait()
	}
	t.Cleanup(stop)
	poll.Until(t, "the registry listens", func() bool {
		response, err := http.Get("http://" + address)
		return err == nil && response.Body.Close() == nil
	})
	return address, stop
}

func TestRegistry_BrokenConnectionsAndObjectStore(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	address, _ := startRegistry(t, dir, "")
	data := make([]byte, 8<<20)
	rand.Read(data)
	ref, err := name.ParseReference(address + "/app")
	if err == nil {
		err = remote.Write(ref, images.New(t, images.Config{}, images.Layer(t, images.Files{"data": {Data: string(data)}})))
	}
	if err != nil {
		t.Fatal(err)
	}
	sh := newSiteWith(t, `internal_registries = ["localhost"]`, "").newShell(t, os.Getuid())
	if err := os.WriteFile(sh.dir+"/data", data, 0o644); err != nil {
		t.Fatal(err)
	}

	var continued atomic.Int32
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: address})
	proxy.ErrorLog = log.New(io.Discard, "", 0)
	proxy.ModifyResponse = func(r *http.Response) error {
		const limit = 3 << 20
		if r.StatusCode == http.StatusPartialContent {
			continued.Add(1)
		}
		if r.ContentLength > limit {
			r.Body = struct {
				io.Reader
				io.Closer
			}{io.MultiReader(io.LimitReader(r.Body, limit), iotest.ErrReader(errors.New("broken"))), r.Body}
		}
		return nil
	}
	network := httptest.NewServer(proxy)
	defer network.Close()
	sh.expect("srun -Q -w n1 --container-image="+network.Listener.Addr().String()+"/app cat /data | cmp - data", "")
	if continued.Load() < 2 {
		t.Errorf("the registry has continued %d downloads", continued.Load())
	}

	store := httptest.NewServer(http.FileServer(http.Dir(dir)))
	defer store.Close()
	address, _ = startRegistry(t, dir, fmt.Sprintf("middleware: {storage: [{name: redirect, options: {baseurl: %q}}]}", store.URL))
	named := strings.Replace(address, "127.0.0.1", "localhost", 1)
	sh.run("ENROOT_ALLOW_HTTP=y srun -Q -w n2 enroot import -o app.sqsh 'docker://" + named + "#app'")
	sh.expect("srun -Q --container-image=./app.sqsh cat /data | cmp - data", "")
	unlisted := newSite(t, "").newShell(t, os.Getuid())
	unlisted.expectFailure("ENROOT_ALLOW_HTTP=y srun -Q enroot import -o app.sqsh 'docker://"+named+"#app'", "add "+named+" to internal_registries")
}
