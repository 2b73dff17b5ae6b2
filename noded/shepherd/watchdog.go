package shepherd

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"
)

// A child is the user's a moment before its exec, and a signal that the user sends then stops it.
// Its thread waits in vfork for good, and with forkExec a garbage collection would make the whole
// shepherd wait. So the daemon looks for such children while it waits for an answer, and kills them.

// watchEvery is how often it looks.
const watchEvery = time.Second

// forkNoExec is PF_FORKNOEXEC among the flags of a process (proc(5)).
const forkNoExec = 0x40

// watchdog knows the launches that the shepherd has not answered. The zero Key is its greeting.
type watchdog struct {
	pidFile string // of the shepherd, which may be past answering

	mu      sync.Mutex
	pending map[Key]bool // true: also at the last look
	armed   bool
}

func newWatchdog(dataDir string) *watchdog {
	return &watchdog{pidFile: filepath.Join(dataDir, PIDFile), pending: map[Key]bool{}}
}

func (w *watchdog) expect(k Key) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.pending[k] = false
	if !w.armed {
		w.armed = true
		time.AfterFunc(watchEvery, w.look)
	}
}

func (w *watchdog) heard(e *Event) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case e.Welcome != nil:
		delete(w.pending, Key{})
		for _, r := range e.Welcome.Running {
			if r.PID == 0 {
				w.pending[r.Key] = false
			}
		}
	case e.Started != nil:
		delete(w.pending, e.Started.Key)
	case e.Failed != nil:
		delete(w.pending, e.Failed.Key)
	case e.Exited != nil:
		delete(w.pending, e.Exited.Key)
	}
}

func (w *watchdog) stop() {
	w.mu.Lock()
	defer w.mu.Unlock()
	clear(w.pending)
}

func (w *watchdog) look() {
	w.mu.Lock()
	late := false
	for k, before := range w.pending {
		late = late || before
		w.pending[k] = true
	}
	w.armed = len(w.pending) > 0
	if w.armed {
		time.AfterFunc(watchEvery, w.look)
	}
	w.mu.Unlock()
	if !late {
		return
	}
	text, _ := os.ReadFile(w.pidFile)
	if pid, err := strconv.Atoi(strings.TrimSpace(string(text))); err == nil {
		killStoppedForks(pid)
	}
}

// killStoppedForks kills the children of a process that were stopped before their exec. What can't
// be read has ended.
func killStoppedForks(parent int) {
	lists, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", parent))
	for _, list := range lists {
		text, _ := os.ReadFile(list)
		for word := range strings.FieldsSeq(string(text)) {
			pid, _ := strconv.Atoi(word)
			p, _ := os.FindProcess(pid) // by a pidfd: the number may be given out again
			if isStoppedFork(pid, parent) {
				p.Kill()
			}
			p.Release()
		}
	}
}

func isStoppedFork(pid, parent int) bool {
	stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	f := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:])) // state, parent, four others, flags
	if len(f) < 7 || !strings.EqualFold(f[0], "t") || f[1] != strconv.Itoa(parent) {
		return false
	}
	if flags, _ := strconv.ParseUint(f[6], 10, 64); flags&forkNoExec == 0 {
		return false
	}
	own, _ := os.Readlink(fmt.Sprintf("/proc/%d/exe", pid))
	parents, _ := os.Readlink(fmt.Sprintf("/proc/%d/exe", parent))
	return own != "" && own == parents // else it is an orphan of a job
}
