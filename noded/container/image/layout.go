package image

import (
	"archive/tar"
	"context"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"muster/noded/data/cache"
)

// tagAnnotation holds the tag of an image in a layout's index.
const tagAnnotation = "org.opencontainers.image.ref.name"

// layout is a blobSource for an OCI image layout.
type layout struct {
	path    string
	archive bool // path is a tar archive, such as the output of "docker save"
}

// openLayout opens an image in a layout. The selector is ":TAG", "@DIGEST" or "".
func openLayout(ctx context.Context, l layout, selector string, opts Options) (*Image, error) {
	file, err := l.open("index.json")
	if err != nil {
		return nil, fmt.Errorf("not a readable OCI layout: %w; create it with \"skopeo copy\", or with \"docker save\" of "+
			"Docker 25 or later", err)
	}
	defer file.Close()
	var index manifest
	if err := decodeMetadata(file, &index); err != nil {
		return nil, err
	}
	digest, err := selectImage(index.Manifests, selector)
	if err != nil {
		return nil, err
	}
	source := l.path + "@" + digest.String()
	loader := &loader{source: l, store: opts.Store, arch: runtime.GOARCH, retries: opts.retries, meter: newMeter(unpacking, l.path+selector, opts)}
	img, err := loader.load(ctx, cache.ID{Kind: cache.Image, Key: source, Label: l.path + selector}, digest)
	if err != nil {
		return nil, err
	}
	img.Source = source
	return img, nil
}

// selectImage returns the digest for a selector. The empty selector chooses the only tag, or "latest".
func selectImage(manifests []v1.Descriptor, selector string) (v1.Hash, error) {
	if digest, ok := strings.CutPrefix(selector, "@"); ok {
		return v1.NewHash(digest)
	}
	var tags []string
	byTag := make(map[string][]v1.Descriptor)
	// A tag that was added again replaces its earlier entry.
	for _, desc := range slices.Backward(manifests) {
		tag := desc.Annotations[tagAnnotation]
		if byTag[tag] == nil {
			tags = append(tags, tag)
		}
		byTag[tag] = append(byTag[tag], desc)
	}
	tag := strings.TrimPrefix(selector, ":")
	if tag == "" && len(tags) == 1 {
		tag = tags[0]
	} else if tag == "" {
		tag = "latest"
	}
	if byTag[tag] == nil {
		slices.Sort(tags)
		return v1.Hash{}, fmt.Errorf("the layout has no tag %q; use PATH:TAG with one of %q", tag, tags)
	}
	return selectPlatform(byTag[tag], runtime.GOARCH)
}

func (l layout) openManifest(ctx context.Context, digest v1.Hash) (io.ReadCloser, error) {
	return l.openBlob(ctx, v1.Descriptor{Digest: digest, Size: maxMetadataBytes})
}

func (l layout) openBlob(_ context.Context, desc v1.Descriptor) (io.ReadCloser, error) {
	name := path.Join("blobs", desc.Digest.Algorithm, desc.Digest.Hex)
	explain := func(err error) error {
		return fmt.Errorf("read %s: %w; check the layout's permissions, or copy it again", name, err)
	}
	file, err := l.open(name)
	if err != nil {
		return nil, explain(err)
	}
	return verifyBlob(file, desc.Digest, desc.Size, explain)
}

func (l layout) open(name string) (io.ReadCloser, error) {
	if !l.archive {
		return requireRegular(os.OpenFile(filepath.Join(l.path, name), os.O_RDONLY|syscall.O_NONBLOCK, 0))
	}
	file, err := os.Open(l.path)
	if err != nil {
		return nil, err
	}
	archive := tar.NewReader(file)
	for {
		header, err := archive.Next()
		if err == io.EOF {
			err = fmt.Errorf("%s: %w", name, fs.ErrNotExist)
		}
		if err != nil {
			file.Close()
			return nil, err
		}
		if path.Clean(header.Name) == name {
			return struct {
				io.Reader
				io.Closer
			}{archive, file}, nil
		}
	}
}

// requireRegular takes the results of opening a file, and rejects FIFOs and devices, which could block
// a reader.
func requireRegular(file *os.File, err error) (io.ReadCloser, error) {
	if err != nil {
		return nil, err
	}
	if info, err := file.Stat(); err != nil || !info.Mode().IsRegular() {
		file.Close()
		return nil, fmt.Errorf("%s is not a regular file", file.Name())
	}
	return file, nil
}
