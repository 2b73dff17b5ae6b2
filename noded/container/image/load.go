package image

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"golang.org/x/sync/errgroup"

	"muster/internal/retry"
	"muster/noded/data/cache"
)

// parallelLayers is the number of layers that are downloaded and unpacked at a time.
const parallelLayers = 4

// Names in a cache entry.
const (
	rootName     = "root"          // the files of a layer or of a squashfs file
	metadataName = "metadata.json" // the contents of an image, or the layerInfo of a layer
)

// loader copies an OCI image to the node's cache.
type loader struct {
	source   blobSource
	store    *cache.Store
	arch     string // as in GOARCH
	retries  retry.Policy
	meter    *meter
	received layerCounts
}

// load opens the image with the given manifest or index, and fetches the parts that are not cached.
func (l *loader) load(ctx context.Context, id cache.ID, digest v1.Hash) (*Image, error) {
	var img *Image
	// The layers are fetched while the image's entry is filled, so that a failed pull lists no image.
	entry, err := l.store.Get(ctx, id, func(dir string) error {
		c, err := l.fetchContents(ctx, digest)
		if err != nil {
			return err
		}
		img, err = l.loadLayers(ctx, c, id.Label)
		if err != nil {
			return err
		}
		return writeMetadata(dir, c)
	})
	if err != nil {
		if img != nil {
			img.Close()
		}
		return nil, err
	}
	if img == nil {
		c := new(contents)
		err := readMetadata(entry.Dir, c)
		if err == nil {
			img, err = l.loadLayers(ctx, c, id.Label)
		}
		if err != nil {
			entry.Release()
			return nil, err
		}
	}
	img.releases = append(img.releases, entry.Release)
	return img, nil
}

func (l *loader) loadLayers(ctx context.Context, c *contents, label string) (*Image, error) {
	if missing := missingBytes(l.store, c, label); missing > 0 {
		l.meter.start(missing, l.received.sum)
	}
	space := &quota{limit: l.store.MaxBytes()}
	entries := make([]*cache.Entry, len(c.Layers))
	infos := make([]layerInfo, len(c.Layers))
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(parallelLayers)
	for i, desc := range c.Layers {
		group.Go(func() error {
			err := l.retries.Do(ctx, func() (err error) {
				entries[i], infos[i], err = l.loadLayer(ctx, desc, label, space)
				return err
			})
			if err != nil {
				return fmt.Errorf("layer %.19s: %w", desc.Digest, err)
			}
			return nil
		})
	}
	err := group.Wait()
	l.meter.stop(err)
	img := &Image{Config: c.Config}
	for _, entry := range entries {
		if entry != nil {
			img.releases = append(img.releases, entry.Release)
		}
	}
	if err != nil {
		img.Close()
		return nil, err
	}
	for i, entry := range entries {
		img.Layers = append(img.Layers, filepath.Join(entry.Dir, rootName))
		if infos[i].Opaque {
			break
		}
	}
	return img, nil
}

// loadLayer returns a layer's entry and charges its size to space. The caller releases the entry even if
// there is an error.
func (l *loader) loadLayer(ctx context.Context, desc v1.Descriptor, label string, space *quota) (*cache.Entry, layerInfo, error) {
	var info layerInfo
	unpacked := false
	entry, err := l.store.Get(ctx, layerID(desc, label), func(dir string) (err error) {
		unpacked = true
		info, err = l.fetchLayer(ctx, desc, filepath.Join(dir, rootName), space)
		if err != nil {
			space.refund(info.Bytes)
			return err
		}
		return writeMetadata(dir, info)
	})
	if err != nil || unpacked {
		return entry, info, err
	}
	if err := readMetadata(entry.Dir, &info); err != nil {
		return entry, info, err
	}
	return entry, info, space.charge(info.Bytes)
}

// fetchLayer unpacks a layer while it is read, and verifies its digest.
func (l *loader) fetchLayer(ctx context.Context, desc v1.Descriptor, dir string, space *quota) (layerInfo, error) {
	if desc.Size > space.limit {
		return layerInfo{}, space.exceeded()
	}
	blob, err := l.source.openBlob(ctx, desc)
	if err != nil {
		return layerInfo{}, err
	}
	defer blob.Close()
	blob = l.received.count(desc.Digest, blob)
	info, err := unpackLayer(ctx, blob, dir, space)
	if errors.Is(err, errTooLarge) || errors.Is(err, syscall.ENOSPC) || errors.Is(err, context.Canceled) {
		return info, err
	}
	// The digest covers the bytes after the end of the archive too. It also distinguishes a damaged
	// download, which is retried, from an invalid layer.
	if _, err := io.Copy(io.Discard, blob); err != nil {
		return info, err
	}
	return info, err
}

func layerID(desc v1.Descriptor, label string) cache.ID {
	return cache.ID{Kind: cache.Layer, Key: desc.Digest.String(), Label: label}
}

// isCached reports whether an image and all its layers are in the cache.
func isCached(store *cache.Store, id cache.ID) bool {
	entry, err := store.Lookup(id)
	if err != nil {
		return false
	}
	defer entry.Release()
	var c contents
	return readMetadata(entry.Dir, &c) == nil && missingBytes(store, &c, id.Label) == 0
}

// missingBytes returns the compressed size of the layers that are not in the cache.
func missingBytes(store *cache.Store, c *contents, label string) int64 {
	var total int64
	seen := map[v1.Hash]bool{}
	for _, desc := range c.Layers {
		layer, err := store.Lookup(layerID(desc, label))
		if err == nil {
			layer.Release()
		} else if !seen[desc.Digest] {
			total += max(desc.Size, 1)
		}
		seen[desc.Digest] = true
	}
	return total
}

func writeMetadata(dir string, value any) error {
	data, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, metadataName), data, 0o600)
}

func readMetadata(dir string, value any) error {
	data, err := os.ReadFile(filepath.Join(dir, metadataName))
	if err == nil {
		err = json.Unmarshal(data, value)
	}
	if err != nil {
		return fmt.Errorf("damaged cache entry %s: %w; remove it with \"muster cache prune\"", dir, err)
	}
	return nil
}
