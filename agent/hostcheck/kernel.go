package hostcheck

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"muster/api"
	"muster/gres"
	"muster/gres/topo"
	"muster/internal/process"
)

// checkGPUs reports GPUs on the PCI bus that lack their driver.
func (p *problems) checkGPUs(root, nvml string, foreign ...string) {
	host, err := topo.Scan(os.DirFS(root))
	if err != nil {
		p.addError(CheckGPUs, "Check that /sys is mounted.", "%v", err)
		return
	}
	var hasNVIDIA, hasAMD bool
	for _, c := range host.Cards(nil, nil) {
		if slices.Contains(foreign, c.Slot.BusID) {
			continue
		}
		if c.Use == topo.Unclaimed {
			p.addWarning(CheckGPUs, "Unless it only drives a screen, install a driver that supports it.",
				"jobs do not get the %s card at %s, because no compute driver has taken it", c.Vendor, c.Slot.BusID)
		}
		hasNVIDIA = hasNVIDIA || c.Use == topo.ForJobs && c.Vendor == gres.NVIDIA
		hasAMD = hasAMD || c.Use == topo.ForJobs && c.Vendor == gres.AMD
	}
	switch {
	case !hasNVIDIA:
	case !exists(filepath.Join(root, "proc/driver/nvidia/version")):
		p.addError(CheckGPUs, "Install the NVIDIA driver, and check it with nvidia-smi.", "the node has NVIDIA GPUs, but their driver is not loaded")
	case !exists(filepath.Join(root, "dev/nvidiactl")):
		p.addError(CheckGPUs, "Enable nvidia-persistenced or run nvidia-smi once.", "the NVIDIA driver has not created its device files")
	case nvml != "" && !exists(nvml):
		p.addError(CheckGPUs, "Install Muster's package, or build it with a C compiler.", "the node has NVIDIA GPUs, but %s is missing", nvml)
	case nvml != "" && !exists(filepath.Join(root, "dev/nvidia-uvm")):
		p.addError(CheckGPUs, "Install nvidia-modprobe, and run nvidia-modprobe -u -c=0.", "/dev/nvidia-uvm is missing, so CUDA does not work in containers")
	}
	if hasAMD && !exists(filepath.Join(root, "dev/kfd")) {
		p.addError(CheckGPUs, "Install the amdgpu driver, and check it with rocm-smi.", "the node has AMD GPUs, but /dev/kfd is missing")
	}
}

// checkUserNamespaces reports the settings that keep users from starting containers.
func (p *problems) checkUserNamespaces(root string) {
	for _, sysctl := range []struct{ name, bad, good string }{
		{"user.max_user_namespaces", "0", "65536"},
		{"kernel.unprivileged_userns_clone", "0", "1"},
	} {
		if readValue(root, "proc/sys/"+strings.ReplaceAll(sysctl.name, ".", "/")) == sysctl.bad {
			fix := fmt.Sprintf("Add %s=%s to a file in /etc/sysctl.d, and run sysctl --system.", sysctl.name, sysctl.good)
			p.addWarning(CheckNamespaces, fix, "container jobs cannot start, because %s is %s", sysctl.name, sysctl.bad)
		}
	}
	if readValue(root, "proc/sys/kernel/apparmor_restrict_unprivileged_userns") == "1" && !hasAppArmorProfile(root) {
		p.addWarning(CheckNamespaces, "Run /usr/share/muster/apparmor/load-profile as root. After make install, it is below /usr/local.",
			"container jobs cannot start, because AppArmor restricts user namespaces and the profile muster-user-helper is not loaded")
	}
}

// hasAppArmorProfile reports whether the profile of muster-user-helper is loaded or, since only root can tell that, installed.
func hasAppArmorProfile(root string) bool {
	loaded, err := os.ReadFile(filepath.Join(root, "sys/kernel/security/apparmor/profiles"))
	if err != nil {
		return exists(filepath.Join(root, "etc/apparmor.d/muster-user-helper"))
	}
	return strings.Contains("\n"+string(loaded), "\nmuster-user-helper (")
}

// ContainerProblems describes the result of a node's test container. failure is nil if it started.
func ContainerProblems(failure error, warnings []string) []api.HostProblem {
	var found problems
	if failure != nil {
		found.addWarning(CheckContainers, "Remove the cause; the node then takes container jobs again by itself.", "containers cannot start: %v", failure)
	}
	for _, warning := range warnings {
		found.addWarning(CheckContainers, "See the requirements in docs/admin/containers.md.", "%s", warning)
	}
	return found
}

// checkSystemCalls reports what a node cannot do because of an old kernel or a seccomp filter.
func (p *problems) checkSystemCalls(has func(number uintptr) bool) {
	for _, call := range []struct {
		number            uintptr
		name, since, loss string
	}{
		{unix.SYS_CLONE3, "clone3", "5.3", "a stalled file server can block the launches of other jobs"},
		{unix.SYS_OPENAT2, "openat2", "5.6", "the paths of output files are checked less strictly"},
		{unix.SYS_PIDFD_GETFD, "pidfd_getfd", "5.6", "SSH logins cannot enter jobs with private directories"},
		{unix.SYS_CLOSE_RANGE, "close_range", "5.9", "a stalled file server can block the launches of other jobs"},
		{unix.SYS_MOUNT_SETATTR, "mount_setattr", "5.12", "container jobs cannot start"},
	} {
		if !has(call.number) {
			p.addWarning(CheckKernel, "Use Linux "+call.since+" or later, without a seccomp filter for this call.", "the system call %s is missing, so %s", call.name, call.loss)
		}
	}
}

// checkRestrictions reports what a node that runs as root loses in a container.
func (p *problems) checkRestrictions(root string) {
	if unix.Unshare(0) == unix.EPERM {
		p.addWarning(CheckKernel, "Allow that call; in a container, the capability SYS_ADMIN does.",
			"a seccomp filter forbids unshare, so jobs are launched one at a time, and a stalled file can block the others")
	}
	if os.Geteuid() != 0 || root != "/" {
		return
	}
	if log, err := os.Open("/dev/kmsg"); err != nil {
		p.addWarning(CheckKernel, "Give the container that device and the capability SYSLOG, or watch the log on its host.",
			"the health checks miss the errors in the kernel's log: %v", err)
	} else {
		log.Close()
	}
	if !process.HasCapability(unix.CAP_SYS_PTRACE) {
		p.addWarning(CheckKernel, "Give the node daemon the capability SYS_PTRACE.",
			"SSH logins cannot enter jobs with private directories, and a stalled file server can block the launches of other jobs")
	}
}

// hasSystemCall makes a call with arguments that each of those in checkSystemCalls rejects.
func hasSystemCall(number uintptr) bool {
	const invalid = 1<<32 - 1
	_, _, errno := unix.Syscall6(number, invalid, 0, invalid, 0, 0, 0)
	return errno != unix.ENOSYS
}

// CgroupProblem describes a node whose daemon could not create cgroups, or lacks a controller. Its jobs still run.
func CgroupProblem(cause error) api.HostProblem {
	// The directory has the node's name, which would give each node a finding of its own.
	if failed, ok := errors.AsType[*fs.PathError](cause); ok && failed.Op == "mkdir" {
		cause = fmt.Errorf("cannot create a cgroup in %s: %w", filepath.Dir(failed.Path), failed.Err)
	}
	return api.HostProblem{
		Check: CheckCgroups,
		Text:  "jobs can use more than they were allocated: " + cause.Error(),
		Fix: "Run muster-noded as root with Delegate=yes, on a host where /sys/fs/cgroup is writable and " +
			"has the cpuset, memory and pids controllers; then restart it. A container needs the capability SYS_ADMIN.",
	}
}
