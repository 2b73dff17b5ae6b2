package cgroup

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"github.com/opencontainers/cgroups"
)

// EnableHugePages readies the tree for limits on huge pages of a size in bytes, or tells why there can be none.
func (t *Tree) EnableHugePages(size uint64) error {
	dir, limit := hugetlbOf(t.v1, t.v2)
	if dir == "" {
		return errors.New("the controller hugetlb is not mounted")
	}
	if dir == t.v2 {
		if err := handDownHugetlb(dir); err != nil {
			return fmt.Errorf("controller hugetlb: %w", err)
		}
	}
	if !cgroups.PathExists(filepath.Join(dir, hugetlbPrefix(size)+limit)) {
		return errors.New("the kernel has no pages of this size; /sys/kernel/mm/hugepages lists its sizes")
	}
	return nil
}

// handDownHugetlb gives the controller to the groups below a v2 group. If that has not got it itself, it is
// enabled further up first, as container runtimes do: systemd does not delegate this one.
func handDownHugetlb(dir string) error {
	file := filepath.Join(dir, "cgroup.subtree_control")
	if err := write(file, "+hugetlb"); !errors.Is(err, os.ErrNotExist) || len(dir) <= len(mount2()) {
		return err
	}
	if err := handDownHugetlb(filepath.Dir(dir)); err != nil {
		return err
	}
	return write(file, "+hugetlb")
}

// limitHugePages sets Limits.HugePages. The limit on reservations (Linux 5.7) makes mmap fail; with that on
// use alone a program gets SIGBUS later (kernel documentation, HugeTLB Controller).
func (g *Group) limitHugePages(pages map[uint64]uint64) error {
	dir, limit := hugetlbOf(g.dirs, g.v2)
	for size, count := range pages {
		prefix := filepath.Join(dir, hugetlbPrefix(size))
		bytes := strconv.FormatUint(size*count, 10)
		err := write(prefix+limit, bytes)
		if reserved := prefix + "rsvd." + limit; err == nil && cgroups.PathExists(reserved) {
			err = write(reserved, bytes)
		}
		if err != nil {
			return fmt.Errorf("huge pages of control group %s: %w", g.name, err)
		}
	}
	return nil
}

// hugetlbOf picks the directory that has the controller, and says how names of limits end there. Where
// it is not mounted as v1, even an otherwise bare v2 hierarchy has it.
func hugetlbOf(v1 map[string]string, v2 string) (dir, limit string) {
	if dir := v1["hugetlb"]; dir != "" {
		return dir, "limit_in_bytes"
	}
	return v2, "max"
}

// hugetlbPrefix begins the names of the files for pages of a size in bytes.
func hugetlbPrefix(size uint64) string {
	switch {
	case size >= 1<<30:
		return fmt.Sprintf("hugetlb.%dGB.", size>>30)
	case size >= 1<<20:
		return fmt.Sprintf("hugetlb.%dMB.", size>>20)
	}
	return fmt.Sprintf("hugetlb.%dKB.", size>>10)
}
