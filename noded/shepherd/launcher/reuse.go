package launcher

import (
	"fmt"
	"slices"
	"strings"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"muster/noded/shepherd"
)

// Creating and destroying the namespaces of a short job doubles the shepherd's work for it. When noded gives an attempt the
// directories of an earlier one of the same user, it therefore also gets that attempt's namespaces, provided that nothing
// in them has changed.

// spareTime is how long the namespaces of a released attempt wait for another. Those with files in memory do not wait.
const spareTime = 3 * time.Second

// reuseKey describes a user, and mounts by the identity of their sources. A mount keeps its source's inode in use.
type reuseKey string

// reuseKeyOf returns the key of the namespaces that s needs, or "" if they cannot be reused. isOwned is false while the user does not
// have the sources yet, or noded has taken them back.
func reuseKeyOf(s *shepherd.Spec) (_ reuseKey, isOwned bool) {
	spec := &s.MountNamespace
	if !spec.ShowsOwn || spec.View != nil || !spec.HasOwnIPC || hasHostsFile(spec) || slices.ContainsFunc(spec.Keep, spec.Covers) {
		return "", false
	}
	isOwned = true
	var key strings.Builder
	fmt.Fprint(&key, s.UID, s.GID)
	for _, m := range spec.Mounts {
		var stat unix.Stat_t
		if m.Source != "" && unix.Lstat(m.Source, &stat) != nil {
			return "", false
		}
		isOwned = isOwned && (m.Source == "" || stat.Uid == s.UID)
		fmt.Fprintf(&key, " %q %d %d", m.Target, stat.Dev, stat.Ino)
	}
	return reuseKey(key.String()), isOwned
}

// reuseState tells whether a namespace is as it was created. Its methods accept nil.
type reuseState struct {
	key    reuseKey
	tables openDirs // the mount tables of the node and of the namespace, which poll(2) finds ready after a change
	dirs   openDirs // the directories in memory
	expiry *time.Timer
}

func (r *reuseState) watchDir(name string) error {
	if r == nil {
		return nil
	}
	fd, err := unix.Open(name, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	r.dirs = append(r.dirs, fd)
	return err
}

// watchMounts watches the mount table of the calling thread.
func (r *reuseState) watchMounts() error {
	if r == nil {
		return nil
	}
	fd, err := unix.Open("/proc/thread-self/mounts", unix.O_RDONLY|unix.O_CLOEXEC, 0)
	r.tables = append(r.tables, fd)
	return err
}

func (r *reuseState) close() {
	if r != nil {
		r.tables.close()
		r.dirs.close()
	}
}

// hasSameMounts reports whether neither mount table has changed. The kernel reports a change only once.
func (r *reuseState) hasSameMounts() bool {
	fds := make([]unix.PollFd, len(r.tables))
	for i, fd := range r.tables {
		fds[i] = unix.PollFd{Fd: int32(fd), Events: unix.POLLPRI}
	}
	n, err := unix.Poll(fds, 0)
	return n == 0 && err == nil
}

func (r *reuseState) hasNoFiles() bool {
	var buf [512]byte // for ".", ".." and a name of any length
	for _, fd := range r.dirs {
		_, seekErr := unix.Seek(fd, 0, unix.SEEK_SET)
		n, err := unix.ReadDirent(fd, buf[:])
		if seekErr != nil || err != nil {
			return false
		}
		if _, count, _ := unix.ParseDirent(buf[:n], 1, nil); count > 0 {
			return false
		}
	}
	return true
}

// hasNoSystemVObjects reports whether the IPC namespace of the calling thread has none.
func hasNoSystemVObjects() bool {
	const (
		shmInfo, msgInfo, semInfo = 14, 12, 19
		semusz                    = 7 // the index of the field of struct seminfo that counts the sets
	)
	var segments, queues, sets [32]int32 // the first field of the former two counts the objects
	_, _, shmErr := unix.Syscall(unix.SYS_SHMCTL, 0, shmInfo, uintptr(unsafe.Pointer(&segments)))
	_, _, msgErr := unix.Syscall(unix.SYS_MSGCTL, 0, msgInfo, uintptr(unsafe.Pointer(&queues)))
	_, _, semErr := unix.Syscall6(unix.SYS_SEMCTL, 0, 0, semInfo, uintptr(unsafe.Pointer(&sets)), 0, 0)
	return shmErr|msgErr|semErr == 0 && segments[0]|queues[0]|sets[semusz] == 0
}

// provide gives ns the namespaces that s needs, which are spare or new ones. It leaves the thread in any namespaces. The caller
// must hold ns.mu.
func (nt *namespaceTable) provide(ns *namespace, s *shepherd.Spec) error {
	spec := &s.MountNamespace
	key, isOwned := reuseKeyOf(s)
	if key == "" || ns.sharesMPS {
		return ns.create(spec, int(s.UID), int(s.GID))
	}
	if spare := nt.takeSpare(key); spare != nil {
		spare.reuse.expiry.Stop()
		if isOwned && spare.reuse.hasSameMounts() && unix.Setns(spare.views.ipc, unix.CLONE_NEWIPC) == nil && hasNoSystemVObjects() {
			ns.namespaceFiles = spare.namespaceFiles
			return nil
		}
		go spare.close()
	}
	ns.reuse = &reuseState{key: key}
	if err := ns.reuse.watchMounts(); err != nil {
		return err
	}
	if err := ns.create(spec, int(s.UID), int(s.GID)); err != nil {
		return err
	}
	for _, m := range spec.Mounts {
		if m.Source != "" {
			continue
		}
		if err := ns.reuse.watchDir(m.Target); err != nil {
			return err
		}
	}
	return ns.reuse.watchMounts()
}

// keepSpare takes the descriptors from the namespace of a released attempt, and reports whether it has. The caller must hold
// ns.mu.
func (nt *namespaceTable) keepSpare(ns *namespace) bool {
	if ns.reuse == nil || !ns.reuse.hasSameMounts() || !ns.reuse.hasNoFiles() {
		return false
	}
	nt.mu.Lock()
	defer nt.mu.Unlock()
	key := ns.reuse.key
	if nt.spares[key] != nil {
		return false
	}
	spare := &namespace{namespaceFiles: ns.namespaceFiles}
	ns.namespaceFiles = namespaceFiles{views: noViews()}
	nt.spares[key] = spare
	spare.reuse.expiry = time.AfterFunc(spareTime, func() {
		if expired := nt.takeSpare(key); expired != nil {
			expired.close()
		}
	})
	return true
}

func (nt *namespaceTable) takeSpare(key reuseKey) *namespace {
	nt.mu.Lock()
	defer nt.mu.Unlock()
	spare := nt.spares[key]
	delete(nt.spares, key)
	return spare
}
