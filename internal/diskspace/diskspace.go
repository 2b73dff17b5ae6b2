// Package diskspace measures a controller's file system, and defines how its space is divided.
package diskspace

import (
	"errors"
	"fmt"

	"golang.org/x/sys/unix"
)

// Space describes a file system, in bytes. Total is 0 if it has no fixed size.
type Space struct{ Free, Total int64 }

// Of returns the space of the file system that holds path.
func Of(path string) (Space, error) {
	var stat unix.Statfs_t
	if err := unix.Statfs(path, &stat); err != nil {
		return Space{}, fmt.Errorf("read the free space of %s: %w", path, err)
	}
	return Space{Free: int64(stat.Bavail) * int64(stat.Bsize), Total: int64(stat.Blocks) * int64(stat.Bsize)}, nil
}

// Portion returns limit, or 1/divisor of the file system if that is less.
func (s Space) Portion(limit, divisor int64) int64 {
	if s.Total == 0 {
		return limit
	}
	return min(limit, s.Total/divisor)
}

// MinFree returns the free space below which users cannot add jobs.
func (s Space) MinFree() int64 { return s.Portion(1<<30, 4) }

// Reserve returns the space that the Raft log allocates in advance.
func (s Space) Reserve() int64 { return s.Portion(128<<20, 8) }

// IsFull reports whether too little is free to replace the reserve.
func (s Space) IsFull() bool { return s.Total > 0 && s.Free < s.Reserve() }

// IsExhausted reports whether err is due to a lack of blocks, inodes or quota.
func IsExhausted(err error) bool { return errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) }
