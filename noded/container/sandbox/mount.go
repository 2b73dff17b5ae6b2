package sandbox

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	securejoin "github.com/cyphar/filepath-securejoin"
	"golang.org/x/sys/unix"

	"muster/job"
)

// attributeFlags maps the mount flags that set or clear an attribute of mount_setattr(2).
var attributeFlags = map[string]struct {
	attribute uint64
	set       bool
}{
	"ro":         {unix.MOUNT_ATTR_RDONLY, true},
	"rw":         {unix.MOUNT_ATTR_RDONLY, false},
	"nosuid":     {unix.MOUNT_ATTR_NOSUID, true},
	"suid":       {unix.MOUNT_ATTR_NOSUID, false},
	"nodev":      {unix.MOUNT_ATTR_NODEV, true},
	"dev":        {unix.MOUNT_ATTR_NODEV, false},
	"noexec":     {unix.MOUNT_ATTR_NOEXEC, true},
	"exec":       {unix.MOUNT_ATTR_NOEXEC, false},
	"nodiratime": {unix.MOUNT_ATTR_NODIRATIME, true},
	"noatime":    {unix.MOUNT_ATTR_NOATIME, true},
	"relatime":   {unix.MOUNT_ATTR_NOATIME, false},
}

// propagationFlags maps the mount flags that select a propagation type to flags of mount(2).
var propagationFlags = map[string]uintptr{
	"private":     unix.MS_PRIVATE,
	"rprivate":    unix.MS_PRIVATE | unix.MS_REC,
	"slave":       unix.MS_SLAVE,
	"rslave":      unix.MS_SLAVE | unix.MS_REC,
	"shared":      unix.MS_SHARED,
	"rshared":     unix.MS_SHARED | unix.MS_REC,
	"unbindable":  unix.MS_UNBINDABLE,
	"runbindable": unix.MS_UNBINDABLE | unix.MS_REC,
}

// mountOptions are the parsed flags of a job.ContainerMount.
type mountOptions struct {
	attributes  uint64
	propagation uintptr
	optional    bool     // nofail
	detach      bool     // x-detach: first unmount the target
	data        []string // NAME=value options of a tmpfs
}

func parseMountFlags(flags []string) (mountOptions, error) {
	var options mountOptions
	for _, flag := range flags {
		attribute, isAttribute := attributeFlags[flag]
		propagation, isPropagation := propagationFlags[flag]
		switch {
		case isAttribute && attribute.set:
			options.attributes |= attribute.attribute
		case isAttribute:
			options.attributes &^= attribute.attribute
		case isPropagation:
			options.propagation = propagation
		case flag == "nofail":
			options.optional = true
		case flag == "x-detach":
			options.detach = true
		case flag == "bind", flag == "rbind", flag == "silent", strings.HasPrefix(flag, "x-create="):
			// As in pyxis, a bind mount is always recursive, and its target is created to match its source.
		case strings.Contains(flag, "="):
			options.data = append(options.data, flag)
		default:
			return options, fmt.Errorf("unknown mount flag %q", flag)
		}
	}
	return options, nil
}

// mounter mounts file systems below the root directory of a container, in the calling thread's mount
// namespace. It resolves targets as they will resolve inside the container.
type mounter struct {
	root string
	// onCreate, if not nil, is called before a mount point or one of its parents is created in the root file system.
	onCreate func(path string) error
}

// resolve returns the current path of a path inside the container.
func (m mounter) resolve(target string) (string, error) { return securejoin.SecureJoin(m.root, target) }

// mount performs one mount, and creates its target if necessary.
func (m mounter) mount(entry job.ContainerMount) error {
	options, err := parseMountFlags(entry.Flags)
	if err == nil {
		err = m.mountWith(entry, options)
	}
	if err != nil && !options.optional {
		return fmt.Errorf("mount %s on %s: %w", entry.Source, entry.Target, err)
	}
	return nil
}

// bind bind-mounts a host path.
func (m mounter) bind(source, target string, flags ...string) error {
	return m.mount(job.ContainerMount{Source: source, Target: target, Flags: flags})
}

// tmpfs mounts an empty tmpfs whose root has the given octal mode.
func (m mounter) tmpfs(target, mode string) error {
	return m.mount(job.ContainerMount{Source: job.MountTmpfs, Target: target, Flags: []string{"nosuid", "mode=" + mode}})
}

func (m mounter) mountWith(entry job.ContainerMount, options mountOptions) error {
	target, err := m.resolve(entry.Target)
	if err != nil {
		return err
	}
	if target == m.root {
		return errors.New("the target is the container's root directory; to run in a directory, pass it to --container-image")
	}
	if entry.Source == job.MountDetach || options.detach {
		err := unix.Unmount(target, unix.MNT_DETACH)
		isNotMounted := err == unix.EINVAL || err == unix.ENOENT
		if err != nil && !isNotMounted {
			return err
		}
	}
	switch entry.Source {
	case job.MountDetach:
		return nil
	case job.MountTmpfs:
		err = m.mountFileSystem("tmpfs", target, strings.Join(options.data, ","))
	default:
		err = m.bindMount(entry.Source, target)
	}
	if err != nil {
		return err
	}
	if options.attributes != 0 {
		if err := setAttributes(target, options.attributes, unix.AT_RECURSIVE); err != nil {
			return err
		}
	}
	if options.propagation != 0 {
		return unix.Mount("", target, "", options.propagation, "")
	}
	return nil
}

func (m mounter) mountFileSystem(kind, target, data string) error {
	if err := m.createMountPoint(target, true); err != nil {
		return err
	}
	return unix.Mount(kind, target, kind, 0, data)
}

func (m mounter) bindMount(source, target string) error {
	tree, err := cloneTree(source, true)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ENOTDIR) {
		return fmt.Errorf("source path does not exist on this node: %s; create it, or correct --container-mounts", source)
	}
	if errors.Is(err, unix.EACCES) {
		return errors.New("permission denied; you must be able to search the directories that lead to the source")
	}
	if err != nil {
		return err
	}
	defer tree.Close()
	info, err := tree.Stat()
	if err != nil {
		return err
	}
	if err := m.createMountPoint(target, info.IsDir()); err != nil {
		return err
	}
	return attachTree(tree, target)
}

// createMountPoint creates a directory or an empty file, unless one exists.
func (m mounter) createMountPoint(path string, isDir bool) error {
	info, err := os.Stat(path)
	switch {
	case err == nil && isDir && !info.IsDir():
		return errors.New("the source is a directory, but the target is a file")
	case err == nil && !isDir && info.IsDir():
		return errors.New("the source is a file, but the target is a directory")
	case err == nil:
		return nil
	}
	err = m.announceCreation(path)
	switch {
	case err != nil:
	case isDir:
		err = os.MkdirAll(path, 0o755)
	default:
		err = os.MkdirAll(filepath.Dir(path), 0o755)
		if err == nil {
			err = os.WriteFile(path, nil, 0o644)
		}
	}
	if pathErr, ok := errors.AsType[*fs.PathError](err); ok { // its path means nothing to the user
		return fmt.Errorf("create mount point: %w", pathErr.Err)
	}
	return err
}

// announceCreation calls m.onCreate for path and its missing parents, unless they are below another mount.
func (m mounter) announceCreation(path string) error {
	var root, parent unix.Stat_t
	if m.onCreate == nil || unix.Stat(m.root, &root) != nil {
		return nil
	}
	var missing []string
	for ; path != m.root && unix.Lstat(path, &parent) != nil; path = filepath.Dir(path) {
		missing = append(missing, path)
	}
	if path != m.root && parent.Dev != root.Dev {
		return nil
	}
	for _, path := range missing {
		if err := m.onCreate(path); err != nil {
			return err
		}
	}
	return nil
}

// cloneTree returns a detached bind mount of path.
func cloneTree(path string, recursive bool) (*os.File, error) {
	flags := uint(unix.OPEN_TREE_CLONE | unix.OPEN_TREE_CLOEXEC)
	if recursive {
		flags |= unix.AT_RECURSIVE
	}
	fd, err := unix.OpenTree(unix.AT_FDCWD, path, flags)
	if err != nil {
		return nil, mountAPIError("open_tree", err)
	}
	return os.NewFile(uintptr(fd), path), nil
}

// attachTree mounts a detached mount on target.
func attachTree(tree *os.File, target string) error {
	return os.NewSyscallError("move_mount", unix.MoveMount(int(tree.Fd()), "", unix.AT_FDCWD, target, unix.MOVE_MOUNT_F_EMPTY_PATH))
}

// setAttributes adds MOUNT_ATTR_* attributes to the mount at path. flags is 0 or unix.AT_RECURSIVE.
func setAttributes(path string, attributes uint64, flags uint) error {
	attr := &unix.MountAttr{Attr_set: attributes}
	if attributes&unix.MOUNT_ATTR__ATIME != 0 {
		attr.Attr_clr = unix.MOUNT_ATTR__ATIME // the access time modes are an enumeration
	}
	return mountAPIError("mount_setattr", unix.MountSetattr(unix.AT_FDCWD, path, flags, attr))
}

// mountAPIError is like os.NewSyscallError for the calls that older kernels lack.
func mountAPIError(call string, err error) error {
	if errors.Is(err, unix.ENOSYS) {
		return fmt.Errorf("containers need Linux 5.12 or later, but this node lacks the system call %s", call)
	}
	return os.NewSyscallError(call, err)
}
