package image

import (
	"archive/tar"
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"muster/test/framework/images"
)

func TestOpen_Layout(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "lay:out")
	n := newNode(t)
	images.WriteLayout(t, dir, "v1", smallImage(t, "first"))
	first := n.open(t, dir)
	wantFile(t, first.Layers[0], "name", "first")

	images.WriteLayout(t, dir, "v2", smallImage(t, "second"))
	n.fail(t, dir, `no tag "latest"`, `["v1" "v2"]`)
	n.fail(t, dir+":v3", `no tag "v3"`)
	images.WriteLayout(t, dir, "v1", smallImage(t, "third"))

	var b bytes.Buffer
	w := tar.NewWriter(&b)
	must(t, w.AddFS(os.DirFS(dir)))
	must(t, w.Close())
	must(t, os.WriteFile(dir+".tar", b.Bytes(), 0o600))

	for source, want := range map[string]string{
		dir + ":v1":     "third",
		dir + ":v2":     "second",
		dir + ".tar:v2": "second",
		first.Source:    "first",
	} {
		wantFile(t, newNode(t).open(t, source).Layers[0], "name", want)
	}
}

func TestOpen_LayoutCannotBeShadowed(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "img")
	n := newNode(t)
	images.WriteLayout(t, dir, "v1", smallImage(t, "mine"))
	for _, source := range []string{dir + ":v1", n.open(t, dir).Source} {
		must(t, os.MkdirAll(source+"/bin", 0o755))
		n.fail(t, source, "ambiguous")
	}
}

func TestOpen_LayoutWithWrongBlob(t *testing.T) {
	dir := t.TempDir()
	layer := images.Layer(t, images.Files{"name": {}})
	images.WriteLayout(t, dir, "", images.FromLayers(t, images.Config{}, layer))
	digest, err := layer.Digest()
	must(t, err)
	must(t, os.Truncate(filepath.Join(dir, "blobs", "sha256", digest.Hex), 0))
	n := newNode(t)
	n.fail(t, dir, "do not match the digest")
	wantEmptyDir(t, n.dir)
}
