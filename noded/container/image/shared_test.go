package image

import (
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"muster/test/framework/images"
)

func newSharingNode(t *testing.T, shared string) *node {
	n := newNode(t)
	n.opts.SharedDir = shared
	return n
}

func sharedPath(t *testing.T, shared string, layer v1.Layer) string {
	digest, err := layer.Digest()
	must(t, err)
	return filepath.Join(shared, "1234", "sha256-"+digest.Hex)
}

func TestShared_DownloadsOnce(t *testing.T) {
	registry := newRegistry(t)
	layer, data := randomLayer(t, 1<<20)
	source := registry.Push(t, "app", images.FromLayers(t, images.Config{}, layer))
	shared := t.TempDir()
	wantDownloads := func(want int) {
		t.Helper()
		if got := registry.Downloads(t, layer); got != want {
			t.Errorf("%d downloads, want %d", got, want)
		}
	}
	var wg sync.WaitGroup
	for range 4 {
		n := newSharingNode(t, shared)
		wg.Go(func() {
			img, err := Open(t.Context(), source, n.opts)
			if err != nil {
				t.Error(err)
				return
			}
			defer img.Close()
			wantFile(t, img.Layers[0], "data", data)
		})
	}
	wg.Wait()
	wantDownloads(1)

	// A corrupt blob is replaced, and the remains of killed downloads are removed.
	blob := sharedPath(t, shared, layer)
	abandoned := filepath.Join(shared, "1234", "sha256-other"+partialSuffix)
	must(t, os.WriteFile(blob, []byte("corrupt"), 0o600))
	must(t, os.WriteFile(blob+partialSuffix, make([]byte, 2<<20), 0o600))
	must(t, os.WriteFile(abandoned, nil, 0o600))
	for range 2 {
		wantFile(t, newSharingNode(t, shared).open(t, source).Layers[0], "data", data)
		wantDownloads(2)
	}
	if partials, _ := filepath.Glob(filepath.Join(shared, "1234", "*"+partialSuffix)); len(partials) > 0 {
		t.Errorf("partial downloads remain: %v", partials)
	}

	registry.RequireLogin("app", "user", "password")
	newSharingNode(t, shared).fail(t, source, "requires authentication")
}

func TestShared_EvictsLeastRecentlyUsed(t *testing.T) {
	registry := newRegistry(t)
	shared := t.TempDir()
	var layers []v1.Layer
	for _, size := range []int{100 << 10, 100 << 10, 100 << 10, 300 << 10} {
		layer, _ := randomLayer(t, size)
		layers = append(layers, layer)
	}
	for step, i := range []int{0, 1, 0, 2, 3} {
		n := newSharingNode(t, shared)
		n.opts.SharedMaxBytes = 250 << 10
		n.open(t, registry.Push(t, "app", images.FromLayers(t, images.Config{}, layers[i])))
		if step < 2 { // independent of the file system's resolution of time
			must(t, os.Chtimes(sharedPath(t, shared, layers[i]), time.Time{}, time.Unix(int64(step+1), 0)))
		}
	}
	for i, want := range []bool{true, false, true, false} {
		if _, err := os.Stat(sharedPath(t, shared, layers[i])); (err == nil) != want {
			t.Errorf("layer %d: %v, want kept = %v", i, err, want)
		}
	}
}

func TestShared_Unusable(t *testing.T) {
	registry := newRegistry(t)
	layer := images.Layer(t, images.Files{"name": {Data: "app"}})
	source := registry.Push(t, "app", images.FromLayers(t, images.Config{}, layer))
	pull := func(t *testing.T, shared, wantCause string) {
		n := newSharingNode(t, shared)
		n.opts.stallTimeout = 200 * time.Millisecond
		wantFile(t, n.open(t, source).Layers[0], "name", "app")
		wantContains(t, n.output(), "warning: pulling directly", wantCause)
	}
	t.Run("missing", func(t *testing.T) { pull(t, t.TempDir()+"/missing", "no such file") })
	t.Run("symbolic link", func(t *testing.T) {
		shared := t.TempDir()
		target := t.TempDir()
		must(t, os.Symlink(target, shared+"/1234"))
		pull(t, shared, "not a directory of the job's user")
		wantEmptyDir(t, target)
	})
	t.Run("other owner", func(t *testing.T) {
		shared := t.TempDir()
		must(t, os.Mkdir(shared+"/1234", 0o777))
		if err := os.Chown(shared+"/1234", os.Geteuid()+1, -1); err != nil {
			t.Skip("needs root")
		}
		pull(t, shared, "not a directory of the job's user")
		wantEmptyDir(t, shared+"/1234")
	})
	t.Run("suspended download", func(t *testing.T) {
		shared := t.TempDir()
		root, err := openPrivateDir(shared + "/1234")
		must(t, err)
		defer root.Close()
		other := &sharedCache{root: root}
		lock, err := other.tryLock(filepath.Base(sharedPath(t, shared, layer)) + partialSuffix)
		must(t, err)
		defer lock.Close()
		pull(t, shared, "makes no progress")
	})
}
