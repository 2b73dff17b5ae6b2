// Package procs finds the processes of jobs where there are no control groups, and holds them as
// these would.
package procs

import (
	"bytes"
	"context"
	"fmt"
	"hash/crc32"
	"os"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"muster/job"
	"muster/noded/cgroup"
	"muster/noded/shepherd"
)

// Finder finds the processes of jobs where there are no control groups: by the
// variables that every job's environment has, by Box.Mark, by session, by parent, and by
// having been found before.
type Finder struct {
	Socket string // the node's agent socket: marks this node's jobs among those of others

	mu   sync.Mutex
	last []Process // of the last scan
	at   time.Time
}

// Process is one process of this user.
type Process struct {
	PID, ppid, Session int
	start              uint64 // clock ticks since boot: with pid, it names one process
	rssKB              uint64
	cpu                cpuTime
	Job                uint32 // from its mark or environment; 0: not one of this node's jobs
	Step               string // from its environment; "": none
}

// ScanAge is how old a list of processes may be for looking at what they use.
const ScanAge = 50 * time.Millisecond

// Box is the box of one attempt.
type Box struct {
	procs  *Finder
	Key    shepherd.Key
	Limit  uint64 // MB, 0: none
	mu     sync.Mutex
	leader int
	known  map[int]Process // as they were last seen, by number
	cpu    cpuTime         // of all that were ever seen
	oom    uint64
}

// Box is the box of an attempt that may have so much memory, in MB; 0: any.
func (p *Finder) Box(k shepherd.Key, memoryMB uint64) *Box {
	return &Box{procs: p, Key: k, Limit: memoryMB}
}

// scan reads /proc, or returns a scan that is not older than age.
func (p *Finder) scan(age time.Duration) ([]Process, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if time.Since(p.at) < age {
		return p.last, nil
	}
	dir, err := os.Open("/proc")
	if err != nil {
		return nil, fmt.Errorf("processes: %w", err)
	}
	defer dir.Close()
	names, err := dir.Readdirnames(-1)
	if err != nil {
		return nil, fmt.Errorf("processes: %w", err)
	}
	now := time.Now()
	list := make([]Process, 0, len(names))
	for _, name := range names {
		if pid, err := strconv.Atoi(name); err == nil {
			if one, ok := p.read(pid); ok {
				list = append(list, one)
			}
		}
	}
	p.last = list
	p.at = now
	return list, nil
}

// Mark is a resource limit that names node and job. Descendants keep it when they leave their session
// and clear their environment, and Linux has not enforced RLIMIT_LOCKS since 2.4.25 (getrlimit(2)).
func (b *Box) Mark() shepherd.Limit {
	return shepherd.Limit{Name: "LOCKS", Resource: unix.RLIMIT_LOCKS, Value: b.procs.nodeMark()<<32 | uint64(b.Key.Job)}
}

// nodeMark is the upper half of this node's marks: neither that of a small limit nor that of none.
func (p *Finder) nodeMark() uint64 { return 1<<30 | uint64(crc32.ChecksumIEEE([]byte(p.Socket))>>2) }

// read reads one process; false if it is gone, a zombie or another user's.
func (p *Finder) read(pid int) (Process, bool) {
	var mark unix.Rlimit
	marked := unix.Prlimit(pid, unix.RLIMIT_LOCKS, nil, &mark) == nil && mark.Cur>>32 == p.nodeMark()
	env, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/environ")
	if err != nil && !marked { // some keep it from their own user, such as ssh-agent
		return Process{}, false
	}
	one, ok := readStat(pid)
	if variable(env, "MUSTER_SOCKET") == p.Socket {
		id, _ := strconv.ParseUint(variable(env, "SLURM_JOB_ID"), 10, 32)
		one.Job = uint32(id)
		one.Step = variable(env, "SLURM_STEP_ID")
	}
	if marked {
		one.Job = uint32(mark.Cur)
	}
	return one, ok
}

// readStat reads what proc_pid_stat(5) says of a process; false if it is gone or a zombie.
func readStat(pid int) (Process, bool) {
	stat, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
	if err != nil {
		return Process{}, false
	}
	// The name in brackets may hold anything: the fields follow the last one.
	f := bytes.Fields(stat[bytes.LastIndexByte(stat, ')')+1:])
	if len(f) < 22 || f[0][0] == 'Z' {
		return Process{}, false
	}
	ppid, _ := strconv.Atoi(string(f[1]))
	session, _ := strconv.Atoi(string(f[3]))
	start, _ := strconv.ParseUint(string(f[19]), 10, 64)
	pages, _ := strconv.ParseUint(string(f[21]), 10, 64)
	user, _ := strconv.ParseUint(string(f[11]), 10, 64)
	system, _ := strconv.ParseUint(string(f[12]), 10, 64)
	const tickUS = 10_000 // USER_HZ is 100
	return Process{PID: pid, ppid: ppid, Session: session, start: start,
		rssKB: pages * uint64(os.Getpagesize()) / 1024, cpu: cpuTime{user * tickUS, system * tickUS}}, true
}

// variable is a value in a NUL separated environment.
func variable(env []byte, name string) string {
	for part := range bytes.SplitSeq(env, []byte{0}) {
		if v, ok := bytes.CutPrefix(part, []byte(name+"=")); ok {
			return string(v)
		}
	}
	return ""
}

// mine picks the box's processes out of a scan, and remembers them. The caller holds the lock.
func (b *Box) mine(list []Process) []Process {
	in := map[int]Process{}
	var out []Process
	for grown := true; grown; {
		grown = false
		for _, p := range list {
			if _, has := in[p.PID]; has || !b.owns(p, in) {
				continue
			}
			in[p.PID] = p
			grown = true
			b.count(p)
			out = append(out, p)
		}
	}
	b.known = in
	return out
}

// owns tells whether a process is of the box, as are those in in. The caller
// holds the lock.
func (b *Box) owns(p Process, in map[int]Process) bool {
	if p.Job == b.Key.Job || b.leader != 0 && p.Session == b.leader {
		return true
	}
	if before, seen := b.known[p.PID]; seen && before.start == p.start {
		return true
	}
	_, child := in[p.ppid]
	return child
}

// OwnPIDs lists the processes of the box that no step began.
func (b *Box) OwnPIDs() []int {
	list, err := b.Processes(ScanAge)
	if err != nil {
		return nil
	}
	var out []int
	for _, p := range list {
		if step, err := strconv.ParseUint(p.Step, 10, 32); err != nil || job.StepID(step) == job.BatchStep {
			out = append(out, p.PID)
		}
	}
	return out
}

// Lead names the first process of the box.
func (b *Box) Lead(pid int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.leader = pid
}

// Processes lists what is in the box. age is how old the list may be.
func (b *Box) Processes(age time.Duration) ([]Process, error) {
	b.mu.Lock() // around the scan, too: an older one must not be counted after a newer one
	defer b.mu.Unlock()
	list, err := b.procs.scan(age)
	if err != nil {
		return nil, err
	}
	return b.mine(list), nil
}

// PIDs implements a box of noded.
func (b *Box) PIDs() ([]int, error) {
	list, err := b.Processes(0)
	if err != nil {
		return nil, err
	}
	var out []int
	for _, p := range list {
		out = append(out, p.PID)
	}
	return out, nil
}

// Kill implements a box of noded.
func (b *Box) Kill(ctx context.Context) error {
	for pause := time.Millisecond; ; pause = min(2*pause, 200*time.Millisecond) {
		pids, err := b.PIDs()
		if err != nil || len(pids) == 0 {
			return err
		}
		for _, pid := range pids {
			unix.Kill(pid, unix.SIGKILL)
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("job %s: %d processes do not die: %w", b.Key, len(pids), ctx.Err())
		case <-time.After(pause):
		}
	}
}

// Freeze implements a box of noded.
func (b *Box) Freeze(on bool) error {
	pids, err := b.PIDs()
	if err != nil {
		return err
	}
	sig := unix.SIGCONT
	if on {
		sig = unix.SIGSTOP
	}
	for _, pid := range pids {
		unix.Kill(pid, sig)
	}
	return nil
}

// Remove implements a box of noded.
func (b *Box) Remove() error {
	pids, err := b.PIDs()
	if err != nil {
		return err
	}
	if len(pids) > 0 {
		return cgroup.ErrBusy
	}
	return nil
}

// Join1 implements a box of noded.
func (b *Box) Join1() []string { return nil }

// Join2 implements a box of noded.
func (b *Box) Join2() string { return "" }

// Share implements a box of noded: a box is never given to another job.
func (b *Box) Share() (end func()) { return func() {} }

// Freezer implements a box of noded.
func (b *Box) Freezer() string { return "" }
