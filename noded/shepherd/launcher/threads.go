package launcher

import (
	"fmt"
	"os"
	"os/signal"
	"runtime"
	"slices"
	"sync"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"muster/internal/process"
	"muster/noded/shepherd"
)

// Each launch runs on a dedicated OS thread, which temporarily takes on the job's working
// directory, umask and file system identity. A hanging directory then blocks only that job.

// Limits on the launches in progress, including hanging ones. A launch over the limit of its job
// (shepherd.MaxJobThreads) or user waits, without a thread, for an earlier one to end.
const (
	// maxThreads applies to the node. The Go runtime aborts at 10,000 threads.
	maxThreads     = 4000
	maxUserThreads = 512
	// maxUserParallelThreads is the number of a user's threads from which each job gets only one,
	// so that a few jobs with many hanging tasks do not block the user's other jobs.
	maxUserParallelThreads = 256
)

// maxIdleThreads is how many threads are kept for later launches; but see thread.isParent.
const maxIdleThreads = 8

// stuckThreshold is how long a launch may take before queued launches get another thread. An
// unobstructed launch takes a fraction of it.
const stuckThreshold = 2 * time.Millisecond

// threadPool is the pool of launch threads. While a thread is making progress, new launches queue
// behind it: waking another thread costs more than the rest of a launch, and forks are serialized
// anyway.
type threadPool struct {
	directory sync.Mutex // held by a thread that has to use the working directory and umask of the process

	mu         sync.Mutex
	live       int
	idle       []*thread
	queue      []*work // admitted, and waiting for a thread
	users      map[uint32]*userShare
	lastStart  time.Time   // when a thread last began a launch; zero if none is busy
	stuckTimer *time.Timer // detects a stalled queue; nil if not armed
	spawner    *spawner
	namespaces *namespaceTable
	views      viewTable
}

// work is a function that runs on a launch thread on behalf of a job.
type work struct {
	uid     uint32
	attempt shepherd.Key
	run     func(*thread)

	// Guarded by threadPool.mu.
	tid      int // ID of the thread while run is executing, otherwise 0
	canceled bool
}

// userShare counts the admitted work of one user and holds the work that is over a limit.
type userShare struct {
	admitted int
	jobs     map[shepherd.Key]int // admitted work, by attempt
	waiting  []*work
}

// hasRoom reports whether the user may start more work for an attempt.
func (u *userShare) hasRoom(attempt shepherd.Key) bool {
	if u.jobs[attempt] == 0 {
		return u.admitted < maxUserThreads
	}
	return u.jobs[attempt] < shepherd.MaxJobThreads && u.admitted < maxUserParallelThreads
}

// thread is a goroutine locked to an OS thread that has its own working directory and umask.
type thread struct {
	pool *threadPool
	work chan *work
	root bool
	// isParent is set once the thread has started a process. It then never exits, because that would
	// signal the programs that have asked to die with their parent (PR_SET_PDEATHSIG).
	isParent bool
}

// submit schedules w on a launch thread. It fails if the node has no thread left.
func (p *threadPool) submit(w *work) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.live-len(p.idle)+len(p.queue) >= maxThreads {
		return fmt.Errorf("the limit of %d launches in progress is reached; check for a hanging file system", maxThreads)
	}
	if p.users == nil {
		p.users = map[uint32]*userShare{}
	}
	u := p.users[w.uid]
	if u == nil {
		u = &userShare{jobs: map[shepherd.Key]int{}}
		p.users[w.uid] = u
	}
	if !u.hasRoom(w.attempt) {
		u.waiting = append(u.waiting, w)
		return nil
	}
	p.admitLocked(u, w)
	if p.lastStart.IsZero() || time.Since(p.lastStart) > stuckThreshold {
		p.dispatchLocked(p.popLocked())
	}
	p.watchQueueLocked()
	return nil
}

// admitLocked counts w against its user and queues it. The caller must hold p.mu.
func (p *threadPool) admitLocked(u *userShare, w *work) {
	u.admitted++
	u.jobs[w.attempt]++
	p.queue = append(p.queue, w)
}

// releaseLocked stops counting w against its user, and admits the user's waiting work that now
// fits. The caller must hold p.mu.
func (p *threadPool) releaseLocked(w *work) {
	u := p.users[w.uid]
	u.admitted--
	u.jobs[w.attempt]--
	if u.jobs[w.attempt] == 0 {
		delete(u.jobs, w.attempt)
	}
	u.waiting = slices.DeleteFunc(u.waiting, func(next *work) bool {
		fits := u.hasRoom(next.attempt)
		if fits {
			p.admitLocked(u, next)
		}
		return fits
	})
	if u.admitted == 0 {
		delete(p.users, w.uid)
	}
}

// cancel drops w if it has no thread yet. Otherwise it interrupts the thread's system calls, with
// backoff, until w returns. A call that the kernel does not let a signal interrupt, as on a stalled
// NFS mount, keeps the thread, which then still counts against the user.
func (p *threadPool) cancel(w *work) {
	p.mu.Lock()
	defer p.mu.Unlock()
	w.canceled = true
	if u := p.users[w.uid]; u != nil {
		u.waiting = slices.DeleteFunc(u.waiting, func(other *work) bool { return other == w })
	}
	p.interruptLocked(w, minInterruptInterval)
}

// Backoff between the interruptions of canceled work. One is not enough, because the thread may be
// between two system calls.
const (
	minInterruptInterval = 10 * time.Millisecond
	maxInterruptInterval = 10 * time.Second
)

func (p *threadPool) interruptLocked(w *work, interval time.Duration) {
	if w.tid == 0 {
		return
	}
	unix.Tgkill(unix.Getpid(), w.tid, interruptSignal)
	time.AfterFunc(interval, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.interruptLocked(w, min(2*interval, maxInterruptInterval))
	})
}

// interruptSignal is a real-time signal that neither the Go runtime nor the C library uses.
const interruptSignal = unix.Signal(40)

// enableInterrupts makes interruptSignal fail a blocked system call with EINTR. The Go runtime
// installs its handlers with SA_RESTART, which would resume the call.
func enableInterrupts() error {
	signal.Notify(make(chan os.Signal, 1), interruptSignal)
	var action sigaction
	_, _, errno := unix.RawSyscall6(unix.SYS_RT_SIGACTION, uintptr(interruptSignal), 0, uintptr(unsafe.Pointer(&action)), sigsetBytes, 0, 0)
	if errno == 0 {
		action.flags &^= saRestart
		_, _, errno = unix.RawSyscall6(unix.SYS_RT_SIGACTION, uintptr(interruptSignal), uintptr(unsafe.Pointer(&action)), 0, sigsetBytes, 0, 0)
	}
	if errno != 0 {
		return fmt.Errorf("install the handler that interrupts launches: %w", errno)
	}
	return nil
}

// dispatchLocked hands w to an idle or new thread. The caller must hold p.mu.
func (p *threadPool) dispatchLocked(w *work) {
	p.lastStart = time.Now()
	if n := len(p.idle); n > 0 {
		t := p.idle[n-1]
		p.idle = p.idle[:n-1]
		t.work <- w
		return
	}
	p.live++
	t := &thread{pool: p, work: make(chan *work, 1), root: unix.Geteuid() == 0}
	t.work <- w
	go t.loop()
}

// watchQueueLocked arms checkStuck if work is queued. The caller must hold p.mu.
func (p *threadPool) watchQueueLocked() {
	if len(p.queue) > 0 && p.stuckTimer == nil {
		p.stuckTimer = time.AfterFunc(stuckThreshold, p.checkStuck)
	}
}

// checkStuck dispatches a queued launch to another thread if the busy threads are stalled.
func (p *threadPool) checkStuck() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stuckTimer = nil
	if len(p.queue) == 0 {
		return
	}
	if time.Since(p.lastStart) >= stuckThreshold {
		p.dispatchLocked(p.popLocked())
	}
	p.watchQueueLocked()
}

// popLocked removes and returns the first queued launch. The caller must hold p.mu.
func (p *threadPool) popLocked() *work {
	w := p.queue[0]
	p.queue[0] = nil
	p.queue = p.queue[1:]
	return w
}

// loop runs launches until the pool has enough idle threads. The goroutine then exits while still
// locked, which also terminates the OS thread.
func (t *thread) loop() {
	runtime.LockOSThread()
	// Docker's seccomp filter forbids this. The threads then take turns with the working directory and the umask.
	sharesDirectory := unix.Unshare(unix.CLONE_FS) != nil
	// Jobs get the default timer slack, not the daemon's. The call cannot fail (prctl(2)).
	_ = process.SetTimerSlack(process.DefaultTimerSlack)
	for w := range t.work {
		for w != nil {
			if sharesDirectory {
				t.pool.directory.Lock()
			}
			if t.pool.begin(w) {
				w.run(t)
			}
			t.pool.end(w)
			if sharesDirectory {
				t.pool.directory.Unlock()
			}
			var stay bool
			w, stay = t.pool.next(t)
			if !stay {
				return
			}
		}
	}
}

// begin records that the calling thread runs w. It returns false if w has been canceled.
func (p *threadPool) begin(w *work) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	w.tid = unix.Gettid()
	return !w.canceled
}

// end records that the calling thread is done with w.
func (p *threadPool) end(w *work) {
	p.mu.Lock()
	defer p.mu.Unlock()
	w.tid = 0
	unix.Gettid() // any system call delivers a pending interruption, which must not hit the next work
	p.releaseLocked(w)
	p.watchQueueLocked()
}

// next returns the next launch for t, or nil if t should wait for one. stay is false if t should
// exit because enough threads are idle.
func (p *threadPool) next(t *thread) (w *work, stay bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.queue) > 0 {
		p.lastStart = time.Now()
		return p.popLocked(), true
	}
	p.lastStart = time.Time{}
	if len(p.idle) >= maxIdleThreads && !t.isParent {
		p.live--
		return nil, false
	}
	p.idle = append(p.idle, t)
	return nil, true
}
