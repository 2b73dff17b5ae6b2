package sandbox

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"muster/job"
)

// ownCgroupMounts returns the mounts that put the step's cgroups in the place of the host's hierarchies.
// The calling thread must be in the host's cgroup namespace.
func ownCgroupMounts() []job.ContainerMount {
	cgroups, _ := os.ReadFile("/proc/self/cgroup") // a kernel may lack cgroups
	mountInfo, _ := os.ReadFile("/proc/self/mountinfo")
	return cgroupMounts(string(cgroups), string(mountInfo))
}

// cgroupMounts implements ownCgroupMounts for the texts of /proc/PID/cgroup and /proc/PID/mountinfo; see
// cgroups(7) and proc_pid_mountinfo(5).
func cgroupMounts(cgroups, mountInfo string) (mounts []job.ContainerMount) {
	for line := range strings.Lines(mountInfo) {
		before, after, _ := strings.Cut(line, " - ")
		mount, fileSystem := strings.Fields(before), strings.Fields(after)
		if len(mount) < 5 || len(fileSystem) < 3 || !strings.HasPrefix(mount[4], "/sys/") {
			continue
		}
		root, mountPoint := mount[3], mount[4]
		kind, options := fileSystem[0], strings.Split(fileSystem[2], ",")
		for membership := range strings.Lines(cgroups) {
			_, membership, _ = strings.Cut(strings.TrimSuffix(membership, "\n"), ":")
			controllers, path, _ := strings.Cut(membership, ":")
			controller, _, _ := strings.Cut(controllers, ",")
			matches := kind == "cgroup2" && controller == "" || kind == "cgroup" && slices.Contains(options, controller)
			below, err := filepath.Rel(root, path)
			if matches && err == nil && below != "." && filepath.IsLocal(below) {
				flags := []string{"ro", "nosuid", "nodev", "noexec", "nofail"} // another mount may hide this one
				mounts = append(mounts, job.ContainerMount{Source: filepath.Join(mountPoint, below), Target: mountPoint, Flags: flags})
			}
		}
	}
	return mounts
}
