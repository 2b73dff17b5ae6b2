package shepherd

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
	"muster/internal/wire"
)

// Lease is how long a process may go on after the last renewal. It is the shepherd
// that stops it then, so a daemon that is stopped or dead changes nothing.
type Lease struct {
	Length  time.Duration // 0: for ever
	Freezer string        // file that freezes all processes of the job; "": their sessions are stopped
}

// Code implements wire.Message.
func (l *Lease) Code(w *wire.Coder) {
	wire.Int(w, 1, &l.Length)
	w.String(2, &l.Freezer)
}

// Renewal lets all leases begin anew.
type Renewal struct {
	From int64 // SinceBoot at which the leases begin
	Keep []Key // attempts that stay as they are, by their Attempted keys: somebody else stopped them
}

// Code implements wire.Message.
func (r *Renewal) Code(w *wire.Coder) {
	w.Int64(1, &r.From)
	wire.Slice(w, 2, &r.Keep)
}

// SinceBoot is the machine's clock since its boot, in nanoseconds. Other than Go's
// monotonic clock it goes on while the machine sleeps.
func SinceBoot() int64 {
	var t unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &t); err != nil {
		return 1<<63 - 1 // then no lease stands
	}
	return t.Nano()
}

// leases stops processes whose lease is over.
type leases struct {
	log *slog.Logger

	mu      sync.Mutex
	renewed *sync.Cond
	stirred int
	from    int64 // the last renewal
	fences  map[Key]*fence
	wake    chan struct{} // has one element when the loop must look again
}

// fence is one process with a lease, or one that is being started.
type fence struct {
	Lease
	session int // of the process; 0: none yet
	frozen  bool
	stopped map[int]bool // processes that were stopped, without a freezer
}

func newLeases(log *slog.Logger) *leases {
	l := &leases{log: log, fences: map[Key]*fence{}, wake: make(chan struct{}, 1)}
	l.renewed = sync.NewCond(&l.mu)
	return l
}

const (
	// lookEvery is how often the clock is compared: a machine may have slept.
	lookEvery = time.Second
	// freezeEvery is how often a lease that is over is enforced again: processes may
	// have been made since.
	freezeEvery = 100 * time.Millisecond
)

// run freezes what must stop, for as long as the shepherd lives.
func (l *leases) run() {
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

// enforce freezes all whose lease is over, and says when to look again; 0: nothing
// has a lease.
func (l *leases) enforce() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := SinceBoot()
	var wait time.Duration
	for k, f := range l.fences {
		left := f.left(l.from, now)
		if left <= 0 && !faults.On(faults.NoFreeze) {
			if err := f.freeze(); err != nil {
				l.log.Error("a job whose lease is over can't be stopped", "job", k.Job, "err", err)
			}
			left = freezeEvery
		}
		left = min(left, lookEvery)
		if wait == 0 || left < wait {
			wait = left
		}
	}
	return wait
}

// left is how much of a lease is left.
func (f *fence) left(from, now int64) time.Duration {
	if from == 0 {
		return 0
	}
	return time.Duration(from-now) + f.Length
}

func (l *leases) look() {
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// add takes in a process that is to be started.
func (l *leases) add(k Key, lease Lease) {
	if lease.Length == 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.fences[k] == nil {
		l.fences[k] = &fence{Lease: lease}
	}
	l.look()
}

// wait returns when a process may begin: its lease stands, or goOn is false, which is
// asked without the lock. Whoever changes what goOn says calls stir.
func (l *leases) wait(k Key, goOn func() bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for !l.stands(k) {
		stirred := l.stirred
		l.mu.Unlock()
		on := goOn()
		l.mu.Lock()
		if !on {
			return
		}
		for !l.stands(k) && l.stirred == stirred {
			l.renewed.Wait()
		}
	}
}

// stands tells whether a process may run; the caller holds the lock.
func (l *leases) stands(k Key) bool {
	f := l.fences[k]
	return f == nil || f.left(l.from, SinceBoot()) > 0
}

// stir has those who wait look again.
func (l *leases) stir() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stirred++
	l.renewed.Broadcast()
}

// began notes the session of a process.
func (l *leases) began(k Key, pid int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if f := l.fences[k]; f != nil {
		f.session = pid
		l.look()
	}
}

// forget drops an attempt with all its processes, or one process of a step.
func (l *leases) forget(k Key) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for o := range l.fences {
		if o == k || k.Step == 0 && o.Attempted() == k {
			delete(l.fences, o)
		}
	}
}

// renew begins all leases anew, and lets what was frozen for them go on. A renewal
// from before the last one, or that is over already, changes nothing.
func (l *leases) renew(r *Renewal) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := SinceBoot()
	if r.From <= l.from || r.From > now {
		return
	}
	l.from = r.From
	keep := map[Key]bool{}
	for _, k := range r.Keep {
		keep[k] = true
	}
	for k, f := range l.fences {
		if !f.frozen || f.left(l.from, now) <= 0 {
			continue
		}
		if keep[k.Attempted()] {
			f.frozen = false
			f.stopped = nil
			continue
		}
		if err := f.thaw(); err != nil {
			l.log.Error("a job whose lease was renewed can't go on", "job", k.Job, "err", err)
		}
	}
	l.renewed.Broadcast()
	l.look()
}

// last is the last renewal.
func (l *leases) last() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.from
}

// states are what is written into a freezer's file, by its name.
func states(file string) (frozen, thawed string) {
	if filepath.Base(file) == "cgroup.freeze" {
		return "1", "0"
	}
	return "FROZEN", "THAWED"
}

// freeze stops all processes; what was stopped before by somebody else stays theirs.
func (f *fence) freeze() error {
	if f.Freezer == "" {
		return f.stop()
	}
	frozen, _ := states(f.Freezer)
	if f.frozen {
		return write(f.Freezer, frozen) // somebody may have thawed it
	}
	f.frozen = true
	return write(f.Freezer, frozen)
}

func (f *fence) thaw() error {
	f.frozen = false
	if f.Freezer == "" {
		for pid := range f.stopped {
			unix.Kill(pid, unix.SIGCONT)
		}
		f.stopped = nil
		return nil
	}
	_, thawed := states(f.Freezer)
	return write(f.Freezer, thawed)
}

// write writes a file of a control group; one that is gone holds no process.
func write(name, text string) error {
	err := os.WriteFile(name, []byte(text), 0)
	if os.IsNotExist(err) {
		return nil
	}
	return err
}

// stop stops the processes of the session that run, again and again until none is
// left that might have been made meanwhile.
func (f *fence) stop() error {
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
			if err != nil || !runsIn(pid, f.session) {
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

// runsIn tells whether a process is of a session and neither stopped nor dead.
func runsIn(pid, session int) bool {
	text, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
	if err != nil {
		return false
	}
	// The name in brackets may hold anything: the fields follow the last one.
	fields := strings.Fields(string(text[strings.LastIndexByte(string(text), ')')+1:]))
	return len(fields) > 3 && !strings.ContainsAny(fields[0], "TZX") && fields[3] == strconv.Itoa(session)
}
