package launcher

import (
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"muster/noded/shepherd"
)

// Every path of a view comes from the user, and is resolved once, with the user's identity. The thread keeps that identity even
// for mount(2), and adds only the capability to mount.

// viewType is the type of a view's file system.
const viewType = "fuse.muster-snapshot"

// viewMount is a line of a mount table.
type viewMount struct{ device, place string }

// readViewMounts returns the views in /proc/PID/mountinfo. That involves no file server.
func readViewMounts(table *os.File) (mounts []viewMount, _ error) {
	text, err := io.ReadAll(io.NewSectionReader(table, 0, math.MaxInt64))
	if err != nil {
		return nil, fmt.Errorf("read the job's mount table: %w", err)
	}
	for line := range strings.Lines(string(text)) {
		if before, _, ok := strings.Cut(line, " - "+viewType+" "); ok {
			fields := strings.Fields(before)
			mounts = append(mounts, viewMount{device: fields[2], place: fields[4]})
		}
	}
	return mounts, nil
}

// mountFor mounts the view, and on top of it the directories that bypass it.
func (v *view) mountFor(s *shepherd.Spec, binds []string) error {
	dir := v.spec.Dir
	covered, err := pathsOf(s).open(dir, unix.O_PATH|unix.O_DIRECTORY)
	if err != nil {
		return fmt.Errorf("cannot open the project %s: %w", dir, err)
	}
	defer unix.Close(covered)
	flags, err := checkMountPoint(s, covered)
	if err == nil {
		err = v.mountOn(s, covered, flags)
	}
	if err != nil {
		return fmt.Errorf("cannot mount the snapshot on %s: %w", dir, err)
	}
	v.send()
	top, err := pathsOf(s).open(dir, unix.O_PATH|unix.O_DIRECTORY)
	if err != nil {
		return fmt.Errorf("cannot open the snapshot at %s: %w", dir, err)
	}
	defer unix.Close(top)
	if !v.holds(top) {
		return fmt.Errorf("%s was replaced while the job started", dir)
	}
	for _, name := range binds[:min(len(binds), shepherd.MaxViewBinds)] {
		v.bindBelow(s, covered, top, name)
	}
	return nil
}

// checkMountPoint returns the flags for a view on an open directory. It fails unless the user could change that directory's
// contents anyway. A view of /etc would otherwise deceive setuid programs.
func checkMountPoint(s *shepherd.Spec, dir int) (flags uintptr, _ error) {
	var stat unix.Stat_t
	var fs unix.Statfs_t
	if err := errors.Join(unix.Fstat(dir, &stat), unix.Fstatfs(dir, &fs)); err != nil {
		return 0, err
	}
	isKernels := slices.Contains([]int64{unix.PROC_SUPER_MAGIC, unix.SYSFS_MAGIC, unix.CGROUP_SUPER_MAGIC, unix.CGROUP2_SUPER_MAGIC}, fs.Type)
	isPrivate := slices.ContainsFunc(s.MountNamespace.Mounts, func(m shepherd.Mount) bool {
		rest, ok := m.Below(s.MountNamespace.View.Dir)
		return ok && rest == ""
	})
	isWritable := stat.Mode&unix.S_ISVTX == 0 && unix.Faccessat(dir, ".", unix.W_OK|unix.X_OK, unix.AT_EACCESS) == nil
	switch {
	case isKernels, isPrivate:
		return 0, errors.New("it is a system directory; keep the code in a folder of its own")
	case stat.Uid != s.UID && !isWritable:
		return 0, errors.New("you neither own that folder nor may change all of it; submit from a copy of your own")
	}
	flags = unix.MS_NOSUID | unix.MS_NODEV
	if fs.Flags&unix.ST_NOEXEC != 0 {
		flags |= unix.MS_NOEXEC
	}
	return flags, nil
}

// mountOn mounts the view on an open directory, and begins to watch the mount.
func (v *view) mountOn(s *shepherd.Spec, dir int, flags uintptr) error {
	v.mu.Lock()
	device, err := unix.FcntlInt(uintptr(v.device), unix.F_DUPFD_CLOEXEC, 3)
	v.mu.Unlock()
	if err != nil {
		return err
	}
	defer unix.Close(device)
	table, err := os.Open("/proc/thread-self/mountinfo")
	if err != nil {
		return err
	}
	defer func() { table.Close() }()
	before, err := readViewMounts(table) // the node may itself run in a job
	if err != nil {
		return err
	}
	// Without allow_other, the kernel would refuse this thread, whose real UID is root's. The server refuses other users itself.
	options := fmt.Sprintf("fd=%d,rootmode=%o,user_id=%d,group_id=%d,max_read=%d,allow_other",
		device, unix.S_IFDIR, s.UID, s.GID, shepherd.MaxViewTransferBytes)
	if err := mountAsUser(s, "snapshot", dir, viewType, flags, options); err != nil {
		return err
	}
	mounts, err := readViewMounts(table)
	if err != nil {
		return err
	}
	mounts = slices.DeleteFunc(mounts, func(m viewMount) bool { return slices.Contains(before, m) })
	v.mu.Lock()
	defer v.mu.Unlock()
	if len(mounts) != 1 || v.device < 0 {
		return errors.New("the mount has disappeared")
	}
	v.mount = mounts[0]
	v.table, table = table, nil
	return nil
}

// holds reports whether an open file is in the view itself.
func (v *view) holds(fd int) bool {
	var stat unix.Stat_t
	return unix.Fstat(fd, &stat) == nil && fmt.Sprintf("%d:%d", unix.Major(stat.Dev), unix.Minor(stat.Dev)) == v.mount.device
}

// bindBelow mounts a real directory on its place in the view. If that fails, the view serves the same files more slowly.
func (v *view) bindBelow(s *shepherd.Spec, covered, top int, name string) {
	dirs := openDirs{openBelow(covered, name), openBelow(top, name)}
	defer dirs.close()
	if source, target := dirs[0], dirs[1]; source >= 0 && target >= 0 && v.holds(target) {
		mountAsUser(s, descriptorPath(source), target, "", unix.MS_BIND|unix.MS_REC, "")
	}
}

// openBelow opens a directory below another without following links. It returns -1 if it cannot.
func openBelow(top int, name string) int {
	if !filepath.IsLocal(name) || name != filepath.Clean(name) || name == "." {
		return -1
	}
	dir := top
	for part := range strings.SplitSeq(name, "/") {
		next, err := unix.Openat(dir, part, unix.O_PATH|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
		if dir != top {
			unix.Close(dir)
		}
		if err != nil {
			return -1
		}
		dir = next
	}
	return dir
}

// mountAsUser calls mount(2) on an open directory, from a thread that impersonates the user.
func mountAsUser(s *shepherd.Spec, source string, target int, kind string, flags uintptr, options string) error {
	if s.UID != 0 {
		if err := limitCapabilities(1 << unix.CAP_SYS_ADMIN); err != nil {
			return err
		}
		defer func() {
			if err := setCapabilities(false); err != nil {
				panic(err) // cannot happen: they are only dropped
			}
		}()
	}
	return unix.Mount(source, descriptorPath(target), kind, flags, options)
}

// hasInputInView reports whether the standard input of a process may be a file of its snapshot.
func hasInputInView(s *shepherd.Spec) bool {
	return s.MountNamespace.View != nil && s.Stdin != "" && s.HoldIn == "" && !s.Terminal && s.Stdin != os.DevNull
}
