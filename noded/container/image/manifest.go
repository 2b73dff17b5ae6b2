package image

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"runtime"
	"slices"
	"strings"

	v1 "github.com/google/go-containerregistry/pkg/v1"
)

const (
	// maxLayers is twice Docker's limit, and well below the 500 lower directories of overlayfs.
	maxLayers = 256
	// maxIndexDepth bounds the nesting of indexes.
	maxIndexDepth = 4
)

// contents describes an image for this node's platform. It is stored in the image's cache entry.
type contents struct {
	Layers []v1.Descriptor // topmost first, without duplicates
	Config Config
}

// manifest is an image manifest or an index, in OCI's or Docker's format.
type manifest struct {
	Manifests []v1.Descriptor
	Config    v1.Descriptor
	Layers    []v1.Descriptor
}

// fetchContents reads the manifest and the configuration of the image for this node's platform.
func (l *loader) fetchContents(ctx context.Context, digest v1.Hash) (*contents, error) {
	m, err := l.fetchManifest(ctx, digest)
	if err != nil {
		return nil, err
	}
	switch {
	case !m.Config.MediaType.IsConfig() || len(m.Layers) == 0:
		return nil, errors.New("not a container image with layers in OCI or Docker schema 2 format; " +
			"check the name, or rebuild the image with a current tool")
	case len(m.Layers) > maxLayers:
		return nil, fmt.Errorf("it has %d layers, and the limit is %d; rebuild it with fewer layers", len(m.Layers), maxLayers)
	case m.Config.Size > maxMetadataBytes:
		return nil, errMetadataTooLarge
	}
	var file struct {
		OS           string
		Architecture string
		Config       struct {
			Env        []string
			WorkingDir string
			Entrypoint []string
			Volumes    map[string]struct{}
		}
	}
	err = l.fetchMetadata(ctx, &file, func() (io.ReadCloser, error) { return l.source.openBlob(ctx, m.Config) })
	if err != nil {
		return nil, err
	}
	platform := v1.Platform{OS: file.OS, Architecture: file.Architecture}
	if !runsOn(platform, l.arch) {
		return nil, platformError([]string{platform.String()}, l.arch)
	}
	c := &contents{Config: Config{Env: file.Config.Env, WorkDir: file.Config.WorkingDir, Entrypoint: file.Config.Entrypoint}}
	c.Config.Volumes = slices.Sorted(maps.Keys(file.Config.Volumes))
	for _, layer := range slices.Backward(m.Layers) {
		// overlayfs rejects duplicate directories. A repeated layer hides all of its lower occurrence.
		if !slices.ContainsFunc(c.Layers, func(d v1.Descriptor) bool { return d.Digest == layer.Digest }) {
			c.Layers = append(c.Layers, v1.Descriptor{Digest: layer.Digest, Size: layer.Size})
		}
	}
	return c, nil
}

// fetchManifest follows indexes to the manifest for this node's platform.
func (l *loader) fetchManifest(ctx context.Context, digest v1.Hash) (*manifest, error) {
	for range maxIndexDepth {
		m := new(manifest)
		err := l.fetchMetadata(ctx, m, func() (io.ReadCloser, error) { return l.source.openManifest(ctx, digest) })
		if err != nil || len(m.Manifests) == 0 {
			return m, err
		}
		digest, err = selectPlatform(m.Manifests, l.arch)
		if err != nil {
			return nil, err
		}
	}
	return nil, errors.New("its indexes are nested too deeply; name the image by the digest of its manifest")
}

func (l *loader) fetchMetadata(ctx context.Context, value any, open func() (io.ReadCloser, error)) error {
	return l.retries.Do(ctx, func() error {
		r, err := open()
		if err != nil {
			return err
		}
		defer r.Close()
		return decodeMetadata(r, value)
	})
}

// selectPlatform returns the first manifest for an architecture. It prefers an explicit platform and then the
// lowest variant of the architecture, which runs on every processor.
func selectPlatform(manifests []v1.Descriptor, arch string) (v1.Hash, error) {
	var best *v1.Descriptor
	var others []string
	for _, desc := range manifests {
		if desc.Platform == nil {
			desc.Platform = new(v1.Platform)
		}
		switch {
		case desc.Platform.OS == "unknown": // an attestation
		case !runsOn(*desc.Platform, arch):
			others = append(others, desc.Platform.String())
		case best == nil:
			best = &desc
		case desc.Platform.Architecture == "":
		case best.Platform.Architecture == "" || desc.Platform.Variant < best.Platform.Variant:
			best = &desc
		}
	}
	if best == nil {
		return v1.Hash{}, platformError(others, arch)
	}
	return best.Digest, nil
}

// runsOn reports whether a platform has the given architecture or is unspecified.
func runsOn(p v1.Platform, arch string) bool {
	return (p.OS == "" || p.OS == runtime.GOOS) && (p.Architecture == "" || p.Architecture == arch)
}

func platformError(available []string, arch string) error {
	if arch != runtime.GOARCH {
		return fmt.Errorf("it is built for %q, and not for %s", strings.Join(available, ", "), arch)
	}
	return fmt.Errorf("it is built for %q, but this node is %s/%s; use an image for the node's architecture",
		strings.Join(available, ", "), runtime.GOOS, runtime.GOARCH)
}
