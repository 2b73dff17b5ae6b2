package cgroup

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
)

// Pool lends cgroups to jobs. Creating and removing cgroups costs more than everything else noded
// does for a job, so groups that a job leaves clean are reused. Their kernel counters keep
// running, and each job is charged the difference. A Pool is safe for concurrent use.
type Pool struct {
	tree *Tree

	mu   sync.Mutex
	free []*Slot // used as a stack: the latest is warmest in the kernel's caches
	next uint64  // number of the next group to create
}

const (
	// maxFreeSlots bounds the idle groups. Each holds some kernel memory per CPU.
	maxFreeSlots = 64
	// maxResidualBytes is how much memory may still be charged to a reused group, for page cache
	// and leftover files in /dev/shm. It counts against the next job's limit.
	maxResidualBytes = 1 << 20
)

// Slot is a Group on loan to one job.
type Slot struct {
	*Group
	pool  *Pool
	kinds limitKinds
	base  Stats  // counters when the job got the group
	last  *Stats // counters when the group was seen empty; nil until then
	// Guarded by pool.mu.
	retired bool // must not be reused
	shares  int  // outstanding Share calls
}

// limitKinds records which kinds of limits a group has. A group is reused only for a job with the
// same kinds.
type limitKinds struct {
	memory, pids, cpus bool
	pageSizes          uint64 // OR of the huge page sizes, which are powers of two
}

func limitKindsFor(l Limits) limitKinds {
	s := limitKinds{memory: l.MemoryMB != 0, pids: l.PIDs != 0, cpus: l.CPUs != ""}
	for size := range l.HugePages {
		s.pageSizes |= size
	}
	return s
}

// isSingleUse reports whether a job needs groups that are not reused. Device rules cannot be
// revoked, and huge pages in leftover files would count against the next job.
func (l *Limits) isSingleUse() bool {
	for _, pages := range l.HugePages {
		if pages > 0 {
			return true
		}
	}
	return l.needsDeviceRules()
}

// NewPool returns a pool that creates its groups in t.
func NewPool(t *Tree) *Pool { return &Pool{tree: t, next: 1} }

// slotPrefix is the name prefix of pooled groups.
const slotPrefix = "slot_"

// Acquire returns a slot with the given limits, reusing a free group if possible.
func (p *Pool) Acquire(l Limits) (*Slot, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	want := limitKindsFor(l)
	for i := len(p.free) - 1; i >= 0 && !l.isSingleUse(); i-- {
		s := p.free[i]
		if s.kinds != want {
			continue
		}
		p.free = append(p.free[:i], p.free[i+1:]...)
		if err := p.tree.applyLimits(s.Group, l); err != nil {
			s.Group.Remove() // discard it and create a new one instead of failing the job
			break
		}
		return s, nil
	}
	return p.createLocked(l, want)
}

// createLocked creates a new group. The caller must hold p.mu.
func (p *Pool) createLocked(l Limits, want limitKinds) (*Slot, error) {
	name := ""
	for name == "" || p.tree.Find(name) != nil { // skip the groups of a previous noded process
		name = slotPrefix + strconv.FormatUint(p.next, 10)
		p.next++
	}
	g, err := p.tree.Create(name, l)
	if err != nil {
		return nil, err
	}
	// Only v2 can reliably report that a cgroup is empty.
	return &Slot{Group: g, pool: p, kinds: want, retired: g.v2 == "" || l.isSingleUse()}, nil
}

// ID encodes the slot's name and base counters, so that a later noded process can Find it.
func (s *Slot) ID() string {
	return fmt.Sprintf("%s %d %d %d", s.name, s.base.UserUS, s.base.SystemUS, s.base.OOMKills)
}

// Find returns the slot with the given ID from a previous noded process, or nil if its cgroups no
// longer exist.
func (p *Pool) Find(id string) *Slot {
	s := &Slot{pool: p, retired: true}
	var name string
	if _, err := fmt.Sscanf(id, "%s %d %d %d", &name, &s.base.UserUS, &s.base.SystemUS, &s.base.OOMKills); err != nil {
		return nil
	}
	if !strings.HasPrefix(name, slotPrefix) || strings.Contains(name, "/") {
		return nil
	}
	s.Group = p.tree.Find(name)
	if s.Group == nil {
		return nil
	}
	return s
}

// Sweep removes the pooled groups of a previous noded process, except those listed in ids. Groups
// that still have processes belong to no known job; they are left alone and their names are
// returned.
func (p *Pool) Sweep(ids []string) []string {
	used := map[string]bool{}
	for _, id := range ids {
		name, _, _ := strings.Cut(id, " ")
		used[name] = true
	}
	var busy []string
	for _, name := range p.tree.List() {
		if used[name] || !strings.HasPrefix(name, slotPrefix) {
			continue
		}
		if g := p.tree.Find(name); g != nil && errors.Is(g.Remove(), ErrBusy) {
			busy = append(busy, name)
		}
	}
	return busy
}

// Close removes the pool's unused cgroups. Cgroups assigned to jobs are left in place.
func (p *Pool) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, s := range p.free {
		s.Group.Remove()
	}
	p.free = nil
}

// Share records that processes other than the job's first may be started in the slot, until end is
// called. A slot released while shared is not reused, so that a late launch cannot land among
// another job's processes.
func (s *Slot) Share() (end func()) {
	s.addShares(1)
	return sync.OnceFunc(func() { s.addShares(-1) })
}

func (s *Slot) addShares(n int) {
	s.pool.mu.Lock()
	defer s.pool.mu.Unlock()
	s.shares += n
}

// retire marks the slot for removal, rather than reuse, after this job.
func (s *Slot) retire() {
	s.pool.mu.Lock()
	defer s.pool.mu.Unlock()
	s.retired = true
}

// Freeze is like Group.Freeze. A group that may be frozen is not reused.
func (s *Slot) Freeze(on bool) error {
	s.retire()
	return s.Group.Freeze(on)
}

// Kill is like Group.Kill. A killed group is not reused, because since Linux 6.12 the kernel also
// kills processes created in it later.
func (s *Slot) Kill(ctx context.Context) error {
	s.retire()
	return s.Group.Kill(ctx)
}

// Stats is like Group.Stats but counts only this job.
func (s *Slot) Stats() Stats { return s.Group.Stats().since(s.base) }

// OOMKills is like Group.OOMKills but counts only this job.
func (s *Slot) OOMKills() uint64 {
	kills := s.Group.OOMKills()
	return kills - min(kills, s.base.OOMKills)
}

// FinalStats is like Group.FinalStats but counts only this job. Remove reuses the group only if
// this call found it empty.
func (s *Slot) FinalStats() Stats {
	s.pool.mu.Lock()
	exclusive := !s.retired && s.shares == 0
	s.pool.mu.Unlock()
	empty := exclusive && s.isEmpty() // check first, so that the counters read next are final
	now := s.Group.FinalStats()
	if empty {
		s.last = &now
	}
	return now.since(s.base)
}

// isEmpty reports whether the slot has no processes.
func (s *Slot) isEmpty() bool {
	populated := uint64(1)
	s.files.readKeyed(filepath.Join(s.v2, "cgroup.events"), map[string]*uint64{"populated": &populated})
	return populated == 0
}

// Remove returns the group to the pool or removes it. It returns ErrBusy while processes remain.
func (s *Slot) Remove() error {
	s.pool.mu.Lock()
	defer s.pool.mu.Unlock()
	reusable := !s.retired && s.shares == 0 && s.last != nil
	if !reusable || len(s.pool.free) >= maxFreeSlots || !s.isClean() {
		return s.Group.Remove()
	}
	s.pool.free = append(s.pool.free, &Slot{Group: s.Group, pool: s.pool, kinds: s.kinds, base: *s.last})
	return nil
}

// isClean reports whether the job left no child cgroups and almost no memory charged.
func (s *Slot) isClean() bool {
	for _, dir := range s.allDirs() {
		if s.files.hasChildren(dir) {
			return false
		}
	}
	if s.unified {
		return s.files.readUint(filepath.Join(s.v2, "memory.current")) <= maxResidualBytes
	}
	if d := s.dirs["memory"]; d != "" {
		return s.files.readUint(filepath.Join(d, "memory.usage_in_bytes")) <= maxResidualBytes
	}
	return true
}
