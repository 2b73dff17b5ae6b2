package launcher

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"

	"golang.org/x/sys/unix"

	"muster/internal/owneddir"
	"muster/internal/process"
	"muster/noded/shepherd"
)

// namespaceTable holds the mount namespaces of attempts. An empty namespace is kept alive only by
// its open descriptor, so nothing is left behind when the shepherd exits.
type namespaceTable struct {
	host int // the node's namespace; -1 without root, which setns requires

	mu  sync.Mutex
	all map[shepherd.Key]*namespace
}

// namespace is the mount namespace of one attempt, created by its first launch.
type namespace struct {
	mu sync.Mutex
	fd int // -1 until it is created
}

func newNamespaceTable() (*namespaceTable, error) {
	nt := &namespaceTable{host: -1, all: map[shepherd.Key]*namespace{}}
	if unix.Geteuid() != 0 || !process.HasCapability(unix.CAP_SYS_ADMIN) {
		return nt, nil
	}
	var err error
	nt.host, err = openCurrentNamespace()
	if err != nil {
		return nil, err
	}
	return nt, nil
}

// openCurrentNamespace opens the mount namespace of the calling thread.
func openCurrentNamespace() (int, error) {
	fd, err := unix.Open("/proc/thread-self/ns/mnt", unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return -1, fmt.Errorf("open mount namespace: %w", err)
	}
	return fd, nil
}

// open returns a descriptor for the mount namespace of s's attempt, creating the namespace if
// needed, or -1 if the attempt uses the node's. The caller must close it. The calling thread is in
// the node's namespace on return.
func (nt *namespaceTable) open(s *shepherd.Spec) (int, error) {
	spec := &s.MountNamespace
	if len(spec.Mounts) == 0 && (nt.host < 0 || !hasHostsFile(spec)) {
		return -1, nil
	}
	if nt.host < 0 {
		return -1, fmt.Errorf("a private %s requires the node daemon to run as root with the capability SYS_ADMIN", spec.Mounts[0].Target)
	}
	nt.mu.Lock()
	ns := nt.all[s.Key.AttemptKey()]
	if ns == nil {
		ns = &namespace{fd: -1}
		nt.all[s.Key.AttemptKey()] = ns
	}
	nt.mu.Unlock()
	ns.mu.Lock()
	defer ns.mu.Unlock()
	if ns.fd < 0 {
		defer nt.leave()
		var err error
		ns.fd, err = createNamespace(spec, int(s.UID), int(s.GID))
		if err != nil {
			return -1, fmt.Errorf("create private directories: %w", err)
		}
	}
	fd, err := unix.FcntlInt(uintptr(ns.fd), unix.F_DUPFD_CLOEXEC, 3)
	if err != nil {
		return -1, fmt.Errorf("duplicate mount namespace descriptor: %w", err)
	}
	return fd, nil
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

// leave returns the calling thread to the node's mount namespace.
func (nt *namespaceTable) leave() {
	if nt.host < 0 {
		return
	}
	if err := unix.Setns(nt.host, unix.CLONE_NEWNS); err != nil {
		panic(fmt.Sprintf("leave a job's mount namespace: %v", err)) // cannot happen as root
	}
}

// forget closes the namespace of an attempt that has been cleaned up.
func (nt *namespaceTable) forget(k shepherd.Key) {
	nt.mu.Lock()
	s := nt.all[k]
	delete(nt.all, k)
	nt.mu.Unlock()
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.fd >= 0 {
		unix.Close(s.fd)
		s.fd = -1
	}
}

// createNamespace moves the calling thread into a new mount namespace, sets up the mounts and returns a
// descriptor for it. The mounted directories stay owned by root until the last step gives them to
// uid and gid.
func createNamespace(ns *shepherd.MountNamespace, uid, gid int) (int, error) {
	unix.Umask(0o022)
	if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
		return -1, fmt.Errorf("create mount namespace: %w", err)
	}
	// Later mounts on the node propagate into the namespace, but not the other way.
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_SLAVE, ""); err != nil {
		return -1, fmt.Errorf("set mount propagation: %w", err)
	}
	if err := mountHostsFile(ns); err != nil {
		return -1, fmt.Errorf("mount /etc/hosts: %w", err)
	}
	dirs, err := openSources(ns) // open all first, since one mount may cover another source
	defer dirs.close()
	if err != nil {
		return -1, err
	}
	for i, m := range ns.Mounts {
		if m.Source == "" {
			err = unix.Mount("tmpfs", m.Target, "tmpfs", unix.MS_NOSUID|unix.MS_NODEV, "mode=1777")
		} else {
			err = dirs.bind(i, m.Target)
		}
		if err != nil {
			return -1, fmt.Errorf("mount %s: %w", m.Target, err)
		}
	}
	for i, name := range ns.Keep {
		if !ns.Covers(name) {
			continue
		}
		if err := createMountPoint(ns, filepath.Clean(name)); err != nil {
			return -1, err
		}
		if err := dirs.bind(len(ns.Mounts)+i, name); err != nil {
			return -1, fmt.Errorf("mount %s: %w", name, err)
		}
	}
	for i, m := range ns.Mounts {
		if m.Source == "" {
			continue
		}
		if err := unix.Fchownat(dirs[i], "", uid, gid, unix.AT_EMPTY_PATH); err != nil {
			return -1, fmt.Errorf("chown %s: %w", m.Source, err)
		}
	}
	return openCurrentNamespace()
}

var errMountPointReplaced = errors.New("the job has replaced this directory, which Muster needs for a mount point")

// namespaceFault classifies an error of namespaceTable.open.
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
	if err := os.Mkdir(name, 0o755); !os.IsExist(err) {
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

// bind bind-mounts the i'th directory on target.
func (d openDirs) bind(i int, target string) error {
	return unix.Mount(descriptorPath(d[i]), target, "", unix.MS_BIND, "")
}

func (d openDirs) close() {
	for _, fd := range d {
		if fd >= 0 {
			unix.Close(fd)
		}
	}
}
