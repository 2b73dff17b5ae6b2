package cgroup

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"github.com/opencontainers/cgroups"
)

// EnableHugePages prepares the tree to limit huge pages of the given size in bytes. It returns an
// error if they cannot be limited.
func (t *Tree) EnableHugePages(size uint64) error {
	dir, limit := hugetlbDir(t.v1, t.v2)
	if dir == "" {
		return errors.New("the hugetlb controller is not mounted")
	}
	if dir == t.v2 {
		if err := delegateHugetlb(dir); err != nil {
			return fmt.Errorf("enable hugetlb controller: %w", err)
		}
	}
	if !cgroups.PathExists(filepath.Join(dir, hugetlbPrefix(size)+limit)) {
		return errors.New("the kernel does not support this page size; see /sys/kernel/mm/hugepages")
	}
	return nil
}

// delegateHugetlb enables the hugetlb controller for the children of a v2 cgroup. systemd does not
// delegate this controller, so, like container runtimes, it enables it in the ancestors first if
// necessary.
func delegateHugetlb(dir string) error {
	file := filepath.Join(dir, "cgroup.subtree_control")
	if err := write(file, "+hugetlb"); !errors.Is(err, os.ErrNotExist) || len(dir) <= len(v2MountPoint()) {
		return err
	}
	if err := delegateHugetlb(filepath.Dir(dir)); err != nil {
		return err
	}
	return write(file, "+hugetlb")
}

// limitHugePages applies Limits.HugePages. The reservation limit (Linux 5.7) makes mmap fail; with
// only the usage limit, a program would get SIGBUS later (kernel documentation, "HugeTLB
// Controller").
func (g *Group) limitHugePages(pages map[uint64]uint64) error {
	dir, limit := hugetlbDir(g.dirs, g.v2)
	for size, count := range pages {
		prefix := filepath.Join(dir, hugetlbPrefix(size))
		bytes := strconv.FormatUint(size*count, 10)
		err := write(prefix+limit, bytes)
		if reserved := prefix + "rsvd." + limit; err == nil && cgroups.PathExists(reserved) {
			err = write(reserved, bytes)
		}
		if err != nil {
			return fmt.Errorf("set huge page limit of cgroup %s: %w", g.name, err)
		}
	}
	return nil
}

// hugetlbDir returns the directory that has the hugetlb controller and the suffix of its limit
// files. Unless it is mounted as v1, the controller is in the v2 hierarchy, even an otherwise
// empty one.
func hugetlbDir(v1 map[string]string, v2 string) (dir, limit string) {
	if dir := v1["hugetlb"]; dir != "" {
		return dir, "limit_in_bytes"
	}
	return v2, "max"
}

// hugetlbPrefix returns the file name prefix for pages of the given size in bytes.
func hugetlbPrefix(size uint64) string {
	switch {
	case size >= 1<<30:
		return fmt.Sprintf("hugetlb.%dGB.", size>>30)
	case size >= 1<<20:
		return fmt.Sprintf("hugetlb.%dMB.", size>>20)
	}
	return fmt.Sprintf("hugetlb.%dKB.", size>>10)
}
