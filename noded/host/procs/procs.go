// Package procs tracks job processes by scanning /proc, as a fallback for hosts without cgroups. A
// Scanner caches the scans and hands out one Tracker per attempt, which offers the same operations
// as a cgroup.
package procs

import (
	"bytes"
	"context"
	"fmt"
	"hash/crc32"
	"os"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"muster/internal/process"
	"muster/internal/retry"
	"muster/job"
	"muster/noded/host/cgroup"
	"muster/noded/shepherd"
)

// Scanner finds the processes of jobs. It recognizes them by their environment, by
// Tracker.MarkerLimit, by session, by parent, and by having seen them before. It is safe for
// concurrent use.
type Scanner struct {
	// Agent socket path; tells this node's jobs from other nodes' on the host.
	Socket string

	mu     sync.Mutex
	last   []Process // result of the last scan
	lastAt time.Time // when the last scan began
}

// Process describes one of this user's processes.
type Process struct {
	PID, ppid, Session int
	start              uint64 // start time in clock ticks since boot; guards against PID reuse
	isFork             bool
	rssKB              uint64
	cpu                cpuTime
	Job                uint32 // from the marker or environment; 0 if not a job of this node
	Step               string // from the environment; "" if none
}

// MaxScanAge is how stale a scan may be when it is used to measure usage.
const MaxScanAge = 50 * time.Millisecond

// Tracker tracks the processes of one attempt. It is safe for concurrent use.
type Tracker struct {
	scanner  *Scanner
	Key      shepherd.Key
	LimitMB  uint64 // memory limit; 0 means none
	mu       sync.Mutex
	leader   int             // session leader; 0 if unknown
	known    map[int]Process // processes as last seen, by PID
	cpu      cpuTime         // total of all processes ever seen
	oomKills uint64
}

// NewTracker returns a tracker for an attempt with the given memory limit in MB, or 0 for none.
func (s *Scanner) NewTracker(k shepherd.Key, memoryMB uint64) *Tracker {
	return &Tracker{scanner: s, Key: k, LimitMB: memoryMB}
}

// scan reads /proc, unless the last scan began at most maxAge before the call. Callers that wait for one scan thus share the next.
func (s *Scanner) scan(maxAge time.Duration) ([]Process, error) {
	oldest := time.Now().Add(-maxAge)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.lastAt.After(oldest) {
		return s.last, nil
	}
	runtime.Gosched() // jobs that have ended together get to ask before the scan begins
	began := time.Now()
	dir, err := os.Open("/proc")
	if err != nil {
		return nil, fmt.Errorf("list processes: %w", err)
	}
	defer dir.Close()
	names, err := dir.Readdirnames(-1)
	if err != nil {
		return nil, fmt.Errorf("list processes: %w", err)
	}
	list := make([]Process, 0, len(names))
	for _, name := range names {
		if pid, err := strconv.Atoi(name); err == nil {
			if proc, ok := s.read(pid); ok {
				list = append(list, proc)
			}
		}
	}
	s.last = list
	s.lastAt = began
	return list, nil
}

// MarkerLimit returns a resource limit whose value identifies the node and job. Descendants keep
// it even if they leave their session and clear their environment, and Linux has not enforced
// RLIMIT_LOCKS since 2.4.25 (getrlimit(2)).
func (t *Tracker) MarkerLimit() shepherd.Limit {
	return shepherd.Limit{Name: "LOCKS", Resource: unix.RLIMIT_LOCKS, Value: t.scanner.nodeMarker()<<32 | uint64(t.Key.Job)}
}

// nodeMarker returns the upper half of this node's markers. It never resembles a small or infinite
// limit.
func (s *Scanner) nodeMarker() uint64 { return 1<<30 | uint64(crc32.ChecksumIEEE([]byte(s.Socket))>>2) }

// read reads one process. It returns false if the process has exited, is a zombie or belongs to
// another user.
func (s *Scanner) read(pid int) (Process, bool) {
	var mark unix.Rlimit
	err := unix.Prlimit(pid, unix.RLIMIT_LOCKS, nil, &mark)
	if err == unix.EPERM && os.Geteuid() != 0 { // its environment would be denied too, at several times the cost
		return Process{}, false
	}
	if err == unix.EPERM { // root in a container lacks CAP_SYS_RESOURCE
		mark.Cur, err = readLocksLimit(pid)
	}
	marked := err == nil && mark.Cur>>32 == s.nodeMarker()
	env, err := readPrivate(pid, "environ", os.ReadFile)
	if err != nil && !marked { // some processes, such as ssh-agent, hide it from their own user
		return Process{}, false
	}
	proc, ok := readStat(pid)
	if getenv(env, "MUSTER_SOCKET") == s.Socket {
		id, _ := strconv.ParseUint(getenv(env, "SLURM_JOB_ID"), 10, 32)
		proc.Job = uint32(id)
		proc.Step = getenv(env, "SLURM_STEP_ID")
		if step, err := strconv.ParseInt(proc.Step, 10, 32); err == nil && step < 0 { // the interactive step
			proc.Step = strconv.FormatUint(uint64(uint32(step)), 10)
		}
	}
	if marked {
		proc.Job = uint32(mark.Cur)
	}
	return proc, ok
}

// readLocksLimit returns the soft RLIMIT_LOCKS of a process from a file that anybody may read.
func readLocksLimit(pid int) (limit uint64, err error) {
	text, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/limits")
	if err != nil {
		return 0, err
	}
	_, rest, _ := bytes.Cut(text, []byte("Max file locks"))
	_, err = fmt.Sscan(string(rest), &limit)
	return limit, err
}

// readPrivate applies read to a file in /proc/PID that only a tracer of the process may read. Without CAP_SYS_PTRACE, as
// in a container, root has to do that with the file system IDs of the owner.
func readPrivate[T any](pid int, file string, read func(name string) (T, error)) (T, error) {
	name := "/proc/" + strconv.Itoa(pid) + "/" + file
	var owner unix.Stat_t
	if os.Geteuid() != 0 || process.HasCapability(unix.CAP_SYS_PTRACE) || unix.Lstat(name, &owner) != nil || owner.Uid == 0 {
		return read(name)
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	unix.Setfsgid(int(owner.Gid)) // if these fail, so does the read
	unix.Setfsuid(int(owner.Uid))
	defer unix.Setfsgid(os.Getegid())
	defer unix.Setfsuid(0)
	return read(name)
}

// readStat parses /proc/PID/stat (proc_pid_stat(5)). It returns false if the process has exited or
// is a zombie.
func readStat(pid int) (Process, bool) {
	stat, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
	if err != nil {
		return Process{}, false
	}
	// The command name may contain any character, so parse from the last parenthesis.
	f := bytes.Fields(stat[bytes.LastIndexByte(stat, ')')+1:])
	if len(f) < 22 || f[0][0] == 'Z' {
		return Process{}, false
	}
	ppid, _ := strconv.Atoi(string(f[1]))
	session, _ := strconv.Atoi(string(f[3]))
	flags, _ := strconv.ParseUint(string(f[6]), 10, 64)
	start, _ := strconv.ParseUint(string(f[19]), 10, 64)
	pages, _ := strconv.ParseUint(string(f[21]), 10, 64)
	user, _ := strconv.ParseUint(string(f[11]), 10, 64)
	system, _ := strconv.ParseUint(string(f[12]), 10, 64)
	const tickUS = 10_000          // USER_HZ is 100
	const forkedWithoutExec = 0x40 // PF_FORKNOEXEC
	return Process{PID: pid, ppid: ppid, Session: session, start: start, isFork: flags&forkedWithoutExec != 0,
		rssKB: pages * uint64(os.Getpagesize()) / 1024, cpu: cpuTime{user * tickUS, system * tickUS}}, true
}

// getenv returns the value of a variable in a NUL-separated environment.
func getenv(env []byte, name string) string {
	for part := range bytes.SplitSeq(env, []byte{0}) {
		if v, ok := bytes.CutPrefix(part, []byte(name+"=")); ok {
			return string(v)
		}
	}
	return ""
}

// selectLocked returns the attempt's processes in a scan and remembers them. The caller must hold
// t.mu.
func (t *Tracker) selectLocked(list []Process) []Process {
	selected := map[int]Process{}
	var out []Process
	for grown := true; grown; {
		grown = false
		for _, p := range list {
			if _, has := selected[p.PID]; has || !t.ownsLocked(p, selected) {
				continue
			}
			selected[p.PID] = p
			grown = true
			t.addCPULocked(p)
			out = append(out, p)
		}
	}
	t.known = selected
	return out
}

// ownsLocked reports whether p belongs to the attempt, given the processes selected so far. The
// caller must hold t.mu.
func (t *Tracker) ownsLocked(p Process, selected map[int]Process) bool {
	if p.Job == t.Key.Job || t.leader != 0 && p.Session == t.leader {
		return true
	}
	if before, seen := t.known[p.PID]; seen && before.start == p.start {
		return true
	}
	_, child := selected[p.ppid]
	return child
}

// NonStepPIDs returns the attempt's processes that do not belong to a step.
func (t *Tracker) NonStepPIDs() []int {
	list, err := t.Processes(MaxScanAge)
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

// LiveSteps returns the names of the steps that have processes, such as "batch" and "0".
func (t *Tracker) LiveSteps() []string {
	list, _ := t.Processes(MaxScanAge) // on error there are none
	var live []string
	for _, p := range list {
		name := cgroup.BatchStep
		if step, err := strconv.ParseUint(p.Step, 10, 32); err == nil && job.StepID(step) < job.InteractiveStep {
			name = strconv.FormatUint(step, 10)
		}
		if !slices.Contains(live, name) {
			live = append(live, name)
		}
	}
	return live
}

// SetLeader records the PID of the attempt's first process, whose session is then tracked.
func (t *Tracker) SetLeader(pid int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.leader = pid
}

// Processes returns the attempt's processes, from a scan that is at most maxAge old.
func (t *Tracker) Processes(maxAge time.Duration) ([]Process, error) {
	t.mu.Lock() // held across the scan, so that scans are counted in order
	defer t.mu.Unlock()
	list, err := t.scanner.scan(maxAge)
	if err != nil {
		return nil, err
	}
	return t.selectLocked(list), nil
}

// PIDs returns the attempt's process IDs from a fresh scan.
func (t *Tracker) PIDs() ([]int, error) {
	list, err := t.Processes(0)
	if err != nil {
		return nil, err
	}
	var out []int
	for _, p := range list {
		out = append(out, p.PID)
	}
	return out, nil
}

// Kill kills all of the attempt's processes and waits until they have exited or ctx is canceled.
func (t *Tracker) Kill(ctx context.Context) error {
	backoff := retry.Backoff{Min: time.Millisecond, Max: 200 * time.Millisecond}
	for {
		pids, err := t.PIDs()
		if err != nil || len(pids) == 0 {
			return err
		}
		for _, pid := range pids {
			unix.Kill(pid, unix.SIGKILL)
		}
		if !backoff.Wait(ctx) {
			return fmt.Errorf("job %s: %d processes survived SIGKILL: %w", t.Key, len(pids), ctx.Err())
		}
	}
}

// Freeze sends SIGSTOP to all of the attempt's processes, or SIGCONT if on is false.
func (t *Tracker) Freeze(on bool) error {
	pids, err := t.PIDs()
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

// Remove returns cgroup.ErrBusy if processes remain. There is nothing to remove.
func (t *Tracker) Remove() error {
	pids, err := t.PIDs()
	if err != nil {
		return err
	}
	if len(pids) > 0 {
		return cgroup.ErrBusy
	}
	return nil
}

// V1Dirs returns nil, since there are no cgroups to join.
func (t *Tracker) V1Dirs() []string { return nil }

// V2Dir returns "", since there is no cgroup to join.
func (t *Tracker) V2Dir() string { return "" }

// FreezerFile returns "", since there is no cgroup freezer.
func (t *Tracker) FreezerFile() string { return "" }
