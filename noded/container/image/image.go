// Package image turns a --container-image argument into the read-only directories of a root file
// system. It runs as the job's user, inside the container's user and mount namespaces.
package image

import (
	"context"

	"muster/noded/cache"
)

// Options configures Open.
type Options struct {
	Store              *cache.Store
	SharedDir          string // the cluster's shared cache directory, or ""
	SharedMaxBytes     int64  // bounds the user's part of SharedDir
	UID                uint32 // the user's ID on the host, which may differ from the ID in the user namespace
	InsecureRegistries []string
	// Unpack copies a squashfs file to the cache, so that the root file system does not depend on a
	// squashfuse process.
	Unpack bool
	// Pin returns the job's digest for a fully qualified tag. It calls resolve only if the job has none
	// yet. If Pin is nil, every Open resolves the tag.
	Pin func(reference string, resolve func() (digest string, err error)) (digest string, err error)
	// Notify reports progress or a warning to the user, as one line without a newline.
	Notify func(message string)
	// Verified reports that the user is already known to have access to the image, so that a cached copy
	// needs no request to the registry.
	Verified bool
}

// Image is an open image. Its directories remain valid until Close.
type Image struct {
	// Layers are the lower directories of an overlay mount with the userxattr option, topmost first.
	Layers []string
	// Source is an argument for Open that yields the same contents, such as a reference with a digest.
	Source string
	// Version changes when the contents behind Source do. It is "" if they cannot change or if changes
	// cannot be detected.
	Version string
	Config  Config
}

// Config is the part of an image's configuration that containers use.
type Config struct {
	Env        []string // NAME=value
	WorkDir    string   // "" means "/"
	Entrypoint []string // empty if the image has none
}

// Open fetches, unpacks or mounts the image that source names; see job.Container.Image.
func Open(ctx context.Context, source string, opts Options) (*Image, error) { panic("TODO image") }

// Close releases the image's cache entries and mounts.
func (img *Image) Close() { panic("TODO image") }

// Save atomically writes the directory root, with config, to a squashfs file that Open and enroot can
// run. It does not modify root.
func Save(ctx context.Context, root string, config Config, path string) error { panic("TODO image") }
