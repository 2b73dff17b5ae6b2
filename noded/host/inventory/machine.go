package inventory

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"os"
	"runtime"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	"muster/noded/host/cgroup"
	"muster/noded/host/processors"
)

// detectMachine detects the online CPUs, memory, boot time and temporary disk.
func detectMachine() (*Inventory, error) {
	machine, cpuErr := processors.Detect(os.DirFS("/sys"))
	memory, memoryErr := readProc(procfs.FS.Meminfo)
	stat, statErr := readProc(procfs.FS.Stat)
	if err := errors.Join(cpuErr, memoryErr, statErr); err != nil {
		return nil, err
	}
	if memory.MemTotal == nil {
		return nil, errors.New("/proc/meminfo lacks MemTotal")
	}
	hostKB, err := withoutGPUMemory(os.DirFS("/"), *memory.MemTotal)
	if err != nil {
		return nil, err
	}
	inv := &Inventory{Shape: machine.Shape(), Machine: machine, MemoryMB: hostKB / 1024, BootTime: time.Unix(int64(stat.BootTime), 0)}
	inv.Layout, inv.LayoutErr = machine.Map(inv.Shape)
	inv.TmpDiskMB, _ = DiskMB(TmpDir) // 0 if unknown
	return inv, nil
}

// Within returns a copy of a detected inventory with only the CPUs and the memory that a cgroup allows.
//
// A quota below the number of CPUs names none of them, and other containers of the host would make the same choice. The
// node then has as many CPUs as the quota, and its jobs are not pinned.
func (inv *Inventory) Within(a cgroup.Allowance) (*Inventory, error) {
	out := *inv
	out.Allowance = a
	out.MemoryMB = min(inv.MemoryMB, cmp.Or(a.MemoryMB, inv.MemoryMB))
	if a.CPUs != nil {
		out.Machine = inv.Machine.Only(a.CPUs)
	}
	switch {
	case len(out.Machine) == 0:
		return nil, errors.New("the daemon's cpuset has none of the CPUs that sysfs lists as online")
	case a.Quota != 0 && a.Quota < len(out.Machine):
		out.Shape = processors.Shape{Sockets: 1, Cores: a.Quota, Threads: 1}
		out.Machine, out.Layout, out.LayoutErr = nil, nil, nil
	default:
		out.Shape = out.Machine.Shape()
		out.Layout, out.LayoutErr = out.Machine.Map(out.Shape)
	}
	out.IsLimited = out.MemoryMB < inv.MemoryMB || len(out.Machine) < len(inv.Machine)
	return &out, nil
}

// HasOnlyQuota reports whether the node has a share of the time of its host's CPUs, instead of particular ones.
func (inv *Inventory) HasOnlyQuota() bool { return inv.Machine == nil && inv.Allowance.Quota != 0 }

// CheckHugePages returns an error if the node declares more pages of some sizes, in bytes, than its cgroup allows.
func (inv *Inventory) CheckHugePages(sizes, counts []uint64) error {
	for i, count := range counts[:min(len(counts), len(sizes))] {
		allowed, err := inv.Allowance.HugePages(sizes[i])
		if err != nil {
			return err
		}
		if allowed < count {
			return fmt.Errorf("the node declares %d huge pages of %d KiB, but its cgroup allows %d; raise that limit, or correct its gres", count, sizes[i]>>10, allowed)
		}
	}
	return nil
}

func readProc[T any](read func(procfs.FS) (T, error)) (value T, err error) {
	proc, err := procfs.NewDefaultFS()
	if err != nil {
		return value, err
	}
	return read(proc)
}

// TmpDir is where jobs without a scratch directory put temporary files.
const TmpDir = "/tmp"

// DiskMB returns the size of the file system that contains dir, in units of 2^20 bytes.
func DiskMB(dir string) (uint64, error) {
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		return 0, fmt.Errorf("get disk size of %s: %w", dir, err)
	}
	return st.Blocks * uint64(st.Bsize) >> 20, nil
}

// System returns the operating system in Slurm's format (name, release and version) and the
// kernel's name for the architecture.
func System() (os, arch string) {
	var u unix.Utsname
	if err := unix.Uname(&u); err != nil {
		return "Linux", runtime.GOARCH
	}
	field := func(b [65]byte) string { return unix.ByteSliceToString(b[:]) }
	return field(u.Sysname) + " " + field(u.Release) + " " + field(u.Version), field(u.Machine)
}

// FreeMemoryMB returns the machine's unused memory (MemFree), or 0 if it is unavailable.
func FreeMemoryMB() uint64 {
	memory, err := readProc(procfs.FS.Meminfo)
	if err != nil || memory.MemFree == nil {
		return 0
	}
	return *memory.MemFree / 1024
}

// LoadAverage returns the one-minute load average in hundredths, or 0 if it is unavailable.
func LoadAverage() uint32 {
	load, err := readProc(procfs.FS.LoadAvg)
	if err != nil {
		return 0
	}
	return uint32(math.Round(load.Load1 * 100))
}
