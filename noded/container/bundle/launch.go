package bundle

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	securejoin "github.com/cyphar/filepath-securejoin"
	"github.com/moby/sys/mountinfo"
	"github.com/moby/sys/userns"
	oci "github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"
)

// launch prepares the mounts and executes runc. It runs in the task's directory and in a new mount
// namespace, whose mounts disappear with the container.
func launch(runc []string) error {
	if err := unix.Mount("", "/", "", unix.MS_SLAVE|unix.MS_REC, ""); err != nil {
		return fmt.Errorf("stop mount propagation: %w", err)
	}
	if err := protectCgroups(); err != nil {
		return err
	}
	if err := mountRoot(); err != nil {
		return fmt.Errorf("mount the bundle's root: %w", err)
	}
	return fmt.Errorf("execute %s: %w", runc[0], syscall.Exec(runc[0], runc, os.Environ()))
}

// protectCgroups makes all cgroup file systems read-only. runc has no option to leave cgroups alone, and
// wherever it may write it moves the container to a new cgroup, possibly outside the job's.
func protectCgroups() error {
	mounts, err := mountinfo.GetMounts(mountinfo.FSTypeFilter("cgroup", "cgroup2"))
	if err != nil {
		return fmt.Errorf("list cgroup mounts: %w", err)
	}
	for _, mount := range mounts {
		var stat unix.Statfs_t
		err := unix.Statfs(mount.Mountpoint, &stat)
		isVisible := err == nil && (stat.Type == unix.CGROUP_SUPER_MAGIC || stat.Type == unix.CGROUP2_SUPER_MAGIC)
		if !isVisible {
			continue
		}
		// A user namespace may not clear these flags. They have the same values in statfs(2) and mount(2).
		locked := uintptr(stat.Flags) & (unix.MS_NOSUID | unix.MS_NODEV | unix.MS_NOEXEC)
		if err := unix.Mount("", mount.Mountpoint, "", unix.MS_REMOUNT|unix.MS_BIND|unix.MS_RDONLY|locked, ""); err != nil {
			return fmt.Errorf("make %s read-only: %w", mount.Mountpoint, err)
		}
	}
	return nil
}

// mountRoot mounts an overlay of the bundle's root, because runc creates mount points in the root.
func mountRoot() error {
	data, err := os.ReadFile(configFile)
	if err != nil {
		return err
	}
	var config oci.Spec
	if err := json.Unmarshal(data, &config); err != nil {
		return err
	}
	lower, err := filepath.EvalSymlinks(lowerLink)
	if err != nil {
		return err
	}
	for _, dir := range []string{layersDir, rootDir} {
		if err := os.Mkdir(dir, 0o700); err != nil {
			return err
		}
	}
	if err := unix.Mount("tmpfs", layersDir, "tmpfs", 0, "mode=700"); err != nil {
		return os.NewSyscallError("mount tmpfs", err)
	}
	unix.Umask(0) // init sets the task's
	upper := filepath.Join(layersDir, "upper")
	work := filepath.Join(layersDir, "work")
	for _, dir := range []string{upper, work} {
		if err := os.Mkdir(dir, 0o755); err != nil {
			return err
		}
	}
	options := fmt.Sprintf("lowerdir=%s,upperdir=%s,workdir=%s", lowerLink, upper, work)
	if userns.RunningInUserNS() {
		options += ",userxattr"
		dirs := []string{"/tmp", config.Process.Cwd, "/etc/ld.so.conf.d"} // NVIDIA's hooks configure the loader
		for _, mount := range config.Mounts {
			dirs = append(dirs, filepath.Dir(mount.Destination))
		}
		for _, dir := range dirs {
			if err := copyUpDir(lower, upper, dir); err != nil {
				return err
			}
		}
	}
	if err := unix.Mount("overlay", rootDir, "overlay", 0, options); err != nil {
		return fmt.Errorf("%w; an overlay in a user namespace needs Linux 5.11 or later", os.NewSyscallError("mount overlay", err))
	}
	return nil
}

// copyUpDir creates dir and its parents in the upper layer, as far as they exist in the lower layer. In a
// user namespace, overlayfs cannot do so for the directories of another user, as in a site's bundle.
func copyUpDir(lower, upper, dir string) error {
	resolved, err := securejoin.SecureJoin(lower, dir)
	if err != nil {
		return err
	}
	var path string
	for name := range strings.SplitSeq(strings.TrimPrefix(resolved, lower), "/") {
		path = filepath.Join(path, name)
		info, err := os.Lstat(filepath.Join(lower, path))
		if err != nil || !info.IsDir() {
			return nil
		}
		if err := os.MkdirAll(filepath.Join(upper, path), info.Mode()&(fs.ModePerm|fs.ModeSticky)); err != nil {
			return err
		}
	}
	return nil
}
