package cgroup

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/sys/mountinfo"
	"github.com/opencontainers/cgroups"
	"github.com/opencontainers/cgroups/fs2"
	"golang.org/x/sys/unix"
)

// OpenInContainer is Open for a daemon whose cgroup is that of its container. It makes the hierarchies writable, which
// takes CAP_SYS_ADMIN. The jobs' cgroups are always below the container's, so that they count toward its limits and end
// with it.
func OpenInContainer(name string, saved []string) (*Tree, error) {
	if os.Geteuid() != 0 || !cgroups.PathExists(fs2.UnifiedMountpoint) {
		return Open("", name, saved) // which explains the failure
	}
	if err := remountWritable(); err != nil {
		return nil, fmt.Errorf("%w: %w; give the container the capability SYS_ADMIN", ErrUnavailable, err)
	}
	if !cgroups.IsCgroup2UnifiedMode() {
		return Open("", name, saved)
	}
	own, err := cgroups.ParseCgroupFile("/proc/self/cgroup")
	if err != nil {
		return nil, fmt.Errorf("find own cgroup: %w", err)
	}
	// As the parent, it has all its processes moved to a leaf, including the first. When runc and crun cannot add the
	// process of kubectl exec to the container's cgroup, they add it to that of the first process.
	const maxTries = 5 // a probe may start a process there meanwhile
	for try := 1; ; try++ {
		if t, err := Open(containerCgroup(own[""], name), name, saved); !errors.Is(err, unix.EBUSY) || try == maxTries {
			return t, err
		}
	}
}

// containerCgroup returns the container's v2 cgroup, given the daemon's, which is the leaf after a restart.
func containerCgroup(own, name string) string {
	if filepath.Base(own) == leafName(name) {
		return filepath.Dir(own)
	}
	return own
}

// remountWritable undoes the read-only mounts of the cgroups that container runtimes make.
func remountWritable() error {
	mounts, err := mountinfo.GetMounts(mountinfo.PrefixFilter(fs2.UnifiedMountpoint))
	if err != nil {
		return fmt.Errorf("list mounts: %w", err)
	}
	for _, m := range mounts {
		if !strings.HasPrefix(m.FSType, "cgroup") || !slices.Contains(strings.Split(m.Options, ","), "ro") {
			continue
		}
		const flags = unix.MS_REMOUNT | unix.MS_BIND | unix.MS_NOSUID | unix.MS_NODEV | unix.MS_NOEXEC
		if err := unix.Mount("", m.Mountpoint, "", flags, ""); err != nil {
			return fmt.Errorf("make %s writable: %w", m.Mountpoint, err)
		}
	}
	return nil
}
