package sandbox

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"runtime"
	"slices"

	"golang.org/x/sys/unix"

	"muster/job"
	"muster/noded/container"
	"muster/noded/container/cdi"
)

// namespaceKind describes a namespace that a container may have.
type namespaceKind struct {
	option string // of nsenter(1)
	file   string // in /proc/PID/ns
	flag   int    // for unshare(2); 0 for the user namespace, which the monitor starts in
}

func namespaceKinds(s *settings) []namespaceKind {
	kinds := []namespaceKind{{"user", "user", 0}, {"mount", "mnt", unix.CLONE_NEWNS}, {"cgroup", "cgroup", unix.CLONE_NEWCGROUP}}
	if s.UnshareNet {
		kinds = append(kinds, namespaceKind{"net", "net", unix.CLONE_NEWNET})
	}
	if s.UnshareIPC {
		kinds = append(kinds, namespaceKind{"ipc", "ipc", unix.CLONE_NEWIPC})
	}
	if s.UnshareUTS {
		kinds = append(kinds, namespaceKind{"uts", "uts", unix.CLONE_NEWUTS})
	}
	return kinds
}

// createInstance creates the namespaces of a container on root, and runs its entrypoint.
func createInstance(ctx context.Context, spec *container.Spec, root *rootFS, edits *cdi.Edits, notify func(string)) (*instance, error) {
	// Unlike ignored signals, caught signals are not inherited by hooks and the entrypoint.
	signal.Notify(make(chan os.Signal, 1), jobSignals...)
	inst := &instance{Attempt: spec.Attempt, Settings: resolveSettings(spec), Edits: edits, WorkDir: cmp.Or(root.image.Config.WorkDir, "/")}
	imageEnv, err := root.environment()
	if err != nil {
		return nil, err
	}
	inst.Env = containerEnv(spec, &inst.Settings, slices.Concat(imageEnv, spec.UserEnv))

	// One thread moves into the container, while the others keep their view of the host.
	done := make(chan error)
	go func() {
		runtime.LockOSThread() // never unlocked, so that the thread exits with the goroutine
		cgroups, err := ownCgroupMounts()
		if err == nil {
			err = inst.unshare()
		}
		if err == nil {
			err = inst.enterRoot(ctx, spec, root, cgroups)
		}
		if err == nil && inst.Settings.Entrypoint {
			err = inst.runEntrypoint(ctx, spec, root.image.Config.Entrypoint, notify)
		}
		done <- err
	}()
	return inst, <-done
}

// unshare moves the calling thread into new namespaces and opens them.
func (inst *instance) unshare() error {
	for _, kind := range namespaceKinds(&inst.Settings) {
		if err := unix.Unshare(kind.flag); err != nil {
			return fmt.Errorf("create %s namespace: %w: an administrator should check the sysctl setting user.max_%s_namespaces", kind.option, err, kind.file)
		}
		f, err := os.Open("/proc/thread-self/ns/" + kind.file)
		if err != nil {
			return err
		}
		inst.Namespaces = append(inst.Namespaces, kind.option)
		inst.namespaceFiles = append(inst.namespaceFiles, f)
	}
	unix.Umask(0o022) // a new mount namespace also gives the thread its own umask
	if inst.Settings.UnshareNet {
		return enableLoopback()
	}
	return nil
}

func enableLoopback() error {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return os.NewSyscallError("socket", err)
	}
	defer unix.Close(fd)
	request, err := unix.NewIfreq("lo")
	if err != nil {
		return err
	}
	request.SetUint16(unix.IFF_UP | unix.IFF_LOOPBACK | unix.IFF_RUNNING)
	if err := unix.IoctlIfreq(fd, unix.SIOCSIFFLAGS, request); err != nil {
		return fmt.Errorf("enable the loopback interface: %w", err)
	}
	return nil
}

// enterRoot completes the container's file system and makes it the root of the calling thread's mount
// namespace.
//
// Later mounts cover earlier ones, so the order is: system directories, drivers, and then those of mountUserFiles.
func (inst *instance) enterRoot(ctx context.Context, spec *container.Spec, root *rootFS, cgroups []job.ContainerMount) error {
	s := &inst.Settings
	m := mounter{root: root.path, onCreate: func(path string) error { return root.markTransient(transientMountPoint, path) }}
	// These precede all mounts, so that the changes cannot reach the host through a mount of /etc.
	if err := m.addUser(spec, s); err != nil {
		return err
	}
	m.copyTimeZone("/")
	if err := m.mountSystem(cgroups); err != nil {
		return err
	}
	if err := m.mountDevices(&spec.Devices, slices.Concat(inst.Edits.Mounts, s.Mounts), s.UnshareIPC); err != nil {
		return err
	}
	libraryPath := inst.Edits.LibraryPath
	if err := m.addDriver(ctx, root, inst.Edits, s); err != nil {
		return fmt.Errorf("add device driver: %w", err)
	}
	if spec.Options.Name != "" { // a job without GPUs may share the container, and rebuild the loader's cache
		inst.Edits.LibraryPath = libraryPath
	}
	m.createVolumes(root.image.Config.Volumes, s)
	if err := m.mountUserFiles(spec, s); err != nil {
		return err
	}
	m.createHome(containerHome(spec, s))
	m.createDir(inst.WorkDir)
	if len(inst.Edits.Hooks.StartContainer) > 0 {
		if err := m.isolateHooks(root, s, func(root, _ string) error { return inst.Edits.RunStartHooks(ctx, root) }); err != nil {
			return err
		}
	}
	if err := pivotRoot(root.path); err != nil {
		return fmt.Errorf("change the root directory: %w", err)
	}
	if inst.Settings.Writable {
		return nil
	}
	return setAttributes("/", unix.MOUNT_ATTR_RDONLY, 0)
}

// createDir creates a directory that programs expect. They can often run without it, so errors are left
// for them to report.
func (m mounter) createDir(dir string) {
	if path, err := m.resolve(dir); err == nil {
		os.MkdirAll(path, 0o755)
	}
}

// pivotRoot makes dir the root directory and unmounts the old root, as described in pivot_root(2).
func pivotRoot(dir string) error {
	if err := unix.Chdir(dir); err != nil {
		return err
	}
	switch err := unix.PivotRoot(".", "."); err {
	case nil:
		return errors.Join(unix.Unmount(".", unix.MNT_DETACH), unix.Chdir("/"))
	case unix.EPERM:
		// The default seccomp profiles of containerd and Docker forbid the call. Cover the old root instead, as
		// switch_root(8) does: setns(2) enters the topmost mount.
		if err := unix.Mount(".", "/", "", unix.MS_MOVE, ""); err != nil {
			return err
		}
		return errors.Join(unix.Chroot("."), unix.Chdir("/"))
	default:
		return err
	}
}
