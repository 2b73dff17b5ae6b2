package cgroup

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/opencontainers/cgroups"
	"github.com/opencontainers/cgroups/fs2"
	"golang.org/x/sys/unix"

	"muster/gres"
	"muster/internal/bitset"
)

// Allowance is what a cgroup and its visible ancestors let their processes use. The zero value limits nothing.
type Allowance struct {
	CPUs     *bitset.Set // nil means all
	Quota    int         // CPU time, rounded down to whole CPUs but at least 1; 0 means no limit
	MemoryMB uint64      // 0 means no limit

	memory, hugetlb lineage
}

// Limit returns what the quota and the memory limit leave of a host's CPUs and memory.
func (a Allowance) Limit(hostCPUs int, hostMB uint64) (cpus int, memoryMB uint64) {
	return min(hostCPUs, cmp.Or(a.Quota, hostCPUs)), min(hostMB, cmp.Or(a.MemoryMB, hostMB))
}

// HostMemoryMB returns this host's memory in MB, regardless of limits.
func HostMemoryMB() uint64 {
	var info unix.Sysinfo_t
	_ = unix.Sysinfo(&info) // fails only for a bad address
	return uint64(info.Totalram) * uint64(info.Unit) >> 20
}

// lineage lists the directories of a cgroup and of its ancestors in one hierarchy, from the bottom up.
type lineage []string

// newLineage returns the lineage of dir in the hierarchy mounted at mount.
func newLineage(mount, dir string) lineage {
	var dirs lineage
	for ; len(dir) > len(mount); dir = filepath.Dir(dir) {
		dirs = append(dirs, dir)
	}
	return append(dirs, mount)
}

// OwnAllowance returns the allowance of this process. It needs no privileges.
func OwnAllowance() (Allowance, error) {
	if !cgroups.PathExists(fs2.UnifiedMountpoint) { // the library would panic
		return Allowance{}, nil
	}
	own, err := cgroups.ParseCgroupFile("/proc/self/cgroup")
	if err != nil {
		return Allowance{}, fmt.Errorf("find own cgroup: %w", err)
	}
	lineages := map[string]lineage{}
	for _, c := range []string{"cpuset", "cpu", "memory", "hugetlb"} {
		if _, isV1 := own[c]; !isV1 {
			if mount := v2MountPoint(); mount != "" {
				lineages[c] = newLineage(mount, filepath.Join(mount, own[""]))
			}
			continue
		}
		mount, err := cgroups.FindCgroupMountpoint("", c)
		if cgroups.IsNotFound(err) {
			continue
		}
		dir, dirErr := cgroups.GetOwnCgroupPath(c)
		if err := errors.Join(err, dirErr); err != nil {
			return Allowance{}, fmt.Errorf("find own %s cgroup: %w", c, err)
		}
		lineages[c] = newLineage(mount, dir)
	}
	return readAllowance(lineages)
}

// readAllowance reads the files of both cgroup versions, given the lineage for each controller.
func readAllowance(lineages map[string]lineage) (Allowance, error) {
	a := Allowance{memory: lineages["memory"], hugetlb: lineages["hugetlb"]}
	var r limitReader
	for _, dir := range lineages["cpuset"] {
		if list := r.read(dir, "cpuset.cpus.effective", "cpuset.effective_cpus", "cpuset.cpus"); list != "" {
			if a.CPUs = gres.ParseCPUList(list); a.CPUs == nil {
				return a, fmt.Errorf("cgroup %s: invalid CPU list %q", dir, list)
			}
			break // the kernel has applied the ancestors
		}
	}
	for _, dir := range lineages["cpu"] {
		quota, period, isV2 := strings.Cut(r.read(dir, "cpu.max", "cpu.cfs_quota_us"), " ")
		if !isV2 {
			period = r.read(dir, "cpu.cfs_period_us")
		}
		if q, p := r.parse(quota), r.parse(period); q != unlimited && p != 0 {
			if cpus := int(max(q/p, 1)); a.Quota == 0 || cpus < a.Quota {
				a.Quota = cpus
			}
		}
	}
	if bytes := r.lowest(a.memory, "memory.max", "memory.limit_in_bytes"); bytes != unlimited {
		a.MemoryMB = max(bytes>>20, 1)
	}
	return a, r.err
}

// HugePages returns how many pages of a size in bytes are allowed. That is a huge number if there is no limit.
func (a *Allowance) HugePages(size uint64) (uint64, error) {
	var r limitReader
	bytes := r.lowest(a.hugetlb, hugetlbPrefix(size)+"max", hugetlbPrefix(size)+"limit_in_bytes")
	return bytes / size, r.err
}

// FreeMemoryMB returns how much more memory fits below the limits. That is a huge number if there are none.
func (a *Allowance) FreeMemoryMB() uint64 {
	var r limitReader // an unreadable file limits nothing, and the result is only displayed
	free := uint64(unlimited)
	for _, dir := range a.memory {
		if limit := r.parse(r.read(dir, "memory.max", "memory.limit_in_bytes")); limit != unlimited {
			free = min(free, limit-min(limit, r.parse(r.read(dir, "memory.current", "memory.usage_in_bytes"))))
		}
	}
	return free >> 20
}

// unlimited is below the numbers with which cgroup v1 shows that there is no limit, and above any real one.
const unlimited = 1 << 62

// limitReader reads control files, and keeps the last error.
type limitReader struct{ err error }

// read returns the content of the first of the files that exists in dir, or "".
func (r *limitReader) read(dir string, names ...string) string {
	for _, name := range names {
		text, err := os.ReadFile(filepath.Join(dir, name))
		if err == nil {
			return strings.TrimSpace(string(text))
		}
		if !errors.Is(err, fs.ErrNotExist) {
			r.err = fmt.Errorf("read cgroup limit: %w", err)
		}
	}
	return ""
}

func (r *limitReader) parse(text string) uint64 {
	if slices.Contains([]string{"", "max", "-1"}, text) {
		return unlimited
	}
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		r.err = fmt.Errorf("read cgroup limit: %w", err)
	}
	return min(n, unlimited)
}

func (r *limitReader) lowest(dirs lineage, names ...string) uint64 {
	limit := uint64(unlimited)
	for _, dir := range dirs {
		limit = min(limit, r.parse(r.read(dir, names...)))
	}
	return limit
}
