package checks

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"muster/agent/hostcheck"
	"muster/health"
)

// systemMounts lists the mount points whose free space is checked without configuration.
var systemMounts = []string{"/", "/tmp", "/var", "/var/tmp"}

const (
	// A file system is nearly full only if less than 1/smallShare of it is free, so that a small one
	// is not always below the site's limit.
	smallShare    = 20
	minFreeInodes = 1000
	// The wait for an answer is split into timeoutSteps sleeps. If the daemon itself is stalled, that
	// uses up only one of them.
	timeoutSteps = 6
	// An answer that takes slowSteps of them is recorded, because it may explain a crash.
	slowSteps = 2
)

// mountProbe checks that file systems respond and have free space.
type mountProbe struct {
	hostRoot string
	log      *slog.Logger
	// pending holds the query of each mount point that has not been answered. No second query is
	// started, so a hung mount costs one thread however long it lasts.
	pending map[string]*mountQuery
	warned  bool
}

// mountTarget is a mount point to check.
type mountTarget struct {
	path       string
	mount      *mountinfo.Info // nil if nothing is mounted there
	checkSpace bool
}

// mountQuery is a request for the statistics of a file system.
type mountQuery struct {
	done    chan struct{} // closed when stat and err are set
	stat    unix.Statfs_t
	err     error
	slow    bool // it has outlasted slowSteps
	overdue bool // it has outlasted a whole timeout
}

func (q *mountQuery) isDone() bool {
	select {
	case <-q.done:
		return true
	default:
		return false
	}
}

// run queries all mount points at once and waits for the answers.
func (mp *mountProbe) run(ctx context.Context, p *poll) {
	mounts, err := hostcheck.ReadMounts(mp.hostRoot)
	if err != nil {
		if !mp.warned {
			mp.warned = true
			mp.log.Warn("cannot read the mount table; file systems are not checked", "err", err)
		}
		p.keepAll()
		return
	}
	targets := selectMounts(mounts, p.config.Mounts)
	targets = slices.DeleteFunc(targets, func(t mountTarget) bool {
		ignores := func(check health.Check) bool {
			return p.config.Checks.Ignores(&health.Finding{Check: check, Device: t.path})
		}
		return ignores(health.CheckMountHang) && (!t.checkSpace || ignores(health.CheckDiskSpace))
	})
	// A late answer is stale, and shows only that the file system is slow.
	maps.DeleteFunc(mp.pending, func(_ string, q *mountQuery) bool { return q.isDone() })
	for _, t := range targets {
		if mp.pending[t.path] == nil {
			mp.pending[t.path] = startQuery(filepath.Join(mp.hostRoot, t.path))
		}
	}
	timeout := time.Duration(p.config.Checks.MountTimeoutMS) * time.Millisecond
	if !mp.await(ctx, timeout) {
		p.keepAll()
		return
	}
	for _, t := range targets {
		if t.mount == nil && mp.isMountedNow(t.path) {
			continue
		}
		evaluateMount(p, t, mp.pending[t.path], timeout)
	}
}

// isMountedNow reports whether the query of a configured mount point has made an automounter mount it.
func (mp *mountProbe) isMountedNow(path string) bool {
	mounts, err := hostcheck.ReadMounts(mp.hostRoot)
	return err == nil && selectMounts(mounts, []string{path})[0].mount != nil
}

// selectMounts returns the configured mount points, the system's, and one of each network file
// system.
func selectMounts(mounts []*mountinfo.Info, configured []string) []mountTarget {
	byPath := map[string]*mountinfo.Info{} // the last mount on a path hides the earlier ones
	automounters := map[int]bool{}
	for _, m := range mounts {
		if m.FSType == "autofs" {
			automounters[m.ID] = true
		} else {
			byPath[m.Mountpoint] = m
		}
	}
	var targets []mountTarget
	covered := map[[2]int]bool{} // device numbers
	for _, path := range configured {
		m := byPath[path]
		targets = append(targets, mountTarget{path: path, mount: m, checkSpace: m != nil && !isNetworkMount(m)})
		if m != nil {
			covered[[2]int{m.Major, m.Minor}] = true
		}
	}
	for _, m := range mounts {
		device := [2]int{m.Major, m.Minor}
		isNetwork := isNetworkMount(m)
		switch {
		case covered[device] || byPath[m.Mountpoint] != m:
		case automounters[m.Parent]:
			automounters[m.ID] = true // a query would keep it, and any mount below it, from expiring
		case isNetwork || slices.Contains(systemMounts, m.Mountpoint):
			covered[device] = true
			targets = append(targets, mountTarget{path: m.Mountpoint, mount: m, checkSpace: !isNetwork})
		}
	}
	return targets
}

// isNetworkMount reports whether m is a network file system that root has mounted. Any user can
// mount a FUSE file system of any type, and make it hang.
func isNetworkMount(m *mountinfo.Info) bool {
	if !hostcheck.IsNetworkFileSystem(m.FSType) {
		return false
	}
	return !strings.HasPrefix(m.FSType, "fuse.") || slices.Contains(strings.Split(m.VFSOptions, ","), "user_id=0")
}

// startQuery queries the file system at path on a goroutine that ends when the kernel answers.
func startQuery(path string) *mountQuery {
	q := &mountQuery{done: make(chan struct{})}
	go func() {
		defer close(q.done)
		q.err = statFileSystem(path, &q.stat)
		for q.err == unix.EINTR {
			q.err = statFileSystem(path, &q.stat)
		}
	}()
	return q
}

// statFileSystem opens the mount point and reads its statistics. Clients may answer either call from
// a cache, but rarely both.
func statFileSystem(path string, stat *unix.Statfs_t) error {
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if errors.Is(err, fs.ErrPermission) { // as with root_squash
		return unix.Statfs(path, stat)
	}
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	return unix.Fstatfs(fd, stat)
}

// await waits up to timeout for the queries that are not yet overdue. It returns false if ctx is
// canceled first.
func (mp *mountProbe) await(ctx context.Context, timeout time.Duration) bool {
	tick := time.NewTicker(timeout / timeoutSteps)
	defer tick.Stop()
	steps := 0
	for _, q := range mp.pending {
		for !q.overdue && !q.isDone() {
			if steps == timeoutSteps {
				q.overdue = true
				break
			}
			select {
			case <-q.done:
			case <-tick.C:
				steps++
				if steps == slowSteps {
					mp.markSlow()
				}
			case <-ctx.Done():
				return false
			}
		}
	}
	return true
}

// markSlow marks the queries that have not been answered.
func (mp *mountProbe) markSlow() {
	for _, q := range mp.pending {
		q.slow = !q.isDone()
	}
}

// isUnreachable reports whether err means that a file system has lost its server or device.
func isUnreachable(err error) bool {
	errno, _ := errors.AsType[unix.Errno](err)
	return slices.Contains([]unix.Errno{
		unix.ESTALE, unix.EIO, unix.ENOTCONN, unix.ETIMEDOUT, unix.EHOSTDOWN, unix.EHOSTUNREACH, unix.ESHUTDOWN,
	}, errno)
}

// evaluateMount adds the findings for one mount point.
func evaluateMount(p *poll, t mountTarget, q *mountQuery, timeout time.Duration) {
	f := health.Finding{Check: health.CheckMountHang, Device: t.path, Severity: degraded}
	switch {
	case q.overdue:
		f.Summary = "file system does not respond"
		f.Evidence = fmt.Sprintf("no answer within %s", timeout)
		if t.mount != nil {
			f.Evidence += fmt.Sprintf(" from %s (%s)", t.mount.Source, t.mount.FSType)
		}
		p.add(f)
		p.keepDevice(t.path)
	case t.mount == nil:
		f.Summary = "file system is not mounted"
		f.Evidence = "it is listed in health.mounts"
		p.add(f)
	case isUnreachable(q.err):
		f.Summary = "file system is unreachable"
		f.Evidence = fmt.Sprintf("%s (%s): %v", t.mount.Source, t.mount.FSType, q.err)
		p.add(f)
	case q.err == nil && t.checkSpace:
		checkFreeSpace(p, t.path, &q.stat)
	}
	if q.slow && !q.overdue {
		p.add(health.Finding{Check: health.CheckMountHang, ErrorCode: health.CodeMild, Device: t.path, Severity: info, Summary: "file system was slow to respond"})
	}
}

// probeScratch checks the free space below base, which need not be a mount point and is nil while it is unknown.
// Other failures of that disk are left to nodehealth.Readiness.
func probeScratch(p *poll, base *string) {
	var stat unix.Statfs_t
	switch {
	case base == nil:
		p.keepAll()
	case *base != "" && unix.Statfs(*base, &stat) == nil:
		checkFreeSpace(p, *base, &stat)
	}
}

func checkFreeSpace(p *poll, path string, stat *unix.Statfs_t) {
	if stat.Flags&unix.ST_RDONLY != 0 { // an image is always full
		return
	}
	f := health.Finding{Check: health.CheckDiskSpace, Device: path, Severity: degraded}
	freeMB := stat.Bavail * uint64(stat.Bsize) >> 20
	switch {
	case freeMB < p.config.Checks.MinFreeMB && stat.Bavail < stat.Blocks/smallShare:
		f.Summary = "file system is nearly full"
		f.Evidence = fmt.Sprintf("%d of %d MiB are free", freeMB, stat.Blocks*uint64(stat.Bsize)>>20)
	case stat.Ffree < minFreeInodes && stat.Ffree < stat.Files/smallShare:
		f.Summary = "file system is nearly out of inodes"
		f.Evidence = fmt.Sprintf("%d of %d inodes are free", stat.Ffree, stat.Files)
	default:
		return
	}
	p.add(f)
}
