package cgroup

import (
	"bytes"
	"errors"
	"strconv"
	"sync"

	"golang.org/x/sys/unix"
)

// fileCache keeps a group's counter files open, so that a reused group looks them up only once.
// The zero value is ready to use.
type fileCache struct {
	mu    sync.Mutex
	files map[string]int // descriptor by path; -1 if the kernel has no such file
	buf   []byte         // read buffer
}

// readLocked returns a file's contents, valid until the next read, or nil on error.
func (c *fileCache) readLocked(name string) []byte {
	if c.buf == nil {
		c.buf = make([]byte, 4096) // larger than any file read this way
	}
	fd, err := c.openLocked(name, unix.O_RDONLY)
	if err != nil {
		return nil
	}
	n, err := unix.Pread(fd, c.buf, 0)
	if err != nil {
		return nil
	}
	return c.buf[:n]
}

// readUint returns the single number in a file, or 0 on error.
func (c *fileCache) readUint(name string) uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	n, _ := strconv.ParseUint(string(bytes.TrimSpace(c.readLocked(name))), 10, 64)
	return n
}

// readKeyed parses a file of "name value" lines and stores the values named in into. Missing names
// are left unchanged.
func (c *fileCache) readKeyed(file string, into map[string]*uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for line := range bytes.Lines(c.readLocked(file)) {
		name, value, _ := bytes.Cut(bytes.TrimSpace(line), []byte(" "))
		if dst := into[string(name)]; dst != nil {
			if n, err := strconv.ParseUint(string(value), 10, 64); err == nil {
				*dst = n
			}
		}
	}
}

// hasChildren reports whether a cgroup has child cgroups. It returns true on error.
func (c *fileCache) hasChildren(dir string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	fd, err := c.openLocked(dir, unix.O_PATH|unix.O_DIRECTORY)
	var st unix.Stat_t
	return err != nil || unix.Fstat(fd, &st) != nil || st.Nlink != 2 // a directory without subdirectories has two links
}

// openLocked returns the cached descriptor of a file, opening it on first use. The caller must
// hold the mutex.
func (c *fileCache) openLocked(name string, flags int) (int, error) {
	if fd, ok := c.files[name]; ok {
		if fd < 0 {
			return fd, unix.ENOENT
		}
		return fd, nil
	}
	fd, err := unix.Open(name, flags|unix.O_CLOEXEC, 0)
	if c.files == nil {
		c.files = map[string]int{}
	}
	if err != nil && !errors.Is(err, unix.ENOENT) {
		return -1, err
	}
	c.files[name] = fd
	return fd, err
}

// close closes all files. Later reads reopen them.
func (c *fileCache) close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, fd := range c.files {
		if fd >= 0 {
			unix.Close(fd)
		}
	}
	c.files = nil
}
