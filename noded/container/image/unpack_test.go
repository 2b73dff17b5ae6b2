package image

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"github.com/klauspost/compress/zstd"
	"golang.org/x/sys/unix"

	"muster/test/framework/images"
)

func fileEntry(name string, mode int64) tar.Header {
	return tar.Header{Typeflag: tar.TypeReg, Name: name, Mode: mode, Size: 1}
}

func dirEntry(name string, mode int64) tar.Header {
	return tar.Header{Typeflag: tar.TypeDir, Name: name, Mode: mode}
}

func symlinkEntry(name, target string) tar.Header {
	return tar.Header{Typeflag: tar.TypeSymlink, Name: name, Linkname: target}
}

func linkEntry(name, target string) tar.Header {
	return tar.Header{Typeflag: tar.TypeLink, Name: name, Linkname: target, Mode: 0o777}
}

// archive returns a tar archive whose files contain zeros.
func archive(t *testing.T, headers ...tar.Header) []byte {
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for _, header := range headers {
		header.ModTime = time.Unix(images.ModTime, 0)
		must(t, w.WriteHeader(&header))
		_, err := w.Write(make([]byte, header.Size))
		must(t, err)
	}
	must(t, w.Close())
	return b.Bytes()
}

// listTree returns the mode and name of each file below dir.
func listTree(t *testing.T, dir string) string {
	var lines []string
	must(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || name == "." {
			return err
		}
		info, err := entry.Info()
		if err == nil {
			lines = append(lines, fmt.Sprint(info.Mode(), " ", name))
		}
		return err
	}))
	return strings.Join(lines, ", ")
}

func TestUnpackLayer_Containment(t *testing.T) {
	defer syscall.Umask(syscall.Umask(0o077))
	outside := t.TempDir()
	victim := filepath.Join(outside, "victim")
	must(t, os.WriteFile(victim, []byte("intact"), 0o600))
	// Each layer is unpacked two levels below the parent of outside.
	relative := "../../" + filepath.Base(outside)
	type headers = []tar.Header
	tests := []struct {
		name    string
		headers headers
		want    string
		wantErr error
	}{
		{"traversal", headers{fileEntry(relative+"/victim", 0o777)}, "", errUnsafePath},
		{"inner traversal", headers{fileEntry("a/../"+relative+"/victim", 0o777)}, "", errUnsafePath},
		{"absolute name", headers{fileEntry("/a/b", 0o644)}, "drwxr-xr-x a, -rw-r--r-- a/b", nil},
		{"absolute link as parent", headers{symlinkEntry("a", outside), fileEntry("a/victim", 0o777)}, "", errUnsafePath},
		{"relative link as parent", headers{symlinkEntry("a", relative), fileEntry("a/new/x", 0o777)}, "", errUnsafePath},
		{"chain of links", headers{symlinkEntry("a", "."), symlinkEntry("a/b", "a/.."), fileEntry("b/x", 0o777)}, "", errUnsafePath},
		{"parent becomes a link", headers{fileEntry("a/x", 0o644), symlinkEntry("a", outside), fileEntry("a/victim", 0o777)}, "", errUnsafePath},
		{"file replaces a link", headers{symlinkEntry("a", victim), fileEntry("a", 0o644)}, "-rw-r--r-- a", nil},
		{"directory replaces a link", headers{symlinkEntry("a", outside), dirEntry("a", 0o777)}, "drwxrwxrwx a", nil},
		{"root replaced", headers{symlinkEntry(".", outside), fileEntry("victim", 0o644)}, "-rw-r--r-- victim", nil},
		{"inner link as parent", headers{dirEntry("b", 0o755), symlinkEntry("a", "b"), fileEntry("a/x", 0o644)},
			"Lrwxrwxrwx a, drwxr-xr-x b, -rw-r--r-- b/x", nil},
		{"hard link", headers{fileEntry("a", 0o644), linkEntry("d/b", "/a")}, "-rw-r--r-- a, drwxr-xr-x d, -rw-r--r-- d/b", nil},
		{"hard link outside", headers{linkEntry("a", relative+"/victim")}, "", errUnsafePath},
		{"hard link through a link", headers{symlinkEntry("a", outside), linkEntry("b", "a/victim")}, "", errUnsafePath},
		{"hard link to a link", headers{symlinkEntry("a", victim), linkEntry("b", "a")}, "Lrwxrwxrwx a, Lrwxrwxrwx b", nil},
		{"whiteout through a link", headers{symlinkEntry("a", outside), fileEntry("a/.wh.victim", 0)}, "", errUnsafePath},
		{"whiteout of the parent", headers{fileEntry(".wh...", 0)}, "", errUnsafePath},
		{"devices", headers{{Typeflag: tar.TypeBlock, Name: "sda", Devmajor: 8}, {Typeflag: tar.TypeChar, Name: "whiteout"}}, "", nil},
		{"FIFO", headers{{Typeflag: tar.TypeFifo, Name: "a", Mode: 0o644}}, "prw-r--r-- a", nil},
		{"setuid", headers{fileEntry("a", 0o6755), dirEntry("b", 0o3777)}, "-rwxr-xr-x a, dtrwxrwxrwx b", nil},
		{"no permissions", headers{dirEntry("a", 0), fileEntry("a/b", 0)}, "drwx------ a, -r-------- a/b", nil},
		{"large file", headers{{Name: "a", Size: 1 << 20}}, "", errTooLarge},
		{"many files", slices.Repeat(headers{dirEntry("a", 0o755)}, 300), "", errTooLarge},
		{"many implied directories", headers{fileEntry(strings.Repeat("a/", 300)+"b", 0o644)}, "", errTooLarge},
		{"long name", headers{fileEntry(strings.Repeat("a/", 3000)+"b", 0o644)}, "", unix.ENAMETOOLONG},
	}
	outsideBefore := listTree(t, outside)
	for _, test := range tests {
		dir := filepath.Join(t.TempDir(), "root")
		_, err := unpackLayer(t.Context(), bytes.NewReader(archive(t, test.headers...)), dir, &quota{limit: 1 << 20})
		if !errors.Is(err, test.wantErr) {
			t.Errorf("%s: error %v, want %v", test.name, err, test.wantErr)
		} else if got := listTree(t, dir); err == nil && got != test.want {
			t.Errorf("%s: unpacked %q, want %q", test.name, got, test.want)
		}
		wantFile(t, outside, "victim", "intact")
		if got := listTree(t, outside); got != outsideBefore {
			t.Fatalf("%s: changed files outside the layer: %s", test.name, got)
		}
	}
}

func TestUnpackLayer_Attributes(t *testing.T) {
	parent := dirEntry("a", 0o755)
	parent.PAXRecords = map[string]string{"SCHILY.xattr.user.overlay.opaque": "y"}
	child := fileEntry("a/b", 0o644)
	child.Uid = 4321
	encoder, err := zstd.NewWriter(nil)
	must(t, err)
	blob := encoder.EncodeAll(archive(t, parent, fileEntry("c", 0o644), child, symlinkEntry("a/d", "b")), nil)
	dir := filepath.Join(t.TempDir(), "root")
	_, err = unpackLayer(t.Context(), bytes.NewReader(blob), dir, &quota{limit: 1 << 20})
	must(t, err)
	for _, name := range []string{"a", "a/b", "a/d"} {
		var stat unix.Stat_t
		must(t, unix.Lstat(filepath.Join(dir, name), &stat))
		if stat.Mtim.Sec != images.ModTime || int(stat.Uid) != os.Geteuid() {
			t.Errorf("%s has time %d and owner %d", name, stat.Mtim.Sec, stat.Uid)
		}
	}
	if _, err := unix.Getxattr(dir+"/a", "user.overlay.opaque", nil); err == nil {
		t.Error("an extended attribute was restored")
	}
}

func TestUnpackLayer_SkippableFrames(t *testing.T) {
	encoder, err := zstd.NewWriter(nil)
	must(t, err)
	for _, first := range []byte{0x50, 0x5f} {
		frame := []byte{first, 0x2a, 0x4d, 0x18, 2, 0, 0, 0, 'h', 'i'}
		blob := slices.Concat(frame, frame, encoder.EncodeAll(archive(t, fileEntry("a", 0o644)), nil), frame)
		dir := filepath.Join(t.TempDir(), "root")
		_, err = unpackLayer(t.Context(), bytes.NewReader(blob), dir, &quota{limit: 1 << 20})
		must(t, err)
		wantFile(t, dir, "a", "\x00")
	}
}

func TestUnpackLayer_HardLinkToLowerLayer(t *testing.T) {
	_, err := unpackLayer(t.Context(), bytes.NewReader(archive(t, linkEntry("b", "lower"))), t.TempDir()+"/root", &quota{limit: 1 << 20})
	if err == nil || !strings.Contains(err.Error(), "flatten the image") || strings.Contains(err.Error(), "zstd") {
		t.Errorf("got %v, want advice on the link", err)
	}
}

func TestUnpackLayer_SparseBomb(t *testing.T) {
	// The tar writer drops GNU.sparse records, so they are written under another name of the same length.
	header := tar.Header{Name: "a", PAXRecords: map[string]string{
		"GNU_sparse.size":      "1099511627776",
		"GNU_sparse.numblocks": "1",
		"GNU_sparse.map":       "0,0",
	}}
	blob := bytes.ReplaceAll(archive(t, header), []byte("GNU_"), []byte("GNU."))
	_, err := unpackLayer(t.Context(), bytes.NewReader(blob), t.TempDir()+"/root", &quota{limit: 1 << 20})
	if !errors.Is(err, errTooLarge) {
		t.Errorf("error %v, want %v", err, errTooLarge)
	}
}

// The limit applies to the sum of the layers, including cached layers.
func TestOpen_DecompressionBomb(t *testing.T) {
	registry := newRegistry(t)
	zeros := images.File{Data: string(make([]byte, testCacheBytes*2/3))}
	first := images.Layer(t, images.Files{"a": zeros})
	second := images.Layer(t, images.Files{"b": zeros})
	n := newNode(t)
	n.open(t, registry.Push(t, "fits", images.FromLayers(t, images.Config{}, first)))
	n.fail(t, registry.Push(t, "bomb", images.FromLayers(t, images.Config{}, first, second)), "larger than the node's cache (16.0 MiB)")
}

func TestOpen_Overlay(t *testing.T) {
	if !inNamespace(t, 1000) {
		return
	}
	if err := unix.Setxattr(t.TempDir(), "user.test", nil, 0); err != nil {
		t.Skipf("the temporary directory does not support extended attributes: %v", err)
	}
	layer := func(names ...string) v1.Layer {
		var headers []tar.Header
		for _, name := range names {
			headers = append(headers, fileEntry(name, 0o644))
		}
		return static.NewLayer(archive(t, headers...), types.OCIUncompressedLayer)
	}
	base := layer("a/old", "b")
	tests := []struct {
		name   string
		layers []v1.Layer
		want   string
	}{
		{"merged", []v1.Layer{base, layer("a/new")}, "a a/new a/old b"},
		{"whiteouts", []v1.Layer{base, layer("a/.wh.old", ".wh.b")}, "a"},
		{"opaque", []v1.Layer{base, layer("a/new", "a/.wh..wh..opq")}, "a a/new b"},
		{"whiteout before the directory", []v1.Layer{base, layer(".wh.a", "a/new")}, "a a/new b"},
		{"whiteout after the files", []v1.Layer{base, layer("a/new", "b", ".wh.a", ".wh.b")}, "a a/new b"},
		{"opaque root", []v1.Layer{base, layer(".wh..wh..opq", "c"), layer("d")}, "c d"},
		{"repeated layer", []v1.Layer{base, layer(".wh.a", "c"), base}, "a a/old b c"},
	}
	for _, test := range tests {
		source := t.TempDir()
		images.WriteLayout(t, source, "", images.FromLayers(t, images.Config{}, test.layers...))
		img := newNode(t).open(t, source)
		root := mount(t, "overlay", "userxattr,lowerdir="+strings.Join(img.Layers, ":"))
		got := strings.NewReplacer("drwxr-xr-x ", "", "-rw-r--r-- ", "", ",", "").Replace(listTree(t, root))
		if got != test.want {
			t.Errorf("%s: the root contains %q, want %q", test.name, got, test.want)
		}
	}
}
