package transfer

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"muster/internal/provenance"
	"muster/internal/provenance/filemark"
)

// keeper keeps the results of one submission from replacing each other. The latest gets the name, so that a job's last
// attempt has it, and the one before stays beside it. It is safe for concurrent use.
type keeper struct {
	submission *provenance.Submission
	writer     string // see Request.Writer

	mu      sync.Mutex
	example string // the first collision
	count   int
}

// note records that two results have had the same name, and where one of them is now.
func (k *keeper) note(name, other string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.count++; k.count == 1 {
		k.example = fmt.Sprintf("%s and %s", name, other)
	}
}

// summary returns the sentence that tells the user of the collisions, or "" if there were none.
func (k *keeper) summary() string {
	k.mu.Lock()
	defer k.mu.Unlock()
	switch k.count {
	case 0:
		return ""
	case 1:
		return "results with the same name differ, so both are kept: " + k.example
	}
	return fmt.Sprintf("results with the same name differ, so both are kept: %s, and likewise %d more", k.example, k.count-1)
}

// displacedSuffix ends the name of a result of unknown origin whose place this writer has taken.
func (k *keeper) displacedSuffix() string { return ".before-" + k.writer }

// publish gives a complete copy in dir its name. shownDir is the path of dir for the user.
//
// Other nodes may do the same at once, and not every file system has locks. So no rename replaces a file: the file in the
// way is first moved to a name of this writer, and judged there.
func (k *keeper) publish(dir, shownDir, partial, name string) error {
	_, canMark := filemark.Of(dir + partial)
	for {
		old, err := os.Lstat(dir + name)
		if errors.Is(err, fs.ErrNotExist) {
			if err = renameNoReplace(dir+partial, dir+name); errors.Is(err, fs.ErrExist) {
				continue
			}
			return err
		}
		if err != nil {
			return err
		}
		isOwn := k.isOwn(dir+name, old, canMark)
		if isOwn && haveSameContents(dir+partial, dir+name) {
			return os.Remove(dir + partial)
		}
		aside := unusedName(dir, name, k.displacedSuffix())
		if err := os.Rename(dir+name, dir+aside); errors.Is(err, fs.ErrNotExist) {
			continue
		} else if err != nil {
			return err
		}
		moved, err := os.Lstat(dir + aside)
		if err != nil {
			return err
		}
		isOutdated := !isOwn && inodeOf(moved) == inodeOf(old)
		if isOutdated || haveSameContents(dir+partial, dir+aside) {
			if err := os.Remove(dir + aside); err != nil {
				return err
			}
			continue
		}
		if mark, ok := filemark.Of(dir + aside); ok && !strings.Contains(mark.Writer, "/") {
			if better := unusedName(dir, name, "."+mark.Writer); renameNoReplace(dir+aside, dir+better) == nil {
				aside = better
			}
		}
		k.note(filepath.Join(shownDir, name), aside)
	}
}

// isOwn reports whether an existing file may be a result of the submission. A copy has the modification time of its
// source, so the time of its last change stands in for a mark.
func (k *keeper) isOwn(path string, info fs.FileInfo, canMark bool) bool {
	if mark, ok := filemark.Of(path); ok {
		return !k.submission.Supersedes(mark)
	}
	if canMark && info.Mode().IsRegular() && !k.submission.IsRestart {
		return false
	}
	return k.submission.MayHaveWritten(time.Unix(info.Sys().(*syscall.Stat_t).Ctim.Unix()))
}

// unusedName returns name with a suffix, and with a number if dir has such an entry already.
func unusedName(dir, name, suffix string) string {
	for n, end := 2, suffix; ; n, end = n+1, fmt.Sprintf("%s-%d", suffix, n) {
		candidate := name[:min(len(name), max(0, unix.NAME_MAX-len(end)))] + end
		if _, err := os.Lstat(dir + candidate); err != nil { // using the name reports any problem
			return candidate
		}
	}
}

// renameNoReplace is like os.Rename, but fails if the new name exists. NFS can do that only with a hard link, and some
// FUSE file systems not atomically at all.
func renameNoReplace(from, to string) error {
	err := unix.Renameat2(unix.AT_FDCWD, from, unix.AT_FDCWD, to, unix.RENAME_NOREPLACE)
	if err == nil {
		return nil
	}
	if err != unix.EINVAL && err != unix.ENOSYS {
		return &os.LinkError{Op: "rename", Old: from, New: to, Err: err}
	}
	if os.Link(from, to) == nil {
		return os.Remove(from)
	}
	if _, err := os.Lstat(to); err == nil {
		return fs.ErrExist
	}
	return os.Rename(from, to)
}

// haveSameContents reports whether two files or links are certain to be equal.
func haveSameContents(a, b string) bool {
	if target, err := os.Readlink(a); err == nil {
		other, err := os.Readlink(b)
		return err == nil && other == target
	}
	var files [2]*os.File
	var sizes [2]int64
	for i, name := range []string{a, b} {
		f, err := os.OpenFile(name, os.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0)
		if err != nil {
			return false
		}
		defer f.Close()
		info, err := f.Stat()
		if err != nil || !info.Mode().IsRegular() {
			return false
		}
		files[i], sizes[i] = f, info.Size()
	}
	if sizes[0] != sizes[1] {
		return false
	}
	const blockBytes = 1 << 20
	first, second := make([]byte, min(sizes[0], blockBytes)), make([]byte, min(sizes[0], blockBytes))
	for left := sizes[0]; left > 0; left -= blockBytes {
		n := min(left, blockBytes)
		_, firstErr := io.ReadFull(files[0], first[:n])
		_, secondErr := io.ReadFull(files[1], second[:n])
		if firstErr != nil || secondErr != nil || !bytes.Equal(first[:n], second[:n]) {
			return false
		}
	}
	return true
}
