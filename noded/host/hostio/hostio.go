// Package hostio is the only way in which telemetry reads a host's files and runs its vendor tools, so that a
// support bundle can record exactly what was read, and a test can replay it.
package hostio

import (
	"context"
	"io/fs"
	"strconv"
	"strings"
)

// Host gives access to one host. It is safe for concurrent use if its fields are.
type Host struct {
	// FS is the host's root directory. Names have no leading slash, such as "sys/class/net".
	FS fs.FS
	// Run runs a vendor's tool, which is named without a directory, and returns its standard output. The error
	// wraps [fs.ErrNotExist] if the tool is not installed. Run returns soon after ctx ends, even if the tool
	// cannot be killed. A tool that exits with an error may have output too.
	Run func(ctx context.Context, tool string, args ...string) ([]byte, error)
	// RunWithInput is like Run for a tool that asks for confirmation. Readings do not use it.
	RunWithInput func(ctx context.Context, input, tool string, args ...string) ([]byte, error)
}

// Text returns the trimmed content of a file, or "" if it cannot be read.
func (h Host) Text(name string) string {
	b, err := fs.ReadFile(h.FS, name)
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(b))
}

// Number returns the decimal number in a file, or nil if it has none.
func (h Host) Number(name string) *uint64 {
	n, err := strconv.ParseUint(h.Text(name), 10, 64)
	if err != nil {
		return nil
	}
	return &n
}

// Names returns the sorted entries of a directory, or nil if it cannot be read.
func (h Host) Names(dir string) []string {
	entries, _ := fs.ReadDir(h.FS, dir) // most directories of sysfs exist only with their driver
	var names []string
	for _, entry := range entries {
		names = append(names, entry.Name())
	}
	return names
}

// Exists reports whether a file or directory exists.
func (h Host) Exists(name string) bool {
	_, err := fs.Stat(h.FS, name)
	return err == nil
}
