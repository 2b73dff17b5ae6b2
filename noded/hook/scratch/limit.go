package scratch

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"muster/internal/clock"
	"muster/internal/dirtree"
	"muster/internal/owneddir"
	"muster/internal/progress"
)

const (
	// Directories are measured at most every checkInterval, and for at most 1/measureBackoff of the time.
	checkInterval  = 500 * time.Millisecond
	measureBackoff = 20
	// maxCheckInterval bounds the pause after a check that has removed many files.
	maxCheckInterval = 30 * time.Second

	// A disk is nearly full if less than 1/reserveDivisor of it, and less than maxReserveBytes, is free. That is half
	// of what the cache keeps free, so that on a common disk evictions come before terminations.
	reserveDivisor   = 40
	maxReserveBytes  = 2 << 30
	maxReserveInodes = 10000
	// Only a job that uses at least 1/culpritDivisor of a nearly full disk is terminated to free space on it.
	culpritDivisor = 10
)

// tenant is a directory on the scratch disk. One that belongs to no attempt has only its usage and isEnding.
type tenant struct {
	hook      *directory
	usage     dirtree.Usage
	isEnding  bool  // its job needs no more space, and cannot be terminated
	cpus      int64 // of its job on this node
	size      int64 // [scratch] size in bytes, or 0
	requested int64 // --tmp in bytes
	// yieldsToDaemons is set if its job is terminated for the reserve of the daemons, as from cluster version 2 on.
	yieldsToDaemons bool
}

// limit returns the bytes that the tenant may use however full the disk is, or 0 if there is no such limit.
func (t *tenant) limit() int64 {
	if t.size == 0 || t.isEnding {
		return 0
	}
	return max(t.size, t.requested)
}

// findOffenders returns the tenants whose jobs must be terminated, each with the reason.
func findOffenders(d disk, tenants []*tenant) map[*tenant]string {
	offenders := map[*tenant]string{}
	for _, t := range tenants {
		if limit := t.limit(); limit > 0 && t.usage.Bytes > limit {
			offenders[t] = fmt.Sprintf("the job uses %s, and its limit is %s; request more with --tmp", progress.Bytes(t.usage.Bytes), progress.Bytes(limit))
		}
	}
	if len(offenders) > 0 {
		return offenders
	}
	bytes := func(t *tenant) (used, granted int64) { return t.usage.Bytes, max(t.size, t.requested) }
	inodes := func(t *tenant) (used, granted int64) { return t.usage.Inodes, 0 }
	if t, share := findCulprit(d.bytes, tenants, bytes); t != nil {
		offenders[t] = fmt.Sprintf("the disk is nearly full, other jobs need it, and the job uses %s, of which its share is %s; request more with --tmp or --exclusive",
			progress.Bytes(t.usage.Bytes), progress.Bytes(share))
	} else if t, share := findCulprit(d.inodes, tenants, inodes); t != nil {
		offenders[t] = fmt.Sprintf("the disk is nearly out of inodes, other jobs need it, and the job has %d files, of which its share is %d; use fewer files or --exclusive",
			t.usage.Inodes, share)
	}
	return offenders
}

// findCulprit returns the tenant that is furthest above its share of a resource that is running out, and that share.
// The jobs share what the scratch directories can use in proportion to their CPUs. It returns nil if fewer than two
// jobs need the disk, or if the most excessive tenant is ending anyway.
func findCulprit(r resource, tenants []*tenant, amounts func(*tenant) (used, granted int64)) (culprit *tenant, share int64) {
	pool := r.free
	var jobs, cpus int64
	for _, t := range tenants {
		used, _ := amounts(t)
		pool += used
		if !t.isEnding {
			jobs++
			cpus += t.cpus
		}
	}
	if !r.isLow() || jobs < 2 {
		return nil, 0
	}
	var worst int64
	for _, t := range tenants {
		used, granted := amounts(t)
		allowed := max(granted, pool/cpus*t.cpus)
		if t.isEnding {
			allowed = 0
		}
		if excess := used - allowed; excess > worst && used >= r.total/culpritDivisor {
			culprit, share, worst = t, allowed, excess
		}
	}
	if culprit == nil || culprit.isEnding {
		return nil, 0
	}
	return culprit, share
}

// EnforceLimits makes room on the disks that are short of it, and terminates the jobs whose directories are too large,
// until ctx is canceled.
func (p *Provider) EnforceLimits(ctx context.Context) {
	var took time.Duration
	for {
		select {
		case <-time.After(max(clock.UntilTick(time.Now(), checkInterval), min(measureBackoff*took, maxCheckInterval))):
		case <-ctx.Done():
			return
		}
		var byParent map[string]map[string]*tenant
		if !p.Loop.Call(ctx, func() { byParent = p.listTenants() }) {
			continue
		}
		measured := make(chan time.Duration, 1)
		go func() { // ends when the disk responds, which must not delay a stop of the daemon
			start := time.Now()
			p.Loop.Guard("scratch room", func() { p.makeRoom(ctx, byParent) })
			for parent, tenants := range byParent {
				p.Loop.Guard("scratch limits", func() { p.enforceIn(ctx, parent, tenants) })
			}
			measured <- time.Since(start)
		}()
		select {
		case took = <-measured:
		case <-ctx.Done():
			return
		}
	}
}

// listTenants returns the attempts' directories by parent and name. The parents differ only after a change of the
// base. It runs on the event loop.
func (p *Provider) listTenants() map[string]map[string]*tenant {
	byParent := map[string]map[string]*tenant{}
	for _, d := range p.attached {
		l := d.attempt.Launch
		parent := filepath.Dir(d.attempt.Dir)
		if byParent[parent] == nil {
			byParent[parent] = map[string]*tenant{}
		}
		name := filepath.Base(d.attempt.Dir)
		if d.isEnding() && byParent[parent][name] != nil { // it has left its directory to a restart in place
			continue
		}
		byParent[parent][name] = &tenant{
			hook:            d,
			isEnding:        d.isEnding(),
			yieldsToDaemons: l.Scratch.KeepLeftoversS != 0,
			cpus:            max(int64(l.GetResources().GetCpus()), 1),
			size:            int64(l.Scratch.SizeMb) << 20,
			requested:       int64(l.Scratch.RequestedMb) << 20,
		}
	}
	return byParent
}

// enforceIn measures the directories in parent, but only those that can matter. A disk that fails is left to the
// health checks.
func (p *Provider) enforceIn(ctx context.Context, parent string, running map[string]*tenant) {
	d, err := p.statDisk(parent)
	if err != nil {
		return
	}
	isContended := len(running) > 1 && (d.bytes.isLow() || d.inodes.isLow())
	mayExceed := func(t *tenant) bool {
		return t.limit() > 0 && (d.bytes.total == 0 || d.bytes.total-d.bytes.free > t.limit())
	}
	if !isContended && !slices.ContainsFunc(slices.Collect(maps.Values(running)), mayExceed) || owneddir.Check(parent) != nil {
		return
	}
	dir, err := os.Open(parent)
	if err != nil {
		return
	}
	defer dir.Close()
	var tenants []*tenant
	dirtree.ForEachName(ctx, dir, func(name string) {
		t := cmp.Or(running[name], &tenant{isEnding: true})
		if !isContended && !mayExceed(t) {
			return
		}
		if subdir, err := dirtree.OpenSubdir(dir, name); err == nil {
			t.usage = dirtree.Measure(ctx, subdir)
			subdir.Close()
			tenants = append(tenants, t)
		}
	})
	if now, err := p.statDisk(parent); err == nil && isContended { // space may have been freed meanwhile
		d = now
	}
	for t, reason := range findOffenders(d, tenants) {
		p.terminate(ctx, t, reason)
	}
}

func (p *Provider) terminate(ctx context.Context, t *tenant, reason string) {
	p.Loop.Post(ctx, func() {
		if !t.hook.isEnding() {
			t.hook.runner.EndOverLimit(fmt.Errorf("scratch space exceeded on node %s: %s", p.Node, reason))
		}
	})
}
