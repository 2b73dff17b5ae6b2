// Package image turns a --container-image argument into the read-only directories of a root file
// system. It runs as the job's user, inside the container's user and mount namespaces.
package image

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"muster/internal/retry"
	"muster/noded/data/cache"
)

// Options configures Open.
type Options struct {
	Store              *cache.Store
	SharedDir          string // the cluster's shared cache directory, or ""
	SharedMaxBytes     int64  // bounds the user's part of SharedDir
	UID                uint32 // the user's ID on the host, which may differ from the ID in the user namespace
	InsecureRegistries []string
	InternalRegistries []string
	Mirrors            []string // see settings.Containers
	// PlainHTTP is a registry for which the user allows plain HTTP. That grants nothing else of InsecureRegistries.
	PlainHTTP string
	// Pin returns the job's digest for a fully qualified tag. It calls resolve only if the job has none
	// yet. If Pin is nil, every Open resolves the tag.
	Pin func(reference string, resolve func() (digest string, err error)) (digest string, err error)
	// PinsDigests also passes references with a digest to Pin, from which the job's spares learn of them.
	PinsDigests bool
	// Notify reports progress or a warning to the user, as one line without a newline.
	Notify func(message string)
	// Display selects the form of the progress messages. The zero value gives occasional lines for a log.
	Display Display
	// Verified reports that the user is already known to have access to the image, so that a cached copy
	// needs no request to the registry.
	Verified bool
	// Version is an earlier Image.Version, or "". If an unpacked copy of that version is cached, Open uses
	// it even if the file has changed or is gone.
	Version string

	// Arch selects the architecture of an image in a registry, as in GOARCH. "" selects this host's.
	Arch string

	// Tests shorten these intervals. Zero selects the defaults.
	retries      retry.Policy
	stallTimeout time.Duration
}

// insecure returns the registries that may be reached over plain HTTP.
func (o *Options) insecure() []string {
	if o.PlainHTTP == "" {
		return o.InsecureRegistries
	}
	return append(slices.Clip(o.InsecureRegistries), o.PlainHTTP)
}

// warn reports a problem that many nodes may have at once, so only some of them print it.
func (o *Options) warn(message string) {
	if o.Display.logs(0) {
		o.Notify("warning: " + message)
	}
}

const (
	defaultStallTimeout = time.Minute // without receiving a byte
	// noticeableWait is the shortest wait before a retry that is explained to the user.
	noticeableWait = 5 * time.Second
)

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

	releases []func() // Close calls them in reverse order
}

// Config is the part of an image's configuration that containers use.
type Config struct {
	Env        []string // NAME=value
	WorkDir    string   // "" means "/"
	Entrypoint []string // empty if the image has none
	Volumes    []string // directories that are writable even in a read-only container
}

// Open fetches and unpacks the image that source names; see job.Container.Image. An OCI layout
// may be a directory or a tar archive, and its path may be followed by :TAG or @DIGEST. Credentials,
// proxies and certificate authorities come from the environment of the process.
func Open(ctx context.Context, source string, opts Options) (*Image, error) {
	if opts.Notify == nil {
		opts.Notify = func(string) {}
	}
	if opts.retries.Patience == 0 {
		opts.retries = retry.ForTransfers()
	}
	var warning sync.Once
	opts.retries.OnWait = func(err error, wait time.Duration) {
		if wait >= noticeableWait {
			warning.Do(func() {
				opts.warn(fmt.Sprintf("retrying for up to %.0f minutes: %v", opts.retries.Patience.Minutes(), err))
			})
		}
	}
	if opts.stallTimeout == 0 {
		opts.stallTimeout = defaultStallTimeout
	}
	if opts.Arch == "" {
		opts.Arch = runtime.GOARCH
	}
	open := openRegistry
	if filepath.IsAbs(source) || strings.HasPrefix(source, ".") {
		open = openPath
	}
	img, err := open(ctx, source, opts)
	if err != nil {
		return nil, sourceError(source, err)
	}
	return img, nil
}

// Close releases the image's cache entries.
func (img *Image) Close() {
	for _, release := range slices.Backward(img.releases) {
		release()
	}
	img.releases = nil
}

var errUnknownFormat = errors.New("not a squashfs file, an OCI layout or a root directory; " +
	"create a squashfs file with --container-save or mksquashfs")

// openPath opens an image in the file system.
func openPath(ctx context.Context, source string, opts Options) (*Image, error) {
	source, err := filepath.Abs(source)
	if err != nil {
		return nil, err
	}
	if opts.Version != "" {
		if entry, err := opts.Store.Lookup(squashfsID(source, opts.Version)); err == nil {
			return newSquashfsImage(source, opts.Version, filepath.Join(entry.Dir, rootName), entry.Release)
		}
	}
	path, selector := splitSelector(source)
	if err := checkUnambiguous(path); err != nil {
		return nil, err
	}
	// O_NONBLOCK keeps a FIFO from blocking the open.
	file, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%w; check the path, which must exist on every node of the step", syscall.ENOENT)
	}
	if err != nil {
		return nil, fmt.Errorf("%w; the job's user must be able to read the image", err)
	}
	defer file.Close()
	format, err := detectFormat(file)
	switch {
	case err != nil:
		return nil, err
	case format == layoutDirectory || format == layoutArchive:
		return openLayout(ctx, layout{path: path, archive: format == layoutArchive}, selector, opts)
	case selector != "":
		return nil, fmt.Errorf("%s is not an OCI layout; remove %q from the path", path, selector)
	case format == squashfsFile:
		return openSquashfs(ctx, file, opts)
	}
	config, err := readEnrootConfig(path)
	if err != nil {
		return nil, err
	}
	return &Image{Layers: []string{path}, Source: path, Config: config}, nil
}

// splitSelector separates a trailing ":TAG" or "@DIGEST" from the path of an existing file.
func splitSelector(source string) (path, selector string) {
	for end := len(source); end > 0; end = strings.LastIndexAny(source[:end], ":@") {
		if _, err := os.Stat(source[:end]); !errors.Is(err, fs.ErrNotExist) {
			return source[:end], source[end:]
		}
	}
	return source, ""
}

// checkUnambiguous refuses a path that also reads as a layout with a selector. In a shared directory, another user could
// have created either to take the place of the other. Their owners do not tell, because a user namespace hides them.
func checkUnambiguous(path string) error {
	for end := strings.LastIndexAny(path, ":@"); end > 0; end = strings.LastIndexAny(path[:end], ":@") {
		if isLayout(path[:end]) {
			return fmt.Errorf("the name is ambiguous, because both %s and the OCI layout %s exist; move one of them", path, path[:end])
		}
	}
	return nil
}

func isLayout(path string) bool {
	file, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return false
	}
	defer file.Close()
	format, err := detectFormat(file)
	return err == nil && (format == layoutDirectory || format == layoutArchive)
}

// format is the way in which an image is stored in the file system.
type format int

const (
	rootDirectory format = iota
	layoutDirectory
	layoutArchive
	squashfsFile
)

func detectFormat(file *os.File) (format, error) {
	info, err := file.Stat()
	switch {
	case err != nil:
		return 0, err
	case info.IsDir():
		if _, err := os.Stat(filepath.Join(file.Name(), "oci-layout")); err == nil {
			return layoutDirectory, nil
		}
		_, err := file.ReadDir(1)
		if err == io.EOF {
			return 0, errors.New("the directory is empty; name an OCI layout or a root file system")
		}
		return rootDirectory, err
	case !info.Mode().IsRegular():
		return 0, errUnknownFormat
	}
	const tarMagicOffset = 257
	var header [512]byte
	if _, err := file.ReadAt(header[:], 0); err != nil && err != io.EOF {
		return 0, err
	}
	switch {
	case string(header[:4]) == "hsqs":
		return squashfsFile, nil
	case string(header[tarMagicOffset:][:5]) == "ustar":
		return layoutArchive, nil
	}
	return 0, errUnknownFormat
}
