package image

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"muster/internal/retry"
	"muster/noded/data/cache"
)

// offlineTimeout bounds the wait for a registry if a cached image can be used instead.
const offlineTimeout = 5 * time.Second

// registryPull opens one image from a registry.
type registryPull struct {
	ref       reference
	opts      Options
	endpoints *endpoints
	// checked is the digest that the registry has confirmed for the user, or that is used offline.
	checked string
}

func openRegistry(ctx context.Context, source string, opts Options) (*Image, error) {
	ref, err := parseReference(source, opts.insecure())
	if err != nil {
		return nil, err
	}
	endpoints, err := newEndpoints(ctx, ref, opts)
	if err != nil {
		return nil, err
	}
	defer endpoints.close()
	p := &registryPull{ref: ref, opts: opts, endpoints: endpoints}
	digest, err := p.selectDigest(ctx)
	if err != nil {
		return nil, err
	}
	hash, err := v1.NewHash(digest)
	if err != nil {
		return nil, fmt.Errorf("invalid digest: %w", err)
	}
	if !opts.Verified && p.checked != digest {
		if err := p.check(ctx, digest, digest); err != nil {
			return nil, err
		}
	}
	if ref.digest != "" && opts.PinsDigests && !opts.Verified {
		if _, err := opts.Pin(ref.String(), func() (string, error) { return digest, nil }); err != nil {
			opts.warn(fmt.Sprintf("the job's spares will not pull %s in advance: %v", ref, err))
		}
	}

	loader := &loader{store: opts.Store, arch: opts.Arch, retries: opts.retries, meter: newMeter(pulling, ref.String(), opts)}
	loader.source = &downloads{blobSource: endpoints, loader: loader}
	if opts.SharedDir != "" {
		shared := newSharedCache(loader.source, opts)
		defer shared.close()
		loader.source = shared
	}
	img, err := loader.load(ctx, p.imageID(digest), hash)
	if err != nil {
		return nil, err
	}
	img.Source = ref.source(digest)
	if ref.digest == "" {
		p.recordDigest(ctx, digest)
	}
	return img, nil
}

// selectDigest returns the digest in the reference, the job's digest for the tag, or the tag's current
// digest.
func (p *registryPull) selectDigest(ctx context.Context) (string, error) {
	if p.ref.digest != "" {
		return p.ref.digest, nil
	}
	resolve := func() (string, error) {
		err := p.check(ctx, "", p.lastDigest())
		return p.checked, err
	}
	if p.opts.Pin == nil {
		return resolve()
	}
	digest, err := p.opts.Pin(p.ref.String(), resolve)
	p.endpoints.registry.guard.exists.Store(err == nil)
	return digest, err
}

// check asks the registry for digest or, if that is "", for the tag, and stores the answer in p.checked. If it is
// unreachable and the user's cache holds the whole image with the digest fallback, it selects that
// image with a warning.
func (p *registryPull) check(ctx context.Context, digest, fallback string) error {
	if fallback == "" || !isCached(p.opts.Store, p.imageID(fallback)) {
		return p.opts.retries.Do(ctx, func() error {
			_, err := p.endpoints.try(ctx, func(c *client) (err error) {
				p.checked, err = c.resolve(ctx, digest)
				return err
			})
			return err
		})
	}
	_, err := p.endpoints.try(ctx, func(c *client) (err error) {
		// A slow credential helper must not count as an unreachable registry.
		if _, err := c.credentials(); err != nil {
			return err
		}
		limited, cancel := context.WithTimeout(ctx, offlineTimeout)
		defer cancel()
		p.checked, err = c.resolve(limited, digest)
		return err
	})
	if !retry.IsTransient(err) || ctx.Err() != nil {
		return err
	}
	p.opts.Notify(fmt.Sprintf("warning: using the cached copy of %s (%s) because %v", p.ref, fallback, err))
	p.checked = fallback
	return nil
}

func (p *registryPull) imageID(digest string) cache.ID {
	return cache.ID{Kind: cache.Image, Key: p.ref.repository.Name() + "@" + digest + " " + p.opts.Arch, Label: p.ref.String()}
}

// tagID identifies the entry that records the digest with which the user last ran the tag.
func (p *registryPull) tagID() cache.ID {
	return cache.ID{Kind: cache.Image, Key: "tag " + p.ref.String(), Label: p.ref.String()}
}

// lastDigest returns the digest that recordDigest stored, or "".
func (p *registryPull) lastDigest() string {
	entry, err := p.opts.Store.Lookup(p.tagID())
	if err != nil {
		return ""
	}
	defer entry.Release()
	digest, _ := os.ReadFile(filepath.Join(entry.Dir, "digest"))
	return string(digest)
}

// recordDigest stores the tag's digest. A failed or torn write only disables the offline fallback.
func (p *registryPull) recordDigest(ctx context.Context, digest string) {
	if p.lastDigest() == digest {
		return
	}
	entry, err := p.opts.Store.Get(ctx, p.tagID(), func(string) error { return nil })
	if err != nil {
		return
	}
	defer entry.Release()
	_ = os.WriteFile(filepath.Join(entry.Dir, "digest"), []byte(digest), 0o600)
}

// downloads is a blobSource that tells a loader about the layers that come from the registry. With a shared cache,
// the loader itself reads a layer only after its download.
type downloads struct {
	blobSource
	loader *loader
}

func (d *downloads) openBlob(ctx context.Context, desc v1.Descriptor) (io.ReadCloser, error) {
	blob, err := d.blobSource.openBlob(ctx, desc)
	if err != nil || desc.MediaType.IsConfig() {
		return blob, err
	}
	d.loader.meter.announce()
	return d.loader.received.count(desc.Digest, blob), nil
}
