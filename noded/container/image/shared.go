package image

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"muster/internal/retry"
)

// partialSuffix marks a download in progress. The file is also the lock of its blob.
const partialSuffix = ".partial"

// Bounds of the interval at which a node polls for another node's download.
const (
	minLockPoll = 10 * time.Millisecond
	maxLockPoll = time.Second
)

// sharedCache is a blobSource that keeps the blobs of a registry in the user's part of the cluster's
// shared directory. If the directory fails, it warns once and reads from the registry.
type sharedCache struct {
	registry blobSource
	path     string
	maxBytes int64
	// lockTimeout bounds the wait for a download that makes no progress, such as that of a suspended job.
	lockTimeout time.Duration
	notify      func(string)

	once     sync.Once // opens root, which a cached image does not need
	root     *os.Root
	disabled atomic.Bool
}

// registryError distinguishes a failure of the registry from a failure of the shared directory.
type registryError struct{ error }

func newSharedCache(registry blobSource, opts Options) *sharedCache {
	return &sharedCache{
		registry:    registry,
		path:        filepath.Join(opts.SharedDir, strconv.FormatUint(uint64(opts.UID), 10)),
		maxBytes:    opts.SharedMaxBytes,
		lockTimeout: 2 * opts.stallTimeout,
		notify:      opts.Notify,
	}
}

func (s *sharedCache) close() {
	if s.root != nil {
		s.root.Close()
	}
}

func (s *sharedCache) openManifest(ctx context.Context, digest v1.Hash) (io.ReadCloser, error) {
	return s.open(ctx, digest, maxMetadataBytes, func() (io.ReadCloser, error) { return s.registry.openManifest(ctx, digest) })
}

func (s *sharedCache) openBlob(ctx context.Context, desc v1.Descriptor) (io.ReadCloser, error) {
	if desc.Size > s.maxBytes {
		return s.registry.openBlob(ctx, desc)
	}
	return s.open(ctx, desc.Digest, desc.Size, func() (io.ReadCloser, error) { return s.registry.openBlob(ctx, desc) })
}

func (s *sharedCache) open(ctx context.Context, digest v1.Hash, limit int64, fetch func() (io.ReadCloser, error)) (io.ReadCloser, error) {
	s.once.Do(func() {
		var err error
		s.root, err = openPrivateDir(s.path)
		if err != nil {
			s.disable(err)
		}
	})
	if s.disabled.Load() {
		return fetch()
	}
	name := digest.Algorithm + "-" + digest.Hex
	file, err := s.get(ctx, name, fetch)
	if failure, ok := errors.AsType[registryError](err); ok {
		return nil, failure.error
	}
	if err != nil && ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	if err != nil {
		s.disable(err)
		return fetch()
	}
	// The modification time orders eviction. A failure to update it only evicts the blob sooner.
	_ = s.root.Chtimes(name, time.Time{}, time.Now())
	return verifyBlob(file, digest, limit, func(err error) error {
		if s.isAt(file, name) {
			if err := s.root.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
				s.disable(err)
			}
		}
		return &retry.TransientError{Doubtful: true, Err: fmt.Errorf("read %s in %s: %w; try again", name, s.path, err)}
	})
}

func (s *sharedCache) disable(cause error) {
	if !s.disabled.Swap(true) {
		s.notify(fmt.Sprintf("warning: pulling directly because the shared cache directory %s is unusable: %v", s.path, cause))
	}
}

// openPrivateDir creates or opens a directory in a parent to which other users can write.
func openPrivateDir(path string) (*os.Root, error) {
	if err := os.Mkdir(path, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return nil, err
	}
	errForeign := errors.New("it is not a directory of the job's user; ask the administrator to remove it")
	// Only the owner may use O_NOATIME. Comparing IDs is not enough in a user namespace, where all other
	// users appear as the user nobody.
	dir, err := os.OpenFile(path, os.O_RDONLY|syscall.O_DIRECTORY|syscall.O_NOFOLLOW|syscall.O_NOATIME, 0)
	if errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.ENOTDIR) || errors.Is(err, syscall.ELOOP) {
		return nil, errForeign
	}
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	info, err := dir.Stat()
	if err != nil {
		return nil, err
	}
	if int(info.Sys().(*syscall.Stat_t).Uid) != os.Geteuid() {
		return nil, errForeign
	}
	if info.Mode().Perm() != 0o700 {
		if err := dir.Chmod(0o700); err != nil {
			return nil, err
		}
	}
	// Opening the descriptor's link prevents a replacement of the directory after the checks.
	return os.OpenRoot("/proc/self/fd/" + strconv.Itoa(int(dir.Fd())))
}

// get opens a blob, and downloads it first unless another process has done so or is doing so.
func (s *sharedCache) get(ctx context.Context, name string, fetch func() (io.ReadCloser, error)) (*os.File, error) {
	var size int64
	deadline := time.Now().Add(s.lockTimeout)
	for poll := (retry.Backoff{Min: minLockPoll, Max: maxLockPoll}); ; {
		if file, err := s.root.Open(name); !errors.Is(err, fs.ErrNotExist) {
			return file, err
		}
		partial, err := s.tryLock(name + partialSuffix)
		if err != nil {
			return nil, err
		}
		if partial != nil {
			return s.download(partial, name, fetch)
		}
		if info, err := s.root.Stat(name + partialSuffix); err == nil && info.Size() != size {
			size = info.Size()
			deadline = time.Now().Add(s.lockTimeout)
		}
		if time.Now().After(deadline) {
			return nil, errors.New("the download of another job makes no progress")
		}
		if !poll.Wait(ctx) {
			return nil, ctx.Err()
		}
	}
}

// tryLock creates and locks a partial file. It returns nil if another process has the lock. Only the
// lock's holder may rename or remove the file.
func (s *sharedCache) tryLock(name string) (*os.File, error) {
	file, err := s.root.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	err = syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	if err == nil && s.isAt(file, name) {
		return file, nil
	}
	file.Close()
	if err != nil && err != syscall.EWOULDBLOCK {
		return nil, fmt.Errorf("lock a file: %w", err)
	}
	return nil, nil
}

// isAt reports whether an open file still has the given name.
func (s *sharedCache) isAt(file *os.File, name string) bool {
	opened, err := file.Stat()
	if err != nil {
		return false
	}
	named, err := s.root.Lstat(name)
	return err == nil && os.SameFile(opened, named)
}

// download fills and closes the locked partial file, and opens the resulting blob.
func (s *sharedCache) download(partial *os.File, name string, fetch func() (io.ReadCloser, error)) (*os.File, error) {
	defer partial.Close()
	// The previous holder of the lock may have finished the blob.
	if file, err := s.root.Open(name); err == nil {
		_ = s.root.Remove(name + partialSuffix) // evict removes leftovers
		return file, nil
	}
	defer s.evict()
	err := copyDownload(partial, fetch)
	if err == nil {
		err = s.root.Rename(name+partialSuffix, name)
	}
	if err != nil {
		_ = s.root.Remove(name + partialSuffix)
		return nil, err
	}
	return s.root.Open(name)
}

// registryReader marks its failures as registryErrors.
type registryReader struct{ io.Reader }

func (r registryReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	if err != nil && err != io.EOF {
		err = registryError{err}
	}
	return n, err
}

func copyDownload(file *os.File, fetch func() (io.ReadCloser, error)) error {
	if err := file.Truncate(0); err != nil {
		return err
	}
	blob, err := fetch()
	if err != nil {
		return registryError{err}
	}
	defer blob.Close()
	if _, err := io.Copy(file, registryReader{blob}); err != nil {
		return err
	}
	return file.Sync()
}

// evict removes abandoned downloads, and the least recently used blobs in excess of the size limit.
// Errors are ignored because other nodes evict concurrently, and the next download tries again.
func (s *sharedCache) evict() {
	entries, _ := fs.ReadDir(s.root.FS(), ".")
	var blobs []fs.FileInfo
	for _, entry := range entries {
		name := entry.Name()
		if strings.HasSuffix(name, partialSuffix) {
			if partial, _ := s.tryLock(name); partial != nil {
				_ = s.root.Remove(name)
				partial.Close()
			}
		} else if info, err := s.root.Lstat(name); err == nil {
			blobs = append(blobs, info)
		}
	}
	slices.SortFunc(blobs, func(a, b fs.FileInfo) int { return b.ModTime().Compare(a.ModTime()) })
	var total int64
	for _, blob := range blobs {
		total += blob.Size()
		if total > s.maxBytes {
			_ = s.root.Remove(blob.Name())
		}
	}
}
