package launcher

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"sync"

	"golang.org/x/sys/unix"

	"muster/internal/owneddir"
	"muster/internal/process"
	"muster/noded/shepherd"
)

// namespaceTable holds the namespaces of attempts. An empty namespace is kept alive only by
// its open descriptor, so nothing is left behind when the shepherd exits.
type namespaceTable struct {
	host views // the node's namespaces; noViews if the shepherd cannot create others

	mu  sync.Mutex
	all map[shepherd.Key]*namespace
	// spares holds the namespaces of released attempts for a moment; see reuse.go.
	spares map[reuseKey]*namespace
}

// views holds the descriptors of a mount namespace and an IPC namespace. -1 stands for that of the node.
type views struct{ mounts, ipc int }

func noViews() views { return views{-1, -1} }

// enter moves the calling thread, which must be root's, into the namespaces.
func (v views) enter() error {
	if v.ipc >= 0 {
		if err := unix.Setns(v.ipc, unix.CLONE_NEWIPC); err != nil {
			return err
		}
	}
	if v.mounts < 0 {
		return nil
	}
	return unix.Setns(v.mounts, unix.CLONE_NEWNS)
}

func (v views) close() { openDirs{v.mounts, v.ipc}.close() }

// namespace holds the namespaces of one attempt, created by its first launch.
type namespace struct {
	mu sync.Mutex
	namespaceFiles
	hasShown  bool // a launch has shown the user's files
	sharesMPS bool // the attempt uses the node's MPS daemon
}

// namespaceFiles holds the descriptors of a namespace.
type namespaceFiles struct {
	views views // noViews until they are created
	// hidden has the node's directory that each mount covers.
	hidden openDirs
	reuse  *reuseState // nil if no other attempt may use the namespace
}

// entrance is a launch's reference to the namespaces of its attempt. It stays valid if the attempt is released.
type entrance struct {
	views
	ns *namespace
}

func newNamespaceTable() *namespaceTable {
	nt := &namespaceTable{host: noViews(), all: map[shepherd.Key]*namespace{}, spares: map[reuseKey]*namespace{}}
	if unix.Geteuid() != 0 || !process.HasCapability(unix.CAP_SYS_ADMIN) {
		return nt
	}
	// A container may have the capability, while a security module forbids mounts.
	probed := make(chan views)
	go func() {
		runtime.LockOSThread() // for good, so that the thread ends with the goroutine
		host, err := openCurrentViews(true)
		if err == nil && errors.Join(unshareViews(true), host.enter()) != nil {
			host.close()
			host = noViews()
		}
		probed <- host
	}()
	nt.host = <-probed
	return nt
}

func (nt *namespaceTable) canCreate() bool { return nt.host.mounts >= 0 }

// openCurrentViews opens the namespaces of the calling thread. It returns noViews with an error.
func openCurrentViews(withIPC bool) (v views, err error) {
	v = noViews()
	v.mounts, err = unix.Open("/proc/thread-self/ns/mnt", unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err == nil && withIPC {
		v.ipc, err = unix.Open("/proc/thread-self/ns/ipc", unix.O_RDONLY|unix.O_CLOEXEC, 0)
	}
	if err != nil {
		v.close()
		return noViews(), fmt.Errorf("open namespace: %w", err)
	}
	return v, nil
}

// unshareViews moves the calling thread into new namespaces.
func unshareViews(withIPC bool) error {
	flags := unix.CLONE_NEWNS
	if withIPC {
		flags |= unix.CLONE_NEWIPC
	}
	if err := unix.Unshare(flags); err != nil {
		return fmt.Errorf("create mount namespace: %w", err)
	}
	// Later mounts on the node propagate into the namespace, but not the other way.
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_SLAVE, ""); err != nil {
		return fmt.Errorf("set mount propagation: %w", err)
	}
	return nil
}

// openNamespace returns the entrance to the namespaces of s's attempt, creating them if needed, or nil if the
// attempt uses the node's. The caller must close it. The thread is root's and in the node's namespaces on return.
func (t *thread) openNamespace(s *shepherd.Spec) (*entrance, error) {
	nt := t.pool.namespaces
	spec := &s.MountNamespace
	if spec.View != nil && !nt.canCreate() {
		return nil, errors.New("a snapshot requires the node daemon to run as root with the capability SYS_ADMIN")
	}
	if len(spec.Mounts) == 0 && spec.View == nil && (!nt.canCreate() || !hasHostsFile(spec)) {
		return nil, nil
	}
	if !nt.canCreate() {
		return nil, fmt.Errorf("a private %s requires the node daemon to run as root with the capability SYS_ADMIN", spec.Mounts[0].Target)
	}
	nt.mu.Lock()
	ns := nt.all[s.Key.AttemptKey()]
	if ns == nil {
		ns = &namespace{namespaceFiles: namespaceFiles{views: noViews()}}
		nt.all[s.Key.AttemptKey()] = ns
	}
	nt.mu.Unlock()
	ns.mu.Lock()
	defer ns.mu.Unlock()
	if ns.views.mounts < 0 {
		ns.sharesMPS = spec.MayUseMPS && t.findsMPS(s)
		defer nt.leave()
		if err := nt.provide(ns, s); err != nil {
			ns.closeLocked()
			return nil, fmt.Errorf("create private directories: %w", err)
		}
	}
	e := &entrance{views: noViews(), ns: ns}
	var err error
	e.mounts, err = unix.FcntlInt(uintptr(ns.views.mounts), unix.F_DUPFD_CLOEXEC, 3)
	if err == nil && ns.views.ipc >= 0 {
		e.ipc, err = unix.FcntlInt(uintptr(ns.views.ipc), unix.F_DUPFD_CLOEXEC, 3)
	}
	if err != nil {
		e.close()
		return nil, fmt.Errorf("duplicate mount namespace descriptor: %w", err)
	}
	return e, nil
}

func hasHostsFile(ns *shepherd.MountNamespace) bool {
	return ns.HostsFile != "" && unix.Access(ns.HostsFile, unix.F_OK) == nil
}

// mountHostsFile replaces the system's hosts file, if the attempt has its own.
func mountHostsFile(ns *shepherd.MountNamespace) error {
	if !hasHostsFile(ns) {
		return nil
	}
	if err := owneddir.CheckPath(filepath.Dir(ns.HostsFile)); err != nil {
		return err
	}
	return unix.Mount(ns.HostsFile, "/etc/hosts", "", unix.MS_BIND, "")
}

// leave returns the calling thread to the node's namespaces.
func (nt *namespaceTable) leave() {
	if err := nt.host.enter(); err != nil {
		panic(fmt.Sprintf("leave a job's mount namespace: %v", err)) // cannot happen as root
	}
}

// forget closes the namespaces of an attempt that has been cleaned up. It does not wait for that, because the kernel frees
// the job's shared memory then, and a launch may be stuck with the lock.
func (nt *namespaceTable) forget(k shepherd.Key) {
	nt.mu.Lock()
	ns := nt.all[k]
	delete(nt.all, k)
	nt.mu.Unlock()
	if ns == nil {
		return
	}
	if ns.mu.TryLock() {
		isSpare := nt.keepSpare(ns)
		ns.mu.Unlock()
		if isSpare {
			return
		}
	}
	go ns.close()
}

func (ns *namespace) close() {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	ns.closeLocked()
}

func (ns *namespace) closeLocked() {
	ns.reuse.close()
	ns.hidden.close()
	ns.views.close()
	ns.namespaceFiles = namespaceFiles{views: noViews()}
}

// messageQueueDir shows the POSIX message queues of an IPC namespace, and lets users create some there.
const messageQueueDir = "/dev/mqueue"

// create moves the calling thread into new namespaces and sets up the mounts. The mounted directories stay owned by root
// until the last step gives them to uid and gid.
func (ns *namespace) create(spec *shepherd.MountNamespace, uid, gid int) error {
	unix.Umask(0o022)
	hasIPC := spec.HasOwnIPC && !ns.sharesMPS
	if err := unshareViews(hasIPC); err != nil {
		return err
	}
	if err := mountHostsFile(spec); err != nil {
		return fmt.Errorf("mount /etc/hosts: %w", err)
	}
	dirs, err := openSources(spec) // open all first, since one mount may cover another source
	defer dirs.close()
	if err != nil {
		return err
	}
	for _, m := range spec.Mounts {
		hidden, err := unix.Open(m.Target, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
		if err != nil {
			return fmt.Errorf("mount %s: %w", m.Target, err)
		}
		ns.hidden = append(ns.hidden, hidden)
	}
	if hasIPC {
		if err := ns.mountMessageQueues(); err != nil {
			return fmt.Errorf("mount %s: %w", messageQueueDir, err)
		}
	}
	for i, m := range spec.Mounts {
		if ns.sharesMPS && m.Target == shepherd.SharedMemoryDir {
			continue
		}
		if err := replaceDir(m.Target, dirs[i], ns.hidden[i]); err != nil {
			return fmt.Errorf("mount %s: %w", m.Target, err)
		}
	}
	for i, name := range spec.Keep {
		if !spec.Covers(name) {
			continue
		}
		if err := createMountPoint(spec, filepath.Clean(name)); err != nil {
			return err
		}
		if err := bind(dirs[len(spec.Mounts)+i], name); err != nil {
			return fmt.Errorf("mount %s: %w", name, err)
		}
	}
	for i, m := range spec.Mounts {
		if m.Source == "" {
			continue
		}
		if err := unix.Fchownat(dirs[i], "", uid, gid, unix.AT_EMPTY_PATH); err != nil {
			return fmt.Errorf("chown %s: %w", m.Source, err)
		}
	}
	ns.views, err = openCurrentViews(hasIPC)
	return err
}

// mountMessageQueues mounts the queues of the new IPC namespace. If the node has no directory for them, the mount only serves
// ns.reuse, and the job's shared memory covers it.
func (ns *namespace) mountMessageQueues() error {
	dir := messageQueueDir
	if unix.Access(dir, unix.F_OK) != nil {
		dir = shepherd.SharedMemoryDir
	}
	if err := unix.Mount("mqueue", dir, "mqueue", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, ""); err != nil {
		return err
	}
	return ns.reuse.watchDir(dir)
}

// replaceDir replaces target, which is open as hidden, with source or, if that is -1, with a tmpfs.
func replaceDir(target string, source, hidden int) error {
	if source >= 0 {
		return bind(source, target)
	}
	options := "mode=1777"
	var fs unix.Statfs_t
	if unix.Fstatfs(hidden, &fs) == nil && fs.Type == unix.TMPFS_MAGIC { // the site may have chosen its size
		options += ",nr_blocks=" + strconv.FormatUint(fs.Blocks, 10)
	}
	return unix.Mount("tmpfs", target, "tmpfs", unix.MS_NOSUID|unix.MS_NODEV, options)
}

var errMountPointReplaced = errors.New("the job has replaced this directory, which Muster needs for a mount point")

// namespaceFault classifies an error of thread.openNamespace.
func namespaceFault(err error) shepherd.Fault {
	if errors.Is(err, errMountPointReplaced) {
		return shepherd.FaultOutput
	}
	return shepherd.FaultNode
}

// createMountPoint creates a directory below one of the mounts. The user cannot write there yet, but an earlier attempt
// may have left a link that would redirect the path.
func createMountPoint(ns *shepherd.MountNamespace, name string) error {
	if parent := filepath.Dir(name); parent != name && ns.Covers(parent) {
		if err := createMountPoint(ns, parent); err != nil {
			return err
		}
		var stat unix.Stat_t
		if err := unix.Stat(parent, &stat); err != nil || int(stat.Uid) != os.Geteuid() {
			return fmt.Errorf("%s: %w", parent, errMountPointReplaced)
		}
	}
	if err := unix.Mkdir(name, shepherd.PlaceholderMode); err != unix.EEXIST {
		return err
	}
	if info, err := os.Lstat(name); ns.Covers(filepath.Dir(name)) && (err != nil || !info.IsDir()) {
		return fmt.Errorf("%s: %w", name, errMountPointReplaced)
	}
	return nil
}

// openDirs is a list of directory descriptors; -1 marks an entry without a directory.
type openDirs []int

// openSources opens the mount sources followed by the Keep directories that the mounts cover. noded may
// have created them long ago, so a user may since have had the chance to replace them.
func openSources(ns *shepherd.MountNamespace) (openDirs, error) {
	names := make([]string, 0, len(ns.Mounts)+len(ns.Keep))
	for _, m := range ns.Mounts {
		names = append(names, m.Source)
	}
	for _, name := range ns.Keep {
		if !ns.Covers(name) {
			name = ""
		}
		names = append(names, name)
	}
	dirs := make(openDirs, 0, len(names))
	for _, name := range names {
		fd := -1
		if name != "" {
			err := owneddir.CheckPath(name)
			if err != nil {
				return dirs, err
			}
			fd, err = unix.Open(name, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
			if err != nil {
				return dirs, fmt.Errorf("%s: %w", name, err)
			}
		}
		dirs = append(dirs, fd)
	}
	return dirs, nil
}

// bind bind-mounts an open file, with the mounts below it, on target.
func bind(source int, target string) error {
	return unix.Mount(descriptorPath(source), target, "", unix.MS_BIND|unix.MS_REC, "")
}

func (d openDirs) close() {
	for _, fd := range d {
		if fd >= 0 {
			unix.Close(fd)
		}
	}
}
