//go:build !linux

package codesnap

import "io/fs"

// changeTime is only needed where snapshots are taken, which is on Linux.
func changeTime(fs.FileInfo) int64 { return 0 }

func stat(name, path string) (File, error) { return lstat(name, path) }
