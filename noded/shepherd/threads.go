package shepherd

import (
	"errors"
	"fmt"
	"runtime"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"muster/internal/timerslack"
)

// Each launch runs on a dedicated OS thread, which temporarily takes on the job's working
// directory, umask and file system identity. A hanging directory then blocks only that job.

const (
	// maxThreads bounds the launches in progress, including hanging ones. The Go runtime aborts at
	// 10,000 threads.
	maxThreads = 2000
	// maxIdleThreads is how many threads are kept for later launches.
	maxIdleThreads = 8
)

// stuckThreshold is how long a launch may take before queued launches get another thread. An
// unobstructed launch takes a fraction of it.
const stuckThreshold = 2 * time.Millisecond

// threadPool is the pool of launch threads. While a thread is making progress, new launches queue
// behind it: waking another thread costs more than the rest of a launch, and forks are serialized
// anyway.
type threadPool struct {
	mu         sync.Mutex
	live       int
	idle       []*thread
	queue      []func(*thread)
	lastStart  time.Time   // when a thread last began a launch; zero if none is busy
	stuckTimer *time.Timer // detects a stalled queue; nil if not armed
	// canSetLimits is true if this process may set the resource limits of any process.
	canSetLimits bool
	limits       *inheritedLimits
	spawner      *spawner
	namespaces   *namespaceTable
	homes        homeCgroups
}

// errThreadSetup is reported when a launch thread could not be initialized.
var errThreadSetup = errors.New("failed to give the launch thread its own working directory (unshare CLONE_FS)")

// thread is a goroutine locked to an OS thread that has its own working directory and umask.
type thread struct {
	pool *threadPool
	work chan func(*thread)
	root bool
	// cgroupErr is set if the thread could not leave a job's cgroups. It then runs no more
	// launches.
	cgroupErr error
}

// run schedules f on a launch thread. f receives nil if the thread could not be initialized. run
// fails if too many launches are hanging.
func (p *threadPool) run(f func(*thread)) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.live-len(p.idle)+len(p.queue) >= maxThreads {
		return fmt.Errorf("%d launches are stuck; check for a hanging file system", p.live)
	}
	if p.lastStart.IsZero() || time.Since(p.lastStart) > stuckThreshold {
		p.dispatchLocked(f)
		return nil
	}
	p.queue = append(p.queue, f)
	if p.stuckTimer == nil {
		p.stuckTimer = time.AfterFunc(stuckThreshold, p.checkStuck)
	}
	return nil
}

// dispatchLocked hands f to an idle or new thread. The caller must hold p.mu.
func (p *threadPool) dispatchLocked(f func(*thread)) {
	p.lastStart = time.Now()
	if n := len(p.idle); n > 0 {
		t := p.idle[n-1]
		p.idle = p.idle[:n-1]
		t.work <- f
		return
	}
	p.live++
	t := &thread{pool: p, work: make(chan func(*thread), 1), root: unix.Geteuid() == 0}
	t.work <- f
	go t.loop()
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
	if len(p.queue) > 0 {
		p.stuckTimer = time.AfterFunc(stuckThreshold, p.checkStuck)
	}
}

// popLocked removes and returns the first queued launch. The caller must hold p.mu.
func (p *threadPool) popLocked() func(*thread) {
	f := p.queue[0]
	p.queue[0] = nil
	p.queue = p.queue[1:]
	return f
}

// loop runs launches until the pool has enough idle threads. The goroutine then exits while still
// locked, which also terminates the OS thread.
func (t *thread) loop() {
	runtime.LockOSThread()
	unshareErr := unix.Unshare(unix.CLONE_FS)
	// Jobs get the default timer slack, not the daemon's. The call cannot fail (prctl(2)).
	_ = timerslack.Set(timerslack.Default)
	for f := range t.work {
		for f != nil {
			if unshareErr != nil {
				f(nil)
			} else {
				f(t)
			}
			if t.cgroupErr != nil {
				t.pool.retire()
				return
			}
			var stay bool
			f, stay = t.pool.next(t)
			if !stay {
				return
			}
		}
	}
}

// retire accounts for a thread that exits because it is unusable.
func (p *threadPool) retire() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.live--
	p.lastStart = time.Time{}
	if len(p.queue) > 0 {
		p.dispatchLocked(p.popLocked())
	}
}

// next returns the next launch for t, or nil if t should wait for one. stay is false if t should
// exit because enough threads are idle.
func (p *threadPool) next(t *thread) (f func(*thread), stay bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.queue) > 0 {
		p.lastStart = time.Now()
		return p.popLocked(), true
	}
	p.lastStart = time.Time{}
	if len(p.idle) >= maxIdleThreads {
		p.live--
		return nil, false
	}
	p.idle = append(p.idle, t)
	return nil, true
}
