package scratch

import (
	"context"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"muster/agent/hostcheck"
	"muster/api"
	"muster/internal/dirtree"
	"muster/internal/diskspace"
	"muster/internal/english"
	"muster/internal/progress"
	"muster/noded/data/cache"
)

// As a disk fills, the node gives up what is least valuable first:
//
//  1. Within a margin above the floor, the temporary files of ended jobs, oldest first.
//  2. Within half of that margin, the unused entries of the cache that can be fetched again.
//  3. Below the floor, a running job that has filled the disk, or else named containers and unsaved results, oldest first.
//     Whichever holds more goes, so that a runaway job does not destroy the only copies of others.
//
// On the disk of the data directory, the floor also lies above the free space that a controller on the host needs.

const (
	// The margin is 1/marginDivisor of the disk, but at most marginPerReserve times its reserve's maximum.
	marginDivisor    = 20
	marginPerReserve = 2
	// Only a job that holds 1/fillerDivisor of the daemons' reserve is terminated for it.
	fillerDivisor = 8
	// lossMemory is how long muster doctor reports an only copy that was removed for lack of room.
	lossMemory = 7 * 24 * time.Hour
)

// resource is the space or the inodes of a disk.
type resource struct {
	total, free int64
	maxReserve  int64
	forDaemons  int64 // what must stay free for the daemons; 0 if the data directory is elsewhere
}

// forJobs returns what must stay free so that other jobs can run.
func (r resource) forJobs() int64 { return min(r.total/reserveDivisor, r.maxReserve) }

func (r resource) floor() int64  { return max(r.forJobs(), r.forDaemons) }
func (r resource) margin() int64 { return min(r.total/marginDivisor, marginPerReserve*r.maxReserve) }
func (r resource) isLow() bool   { return r.free < r.forJobs() }

// disk describes a file system. A total is 0 if there is no such limit.
type disk struct {
	device        uint64
	bytes, inodes resource
}

func (d disk) isFull() bool { return d.bytes.isLow() && d.bytes.free < 1<<20 }

func (d disk) isBelowFloor() bool {
	return d.bytes.free < d.bytes.floor() || d.inodes.free < d.inodes.floor()
}

func (d disk) isShort() bool {
	return d.bytes.free < d.bytes.floor()+d.bytes.margin() || d.inodes.free < d.inodes.floor()+d.inodes.margin()
}

func (p *Provider) statDisk(dir string) (disk, error) {
	var fs unix.Statfs_t
	var stat, data unix.Stat_t
	if err := unix.Statfs(dir, &fs); err != nil {
		return disk{}, err
	}
	if err := unix.Stat(dir, &stat); err != nil {
		return disk{}, err
	}
	d := disk{
		device: stat.Dev,
		bytes:  resource{total: int64(fs.Blocks) * int64(fs.Bsize), free: int64(fs.Bavail) * int64(fs.Bsize), maxReserve: maxReserveBytes},
		inodes: resource{total: int64(fs.Files), free: int64(fs.Ffree), maxReserve: maxReserveInodes},
	}
	if unix.Stat(p.DataDir, &data) == nil && data.Dev == stat.Dev && d.bytes.total > 0 {
		d.bytes.forDaemons = diskspace.Space{Total: d.bytes.total}.MinFree() * 3 / 2
		d.inodes.forDaemons = d.inodes.forJobs()
	}
	return d, nil
}

// claim is what one directory of a job holds of a resource.
type claim struct {
	tenant      *tenant
	used        int64
	freeAtStart int64 // when the job started; 0 if that is not known
}

// relieve decides what gives way for a resource: the job that has filled the disk, or else the only copies, which hold kept.
// Nothing does if that would not help, as when other data has filled the disk.
func relieve(r resource, claims []claim, kept int64) (filler *tenant, evicts bool) {
	if r.free >= r.floor() {
		return nil, false
	}
	var largest claim
	var total int64
	for _, c := range claims {
		total += c.used
		if c.used > largest.used {
			largest = c
		}
	}
	if kept > largest.used {
		return nil, kept >= r.floor()-r.free
	}
	if r.free >= r.forDaemons || largest.used < max(r.forDaemons/fillerDivisor, 1) {
		return nil, false
	}
	isOthersFault := total < (largest.freeAtStart-r.free)/2
	if isOthersFault || largest.tenant.isEnding || !largest.tenant.yieldsToDaemons {
		return nil, false
	}
	return largest.tenant, false
}

// place lists what the node keeps on one disk that is short of room.
type place struct {
	dir      string // any directory on it
	parents  []string
	hasCache bool
}

// makeRoom frees space on the disks that are short of it. tenants holds the attempts' directories by parent and name.
func (p *Provider) makeRoom(ctx context.Context, tenants map[string]map[string]*tenant) {
	places := map[uint64]*place{}
	find := func(dir string) *place {
		d, err := p.statDisk(dir)
		if err != nil || !d.isShort() {
			return new(place)
		}
		if places[d.device] == nil {
			places[d.device] = &place{dir: dir}
		}
		return places[d.device]
	}
	for _, parent := range p.parents() {
		at := find(parent)
		at.parents = append(at.parents, parent)
	}
	find(p.Cache.Root()).hasCache = true
	for _, at := range places {
		p.evictLeftovers(ctx, at.parents)
		d, err := p.statDisk(at.dir)
		if lack := d.bytes.floor() + d.bytes.margin()/2 - d.bytes.free; err == nil && at.hasCache && lack > 0 {
			if err := p.Cache.Reclaim(ctx, lack); err != nil && ctx.Err() == nil {
				p.Log.Error("failed to free space in the cache", "err", err)
			}
			d, err = p.statDisk(at.dir)
		}
		if err == nil && d.isBelowFloor() {
			p.restoreFloor(ctx, at, tenants)
		}
	}
}

// onlyCopy is something that its owner cannot get again.
type onlyCopy struct {
	name   string
	usage  dirtree.Usage
	remove func() (isRemoved bool, err error)
}

// listOnlyCopies returns the only copies on a disk in the order of their removal.
func (p *Provider) listOnlyCopies(ctx context.Context, at *place) (copies []onlyCopy) {
	if at.hasCache {
		containers, _ := p.Cache.List(ctx, func(i cache.Info) bool { return i.Kind == cache.Container && !i.InUse }) // its own sweep reports errors
		for _, c := range containers {
			copies = append(copies, onlyCopy{
				name:   fmt.Sprintf("the container %s of uid %d", c.Label, c.UID),
				usage:  dirtree.Usage{Bytes: c.Bytes},
				remove: func() (bool, error) { return p.Cache.Evict(ctx, c) },
			})
		}
	}
	for _, d := range listKept(at.parents, p.UnsavedUntil) {
		copies = append(copies, onlyCopy{name: "the unsaved results in " + d.path, usage: measure(ctx, d.path), remove: func() (bool, error) {
			p.removing.Lock()
			defer p.removing.Unlock()
			if _, isKept := p.UnsavedUntil(d.path); !isKept {
				return false, nil
			}
			return true, dirtree.Remove(d.path)
		}})
	}
	return copies
}

// measure returns the usage of a directory of the daemon, or nothing if it is gone.
func measure(ctx context.Context, path string) dirtree.Usage {
	dir, err := os.OpenFile(path, os.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW, 0)
	if err != nil {
		return dirtree.Usage{}
	}
	defer dir.Close()
	return dirtree.Measure(ctx, dir)
}

// restoreFloor takes the last step on a disk that is below its floor.
func (p *Provider) restoreFloor(ctx context.Context, at *place, tenants map[string]map[string]*tenant) {
	copies := p.listOnlyCopies(ctx, at)
	var kept dirtree.Usage
	for _, c := range copies {
		kept.Bytes += c.usage.Bytes
		kept.Inodes += c.usage.Inodes
	}
	var bytes, inodes []claim
	for _, parent := range at.parents {
		for _, t := range tenants[parent] {
			t.usage = measure(ctx, t.hook.attempt.Dir)
			bytes = append(bytes, claim{t, t.usage.Bytes, t.hook.freeBytesAtStart.Load()})
			inodes = append(inodes, claim{t, t.usage.Inodes, t.hook.freeInodesAtStart.Load()})
		}
	}
	for {
		d, err := p.statDisk(at.dir) // space may have been freed meanwhile
		if err != nil || ctx.Err() != nil {
			return
		}
		filler, needsBytes := relieve(d.bytes, bytes, kept.Bytes)
		inodeFiller, needsInodes := relieve(d.inodes, inodes, kept.Inodes)
		if filler == nil {
			filler = inodeFiller
		}
		if filler != nil {
			p.terminate(ctx, filler, fmt.Sprintf("the disk is nearly full, the cluster's daemons need it, and the job has %s in %s; write large files to another file system",
				progress.Bytes(filler.usage.Bytes), english.Count(int(filler.usage.Inodes), "temporary file")))
			return
		}
		next := slices.IndexFunc(copies, func(c onlyCopy) bool { return needsBytes || needsInodes && c.usage.Inodes > 0 })
		if next < 0 {
			return
		}
		c := copies[next]
		copies = slices.Delete(copies, next, next+1)
		kept.Bytes -= c.usage.Bytes
		kept.Inodes -= c.usage.Inodes
		isRemoved, err := c.remove()
		if err != nil {
			p.Log.Error("failed to remove "+c.name, "err", err)
		}
		if isRemoved {
			p.Log.Warn("removed the only copy of a user's files, because the disk is nearly full", "what", c.name, "bytes", c.usage.Bytes)
			p.losses.add(c.name, time.Now())
		}
	}
}

// lossLog sums up the only copies that were removed for lack of room. It is safe for concurrent use.
type lossLog struct {
	mu     sync.Mutex
	count  int // since the last pause of lossMemory
	latest string
	at     time.Time
}

func (l *lossLog) add(name string, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now.Sub(l.at) > lossMemory {
		l.count = 0
	}
	l.count++
	l.latest = name
	l.at = now
}

// DiagnoseLosses reports the only copies that the node has recently removed for lack of room. It is safe for concurrent use.
func (p *Provider) DiagnoseLosses(now time.Time) []api.HostProblem {
	l := &p.losses
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.count == 0 || now.Sub(l.at) > lossMemory {
		return nil
	}
	text := fmt.Sprintf("a disk was nearly full, so the node removed %s at %s", l.latest, l.at.UTC().Format(time.RFC3339))
	if l.count > 1 {
		text += fmt.Sprintf(", and %d more before that", l.count-1)
	}
	return []api.HostProblem{{Check: hostcheck.CheckDisk, Text: text, Fix: "Tell the owners, using the node's log. Free some space, or move [scratch] base and [cache] dir to a larger disk."}}
}
