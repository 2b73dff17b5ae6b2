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

// A child has the user's identity for a moment before its exec, so the user can stop it with a
// signal. Its launch thread then blocks in vfork forever, and with forkExec a garbage collection
// would block the whole shepherd. While noded waits for a response, it therefore looks for such
// children and kills them.

// watchdogInterval is how often the watchdog checks for overdue responses.
const watchdogInterval = time.Second

// forkNoExec is the PF_FORKNOEXEC bit in a process's flags (proc(5)).
const forkNoExec = 0x40

// watchdog runs in noded and tracks the launches that the shepherd has not answered. The zero Key
// stands for the Welcome.
type watchdog struct {
	pidFile string // the shepherd's PID file; it may be too stuck to report its PID

	mu      sync.Mutex
	pending map[Key]bool // true if it was already pending at the previous check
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
		time.AfterFunc(watchdogInterval, w.check)
	}
}

func (w *watchdog) observe(e *Event) {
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

func (w *watchdog) check() {
	w.mu.Lock()
	overdue := false
	for k, before := range w.pending {
		overdue = overdue || before
		w.pending[k] = true
	}
	w.armed = len(w.pending) > 0
	if w.armed {
		time.AfterFunc(watchdogInterval, w.check)
	}
	w.mu.Unlock()
	if !overdue {
		return
	}
	text, _ := os.ReadFile(w.pidFile)
	if pid, err := strconv.Atoi(strings.TrimSpace(string(text))); err == nil {
		killStoppedForks(pid)
	}
}

// killStoppedForks kills the children of parent that were stopped before their exec. Read errors
// mean that a process has exited and are ignored.
func killStoppedForks(parent int) {
	lists, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", parent))
	for _, list := range lists {
		text, _ := os.ReadFile(list)
		for field := range strings.FieldsSeq(string(text)) {
			pid, _ := strconv.Atoi(field)
			p, _ := os.FindProcess(pid) // takes a pidfd, guarding against PID reuse
			if isStoppedFork(pid, parent) {
				p.Kill()
			}
			p.Release()
		}
	}
}

func isStoppedFork(pid, parent int) bool {
	stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	f := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:])) // state, ppid, four other fields, flags
	if len(f) < 7 || !strings.EqualFold(f[0], "t") || f[1] != strconv.Itoa(parent) {
		return false
	}
	if flags, _ := strconv.ParseUint(f[6], 10, 64); flags&forkNoExec == 0 {
		return false
	}
	exe, _ := os.Readlink(fmt.Sprintf("/proc/%d/exe", pid))
	parentExe, _ := os.Readlink(fmt.Sprintf("/proc/%d/exe", parent))
	return exe != "" && exe == parentExe // a different executable means an orphan of a job
}
