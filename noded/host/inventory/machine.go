package inventory

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// detectMachine detects the online CPUs, memory and temporary disk. cpuDir is the sysfs CPU
// directory.
func detectMachine(cpuDir string) (*Inventory, error) {
	online, err := os.ReadFile(filepath.Join(cpuDir, "online"))
	if err != nil {
		return nil, fmt.Errorf("read online CPUs: %w", err)
	}
	list, err := parseCPUs(strings.TrimSpace(string(online)))
	if err != nil {
		return nil, fmt.Errorf("parse online CPUs: %w", err)
	}
	type coreID struct{ socket, core int }
	byCore := map[coreID][]int{}
	sockets := map[int]bool{}
	for _, c := range list {
		dir := filepath.Join(cpuDir, "cpu"+strconv.Itoa(c), "topology")
		id := coreID{readInt(filepath.Join(dir, "physical_package_id"), 0), readInt(filepath.Join(dir, "core_id"), c)}
		sockets[id.socket] = true
		byCore[id] = append(byCore[id], c)
	}
	ids := make([]coreID, 0, len(byCore))
	for id := range byCore {
		ids = append(ids, id)
	}
	slices.SortFunc(ids, func(a, b coreID) int {
		return cmp.Or(cmp.Compare(a.socket, b.socket), cmp.Compare(a.core, b.core))
	})
	inv := &Inventory{Sockets: uint32(len(sockets)), ThreadsPerCore: 1, MemoryMB: memInfoKB("MemTotal") / 1024}
	for _, id := range ids {
		inv.Cores = append(inv.Cores, byCore[id])
		inv.ThreadsPerCore = max(inv.ThreadsPerCore, uint32(len(byCore[id])))
	}
	inv.CoresPerSocket = uint32(len(ids)) / inv.Sockets
	inv.TmpDiskMB, _ = DiskMB(TmpDir) // 0 if unknown
	return inv, nil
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

func readInt(file string, fallback int) int {
	b, err := os.ReadFile(file)
	if err != nil {
		return fallback
	}
	n, err := strconv.Atoi(strings.TrimSpace(string(b)))
	if err != nil || n < 0 {
		return fallback
	}
	return n
}

// parseCPUs parses a CPU list such as "0-3,8".
func parseCPUs(text string) ([]int, error) {
	var out []int
	for part := range strings.SplitSeq(text, ",") {
		from, to, span := strings.Cut(part, "-")
		if !span {
			to = from
		}
		a, err1 := strconv.Atoi(from)
		b, err2 := strconv.Atoi(to)
		if err := errors.Join(err1, err2); err != nil || a > b {
			return nil, fmt.Errorf("invalid CPU list %q", text)
		}
		for c := a; c <= b; c++ {
			out = append(out, c)
		}
	}
	return out, nil
}

// bootTime returns when the machine booted, or the current time if that is unknown.
func bootTime() time.Time {
	b, err := os.ReadFile("/proc/uptime")
	if err != nil {
		return time.Now()
	}
	first, _, _ := strings.Cut(string(b), " ")
	up, err := time.ParseDuration(first + "s")
	if err != nil {
		return time.Now()
	}
	return time.Now().Add(-up)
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

// FreeMemoryMB returns the machine's unused memory (MemFree).
func FreeMemoryMB() uint64 { return memInfoKB("MemFree") / 1024 }

func memInfoKB(name string) uint64 {
	b, err := os.ReadFile("/proc/meminfo")
	if err != nil {
		return 0
	}
	for line := range strings.Lines(string(b)) {
		if rest, ok := strings.CutPrefix(line, name+":"); ok {
			n, _ := strconv.ParseUint(strings.Fields(rest)[0], 10, 64)
			return n
		}
	}
	return 0
}

// LoadAverage returns the one-minute load average in hundredths, or 0 if it is unavailable.
func LoadAverage() uint32 {
	b, err := os.ReadFile("/proc/loadavg")
	if err != nil {
		return 0
	}
	first, _, _ := strings.Cut(string(b), " ")
	whole, part, _ := strings.Cut(first, ".")
	n, _ := strconv.ParseUint(whole+part, 10, 32) // the kernel prints two decimal places
	return uint32(n)
}
