// Package images builds small container images for tests from the host's own programs, and serves them
// from an in-process registry. It needs no packages beyond those of a minimal Linux installation.
package images

import (
	"archive/tar"
	"bytes"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"github.com/klauspost/compress/gzip"
)

// DefaultPath is the PATH variable of an image whose Config sets none.
const DefaultPath = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// ModTime is the modification time of the files in the layers that this package builds, in Unix seconds.
const ModTime = 1700000000

// File is a regular file, a directory or a symbolic link.
type File struct {
	Data string
	// Mode may include fs.ModeDir. The default permissions are 0755 for directories and for files that
	// begin with "#!", and 0644 for other files.
	Mode fs.FileMode
	Link string // the target of a symbolic link
}

// Files maps paths, with or without a leading slash, to files. Parent directories are implied. In a
// layer, a file named DIR/.wh.NAME deletes DIR/NAME from the layers below.
type Files map[string]File

// Config is the configuration of an image.
type Config struct {
	Env        []string // NAME=value
	WorkingDir string
	Entrypoint []string
	Volumes    map[string]struct{}
}

// New returns an image that consists of the Base layer and then layers.
func New(t testing.TB, config Config, layers ...v1.Layer) v1.Image {
	t.Helper()
	return FromLayers(t, config, append([]v1.Layer{Base(t)}, layers...)...)
}

// FromLayers returns an image for this host's platform that consists only of layers, lowest first.
func FromLayers(t testing.TB, config Config, layers ...v1.Layer) v1.Image {
	t.Helper()
	env := config.Env
	if !slices.ContainsFunc(env, func(v string) bool { return strings.HasPrefix(v, "PATH=") }) {
		env = append([]string{DefaultPath}, env...)
	}
	base := mutate.ConfigMediaType(mutate.MediaType(empty.Image, types.OCIManifestSchema1), types.OCIConfigJSON)
	img, err := mutate.ConfigFile(base, &v1.ConfigFile{
		OS:           "linux",
		Architecture: runtime.GOARCH,
		RootFS:       v1.RootFS{Type: "layers"},
		Config:       v1.Config{Env: env, WorkingDir: config.WorkingDir, Entrypoint: config.Entrypoint, Volumes: config.Volumes},
	})
	check(t, err)
	img, err = mutate.AppendLayers(img, layers...)
	check(t, err)
	return img
}

// Layer returns a gzip-compressed layer that contains files.
func Layer(t testing.TB, files Files) v1.Layer {
	t.Helper()
	layer, err := buildLayer(files)
	check(t, err)
	return layer
}

// gzipLayer is a layer in memory whose uncompressed digest is known.
type gzipLayer struct {
	v1.Layer
	diffID v1.Hash
}

// DiffID returns the digest of the uncompressed layer.
func (l gzipLayer) DiffID() (v1.Hash, error) { return l.diffID, nil }

func buildLayer(files Files) (v1.Layer, error) {
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	files = files.complete()
	for _, name := range slices.Sorted(maps.Keys(files)) {
		file := files[name]
		header := &tar.Header{Name: name, Mode: int64(file.Mode.Perm()), ModTime: time.Unix(ModTime, 0)}
		switch {
		case file.Link != "":
			header.Typeflag = tar.TypeSymlink
			header.Linkname = file.Link
		case file.Mode.IsDir():
			header.Typeflag = tar.TypeDir
		default:
			header.Size = int64(len(file.Data))
		}
		if err := w.WriteHeader(header); err != nil {
			return nil, fmt.Errorf("archive %s: %w", name, err)
		}
		if _, err := w.Write([]byte(file.Data)); err != nil {
			return nil, fmt.Errorf("archive %s: %w", name, err)
		}
	}
	if err := w.Close(); err != nil {
		return nil, err
	}
	diffID, _, err := v1.SHA256(bytes.NewReader(archive.Bytes()))
	if err != nil {
		return nil, err
	}
	var compressed bytes.Buffer
	zw, err := gzip.NewWriterLevel(&compressed, gzip.BestSpeed)
	if err != nil {
		return nil, err
	}
	if _, err := archive.WriteTo(zw); err != nil {
		return nil, err
	}
	if err := zw.Close(); err != nil {
		return nil, err
	}
	return gzipLayer{Layer: static.NewLayer(compressed.Bytes(), types.OCILayer), diffID: diffID}, nil
}

// complete returns files with relative names, default modes and all parent directories.
func (files Files) complete() Files {
	all := make(Files)
	for name, file := range files {
		if file.Mode.Perm() == 0 {
			file.Mode |= 0o644
			if file.Mode.IsDir() || strings.HasPrefix(file.Data, "#!") {
				file.Mode |= 0o111
			}
		}
		name = strings.TrimPrefix(path.Clean(name), "/")
		all[name] = file
		for dir := path.Dir(name); dir != "."; dir = path.Dir(dir) {
			if _, ok := all[dir]; !ok {
				all[dir] = File{Mode: fs.ModeDir | 0o755}
			}
		}
	}
	return all
}

// WriteRoot writes the contents of the Base layer, and then each of extra, to dir.
func WriteRoot(t testing.TB, dir string, extra ...Files) {
	t.Helper()
	base, err := baseFiles()
	check(t, err)
	WriteFiles(t, dir, base)
	for _, files := range extra {
		WriteFiles(t, dir, files)
	}
}

// WriteFiles writes files to dir, which it creates if necessary.
func WriteFiles(t testing.TB, dir string, files Files) {
	t.Helper()
	check(t, os.MkdirAll(dir, 0o755))
	files = files.complete()
	for _, name := range slices.Sorted(maps.Keys(files)) {
		file := files[name]
		target := filepath.Join(dir, name)
		switch {
		case file.Link != "":
			check(t, os.Symlink(file.Link, target))
			continue
		case file.Mode.IsDir():
			check(t, os.MkdirAll(target, 0o755))
		default:
			check(t, os.WriteFile(target, []byte(file.Data), 0o600))
		}
		check(t, os.Chmod(target, file.Mode))
	}
}

// WriteLayout adds img to the OCI layout in dir, which it creates if necessary. The tag may be "".
func WriteLayout(t testing.TB, dir, tag string, img v1.Image) {
	t.Helper()
	store, err := layout.FromPath(dir)
	if err != nil {
		store, err = layout.Write(dir, empty.Index)
		check(t, err)
	}
	var options []layout.Option
	if tag != "" {
		options = append(options, layout.WithAnnotations(map[string]string{"org.opencontainers.image.ref.name": tag}))
	}
	check(t, store.AppendImage(img, options...))
	// The library writes blobs with mode 0600, but tests also run jobs as other users.
	blobs, err := filepath.Glob(filepath.Join(dir, "blobs", "*", "*"))
	check(t, err)
	for _, blob := range blobs {
		check(t, os.Chmod(blob, 0o644))
	}
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
