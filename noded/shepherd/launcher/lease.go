package launcher

import (
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"muster/internal/faults"
	"muster/noded/shepherd"
)

// leaseEnforcer freezes processes whose lease has expired and thaws them on renewal.
type leaseEnforcer struct {
	log *slog.Logger

	mu        sync.Mutex
	renewed   *sync.Cond
	wakeups   int   // incremented by wakeWaiters
	renewedAt int64 // time of the last renewal
	extension shepherd.Extension
	vouching  shepherd.Vouching
	fences    map[shepherd.Key]*fence
	attempts  map[shepherd.Key]shepherd.Lease // by AttemptKey: a lease that was added later, which replaces that of the launches
	wake      chan struct{}                   // signals run to check the leases again
}

// fence is the lease state of one running or starting process.
type fence struct {
	lease   shepherd.Lease
	session int // session ID of the process; 0 until it has started
	frozen  bool
	stopped map[int]bool // PIDs stopped with SIGSTOP, if there is no freezer
}

func newLeaseEnforcer(log *slog.Logger) *leaseEnforcer {
	l := &leaseEnforcer{log: log, fences: map[shepherd.Key]*fence{}, attempts: map[shepherd.Key]shepherd.Lease{}, wake: make(chan struct{}, 1)}
	l.renewed = sync.NewCond(&l.mu)
	return l
}

const (
	// leaseCheckInterval bounds the time between checks, because timers do not run during system
	// suspend.
	leaseCheckInterval = time.Second
	// refreezeInterval is how often an expired lease is enforced again, to catch new processes.
	refreezeInterval = 100 * time.Millisecond
)

// run enforces leases for the lifetime of the shepherd.
func (l *leaseEnforcer) run() {
	for {
		wait := l.enforce()
		if wait == 0 {
			<-l.wake
			continue
		}
		t := time.NewTimer(wait)
		select {
		case <-t.C:
		case <-l.wake:
		}
		t.Stop()
	}
}

// enforce freezes all processes with an expired lease and returns the time until the next check,
// or 0 if there are no leases.
func (l *leaseEnforcer) enforce() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := shepherd.SinceBoot()
	var wait time.Duration
	for k, f := range l.fences {
		left := l.remaining(f, now)
		if left <= 0 && !faults.Enabled(faults.NoFreeze) {
			if err := f.freeze(); err != nil {
				l.log.Error("failed to freeze job with expired lease", "job", k.Job, "err", err)
			}
			left = refreezeInterval
		}
		left = min(left, leaseCheckInterval)
		if wait == 0 || left < wait {
			wait = left
		}
	}
	return wait
}

// remaining returns the time left of f's lease. The caller must hold l.mu.
func (l *leaseEnforcer) remaining(f *fence, now int64) time.Duration {
	return time.Duration(f.lease.Expiry(l.renewedAt, l.extension, l.vouching) - now)
}

func (l *leaseEnforcer) triggerCheck() {
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// add registers the lease of a process that is about to be launched.
func (l *leaseEnforcer) add(k shepherd.Key, lease shepherd.Lease) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if added, ok := l.attempts[k.AttemptKey()]; ok {
		lease = added
	}
	if lease.Duration == 0 {
		return
	}
	if l.fences[k] == nil {
		l.fences[k] = &fence{}
	}
	l.fences[k].lease = lease
	l.triggerCheck()
}

// addAttempt registers the lease of an attempt's future processes.
func (l *leaseEnforcer) addAttempt(a *shepherd.AttemptLease) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.attempts[a.Key] = a.Lease
}

// addLease puts the processes of an attempt under a lease, and sends the LeaseAdded event.
func (s *Server) addLease(a *shepherd.AttemptLease) {
	s.leases.addAttempt(a)
	// Holding s.mu orders this with recordStart, which sets the session of a process that has no PID yet.
	s.mu.Lock()
	defer s.mu.Unlock()
	for k, p := range s.procs {
		if k.AttemptKey() == a.Key {
			s.leases.add(k, a.Lease)
			s.leases.setSession(k, p.pid)
		}
	}
	s.sendLocked(&shepherd.Event{LeaseAdded: &a.Key})
}

// waitValid blocks until the lease of k is valid or keepWaiting returns false. keepWaiting is
// called without the lock; call wakeWaiters after changing its result.
func (l *leaseEnforcer) waitValid(k shepherd.Key, keepWaiting func() bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for !l.isValidLocked(k) {
		wakeups := l.wakeups
		l.mu.Unlock()
		ok := keepWaiting()
		l.mu.Lock()
		if !ok {
			return
		}
		for !l.isValidLocked(k) && l.wakeups == wakeups {
			l.renewed.Wait()
		}
	}
}

// isValidLocked reports whether the process k may run. The caller must hold l.mu.
func (l *leaseEnforcer) isValidLocked(k shepherd.Key) bool {
	f := l.fences[k]
	return f == nil || l.remaining(f, shepherd.SinceBoot()) > 0
}

// wakeWaiters makes callers of waitValid check their condition again.
func (l *leaseEnforcer) wakeWaiters() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.wakeups++
	l.renewed.Broadcast()
}

// setSession records the session ID of a started process.
func (l *leaseEnforcer) setSession(k shepherd.Key, pid int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if f := l.fences[k]; f != nil {
		f.session = pid
		l.triggerCheck()
	}
}

// forgetTask drops the lease of a step's process that has exited, so that a job with many steps
// does not accumulate them. A frozen one stays, because the next renewal must thaw the job.
func (l *leaseEnforcer) forgetTask(k shepherd.Key) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if f := l.fences[k]; f != nil && k.Step > 0 && !f.frozen {
		delete(l.fences, k)
	}
}

// forget drops the lease of one step task or, given an attempt's key, of all its processes.
func (l *leaseEnforcer) forget(k shepherd.Key) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.attempts, k)
	for o := range l.fences {
		if o == k || k.Step == 0 && o.AttemptKey() == k {
			delete(l.fences, o)
		}
	}
}

// renew restarts all leases and thaws the processes that were frozen because theirs had expired. A
// renewal that is older than the last one or lies in the future is ignored, and one that has
// already expired thaws nothing.
func (l *leaseEnforcer) renew(r *shepherd.Renewal) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := shepherd.SinceBoot()
	if r.From <= l.renewedAt || r.From > now {
		return
	}
	l.renewedAt = r.From
	l.vouching = l.vouching.Renewed()
	keep := map[shepherd.Key]bool{}
	for _, k := range r.KeepFrozen {
		keep[k] = true
	}
	for k, f := range l.fences {
		if !f.frozen || l.remaining(f, now) <= 0 {
			continue
		}
		if keep[k.AttemptKey()] {
			f.frozen = false
			f.stopped = nil
			continue
		}
		if err := f.thaw(); err != nil {
			l.log.Error("failed to thaw job after lease renewal", "job", k.Job, "err", err)
		}
	}
	l.renewed.Broadcast()
	l.triggerCheck()
}

// freezerValues returns the values that freeze and thaw a cgroup. The file name tells cgroup v2
// from v1.
func freezerValues(file string) (frozen, thawed string) {
	if filepath.Base(file) == "cgroup.freeze" {
		return "1", "0"
	}
	return "FROZEN", "THAWED"
}

// freeze stops all processes. It is repeated while the lease is expired, in case something else
// has thawed them.
func (f *fence) freeze() error {
	if f.lease.FreezerFile == "" {
		return f.stopSession()
	}
	f.frozen = true
	frozen, _ := freezerValues(f.lease.FreezerFile)
	return writeCgroupFile(f.lease.FreezerFile, frozen)
}

func (f *fence) thaw() error {
	f.frozen = false
	if f.lease.FreezerFile == "" {
		for pid := range f.stopped {
			unix.Kill(pid, unix.SIGCONT)
		}
		f.stopped = nil
		return nil
	}
	_, thawed := freezerValues(f.lease.FreezerFile)
	return writeCgroupFile(f.lease.FreezerFile, thawed)
}

// writeCgroupFile writes a cgroup control file. A missing cgroup has no processes and is not an
// error.
func writeCgroupFile(name, text string) error {
	err := os.WriteFile(name, []byte(text), 0)
	if os.IsNotExist(err) {
		return nil
	}
	return err
}

// stopSession sends SIGSTOP to the running processes of the session, repeating to catch any that
// were forked meanwhile. Processes that were already stopped are not recorded, so thaw leaves them
// stopped.
func (f *fence) stopSession() error {
	f.frozen = true
	if f.session == 0 {
		return nil
	}
	if f.stopped == nil {
		f.stopped = map[int]bool{}
	}
	for range 10 {
		found := false
		list, err := os.ReadDir("/proc")
		if err != nil {
			return err
		}
		for _, e := range list {
			pid, err := strconv.Atoi(e.Name())
			if err != nil || !isRunningInSession(pid, f.session) {
				continue
			}
			if unix.Kill(pid, unix.SIGSTOP) == nil {
				f.stopped[pid] = true
				found = true
			}
		}
		if !found {
			return nil
		}
	}
	return nil
}

// isRunningInSession reports whether a process belongs to the session and is neither stopped nor
// dead.
func isRunningInSession(pid, session int) bool {
	text, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
	if err != nil {
		return false
	}
	// The command name may contain any character, so parse from the last parenthesis.
	fields := strings.Fields(string(text[strings.LastIndexByte(string(text), ')')+1:]))
	return len(fields) > 3 && !strings.ContainsAny(fields[0], "TZX") && fields[3] == strconv.Itoa(session)
}

// changeLeases calls change under the lock of the leases, and sends the event that it returns. It ignores a replaced
// connection, because noded relies on the state in its Welcome.
func (s *Server) changeLeases(from *shepherd.Conn, change func(l *leaseEnforcer) *shepherd.Event) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.conn != from {
		return
	}
	s.leases.mu.Lock()
	defer s.leases.mu.Unlock()
	s.sendLocked(change(s.leases))
}

// changeExtension executes Request.ExtendUntil or Request.EndExtension.
func (s *Server) changeExtension(from *shepherd.Conn, req *shepherd.Request) {
	s.changeLeases(from, func(l *leaseEnforcer) *shepherd.Event {
		switch {
		case req.ExtendUntil != 0:
			l.extension = l.extension.Extended(req.ExtendUntil, l.renewedAt, shepherd.SinceBoot())
		case l.extension.IsOpen():
			l.extension.EndedAt = shepherd.SinceBoot()
		}
		l.triggerCheck()
		return &shepherd.Event{Extension: new(l.extension)}
	})
}

// changeVouching executes Request.Witnesses or Request.VouchedFrom.
func (s *Server) changeVouching(from *shepherd.Conn, req *shepherd.Request) {
	s.changeLeases(from, func(l *leaseEnforcer) *shepherd.Event {
		if len(req.Witnesses) > 0 {
			l.vouching.Witnesses = req.Witnesses
		} else {
			l.vouching = l.vouching.Continued(req.VouchedFrom, l.renewedAt, shepherd.SinceBoot())
		}
		return &shepherd.Event{Vouching: new(l.vouching)}
	})
}

// describe fills in the part of a welcome that concerns leases.
func (l *leaseEnforcer) describe(w *shepherd.Welcome) {
	l.mu.Lock()
	defer l.mu.Unlock()
	w.LastRenewal = l.renewedAt
	w.Extension = l.extension
	w.Vouching = l.vouching
}
