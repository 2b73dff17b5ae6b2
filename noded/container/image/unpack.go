package image

import (
	"archive/tar"
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"time"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
	"golang.org/x/sys/unix"
)

// Special names in a layer; see "Whiteouts" in the OCI image specification.
const (
	whiteoutPrefix = ".wh."
	opaqueMarker   = ".wh..wh..opq"
)

const (
	bufferBytes = 256 << 10
	// maxZstdWindow bounds the decoder's memory. It is the default limit of the zstd program.
	maxZstdWindow = 128 << 20
)

// layerInfo describes an unpacked layer.
type layerInfo struct {
	Bytes  int64 // charged to the quota
	Opaque bool  // hides all lower layers; overlayfs ignores the opaque attribute of a layer's root
}

// unpacker converts a layer's archive to a lower directory for overlayfs.
//
// Parent directories are resolved by os.Root, and files are created relative to their parent without
// following links, so that no entry can reach outside the layer. Ownership and extended attributes are
// never restored.
type unpacker struct {
	root   *os.Root
	space  *quota
	info   layerInfo
	buffer []byte

	// The most recent parent directory stays open, because archives list siblings together.
	parent     *os.File
	parentName string
	parentTime time.Time
}

// unpackLayer creates dir and unpacks a plain, gzip or zstd archive into it. The result's Bytes have been
// charged to space even if there is an error.
func unpackLayer(ctx context.Context, blob io.Reader, dir string, space *quota) (layerInfo, error) {
	if err := os.Mkdir(dir, 0o755); err != nil {
		return layerInfo{}, err
	}
	if err := os.Chmod(dir, 0o755); err != nil {
		return layerInfo{}, err
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return layerInfo{}, err
	}
	defer root.Close()
	stream, err := decompress(blob)
	if err != nil {
		return layerInfo{}, invalidArchive(err)
	}
	defer stream.Close()
	u := &unpacker{root: root, space: space, buffer: make([]byte, bufferBytes)}
	err = u.unpack(ctx, tar.NewReader(stream))
	return u.info, errors.Join(err, u.closeParent())
}

func decompress(blob io.Reader) (io.ReadCloser, error) {
	r := bufio.NewReaderSize(blob, bufferBytes)
	magic, _ := r.Peek(4) // the next read repeats any error
	switch {
	case bytes.HasPrefix(magic, []byte{0x1f, 0x8b}):
		return gzip.NewReader(r)
	case bytes.Equal(magic, []byte{0x28, 0xb5, 0x2f, 0xfd}), isSkippableFrame(magic):
		decoder, err := zstd.NewReader(r, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxZstdWindow))
		if err != nil {
			return nil, err
		}
		return decoder.IOReadCloser(), nil
	}
	return io.NopCloser(r), nil
}

// isSkippableFrame reports whether magic begins one of zstd's frames for metadata (RFC 8878, section 3.1.2), as pzstd writes.
func isSkippableFrame(magic []byte) bool {
	return len(magic) == 4 && magic[0]&0xf0 == 0x50 && bytes.Equal(magic[1:], []byte{0x2a, 0x4d, 0x18})
}

func invalidArchive(err error) error {
	return fmt.Errorf("invalid archive: %w; rebuild the image with gzip or zstd layers", err)
}

func (u *unpacker) unpack(ctx context.Context, archive *tar.Reader) error {
	for ctx.Err() == nil {
		header, err := archive.Next()
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return invalidArchive(err)
		}
		// Size includes the holes of a sparse file.
		if err := u.charge(header.Size + inodeBytes); err != nil {
			return err
		}
		if err := u.extract(header, archive); err != nil {
			return fmt.Errorf("unpack %.200q: %w", header.Name, err)
		}
	}
	return ctx.Err()
}

func (u *unpacker) charge(bytes int64) error {
	if err := u.space.charge(bytes); err != nil {
		return err
	}
	u.info.Bytes += bytes
	return nil
}

var errUnsafePath = errors.New("the path leads outside the image; the image is unsafe and must be rebuilt")

// localName converts a name in an archive to a path relative to the layer's root.
func localName(name string) (string, error) {
	name = path.Clean(strings.TrimLeft(name, "/"))
	if len(name) >= unix.PathMax {
		return "", unix.ENAMETOOLONG
	}
	if !filepath.IsLocal(name) {
		return "", errUnsafePath
	}
	return name, nil
}

// safeMode returns the permissions for a file: without setuid and setgid, and accessible to the owner.
func safeMode(mode fs.FileMode) fs.FileMode {
	if mode.IsDir() {
		return mode&(fs.ModePerm|fs.ModeSticky) | 0o700
	}
	return mode.Perm() | 0o400
}

func (u *unpacker) extract(header *tar.Header, data io.Reader) error {
	name, err := localName(header.Name)
	if err != nil || name == "." || header.Typeflag == tar.TypeXGlobalHeader {
		return err
	}
	if err := u.openParent(path.Dir(name)); err != nil {
		return err
	}
	base := path.Base(name)
	if strings.HasPrefix(base, whiteoutPrefix) {
		return u.whiteout(base)
	}
	mode := header.FileInfo().Mode()
	switch header.Typeflag {
	case tar.TypeDir:
		err = u.makeDir(base, safeMode(mode))
	case tar.TypeReg, tar.TypeGNUSparse, tar.TypeCont:
		err = u.writeFile(base, safeMode(mode), data)
	case tar.TypeSymlink:
		err = u.create(base, func() error { return unix.Symlinkat(header.Linkname, u.parentFD(), base) })
	case tar.TypeLink:
		return u.link(header.Linkname, name)
	case tar.TypeFifo:
		err = u.create(base, func() error { return unix.Mkfifoat(u.parentFD(), base, 0o600) })
		if err == nil {
			err = unix.Fchmodat(u.parentFD(), base, uint32(safeMode(mode).Perm()), 0)
		}
	case tar.TypeChar, tar.TypeBlock:
		return nil
	default:
		return fmt.Errorf("unknown file type %q; rebuild the image without this file", header.Typeflag)
	}
	if err != nil {
		return err
	}
	return u.setTime(base, header.ModTime)
}

func (u *unpacker) parentFD() int { return int(u.parent.Fd()) }

// openParent makes dir the current parent directory, and creates it if the archive omits it.
func (u *unpacker) openParent(dir string) error {
	if u.parent != nil && u.parentName == dir {
		return nil
	}
	file, err := u.root.OpenFile(dir, os.O_RDONLY|unix.O_DIRECTORY, 0)
	if dir != "." && (errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ENOTDIR)) {
		if err := u.makeImpliedDir(dir); err != nil {
			return err
		}
		file, err = u.root.OpenFile(dir, os.O_RDONLY|unix.O_DIRECTORY, 0)
	}
	if err != nil {
		return explainEscape(err)
	}
	info, err := file.Stat()
	if err == nil {
		err = u.closeParent()
	}
	if err != nil {
		file.Close()
		return err
	}
	u.parent = file
	u.parentName = dir
	u.parentTime = info.ModTime()
	return nil
}

// explainEscape replaces the error with which os.Root refuses a path. It is the only error of os.Root
// that is not an errno.
func explainEscape(err error) error {
	if _, ok := errors.AsType[unix.Errno](err); err == nil || ok {
		return err
	}
	return errUnsafePath
}

func (u *unpacker) makeImpliedDir(dir string) error {
	if err := u.charge(inodeBytes); err != nil {
		return err
	}
	if err := u.openParent(path.Dir(dir)); err != nil {
		return err
	}
	return u.makeDir(path.Base(dir), 0o755)
}

// closeParent restores the modification time of the parent directory, which new files have changed.
func (u *unpacker) closeParent() error {
	if u.parent == nil {
		return nil
	}
	err := u.setTime(".", u.parentTime)
	u.parent.Close()
	u.parent = nil
	return err
}

func (u *unpacker) setTime(base string, modified time.Time) error {
	t := unix.Timespec{Sec: modified.Unix(), Nsec: int64(modified.Nanosecond())}
	return unix.UtimesNanoAt(u.parentFD(), base, []unix.Timespec{t, t}, unix.AT_SYMLINK_NOFOLLOW)
}

// create calls attempt to create a file in the parent directory. As in tar, the file replaces an earlier
// entry of the same name.
func (u *unpacker) create(base string, attempt func() error) error {
	if err := attempt(); !errors.Is(err, unix.EEXIST) {
		return err
	}
	if err := u.root.RemoveAll(path.Join(u.parentName, base)); err != nil {
		return err
	}
	return attempt()
}

// fileType returns the S_IFMT bits of a file in the parent directory, or 0 if it does not exist.
func (u *unpacker) fileType(base string) uint32 {
	var stat unix.Stat_t
	if unix.Fstatat(u.parentFD(), base, &stat, unix.AT_SYMLINK_NOFOLLOW) != nil {
		return 0
	}
	return stat.Mode & unix.S_IFMT
}

func (u *unpacker) makeDir(base string, mode fs.FileMode) error {
	previous := u.fileType(base)
	if previous != unix.S_IFDIR {
		if err := u.create(base, func() error { return unix.Mkdirat(u.parentFD(), base, 0o700) }); err != nil {
			return err
		}
	}
	bits := uint32(mode.Perm())
	if mode&fs.ModeSticky != 0 {
		bits |= unix.S_ISVTX
	}
	if err := unix.Fchmodat(u.parentFD(), base, bits, 0); err != nil {
		return err
	}
	if previous == unix.S_IFCHR { // a whiteout
		return u.markOpaque(base)
	}
	return nil
}

func (u *unpacker) writeFile(base string, mode fs.FileMode, data io.Reader) error {
	var fd int
	err := u.create(base, func() (err error) {
		fd, err = unix.Openat(u.parentFD(), base, unix.O_WRONLY|unix.O_CREAT|unix.O_EXCL|unix.O_CLOEXEC, 0o600)
		return err
	})
	if err != nil {
		return err
	}
	file := os.NewFile(uintptr(fd), base)
	// Hiding the file's ReadFrom method avoids allocating a buffer for every file.
	_, err = io.CopyBuffer(struct{ io.Writer }{file}, data, u.buffer)
	if err == nil {
		err = file.Chmod(mode)
	}
	return errors.Join(err, file.Close())
}

func (u *unpacker) link(target, name string) error {
	target, err := localName(target)
	if err != nil || target == name {
		return err
	}
	err = u.create(path.Base(name), func() error { return u.root.Link(target, name) })
	if errors.Is(err, unix.ENOENT) {
		return fmt.Errorf("it is a hard link to %.200q, which is not in the same layer; rebuild the image with a copy or a symbolic "+
			"link in its place, or flatten the image into one layer", target)
	}
	return explainEscape(err)
}

// whiteout converts a marker in the parent directory to the representation of overlayfs. A marker hides
// only the files of lower layers.
func (u *unpacker) whiteout(marker string) error {
	base := strings.TrimPrefix(marker, whiteoutPrefix)
	switch {
	case marker == opaqueMarker && u.parentName == ".":
		u.info.Opaque = true
		return nil
	case marker == opaqueMarker:
		return u.markOpaque(".")
	case strings.HasPrefix(base, whiteoutPrefix): // bookkeeping of AUFS
		return nil
	case base == "" || base == "." || base == "..":
		return errUnsafePath
	}
	switch u.fileType(base) {
	case 0:
		if err := unix.Mknodat(u.parentFD(), base, unix.S_IFCHR, 0); err != nil {
			return explainOverlaySupport("create a whiteout", err)
		}
	case unix.S_IFDIR:
		return u.markOpaque(base)
	}
	return nil
}

func (u *unpacker) markOpaque(base string) error {
	fd, err := unix.Openat(u.parentFD(), base, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	if err := unix.Fsetxattr(fd, "user.overlay.opaque", []byte("y"), 0); err != nil {
		return explainOverlaySupport("mark a directory as opaque", err)
	}
	return nil
}

func explainOverlaySupport(action string, err error) error {
	if err == unix.EPERM || err == unix.EOPNOTSUPP {
		return fmt.Errorf("%s: %w; ask the administrator to put the node's cache on a local file system such as "+
			"ext4 or XFS", action, err)
	}
	return fmt.Errorf("%s: %w", action, err)
}
