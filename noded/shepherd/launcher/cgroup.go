package launcher

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"sync"

	"golang.org/x/sys/unix"
)

// Moving a process into a v1 cgroup by writing its PID blocks every fork and exit on the machine
// until all CPUs have passed a quiescent state, which takes 10 to 20 ms. Since Linux 5.6, a thread
// that moves only itself avoids this. The launch thread therefore joins the job's cgroups, forks
// the process there, and moves back.

// homeCgroups caches, for each v1 hierarchy, the open tasks file through which a thread returns to
// the shepherd's own cgroup.
type homeCgroups struct {
	mu    sync.Mutex
	files map[uint64]int // descriptor by hierarchy device number; -1 if not found
}

// joinCgroups moves the calling thread into the given v1 cgroups and returns a function that moves
// it back. It returns nil if the thread was not moved. A visit is safe only if the v2 cgroup
// defines which processes belong to the job, and never for the main thread, through which the
// shepherd would be found and killed.
func (t *thread) joinCgroups(cgroupsV1 []string, v2 string) (leave func()) {
	if v2 == "" || len(cgroupsV1) == 0 || unix.Gettid() == unix.Getpid() {
		return nil
	}
	homeFDs := make([]int, len(cgroupsV1))
	for i, dir := range cgroupsV1 {
		homeFDs[i] = t.pool.homes.tasksFile(dir)
		if homeFDs[i] < 0 {
			return nil
		}
	}
	var cpus unix.CPUSet
	known := unix.SchedGetaffinity(0, &cpus) == nil
	entered := 0
	leave = func() {
		for i := range entered {
			if _, err := unix.Write(homeFDs[i], []byte("0")); err != nil {
				t.cgroupErr = fmt.Errorf("leave %s: %w", cgroupsV1[i], err)
			}
		}
		var now unix.CPUSet // a cpuset may have changed the affinity
		if known && unix.SchedGetaffinity(0, &now) == nil && now != cpus {
			unix.SchedSetaffinity(0, &cpus)
		}
	}
	for _, dir := range cgroupsV1 {
		if writeKernelFile(filepath.Join(dir, "tasks"), []byte("0")) != nil {
			leave()
			return nil
		}
		entered++
	}
	return leave
}

// tasksFile returns the open tasks file of the shepherd's own cgroup in dir's hierarchy: that of
// the nearest ancestor of dir that contains the calling thread. It returns -1 if there is none.
func (h *homeCgroups) tasksFile(dir string) int {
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
	tid := []byte(strconv.Itoa(unix.Gettid()))
	for at := filepath.Dir(dir); at != filepath.Dir(at); at = filepath.Dir(at) {
		name := filepath.Join(at, "tasks")
		list, err := os.ReadFile(name)
		if err != nil {
			break // above the root of the hierarchy
		}
		if hasLine(list, tid) {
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
