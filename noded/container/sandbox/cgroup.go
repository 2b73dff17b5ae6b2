package sandbox

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/sys/mountinfo"

	"muster/job"
)

// ownCgroupMounts returns the mounts that put the step's cgroups in the place of the host's hierarchies.
// The calling thread must be in the host's cgroup namespace.
func ownCgroupMounts() ([]job.ContainerMount, error) {
	cgroups, _ := os.ReadFile("/proc/self/cgroup") // a kernel may lack cgroups
	hostMounts, err := mountinfo.GetMounts(mountinfo.PrefixFilter("/sys"))
	if err != nil {
		return nil, fmt.Errorf("list the host's mounts: %w", err)
	}
	return cgroupMounts(string(cgroups), hostMounts), nil
}

// cgroupMounts implements ownCgroupMounts for the text of /proc/PID/cgroup; see cgroups(7).
func cgroupMounts(cgroups string, hostMounts []*mountinfo.Info) (mounts []job.ContainerMount) {
	for _, m := range hostMounts {
		options := strings.Split(m.VFSOptions, ",")
		for membership := range strings.Lines(cgroups) {
			_, membership, _ = strings.Cut(strings.TrimSuffix(membership, "\n"), ":")
			controllers, path, _ := strings.Cut(membership, ":")
			controller, _, _ := strings.Cut(controllers, ",")
			matches := m.FSType == "cgroup2" && controller == "" || m.FSType == "cgroup" && slices.Contains(options, controller)
			below, err := filepath.Rel(m.Root, path)
			if matches && err == nil && below != "." && filepath.IsLocal(below) {
				flags := []string{"ro", "nosuid", "nodev", "noexec", "nofail"} // another mount may hide this one
				mounts = append(mounts, job.ContainerMount{Source: filepath.Join(m.Mountpoint, below), Target: m.Mountpoint, Flags: flags})
			}
		}
	}
	return mounts
}
