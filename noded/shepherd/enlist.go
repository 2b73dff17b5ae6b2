package shepherd

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"sync"

	"golang.org/x/sys/unix"
)

// A process is put into a control group of version 1 by writing its number there. The kernel then
// holds up every fork and exit of the machine until all processors have passed a quiet point, which
// takes 10 to 20 ms. A thread that moves itself alone is spared that (from Linux 5.6 on). So the
// launching thread goes into the job's groups, has the process born there, and goes back.

// homes are the open files by which threads of this process come back to its own groups, by
// hierarchy.
type homes struct {
	mu    sync.Mutex
	files map[uint64]int // descriptors by device number; -1: not found
}

// enlist puts the thread into groups of version 1 and returns what brings it back; nil if it stays
// where it is. Only where v2 tells which processes are the job's may a thread that is none of
// them be in its other groups, and never the first thread: by that a process is found, and killed.
func (t *thread) enlist(groups1 []string, v2 string) (leave func()) {
	if v2 == "" || len(groups1) == 0 || unix.Gettid() == unix.Getpid() {
		return nil
	}
	back := make([]int, len(groups1))
	for i, dir := range groups1 {
		back[i] = t.pool.homes.of(dir)
		if back[i] < 0 {
			return nil
		}
	}
	var cpus unix.CPUSet
	known := unix.SchedGetaffinity(0, &cpus) == nil
	entered := 0
	leave = func() {
		for i := range entered {
			if _, err := unix.Write(back[i], []byte("0")); err != nil {
				t.stray = fmt.Errorf("leave %s: %w", groups1[i], err)
			}
		}
		var now unix.CPUSet // a cpuset may have changed them
		if known && unix.SchedGetaffinity(0, &now) == nil && now != cpus {
			unix.SchedSetaffinity(0, &cpus)
		}
	}
	for _, dir := range groups1 {
		if writeFile(filepath.Join(dir, "tasks"), []byte("0")) != nil {
			leave()
			return nil
		}
		entered++
	}
	return leave
}

// of is the file of this process's own group in the hierarchy of a directory: the nearest above it
// that has this thread; -1 if none has.
func (h *homes) of(dir string) int {
	var st unix.Stat_t
	if unix.Stat(dir, &st) != nil {
		return -1
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	file, known := h.files[st.Dev]
	if known {
		return file
	}
	file = -1
	me := []byte(strconv.Itoa(unix.Gettid()))
	for at := filepath.Dir(dir); at != filepath.Dir(at); at = filepath.Dir(at) {
		name := filepath.Join(at, "tasks")
		list, err := os.ReadFile(name)
		if err != nil {
			break // above the hierarchy
		}
		if hasLine(list, me) {
			if fd, err := unix.Open(name, unix.O_WRONLY|unix.O_CLOEXEC, 0); err == nil {
				file = fd
			}
			break
		}
	}
	if h.files == nil {
		h.files = map[uint64]int{}
	}
	h.files[st.Dev] = file
	return file
}

func hasLine(text, want []byte) bool {
	for line := range bytes.Lines(text) {
		if bytes.Equal(bytes.TrimSpace(line), want) {
			return true
		}
	}
	return false
}
