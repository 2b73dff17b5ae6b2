package sandbox

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"

	"github.com/moby/sys/user"
	"golang.org/x/sys/unix"

	"muster/noded/container"
)

// listenerFD is the descriptor on which the monitor inherits its listening socket.
const listenerFD = 3

// userNamespaceHint is the remedy for a host that denies unprivileged user namespaces.
const userNamespaceHint = "containers need unprivileged user namespaces; an administrator should check the sysctl settings " +
	"user.max_user_namespaces, kernel.unprivileged_userns_clone and kernel.apparmor_restrict_unprivileged_userns"

// monitorCapabilities are the capabilities that the monitor and its children keep in the container's
// user namespace. The overlay mount also uses them for copying files up.
var monitorCapabilities = []uintptr{
	unix.CAP_CHOWN, unix.CAP_DAC_OVERRIDE, unix.CAP_DAC_READ_SEARCH, unix.CAP_FOWNER, unix.CAP_FSETID, unix.CAP_MKNOD,
	unix.CAP_NET_ADMIN, unix.CAP_SETFCAP, unix.CAP_SETGID, unix.CAP_SETUID, unix.CAP_SYS_ADMIN, unix.CAP_SYS_CHROOT,
}

// Start spawns the monitor of the container in dir. It returns without waiting for the container, but
// tasks can already connect.
func Start(dir string, spec *container.Spec) error {
	listener, err := listen(filepath.Join(dir, socketName))
	if err != nil {
		return err
	}
	defer listener.Close()
	socket, err := listener.File()
	if err != nil {
		return err
	}
	defer socket.Close()

	attr, err := namespaceAttr(resolveSettings(spec).RemapRoot)
	if err == nil {
		err = spawnMonitor(socket, attr, dir)
	}
	if err == nil {
		return nil
	}
	// The tasks report failures, because only their output reaches the user.
	reason := fmt.Sprintf("create user namespace: %v: %s", err, userNamespaceHint)
	return spawnMonitor(socket, &syscall.SysProcAttr{}, dir, reason)
}

func spawnMonitor(socket *os.File, attr *syscall.SysProcAttr, args ...string) error {
	cmd := exec.Command("/proc/self/exe")
	cmd.Args = append([]string{container.Program, MonitorCommand}, args...)
	cmd.ExtraFiles = []*os.File{socket}
	cmd.SysProcAttr = attr
	cmd.SysProcAttr.Setsid = true
	if err := cmd.Start(); err != nil {
		return err
	}
	return cmd.Process.Release()
}

// namespaceAttr returns the attributes of a process in new user and mount namespaces. An ordinary user
// can map only their own IDs. Root keeps all IDs, and with them its access to other users' files.
func namespaceAttr(remapRoot bool) (*syscall.SysProcAttr, error) {
	attr := &syscall.SysProcAttr{Cloneflags: unix.CLONE_NEWUSER | unix.CLONE_NEWNS, AmbientCaps: monitorCapabilities}
	if os.Getuid() != 0 {
		attr.UidMappings = singleMapping(os.Getuid(), remapRoot)
		attr.GidMappings = singleMapping(os.Getgid(), remapRoot)
		return attr, nil
	}
	var err error
	if attr.UidMappings, err = identityMapping("/proc/self/uid_map"); err != nil {
		return nil, err
	}
	if attr.GidMappings, err = identityMapping("/proc/self/gid_map"); err != nil {
		return nil, err
	}
	setgroups, _ := os.ReadFile("/proc/self/setgroups") // a namespace cannot allow more than its parent
	attr.GidMappingsEnableSetgroups = string(setgroups) == "allow\n"
	return attr, nil
}

func singleMapping(hostID int, remapRoot bool) []syscall.SysProcIDMap {
	mapping := syscall.SysProcIDMap{ContainerID: hostID, HostID: hostID, Size: 1}
	if remapRoot {
		mapping.ContainerID = 0
	}
	return []syscall.SysProcIDMap{mapping}
}

// identityMapping maps every ID in an ID map file of this process to itself.
func identityMapping(path string) ([]syscall.SysProcIDMap, error) {
	ranges, err := user.ParseIDMapFile(path)
	if err != nil {
		return nil, err
	}
	var mappings []syscall.SysProcIDMap
	for _, r := range ranges {
		mappings = append(mappings, syscall.SysProcIDMap{ContainerID: int(r.ID), HostID: int(r.ID), Size: int(r.Count)})
	}
	return mappings, nil
}
